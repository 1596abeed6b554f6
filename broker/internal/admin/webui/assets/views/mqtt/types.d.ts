import type { Message } from '../messages/types.js';

/** Timestamps are Unix times in milliseconds. */
export interface Session {
  vhost: string;
  client_id: string;
  connected: boolean;
  connection: string | null;
  since_timestamp: number;
  /** In seconds. */
  expiry: number;
  expires_timestamp: number | null;
  will_topic: string | null;
  subscription_count: number;
  queue: string | null;
  messages: number;
  qos0_dropped: number;
}

export interface SessionDetails extends Session {
  subscriptions: { filter: string; qos: number; queue: string }[];
}

export interface Retained {
  vhost: string;
  topic: string;
  qos: number;
  payload_bytes: number;
  stored_timestamp: number;
  expires_timestamp: number | null;
}

export type RetainedDetails = Retained &
  Pick<Message, 'properties' | 'payload' | 'payload_encoding'>;

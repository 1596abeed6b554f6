import type { Details, Json, JsonObject, MessageStats } from '../../lib/types.js';

/** Why a connection's publishes wait. */
export interface Wait {
  reason: string;
  description: string;
  advice: string;
}

export interface Connection {
  name: string;
  user_provided_name?: string;
  user: string;
  vhost: string;
  state: string;
  wait?: Wait;
  node: string;
  protocol: string;
  auth_mechanism: string;
  channels: number;
  channel_max: number;
  frame_max: number;
  /** The heartbeat interval in seconds, or 0. */
  timeout: number;
  /** Unix milliseconds. */
  connected_at: number;
  client_properties: JsonObject;
  ssl: boolean;
  ssl_protocol: string | null;
  ssl_cipher: string | null;
  peer_cert_subject: string | null;
  peer_cert_issuer: string | null;
  peer_cert_validity: string | null;
  recv_oct: number;
  recv_oct_details: Details;
  send_oct: number;
  send_oct_details: Details;
  send_pend: number;
}

/** A session of an AMQP 1.0 connection. Its directions are those of the server. */
export interface Session {
  channel_number: number;
  incoming_window: number;
  remote_incoming_window: number;
  outgoing_unsettled_deliveries: number;
  incoming_links: IncomingLink[];
  outgoing_links: OutgoingLink[];
}

export type Link = IncomingLink | OutgoingLink;

interface LinkState {
  handle: number;
  link_name: string;
  delivery_count: number;
  credit: number;
}

interface IncomingLink extends LinkState {
  target_address: string | null;
  snd_settle_mode: 'settled' | 'unsettled' | 'mixed';
  unconfirmed_messages: number;
  coordinator?: boolean;
}

interface OutgoingLink extends LinkState {
  source_address: string;
  queue_name: string;
  send_settled: boolean;
  filter: { name: Json; value: Json }[];
}

export interface Channel {
  name: string;
  number: number;
  user: string;
  vhost: string;
  state: string;
  connection_details: { name: string; user_provided_name?: string };
  confirm: boolean;
  transactional: boolean;
  consumer_count: number;
  prefetch_count: number;
  global_prefetch_count: number;
  messages_unacknowledged: number;
  messages_unconfirmed: number;
  messages_uncommitted: number;
  acks_uncommitted: number;
  idle_since?: string;
  message_stats?: MessageStats;
  /** Absent in lists. */
  consumer_details?: Consumer[];
}

export interface Consumer {
  consumer_tag: string;
  queue: { name: string; vhost: string };
  channel_details: {
    name: string;
    number: number;
    connection_name: string;
    user_provided_name?: string;
    user: string;
  };
  ack_required: boolean;
  exclusive: boolean;
  active: boolean;
  activity_status: 'up' | 'waiting' | 'single_active';
  prefetch_count: number;
  messages_unacknowledged: number;
  /** Milliseconds. */
  consumer_timeout?: number;
  /** Only for a consumer of a stream. offset is that of its next delivery. */
  stream?: { offset: number; lag: number; missed: number; cursor: string | null };
  arguments: JsonObject;
}

import type { JsonObject } from '../../lib/types.js';

/** The messages that one purge or deletion has removed, or that exceeded a delivery limit. */
export interface Entry {
  id: number;
  vhost: string;
  queue: string;
  /** Those of the queue when the entry started. */
  arguments: JsonObject;
  reason: string;
  messages: number;
  message_bytes: number;
  messages_scheduled: number;
  /** The total so far, including batches whose responses were lost. */
  restored: number;
  started: string;
  ends: string;
}

/** The response to one batch of a restore. */
export interface Batch {
  entry: Entry;
  /** 0 after the last batch. */
  next: number;
  upto: number;
  /** Why the queue refused a message. */
  reason?: string;
}

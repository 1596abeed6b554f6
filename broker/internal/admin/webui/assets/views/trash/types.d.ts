import type { JsonObject } from '../../lib/types.js';

/** Removed messages that have one source and one reason. */
export interface Entry {
  id: number;
  vhost: string;
  /** An older leader omits it, and has only entries of queues. */
  source?: 'queue' | 'exchange' | 'session';
  /** The name of the source. */
  queue: string;
  /** Those of the queue when the entry started. */
  arguments: JsonObject;
  reason: string;
  messages: number;
  message_bytes: number;
  messages_scheduled: number;
  /** The total of all restores so far, including batches whose responses were lost. */
  restored: number;
  started: string;
  ends: string;
}

/** What the server predicts that a change does to stored messages. */
export interface Preview {
  messages: number;
  /** The part of messages that cannot be restored. */
  final: number;
  /** Sentences that the user must see first. */
  losses: string[];
}

/** The response to one batch of a restore. */
export interface Batch {
  entry: Entry;
  restored: number;
  /** 0 after the last batch. */
  next: number;
  upto: number;
  /** Why the queue refused a message. */
  reason?: string;
}

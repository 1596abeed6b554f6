import type { Details, JsonObject, MessageStats } from '../../lib/types.js';
import type { Consumer } from '../clients/types.js';

/** One thing that holds a queue's messages back; see docs/reference/statistics.md. */
export interface DrainReason {
  reason: string;
  stuck: boolean;
  messages: number;
  consumers?: number;
  groups?: number;
  keys?: number;
  cursors?: number;
  /** Unix time in milliseconds. */
  next_retry?: number;
  detail?: string;
  stuck_consumers?: StuckConsumer[];
}

export interface StuckConsumer {
  consumer_tag: string;
  connection_name: string;
  user_provided_name?: string;
  /** Absent for a shovel. */
  user?: string;
  oldest_unacknowledged_ms?: number;
}

export interface Drain {
  state:
    'empty' | 'draining' | 'waiting' | 'client_offline' | 'busy' | 'partly_stalled' | 'stalled';
  severity: number;
  reasons: DrainReason[];
  oldest_unacknowledged_ms?: number;
  /** Present if clients consume the queue, and its oldest ready message has waited 30 s. */
  behind_seconds?: number;
  falling_behind?: boolean;
  empty_in_seconds?: number;
  /** Absent unless a fair-key is in effect. */
  keys?: FairKeys;
}

export interface FairKeys {
  count: number;
  unscanned: number;
  ignored?: boolean;
  /** Absent without the read permission. */
  largest?: FairKey[];
}

export interface FairKey {
  /** Null for the messages without the header. */
  key: string | null;
  messages_ready: number;
  messages_unacknowledged: number;
}

/** The fields of a queue that the list shows. */
export interface QueueRow {
  name: string;
  vhost: string;
  type: string;
  state: string;
  durable: boolean;
  auto_delete: boolean;
  exclusive: boolean;
  arguments: JsonObject;
  policy: string | null;
  /** Absent while the leader runs an older release. */
  policies?: string[];
  operator_policy: string | null;
  effective_policy_definition: JsonObject;
  messages_ready: number;
  messages_unacknowledged: number;
  /** Absent while the leader runs an older release. */
  messages_scheduled?: number;
  /** Absent for a stream, and while the leader runs an older release. */
  oldest_ready_age_seconds?: number;
  consumers: number;
  message_stats?: MessageStats;
  /** Absent while the leader runs an older release. */
  drain?: Drain;
  holds_dead_letters?: boolean;
}

/** What only a stream has. Times are Unix milliseconds, and null while it is empty. */
export interface Stream {
  first_offset: number;
  next_offset: number;
  first_timestamp: number | null;
  last_timestamp: number | null;
  stored_bytes: number;
  max_age_ms: number | null;
  max_bytes: number | null;
  cursors: number;
  max_cursor_lag: number;
  missed: number;
}

/** A named position in a stream. Times are Unix milliseconds. */
export interface Cursor {
  name: string;
  offset: number;
  lag: number;
  missed: number;
  oldest_timestamp: number | null;
  updated_timestamp: number;
  consumers: number;
}

/** A stored offset, or a named publisher with its sequence. Times are Unix milliseconds. */
export interface StreamName {
  name: string;
  escaped_name: string;
  updated_timestamp: number;
  offset?: number;
  lag?: number;
  missed?: number;
  sequence?: number;
}

/** The messages that were discarded for one reason. Times are in RFC 3339. */
export interface Discarded {
  reason: string;
  messages: number;
  first: string;
  last: string;
}

export interface Queue extends QueueRow {
  discarded?: Discarded[];
  stream?: Stream;
  displaced_policies?: string[];
  /** The reason, by key. */
  ignored_policy_keys?: Record<string, string>;
  messages: number;
  messages_ready_details?: Details;
  messages_unacknowledged_details?: Details;
  message_bytes: number;
  message_bytes_ready: number;
  messages_persistent: number;
  messages_paged_out: number;
  messages_dlx: number;
  memory: number;
  consumer_details: Consumer[];
  delivery_limit?: number | 'unlimited';
  /** Unix time in seconds. */
  head_message_timestamp?: number;
  idle_since?: string;
  members: string[];
  online: string[];
  owner_pid_details?: { name: string; user_provided_name?: string };
}

import type { Json, JsonObject } from '../../lib/types.js';

/** Selects the messages that match the key, the body and all headers. */
export interface Filter {
  /** A routing key or topic pattern. The empty string matches any key. */
  key: string;
  /** Each is NAME=VALUE or NAME. */
  headers: string[];
  /** Text that the body contains. Absent instead of empty, since older leaders refuse the key. */
  body?: string;
}

export interface Holder {
  since: string;
  /** Absent, like the other optional fields, if the user may not see the connection. */
  connection?: string;
  channel?: number;
  /** Empty for a basic.get. */
  consumer_tag?: string;
}

export interface Message {
  sequence: number;
  id: string;
  state: 'ready' | 'held' | 'dying' | 'deferred';
  /** Why a dying message is dead-lettered. */
  reason?: string;
  exchange: string;
  routing_key: string;
  redelivered: boolean;
  /** How often the message was requeued. */
  delivery_count: number;
  deaths: number;
  priority_level: number;
  expires?: string;
  not_before?: string;
  holder?: Holder;
  properties: { headers?: JsonObject } & { [name: string]: Json };
  /** The properties as AMQP 0-9-1 encodes them, in Base64, if the request asks for them. */
  encoded_properties?: string;
  payload: string;
  payload_encoding: 'string' | 'base64';
  /** The size of the whole body, of which payload may be a part. */
  payload_bytes: number;
  amqp10_body?: DecodedBody;
  amqp10_properties?: JsonObject;
}

/** The content of the AMQP 1.0 sections in a payload. */
export interface DecodedBody {
  section: 'amqp-value' | 'amqp-sequence' | 'data';
  format: 'text' | 'json' | 'base64';
  content: string;
  truncated?: boolean;
}

export interface Peeked {
  messages: Message[];
  /** The sequence at which to continue, or 0 at the end of the queue. */
  next: number;
  /** The sequence of the last message enqueued. */
  last: number;
  /** The text that was searched for. Absent if the leader cannot search bodies. */
  body?: string;
}

export type MoveMode = 'redrive' | 'move' | 'delete';

export type Destination = {
  target: 'queue' | 'exchange' | 'first_queue' | 'first_exchange' | 'nowhere';
  to?: string;
  to_key?: string;
  restore?: boolean;
  /** With the target nowhere, the trash keeps the messages if it can. */
  trash?: boolean;
};

export type MoveRequest = Destination & {
  key: string;
  headers: string[];
  body?: string;
  /** 0 is unlimited, as for next and upto. */
  limit: number;
  next: number;
  upto: number;
  dry_run?: boolean;
  evict?: boolean;
};

/** The response to one batch of a move, or the sum of several. */
export interface Tally {
  matched: number;
  moved: number;
  held: number;
  kept: number;
  reason?: string;
  next: number;
  upto: number;
}

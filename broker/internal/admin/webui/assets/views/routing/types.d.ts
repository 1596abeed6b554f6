import type { JsonObject } from '../../lib/types.js';
import type { DestinationType } from '../bindings/types.js';

/** The response of POST api/exchanges/{v}/{x}/route. */
export interface Trace {
  outcome:
    | 'routed'
    | 'unroutable'
    | 'full'
    | 'duplicate'
    | 'internal'
    | 'cancel'
    | 'direct_reply'
    | 'unknown';
  routing_keys: string[];
  delay: number;
  exchanges: TracedExchange[];
  queues: TracedQueue[];
  totals: { exchanges: number; enqueued: number; duplicate: number; full: number };
  truncated: boolean;
  incomplete: boolean;
}

export interface TracedExchange {
  name: string;
  type: string;
  routes_as: string;
  outcome: 'matched' | 'unmatched' | 'duplicate' | 'internal' | 'cancel' | 'stopped';
  delays: boolean;
  after_delay: boolean;
  alternate: {
    name: string;
    policy?: string;
    exists: boolean;
    taken: boolean;
    repeat: boolean;
  } | null;
  bindings: TracedBinding[];
  binding_count: number;
  matched_count: number;
}

export interface TracedBinding {
  destination: string;
  destination_type: DestinationType;
  routing_key: string;
  arguments: JsonObject | null;
  matched: boolean;
  repeat: boolean;
}

export interface TracedQueue {
  name: string;
  outcome: 'enqueued' | 'duplicate' | 'full';
  after_delay: boolean;
}

/** An exchange or a queue in the tree of a trace, and the binding that leads to it. */
export interface Step {
  /** "more" stands for bindings that the trace leaves out. */
  kind: DestinationType | 'more';
  name: string;
  href?: string;
  /** Describes the binding; empty for the first exchange. */
  via: string;
  /** Whether the message follows the binding. */
  taken: boolean;
  /** What happens here. */
  note: string;
  state: 'passed' | 'stored' | 'dropped' | 'repeat' | 'skipped';
  children: Step[];
}

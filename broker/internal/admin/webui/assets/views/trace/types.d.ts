import type { Message } from '../messages/types.js';

export type Content = Partial<
  Pick<Message, 'properties' | 'payload' | 'payload_encoding' | 'payload_bytes'>
>;

/** A line of /api/trace. */
export interface Step {
  /** RFC 3339, on the leader's clock. */
  time: string;
  event: string;
  /** The label that all steps of one message share. */
  message?: string;
  /** Instead of message: the number of messages from before the trace that the step concerns. */
  count?: number;
  message_id?: string;
  correlation_id?: string;
  trace_id?: string;
  exchange?: string;
  routing_key?: string;
  queue?: string;
  to?: string[];
  client?: { name?: string; user?: string; peer?: string; protocol?: string };
  consumer?: string;
  delivery_count?: number;
  untracked?: boolean;
  elapsed_ms?: number;
  reason?: string;
  content?: Content;
}

/** What the page keeps of one message. */
export interface Traced {
  first: Step;
  /** The latest steps, and the gaps that interrupted them. */
  steps: Step[];
  /** Whether earlier steps may have been discarded. */
  partial: boolean;
  content?: Content;
  propertiesDiscarded?: boolean;
}

export type Phase = 'waiting' | 'delay' | 'delivery' | 'unknown';

/** A message's steps at one queue or exchange. */
export interface Lane {
  name: string;
  isQueue: boolean;
  /** A step with a phase starts a bar, which continues while until is absent. */
  marks: { step: Step; phase?: Phase; until?: Step }[];
}

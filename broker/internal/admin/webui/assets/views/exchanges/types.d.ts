import type { JsonObject, MessageStats } from '../../lib/types.js';

export interface Exchange {
  /** Empty for the default exchange. */
  name: string;
  vhost: string;
  type: string;
  durable: boolean;
  auto_delete: boolean;
  internal: boolean;
  arguments: JsonObject;
  policy: string | null;
  operator_policy: string | null;
  effective_policy_definition: JsonObject;
  messages_delayed: number;
  /** The part of messages_delayed that queues keep. */
  messages_scheduled?: number;
  message_stats?: MessageStats;
}

// The optional features of a queue, as badges and as presets for its arguments.

/** @import { Json } from '../../lib/types.js' */
/** @import { Preset } from '../../ui/table-field.js' */
/** @import { QueueRow } from './types.js' */
import { h } from '../../lib/dom.js';
import { asText } from '../../lib/json.js';
import { badge } from '../../ui/layout.js';
import { exchangeLink, queueLink } from '../../ui/links.js';

/** @type {(Preset & {feature?: string})[]} feature names the badge of a queue with the argument */
// prettier-ignore
export const ARGUMENTS = [
  { key: 'x-dead-letter-exchange', type: 'string', label: 'Dead-letter exchange', example: 'Empty: the default exchange' },
  { key: 'x-dead-letter-routing-key', type: 'string', label: 'Dead-letter routing key', example: 'Replaces the message’s key' },
  { key: 'x-dead-letter-strategy', type: 'string', label: 'Dead-letter strategy', example: 'at-least-once' },
  { key: 'x-delivery-limit', type: 'number', label: 'Delivery limit', example: '5', feature: 'Delivery limit' },
  { key: 'x-delayed-retry-min', type: 'number', label: 'First retry delay', example: 'Milliseconds', feature: 'Retries' },
  { key: 'x-delayed-retry-max', type: 'number', label: 'Longest retry delay', example: 'Milliseconds' },
  { key: 'x-delayed-retry-multiplier', type: 'number', label: 'Retry multiplier', example: '1 to 1000' },
  { key: 'x-delayed-retry-type', type: 'string', label: 'Retry type', example: 'all or disabled' },
  { key: 'x-message-ttl', type: 'number', label: 'Message TTL', example: 'Milliseconds', feature: 'TTL' },
  { key: 'x-expires', type: 'number', label: 'Delete when unused', example: 'Milliseconds', feature: 'Expires' },
  { key: 'x-max-length', type: 'number', label: 'Max length', example: 'Ready messages', feature: 'Length limit' },
  { key: 'x-max-length-bytes', type: 'number', label: 'Max bytes', example: 'Bytes of ready messages', feature: 'Length limit' },
  { key: 'x-max-age', type: 'string', label: 'Max age (streams)', example: '7D, 12h, 90m', feature: 'Age limit' },
  { key: 'x-overflow', type: 'string', label: 'Overflow', example: 'drop-head or reject-publish' },
  { key: 'x-max-priority', type: 'number', label: 'Max priority', example: '1 to 255', feature: 'Priorities' },
  { key: 'x-single-active-consumer', type: 'boolean', label: 'Single active consumer', example: 'true', feature: 'Single active' },
  { key: 'x-consumer-timeout', type: 'number', label: 'Consumer timeout', example: 'Milliseconds' },
  { key: 'x-group-key', type: 'string', label: 'Group key', example: 'A header, or routing-key', feature: 'Groups' },
  { key: 'x-deduplication-header', type: 'string', label: 'Deduplication header', example: 'A header’s name', feature: 'Deduplication' },
  { key: 'x-deduplication-window', type: 'number', label: 'Deduplication window', example: 'Milliseconds' },
  { key: 'x-deduplication-size', type: 'number', label: 'Deduplication size', example: 'Values to remember' },
  { key: 'x-message-deduplication', type: 'boolean', label: 'Deduplicate queued messages', example: 'true', feature: 'Deduplication' },
];

/**
 * Returns a badge for each way in which a queue differs from a plain durable one.
 * @param {QueueRow} queue
 */
export function featureBadges(queue) {
  /** @type {Map<string, string[]>} */
  const settings = new Map();
  for (const { key, feature } of ARGUMENTS) {
    const policyKey = key.slice('x-'.length);
    /** @type {[string, Json | undefined][]} */
    const sources = [
      [key, queue.arguments[key]],
      [`${policyKey} (policy)`, queue.effective_policy_definition[policyKey]],
    ];
    for (const [name, value] of sources) {
      if (!feature || value == null || value === false) continue;
      settings.set(feature, [...(settings.get(feature) ?? []), `${name}: ${asText(value)}`]);
    }
  }
  return [
    queue.type === 'quorum' && badge('Quorum'),
    queue.type === 'stream' && badge('Stream', 'neutral', 'Only retention removes its messages.'),
    !queue.durable && badge('Transient', 'neutral', 'A restart of the whole cluster deletes it.'),
    queue.exclusive && badge('Exclusive', 'neutral', 'It belongs to one connection.'),
    queue.auto_delete && badge('Auto-delete', 'neutral', 'It is deleted after its last consumer.'),
    ...[...settings].map(([feature, lines]) => badge(feature, 'neutral', lines.join('\n'))),
    deadLetterTarget(queue),
    queue.holds_dead_letters === true && badge('Holds dead letters', 'info'),
  ].filter((item) => item !== false);
}

/**
 * Returns the names of a queue's policies in order of precedence, without its operator policy.
 * @param {QueueRow} queue
 */
export const userPolicies = (queue) => queue.policies ?? (queue.policy ? [queue.policy] : []);

/**
 * Links to the dead-letter exchange or, for the default exchange, to the queue that the key names.
 * @param {QueueRow} queue
 * @returns {HTMLElement | false}
 */
function deadLetterTarget(queue) {
  const [exchange, key] = ['dead-letter-exchange', 'dead-letter-routing-key'].map(
    (name) => queue.arguments[`x-${name}`] ?? queue.effective_policy_definition[name],
  );
  if (typeof exchange !== 'string' || queue.type === 'stream') return false;
  const direct = exchange === '' && typeof key === 'string' && key !== '';
  const target = direct ? queueLink(queue.vhost, key) : exchangeLink(queue.vhost, exchange);
  return h('span', { class: 'badge neutral dead-letter-target' }, 'Dead-letters to ', target);
}

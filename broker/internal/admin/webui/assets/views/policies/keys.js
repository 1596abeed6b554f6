// The policy keys that have an effect.

/** @import { Preset } from '../../ui/table-field.js' */

/** @type {Preset[]} */
// prettier-ignore
export const OPERATOR_KEYS = [
  { key: 'message-ttl', type: 'number', label: 'Message TTL', example: 'milliseconds' },
  { key: 'expires', type: 'number', label: 'Queue expiry', example: 'milliseconds unused' },
  { key: 'max-length', type: 'number', label: 'Max length', example: 'messages' },
  { key: 'max-length-bytes', type: 'number', label: 'Max bytes', example: 'bytes' },
  { key: 'overflow', type: 'string', label: 'Overflow', example: 'drop-head, reject-publish[-dlx]' },
  { key: 'delivery-limit', type: 'number', label: 'Delivery limit', example: 'redeliveries' },
  { key: 'consumer-timeout', type: 'number', label: 'Consumer timeout', example: 'milliseconds' },
];

/** @type {Preset[]} */
// prettier-ignore
export const POLICY_KEYS = [
  ...OPERATOR_KEYS,
  { key: 'max-age', type: 'string', label: 'Max age (streams)', example: '7D, 12h, 90m' },
  { key: 'dead-letter-exchange', type: 'string', label: 'Dead-letter exchange', example: 'exchange name' },
  { key: 'dead-letter-routing-key', type: 'string', label: 'Dead-letter key', example: 'routing key' },
  { key: 'dead-letter-strategy', type: 'string', label: 'Dead-letter strategy', example: 'at-most-once, at-least-once' },
  { key: 'delayed-retry-min', type: 'number', label: 'Retry min', example: 'milliseconds' },
  { key: 'delayed-retry-max', type: 'number', label: 'Retry max', example: 'milliseconds' },
  { key: 'delayed-retry-multiplier', type: 'number', label: 'Retry multiplier', example: '2' },
  { key: 'delayed-retry-type', type: 'string', label: 'Retry type', example: 'all, failed, returned, disabled' },
  { key: 'deduplication-header', type: 'string', label: 'Deduplication header', example: 'header name' },
  { key: 'deduplication-window', type: 'number', label: 'Deduplication window', example: 'milliseconds' },
  { key: 'deduplication-size', type: 'number', label: 'Deduplication size', example: 'values remembered' },
  { key: 'x-message-deduplication', type: 'boolean', label: 'Deduplicate while queued', example: 'true or false' },
  { key: 'delivery-rate', type: 'string', label: 'Delivery rate', example: '100/m; also /s or /h', help: 'Spaces the queue’s deliveries evenly, across all consumers.' },
  { key: 'max-unacked', type: 'number', label: 'Max unacked', example: 'deliveries', help: 'Limits the queue’s unacknowledged deliveries, across all consumers.' },
  { key: 'fair-key', type: 'string', label: 'Fair key', example: 'header name, or routing-key', help: 'The values of this header take turns. A queue with groups or a length limit ignores it.' },
  { key: 'delivery-rate-per-key', type: 'string', label: 'Rate per key', example: '10/m; also /s or /h', help: 'Spaces the deliveries of each value of fair-key separately.' },
  { key: 'max-unacked-per-key', type: 'number', label: 'Max unacked per key', example: 'deliveries', help: 'Limits the unacknowledged deliveries of each value of fair-key.' },
  { key: 'deliver-at-header', type: 'string', label: 'Deliver-at header', example: 'header name, such as eta', help: 'Delays each message until the RFC 3339 time or the Unix milliseconds in this header.' },
  { key: 'alternate-exchange', type: 'string', label: 'Alternate exchange', example: 'exchange name' },
  { key: 'federation-upstream', type: 'string', label: 'Federation upstream', example: 'upstream name' },
  { key: 'federation-upstream-set', type: 'string', label: 'Upstream set', example: 'all, or a set’s name' },
  { key: 'federation-upstream-pattern', type: 'string', label: 'Upstream pattern', example: 'regular expression' },
];

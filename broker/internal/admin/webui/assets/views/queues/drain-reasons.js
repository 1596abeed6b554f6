// The wording of each reason why a queue is not draining.

/** @import { DrainReason } from './types.js' */
import { dateTime, plural } from '../../lib/format.js';

/**
 * @typedef {object} Wording
 * @property {string} label
 * @property {string} cause
 * @property {string} advice
 */

/**
 * Returns "1 message is" or "2 messages are".
 * @type {(n: number | undefined, noun: string, one: string, many: string) => string}
 */
const subject = (n = 0, noun, one, many) => `${plural(n, noun)} ${n === 1 ? one : many}`;

/** @param {DrainReason} reason */
const otherCursors = ({ cursors = 1 }) =>
  cursors > 1 ? ` This also concerns ${plural(cursors - 1, 'other cursor')}.` : '';

const FASTER = 'Add consumers if the backlog keeps growing.';
const RAISE = 'More consumers do not help. Raise the limit if the backlog keeps growing.';
const UNSTICK =
  'Unless a message takes this long to process, check that the application acknowledges every ' +
  'message. Closing its connection requeues what it holds.';

/** @type {[reason: string, (r: DrainReason) => Wording][]} */
const WORDINGS = [
  [
    'no_consumer',
    (r) => ({
      label: 'No consumer',
      cause: `${subject(r.messages, 'message', 'is', 'are')} ready, and the queue has no consumer.`,
      advice: 'Start a consumer, or check that yours uses this queue and vhost.',
    }),
  ],
  [
    'client_offline',
    (r) => ({
      label: 'Client offline',
      cause: `${subject(r.messages, 'message', 'waits', 'wait')} for an MQTT client to reconnect.`,
      advice: 'If the client will not return, delete its session on the MQTT page.',
    }),
  ],
  [
    'prefetch_full',
    (r) => ({
      label: 'Prefetch full',
      cause:
        `${subject(r.consumers, 'consumer', 'has reached its', 'have reached their')} prefetch count` +
        (r.stuck ? ' and stopped acknowledging.' : '.'),
      advice: r.stuck ? UNSTICK : FASTER,
    }),
  ],
  [
    'channel_prefetch_full',
    (r) => ({
      label: 'Prefetch full',
      cause:
        `${subject(r.consumers, 'consumer', 'is', 'are')} held back by a channel-wide prefetch count` +
        (r.stuck ? ', and deliveries have stopped.' : '.'),
      advice: `Deliveries from other queues on the channel count too. ${r.stuck ? UNSTICK : FASTER}`,
    }),
  ],
  [
    'no_link_credit',
    (r) => ({
      label: 'No link credit',
      cause:
        `${subject(r.consumers, 'consumer', 'has', 'have')} no link credit` +
        (r.stuck ? ', and deliveries have stopped.' : '.'),
      advice: r.stuck
        ? 'Check whether the application has paused its receiver or is blocked.'
        : 'Grant more link credit, or add consumers.',
    }),
  ],
  [
    'consumer_not_reading',
    (r) => ({
      label: r.stuck ? 'Not reading' : 'Slow connection',
      cause:
        `${subject(r.consumers, 'consumer', 'is', 'are')} not reading deliveries` +
        (r.stuck ? '.' : ' as fast as Warren sends them.'),
      advice: r.stuck
        ? 'Check whether the application or its network is blocked. Warren closes a connection ' +
          'that reads nothing for 30 s.'
        : FASTER,
    }),
  ],
  [
    'output_budget',
    () => ({
      label: 'Output full',
      cause: 'The next message is large, and waits for memory that other deliveries use.',
      advice: 'Look for connections that read large messages slowly.',
    }),
  ],
  [
    'group_held',
    (r) => ({
      label: 'Group held',
      cause:
        `${plural(r.messages, 'message')} in ${plural(r.groups ?? 0, 'group')} must wait for the ` +
        'recipient of earlier messages of the same group.',
      advice: r.stuck
        ? UNSTICK
        : 'A group is delivered to one consumer at a time, to keep its order.',
    }),
  ],
  [
    'single_active_consumer',
    (r) => ({
      label: 'Single active',
      cause: `${subject(r.consumers, 'consumer', 'stands', 'stand')} by, because only one may be active.`,
      advice:
        'Another takes over when the active consumer leaves. One with a higher priority takes over ' +
        'once the active consumer has acknowledged everything.',
    }),
  ],
  [
    'unacknowledged',
    (r) => ({
      label: 'Not acknowledged',
      cause: `${subject(r.messages, 'message', 'was', 'were')} delivered, and acknowledgements have stopped.`,
      advice: UNSTICK,
    }),
  ],
  [
    'requeue_loop',
    () => ({
      label: 'Requeue loop',
      cause: 'Messages are redelivered repeatedly, and none leaves the queue.',
      advice:
        'Find out why the consumer fails. A policy with a delivery limit and a dead-letter ' +
        'exchange sets such messages aside.',
    }),
  ],
  [
    'dead_letter_target_full',
    (r) => ({
      label: 'Dead letters held',
      cause: `${subject(r.messages, 'dead letter', 'is', 'are')} retained: ${r.detail}.`,
      advice: `Drain that queue or raise its length limit. The next attempt is at ${dateTime(r.next_retry)}.`,
    }),
  ],
  [
    'dead_letter_unroutable',
    (r) => ({
      label: 'Dead letters held',
      cause: `${subject(r.messages, 'dead letter', 'is', 'are')} retained, because the dead-letter exchange is missing or routes to no queue.`,
      advice: `Declare the exchange and bind a queue to it. The next attempt is at ${dateTime(r.next_retry)}.`,
    }),
  ],
  [
    'retry_pending',
    (r) => ({
      label: 'Retry pending',
      cause: `${subject(r.messages, 'requeued message', 'waits', 'wait')} for a retry delay.`,
      advice: `The next one is due at ${dateTime(r.next_retry)}.`,
    }),
  ],
  [
    'paused',
    (r) => ({
      label: 'Paused',
      cause: `${subject(r.messages, 'message', 'waits', 'wait')}, and none is delivered until the queue is resumed.`,
      advice: 'The queue still accepts messages, and TTLs keep running.',
    }),
  ],
  [
    'rate_limit',
    (r) => ({
      label: 'Rate limit',
      cause: `${subject(r.messages, 'message', 'waits', 'wait')} for the policy’s delivery-rate.`,
      advice: RAISE,
    }),
  ],
  [
    'unacked_limit',
    () => ({
      label: 'Unacked limit',
      cause: 'The queue has as many unacknowledged deliveries as the policy’s max-unacked allows.',
      advice: RAISE,
    }),
  ],
  [
    'key_rate_limit',
    (r) => ({
      label: 'Key rate limit',
      cause: `${plural(r.messages, 'message')} of ${plural(r.keys ?? 0, 'key')} must wait for the policy’s delivery-rate-per-key.`,
      advice: RAISE,
    }),
  ],
  [
    'key_unacked_limit',
    (r) => ({
      label: 'Key unacked limit',
      cause: `${subject(r.keys, 'key', 'has', 'have')} reached the policy’s max-unacked-per-key, with ${plural(r.messages, 'message')} waiting.`,
      advice: RAISE,
    }),
  ],
  [
    'key_index_full',
    (r) => ({
      label: 'Key index full',
      cause: `The index of keys has used its share of memory, so ${subject(r.messages, 'later message', 'waits', 'wait')}${r.detail ? `: ${r.detail}` : ' for earlier ones to leave'}.`,
      advice: 'Use a key with fewer values, or raise --memory.',
    }),
  ],
  [
    'ttl_pending',
    (r) => ({
      label: 'Waiting for TTL',
      cause: `${subject(r.messages, 'message', 'waits', 'wait')} to expire and be dead-lettered.`,
      advice: `The oldest is due at ${dateTime(r.next_retry)}. The queue has never had a consumer, as is usual for a retry queue.`,
    }),
  ],
  [
    'ttl_overdue',
    (r) => ({
      label: 'TTL overdue',
      cause: `The oldest message expired at ${dateTime(r.next_retry)}, and has not been dead-lettered.`,
      advice:
        'The leader is behind with expired messages. Check its load and the overview’s problems.',
    }),
  ],
  [
    'cursor_behind',
    (r) => ({
      label: 'Cursor behind',
      cause: `Cursor ${r.detail} is ${plural(r.messages, 'message')} and at least 30 s behind.${otherCursors(r)}`,
      advice: 'A cursor does not hold back retention, so its consumer must catch up in time.',
    }),
  ],
  [
    'cursor_overtaken',
    (r) => ({
      label: 'Cursor overtaken',
      cause: `Retention removed ${plural(r.messages, 'message')} before cursor ${r.detail} passed them.${otherCursors(r)}`,
      advice:
        'Its consumer continues at the first retained message. Start that consumer, or reset or ' +
        'delete the cursor.',
    }),
  ],
  [
    'unreadable',
    () => ({
      label: 'Unreadable',
      cause: 'The leader cannot read the queue from its disk.',
      advice: 'Deliveries resume once another node has repaired it. See the leader’s log.',
    }),
  ],
];

const wordings = new Map(WORDINGS);

/** @type {(r: DrainReason) => Wording} */
const deadLettersWait = (r) => ({
  label: 'No consumer',
  cause: `${subject(r.messages, 'message', 'is', 'are')} ready without a consumer, and the oldest is a dead letter.`,
  advice:
    'The Messages tab gives the reasons. Redrive failed messages once their cause is fixed. ' +
    'If an application should consume this queue, check that it runs.',
});

/**
 * Returns the wording of a reason. One from a newer release is shown by its name.
 * @param {DrainReason} r
 * @param {boolean} [holdsDeadLetters]
 * @returns {Wording}
 */
export function explain(r, holdsDeadLetters) {
  if (holdsDeadLetters && r.reason === 'no_consumer') return deadLettersWait(r);
  return wordings.get(r.reason)?.(r) ?? { label: r.reason, cause: r.detail ?? '', advice: '' };
}

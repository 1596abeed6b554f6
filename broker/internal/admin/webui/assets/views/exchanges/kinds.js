// Describes exchanges to the user.

/** @import { Exchange } from './types.js' */
import { badge } from '../../ui/layout.js';

/** What each exchange type that users declare does. */
export const TYPES = new Map([
  ['direct', 'Routes to the bindings whose key equals the routing key.'],
  ['topic', 'Matches the routing key against patterns such as order.* or log.#.'],
  ['fanout', 'Routes to all bindings.'],
  ['headers', 'Compares the headers with the arguments of each binding.'],
  [
    'x-delayed-message',
    'Holds a message for the milliseconds in its x-delay header, then routes it.',
  ],
  ['x-consistent-hash', 'Routes to one binding, chosen by hash. Binding keys are weights.'],
  ['x-modulus-hash', 'Routes to one binding, chosen by hash. Binding keys are ignored.'],
  ['x-random', 'Routes to one binding, chosen at random. Binding keys are ignored.'],
  ['x-local-random', 'Routes to one binding, chosen at random. Binding keys are ignored.'],
  [
    'x-message-deduplication',
    'Routes to all bindings, but drops a repeated x-deduplication-header.',
  ],
]);

/** The type of the exchanges that federation links declare on their upstream. */
export const FEDERATION = 'x-federation-upstream';

/** @param {string} type */
export const describeType = (type) =>
  type === FEDERATION
    ? 'Routes to a federation link, unless the message has reached its hop limit or has already been downstream.'
    : TYPES.get(type);

/**
 * Returns the name of an exchange's alternate exchange, or "".
 * @param {Exchange} x
 */
export function alternateOf(x) {
  const name =
    x.arguments['alternate-exchange'] ?? x.effective_policy_definition['alternate-exchange'];
  return typeof name === 'string' ? name : '';
}

/**
 * Returns badges for what sets an exchange apart from a plain, durable one.
 * @param {Exchange} x
 */
export function features(x) {
  return [
    !x.durable && badge('transient', 'neutral', 'Deleted when the whole cluster restarts.'),
    x.auto_delete && badge('auto-delete', 'neutral', 'Deleted when its last binding is removed.'),
    x.internal && badge('internal', 'neutral', 'Clients cannot publish to it.'),
    alternateOf(x) !== '' &&
      badge('alternate', 'info', `Unroutable messages go to ${alternateOf(x)}.`),
    x.policy !== null && badge('policy', 'info', x.policy),
  ].filter(Boolean);
}

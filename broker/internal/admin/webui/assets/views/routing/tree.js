// Turns a trace into a tree with one step per binding. A destination that several bindings lead to
// appears once for each, so the tree needs no crossing lines and has no cycles.

/** @import { DestinationType } from '../bindings/types.js' */
/** @import { Step, Trace, TracedBinding, TracedExchange, TracedQueue } from './types.js' */
import { count, duration, plural } from '../../lib/format.js';
import { asText } from '../../lib/json.js';
import { path } from '../../lib/url.js';
import { exchangeName } from '../../ui/links.js';
import { FEDERATION } from '../exchanges/kinds.js';

/** @typedef {Pick<Step, 'note' | 'state' | 'children'>} Fate */

/** @type {(state: Step['state'], note: string) => Fate} */
const leaf = (state, note) => ({ state, note, children: [] });

/**
 * @param {Trace} trace
 * @param {string} vhost
 * @returns {Step}
 */
export function buildTree(trace, vhost) {
  const exchanges = new Map(trace.exchanges.map((x) => [x.name, x]));
  const queues = new Map(trace.queues.map((q) => [q.name, q]));

  /** @type {(kind: DestinationType, name: string, via: string, fate: Fate) => Step} */
  const step = (kind, name, via, fate) => {
    const shown = kind === 'exchange' ? exchangeName(name) : name;
    const href = path`#/${kind}s/${vhost}/${shown}`;
    return { kind, name: shown, href, via, taken: fate.state !== 'skipped', ...fate };
  };

  /** @type {(kind: DestinationType, name: string, repeat: boolean, above: string[]) => Fate} */
  const reach = (kind, name, repeat, above) => {
    const cycle = kind === 'exchange' && above.includes(name);
    if (repeat) return leaf('repeat', cycle ? 'cycle, stops here' : 'already reached');
    if (kind === 'queue') return queueFate(queues.get(name), trace.delay);
    const x = exchanges.get(name);
    return x ? pass(x, [...above, name]) : leaf('passed', 'not listed');
  };

  /** @type {(x: TracedExchange, above: string[]) => Step[]} */
  const alternateSteps = ({ alternate }, above) => {
    if (!alternate) return [];
    const { name, policy, exists, taken, repeat } = alternate;
    const via = policy ? `alternate (policy ${policy})` : 'alternate';
    if (!exists)
      return [
        { ...step('exchange', name, via, leaf('skipped', 'does not exist')), href: undefined },
      ];
    return [
      step(
        'exchange',
        name,
        via,
        taken ? reach('exchange', name, repeat, above) : leaf('skipped', 'not used'),
      ),
    ];
  };

  /** @type {(x: TracedExchange, above: string[]) => Fate} */
  const pass = (x, above) => {
    const bound = x.bindings.map((b) => {
      const kind = b.destination_type;
      const fate = b.matched
        ? reach(kind, b.destination, b.repeat, above)
        : leaf('skipped', skipReason(x));
      return step(kind, b.destination, describeBinding(x, b), fate);
    });
    const steps = [...bound, ...alternateSteps(x, above), ...unlisted(x)];
    const children = [...steps.filter((s) => s.taken), ...steps.filter((s) => !s.taken)];
    const state = x.outcome === 'stopped' || children[0]?.taken ? 'passed' : 'dropped';
    return { state, note: exchangeNote(x, trace.delay), children };
  };

  const [first] = trace.exchanges;
  return step('exchange', first.name, '', pass(first, [first.name]));
}

/**
 * @param {TracedQueue | undefined} queue
 * @param {number} delay
 */
function queueFate(queue, delay) {
  if (queue?.outcome === 'full') return leaf('dropped', 'full, refuses it');
  if (queue?.outcome === 'duplicate') return leaf('dropped', 'drops a duplicate');
  return leaf(
    'stored',
    queue?.after_delay ? `gets it after ${duration(delay)}` : 'gets the message',
  );
}

/**
 * @param {TracedExchange} x
 * @param {number} delay
 */
function exchangeNote(x, delay) {
  const type = x.name === '' ? 'default' : x.routes_as.replace(/^x-(message-)?/, '');
  const nothing =
    x.name === '' ? 'no such queue' : x.binding_count === 0 ? 'no bindings' : 'no match';
  const outcome = {
    matched: '',
    unmatched: nothing,
    duplicate: 'duplicate',
    internal: 'internal',
    cancel: 'cancellation',
    stopped: 'not traced',
  };
  const delayed = x.type !== x.routes_as && !x.delays;
  return [
    delayed ? `delayed ${type}` : type,
    x.delays && `waits ${duration(delay)}`,
    outcome[x.outcome],
  ]
    .filter(Boolean)
    .join(', ');
}

/** @param {TracedExchange} x */
function skipReason(x) {
  if (['duplicate', 'internal', 'cancel'].includes(x.outcome)) return 'not reached';
  if (x.routes_as === FEDERATION) return 'hop limit or loop';
  return /-(hash|random)$/.test(x.routes_as) ? 'not chosen' : 'no match';
}

/**
 * Returns the part of a binding that its exchange looks at.
 * @param {TracedExchange} x
 * @param {TracedBinding} binding
 */
function describeBinding(x, { routing_key, arguments: table }) {
  switch (x.routes_as) {
    case 'direct':
    case 'topic':
      return routing_key || '(empty key)';
    case 'x-consistent-hash':
      return `weight ${routing_key}`;
    case 'headers': {
      if (!table) return '(many headers)';
      const { 'x-match': mode = 'all', ...wanted } = table;
      const conditions = Object.entries(wanted).map(([name, value]) =>
        value === null ? name : `${name}=${asText(value)}`,
      );
      return `${asText(mode)}: ${conditions.join(', ') || '(no headers)'}`;
    }
    default:
      return '(any key)';
  }
}

/**
 * Returns steps that count the bindings that the trace leaves out.
 * @param {TracedExchange} x
 * @returns {Step[]}
 */
function unlisted(x) {
  const matched = x.matched_count - x.bindings.filter((b) => b.matched).length;
  const others = x.binding_count - x.bindings.length - matched;
  const more = /** @type {const} */ ({ kind: 'more', via: '' });
  /** @type {Step[]} */
  const steps = [
    {
      ...more,
      name: `${count(matched)} more`,
      taken: true,
      ...leaf('passed', 'matching, not listed'),
    },
    {
      ...more,
      name: plural(others, 'other binding'),
      taken: false,
      ...leaf('skipped', x.outcome === 'stopped' ? 'not traced' : skipReason(x)),
    },
  ];
  return steps.filter((s) => (s.taken ? matched : others) > 0);
}

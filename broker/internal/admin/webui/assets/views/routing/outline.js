// Puts a trace into words.

/** @import { Child, Tone } from '../../lib/types.js' */
/** @import { Step, Trace } from './types.js' */
import { h } from '../../lib/dom.js';
import { count, duration, plural } from '../../lib/format.js';
import { notice } from '../../ui/layout.js';
import { link } from '../../ui/links.js';

/** @param {Step} step */
export function describeStep({ kind, name, note }) {
  return `${kind === 'more' ? '' : `${kind} `}${name}: ${note}`;
}

/**
 * Returns the tree as nested lists, with all names in full.
 * @param {Step[]} steps
 * @returns {Child}
 */
export function outline(steps) {
  /** @param {Step} step */
  const item = (step) =>
    h(
      'li',
      { class: step.taken ? 'taken' : 'muted' },
      step.via && [h('code', {}, step.via), step.taken ? ' leads to ' : ' does not lead to '],
      step.kind !== 'more' && `${step.kind} `,
      step.href ? link(step.href, step.name) : h('bdi', {}, step.name),
      `: ${step.note}`,
      outline(step.children),
    );
  return steps.length > 0 && h('ul', { class: 'route-outline' }, steps.map(item));
}

/**
 * Returns the result of a trace in one sentence, followed by its qualifications.
 * @param {Trace} trace
 */
export function summary(trace) {
  const { totals, delay, outcome } = trace;
  const routed = outcome === 'routed';
  const remarks = [
    routed &&
      delay > 0 &&
      `Its x-delay header holds it for ${duration(delay)}${trace.queues.some((q) => !q.after_delay) ? ' on part of the route' : ''}.`,
    routed && totals.full > 0 && `It is refused by ${plural(totals.full, 'full queue')}.`,
    routed &&
      totals.duplicate > 0 &&
      `It is dropped as a duplicate by ${plural(totals.duplicate, 'queue')}.`,
    trace.routing_keys.length > 1 &&
      `With CC and BCC it has ${count(trace.routing_keys.length)} routing keys.`,
    trace.incomplete &&
      'The trace stopped at its work limit, so the message may reach more queues.',
  ];
  /** @type {Tone} */
  const tone =
    outcome === 'direct_reply' ? 'info' : routed && totals.full === 0 ? 'good' : 'warning';
  return notice(
    tone,
    h('strong', {}, verdict(trace)),
    remarks.map((remark) => remark && ` ${remark}`),
  );
}

/** @param {Trace} trace */
function verdict({ outcome, totals, exchanges, incomplete }) {
  switch (outcome) {
    case 'routed':
      return `The message reaches ${incomplete ? 'at least ' : ''}${plural(totals.enqueued, 'queue')}.`;
    case 'full':
      return `The message would be refused: ${totals.full === 1 ? 'its queue is' : 'its queues are'} full.`;
    case 'duplicate':
      return 'The message would be dropped as a duplicate.';
    case 'cancel':
      return 'The message would not be stored: it cancels the delayed message that x-delay-cancel names.';
    case 'internal':
      return 'The message would be refused: clients cannot publish to an internal exchange.';
    case 'direct_reply':
      return 'The message is a direct reply. It goes to the requester, if that is still connected, and to no queue.';
    case 'unknown':
      return 'No queue was found.';
    case 'unroutable':
      return `The message would be dropped: ${whyUnroutable(exchanges)}.`;
  }
}

/** @param {Trace['exchanges']} exchanges */
function whyUnroutable([first, ...others]) {
  if (others.length > 0 || first.matched_count > 0) return 'no matching binding leads to a queue';
  if (first.name === '') return 'no queue is named like the routing key';
  return first.binding_count === 0 ? 'the exchange has no bindings' : 'no binding matches';
}

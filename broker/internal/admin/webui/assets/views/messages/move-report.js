// The texts that describe the count, the progress and the outcome of a move.

/** @import { Child, Tone } from '../../lib/types.js' */
/** @import { MoveMode, Tally } from './types.js' */
import { h } from '../../lib/dom.js';
import { count, errorText, plural } from '../../lib/format.js';
import { facts, notice } from '../../ui/layout.js';
import { isFull } from './batches.js';

export const VERBS = {
  redrive: { verb: 'Redrive', done: 'redriven' },
  move: { verb: 'Move', done: 'moved' },
  delete: { verb: 'Delete', done: 'deleted' },
};

/**
 * @typedef {object} Outcome
 * @property {Tally} total of the batches that were answered
 * @property {number} counted the messages that the dry run would have moved
 * @property {unknown} [error] what ended the move early
 */

/**
 * @param {MoveMode} mode
 * @param {Tally} tally of a dry run
 */
export function countReport(mode, tally) {
  const { done } = VERBS[mode];
  if (tally.matched === 0) return report('neutral', 'No messages match.');
  return report(
    tally.kept > 0 || tally.moved === 0 ? 'warning' : 'info',
    `${plural(tally.moved, 'message')} would be ${done}.`,
    facts([['Matching', count(tally.matched)], ...skipped(tally)]),
    h(
      'small',
      { class: 'muted' },
      'Nothing has changed yet. Messages that arrive after this count stay in the queue.',
    ),
  );
}

/**
 * @param {string} text
 * @param {number} [value] none while the total is unknown
 * @param {number} [max]
 */
export function progressReport(text, value, max) {
  return report('neutral', text, h('progress', { value, max, 'aria-label': 'Progress' }));
}

/**
 * Returns one sentence on how many messages were moved.
 * @param {MoveMode} mode
 * @param {Outcome} outcome
 */
export function outcomeSummary(mode, { total, counted, error }) {
  const { done } = VERBS[mode];
  const share = `${count(total.moved)} of ${plural(counted, 'message')} ${done}`;
  if (error) return `Failed with at least ${share}.`;
  if (total.next !== 0) return `Stopped with ${share}.`;
  return total.moved < counted ? `${share}.` : `${plural(total.moved, 'message')} ${done}.`;
}

/**
 * @param {MoveMode} mode
 * @param {Outcome} outcome
 */
export function outcomeReport(mode, outcome) {
  const { total, counted, error } = outcome;
  const summary = outcomeSummary(mode, outcome);
  if (error) {
    const doubt = `The batch that failed may have ${VERBS[mode].done} more. Count again to see what is left.`;
    return report(
      'danger',
      summary,
      h('p', {}, errorText(error)),
      h('p', {}, doubt),
      facts(skipped(total)),
    );
  }
  if (total.moved === counted) return report('good', summary);
  if (isFull(total)) {
    const cause = 'A destination is full, so the others are still in the queue.';
    return report('danger', summary, h('p', {}, cause), facts(skipped(total)));
  }
  const rest =
    total.next === 0
      ? 'Since the count, the others have left the queue or were skipped.'
      : 'The others are still in the queue. Count again to continue.';
  return report('warning', summary, h('p', {}, rest), facts(skipped(total)));
}

/**
 * Returns why a message was refused, without the error's code.
 * @param {string} reason
 */
export const reasonText = (reason) => errorText(reason.replace(/^[A-Z_]+ - /, ''));

/**
 * @param {Tally} tally
 * @returns {[string, Child][]}
 */
function skipped({ held, kept, reason = '' }) {
  return [
    ['Skipped, held by consumers', held > 0 && count(held)],
    [isFull({ reason }) ? 'Skipped' : 'Skipped, unroutable', kept > 0 && count(kept)],
    ['First reason', reasonText(reason)],
  ];
}

/**
 * @param {Tone} tone
 * @param {string} headline
 * @param {...Child} details
 */
export function report(tone, headline, ...details) {
  return notice(tone, h('div', { class: 'stack tight' }, h('strong', {}, headline), details));
}

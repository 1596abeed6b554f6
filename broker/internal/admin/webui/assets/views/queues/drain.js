// Shows why a queue is not draining.

/** @import { Page } from '../../lib/page.js' */
/** @import { Tone } from '../../lib/types.js' */
/** @import { Drain, QueueRow } from './types.js' */
import { h } from '../../lib/dom.js';
import { MISSING, duration } from '../../lib/format.js';
import { badge } from '../../ui/layout.js';
import { explain } from './drain-reasons.js';
import { stuckConsumers } from './stuck.js';

/** @type {Record<Drain['state'], [label: string, tone: Tone]>} */
const STATES = {
  empty: ['Empty', 'neutral'],
  draining: ['Draining', 'good'],
  waiting: ['Waiting', 'info'],
  client_offline: ['Client offline', 'neutral'],
  busy: ['Busy', 'info'],
  partly_stalled: ['Partly stalled', 'warning'],
  stalled: ['Stalled', 'danger'],
};

/**
 * A queue with a stuck reason falls behind too, but that reason says more.
 * @param {Drain} drain
 */
export const isFallingBehind = (drain) =>
  Boolean(drain.falling_behind) && !drain.reasons.some((r) => r.stuck);

/**
 * Returns the sentences on where the backlog is heading, or '' if the queue is not behind.
 * @param {Drain} drain
 */
function forecast({ behind_seconds: age, falling_behind: falling, empty_in_seconds: left }) {
  if (!age) return '';
  const waited = `The oldest ready message has waited ${duration(age * 1000)}`;
  if (falling) return `${waited}, and the backlog is not shrinking. `;
  if (!left) return `${waited}. `;
  return `${waited}. At the recent rates, the queue is empty in about ${duration(left * 1000)}. `;
}

/**
 * Returns the label and tone of a state. A queue without consumers is often intended, as for dead
 * letters, so it is only a warning. A stream is not meant to drain.
 * @param {Drain} drain
 * @param {string} type of the queue
 * @returns {[label: string, tone: Tone]}
 */
function appearance(drain, type) {
  const { state, reasons } = drain;
  if (isFallingBehind(drain)) return ['Falling behind', 'warning'];
  if (type === 'stream' && state === 'draining') return ['Retaining', 'good'];
  if (reasons[0]?.reason === 'paused') return ['Paused', 'warning'];
  if (reasons.length > 0 && reasons.every((r) => r.reason.startsWith('cursor_'))) {
    return [explain(reasons[0]).label, reasons[0].stuck ? 'danger' : 'info'];
  }
  const [label, tone] = STATES[state] ?? [state, 'neutral'];
  const unconsumed = reasons.length === 1 && reasons[0].reason === 'no_consumer';
  return unconsumed ? ['Not draining', 'warning'] : [label, tone];
}

/**
 * Returns a queue's drain, in which a pause also shows while the queue is empty.
 * @param {Partial<Pick<QueueRow, 'drain' | 'state'>>} queue
 * @returns {Drain | undefined}
 */
function drainOf({ drain, state }) {
  if (state !== 'paused' || drain?.state !== 'empty') return drain;
  return { ...drain, state: 'waiting', reasons: [{ reason: 'paused', stuck: false, messages: 0 }] };
}

/**
 * Returns a queue's state for a list. The reason is named only if nothing is being processed, so
 * that a busy queue does not look like a stuck one.
 * @param {Pick<QueueRow, 'drain' | 'type'> & {state?: string}} queue
 */
export function drainBadge(queue) {
  const drain = drainOf(queue);
  if (!drain) return MISSING;
  const [label, tone] = appearance(drain, queue.type);
  if (drain.state === 'empty') return h('span', { class: 'muted' }, label);
  const wordings = drain.reasons.map((r) => explain(r));
  const named =
    ['stalled', 'waiting'].includes(drain.state) && wordings.length > 0 && !isFallingBehind(drain);
  const title = wordings.map(({ cause }) => cause).join('\n');
  return badge(named ? wordings[0].label : label, tone, title && `${label}. ${title}`);
}

/**
 * Returns a notice with a queue's state, each reason for it, and what to do.
 * @param {Page} page
 * @param {QueueRow} queue
 * @param {string} calm is shown if there is no reason
 */
export function drainNotice(page, queue, calm) {
  const drain = drainOf(queue);
  if (!drain) return null;
  const [label, tone] = appearance(drain, queue.type);
  const wordings = drain.reasons.map((r) => explain(r, queue.holds_dead_letters));
  const outlook = forecast(drain);
  const causes = outlook + wordings.map(({ cause }) => cause).join(' ') || calm;
  const advice = [...new Set(wordings.map((wording) => wording.advice))].join(' ');
  // A working queue alternates between states, so they all take one paragraph. The notice has no
  // role, because screen readers would announce each new count.
  const working = !drain.reasons.some((r) => r.stuck);
  return h(
    'div',
    { class: `notice ${tone} stack tight` },
    h('p', {}, h('strong', {}, `${label}. `), causes, working && ` ${advice}`),
    stuckConsumers(page, drain),
    !working && h('p', {}, advice),
  );
}

// The diagnosis and the events of the node that serves the console. They need no leader.

/** @import { Tone } from '../../lib/types.js' */
/** @import { Cluster, ClusterEvent, Health, Problem, Severity } from './types.js' */
import { ApiError } from '../../lib/api.js';
import { h } from '../../lib/dom.js';
import { dateTime, errorText, plural } from '../../lib/format.js';
import { badge, notice, section } from '../../ui/layout.js';
import { emptyState } from '../../ui/states.js';

const RUNBOOK = 'https://github.com/warrenmq/warren/blob/main/docs/runbook.md';
const UNFOLDED_EVENTS = 8;

/** @type {Record<Severity, Tone>} */
const TONES = { critical: 'danger', warning: 'warning', info: 'neutral' };

/**
 * Loads something from /api, which only a leader can serve. A temporary failure is returned instead
 * of thrown, so that it cannot hide the diagnosis.
 * @template T
 * @param {Cluster | undefined} cluster undefined if the user may not read the status
 * @param {() => Promise<T>} load
 * @returns {Promise<{data?: T, failure?: string}>}
 */
export async function fromLeader(cluster, load) {
  if (!cluster) return { data: await load() };
  if (!cluster.members.some((m) => m.id === cluster.leader && m.state !== 'unreachable')) {
    return { failure: 'They come from the leader, and return when there is one.' };
  }
  try {
    return { data: await load() };
  } catch (error) {
    if (error instanceof ApiError && error.status !== 401) return { failure: errorText(error) };
    throw error;
  }
}

/** @param {Health} health */
export function diagnosis({ problems, cluster }) {
  if (problems.length > 0) return problemList(problems);
  const nodes = plural(cluster.members.length, 'node answers', 'nodes answer');
  return notice(
    'good',
    h('strong', {}, 'Healthy cluster. '),
    `${nodes}, and ${cluster.leader} is the leader.`,
  );
}

/** @param {Problem[]} problems */
export function problemList(problems) {
  return (
    problems.length > 0 &&
    h(
      'section',
      { class: 'stack tight', 'aria-label': 'Problems', 'data-key': 'problems' },
      problems.map(problemNotice),
    )
  );
}

/** @param {Problem} problem */
function problemNotice({ severity, summary, advice, nodes, runbook }) {
  const unnamed = nodes.filter((id) => !summary.includes(`node ${id} `));
  return h(
    'div',
    { class: `notice problem ${TONES[severity]}` },
    badge(severity, TONES[severity]),
    h(
      'div',
      {},
      h('strong', {}, errorText(summary)),
      unnamed.length > 0 && h('span', { class: 'muted' }, ` on ${unnamed.join(', ')}`),
      h(
        'p',
        {},
        `${errorText(advice)}. `,
        summary.startsWith('a federation link ') &&
          h('a', { href: '#/federation' }, 'Federation links'),
        runbook &&
          h('a', { href: `${RUNBOOK}#${runbook}`, target: '_blank', rel: 'noreferrer' }, 'Runbook'),
      ),
    ),
  );
}

/**
 * @param {ClusterEvent[]} events newest first
 * @param {string} observer the node that reported them
 */
export function eventSection(events, observer) {
  const older = events.slice(UNFOLDED_EVENTS);
  const content = [
    events.length > 0
      ? eventList(events.slice(0, UNFOLDED_EVENTS))
      : emptyState('No recent events'),
    older.length > 0 &&
      h('details', {}, h('summary', {}, plural(older.length, 'older event')), eventList(older)),
  ];
  const source = h('small', { class: 'muted' }, `Seen by ${observer} since it started`);
  return section('Recent events', content, { actions: source });
}

/** @param {ClusterEvent[]} events */
function eventList(events) {
  const items = events.map(({ time, severity, summary, reason }) =>
    h(
      'li',
      {},
      h('time', { class: 'muted', datetime: time }, dateTime(time)),
      h(
        'span',
        {},
        errorText(summary),
        ' ',
        severity !== 'info' && badge(severity, TONES[severity]),
        reason && h('div', { class: 'muted' }, `Reason: ${reason}`),
      ),
    ),
  );
  return h('ol', { class: 'events' }, items);
}

// The overview's totals and charts.

/** @import { HistorySample, MessageStats, Paged } from '../../lib/types.js' */
/** @import { Point } from '../../ui/chart.js' */
/** @import { LatencyHistory, Overview, RateName, Summary, Traffic } from './types.js' */
import { ApiError, get } from '../../lib/api.js';
import { h } from '../../lib/dom.js';
import { count, duration, plural, rate } from '../../lib/format.js';
import { chart, gaugePoints, historyQuery, ratePoints } from '../../ui/chart.js';
import { COARSE_GAP_MS, samplesBefore } from '../../ui/history.js';
import { section, tiles } from '../../ui/layout.js';
import { link } from '../../ui/links.js';
import { noVhostState } from '../../ui/states.js';

/** The number of vhosts whose rates are added up for a user without the monitoring tag. */
const MAX_VHOSTS = 50;

/** @type {[name: string, earlier: RateName, counters: Extract<keyof MessageStats, `${string}_details`>[]][]} */
const RATES = [
  ['Published', 'published', ['publish_details']],
  ['Delivered', 'delivered', ['deliver_get_details']],
  ['Acked', 'acked', ['ack_details']],
  ['Redelivered', 'redelivered', ['redeliver_details']],
  ['Unroutable', 'unroutable', ['return_unroutable_details', 'drop_unroutable_details']],
];
/** The rates after these are shown only if they have occurred. */
const USUAL_RATES = 3;
const RATE_COLUMNS = RATES.flatMap(([, , counters]) => counters.map((c) => `message_stats.${c}`));

/**
 * @param {boolean} monitoring whether the user has that tag
 * @param {AbortSignal} signal
 * @returns {Promise<Traffic>}
 */
export async function loadTraffic(monitoring, signal) {
  const columns = ['object_totals', 'queue_totals', 'earlier_samples', ...RATE_COLUMNS].join();
  const query = { columns, ...historyQuery('lengths', 'msg_rates') };
  /** @type {Promise<Overview>} */
  const summary = get('api/overview', { query, signal });
  if (!monitoring) {
    const [overview, counters] = await Promise.all([summary, vhostCounters(signal)]);
    return { overview, counters };
  }
  /** @type {[Overview, LatencyHistory | undefined]} */
  const [overview, latency] = await Promise.all([summary, loadLatency(signal)]);
  return { overview, counters: [overview.message_stats], latency };
}

/**
 * @param {AbortSignal} signal
 * @returns {Promise<LatencyHistory | undefined>} undefined if the leader's release has none
 */
function loadLatency(signal) {
  /** @type {Promise<LatencyHistory>} */
  const history = get('api/confirm-latency', { signal });
  return history.catch((error) => {
    if (error instanceof ApiError && error.status === 404) return undefined;
    throw error;
  });
}

/** @param {AbortSignal} signal */
async function vhostCounters(signal) {
  const columns = RATE_COLUMNS.join();
  const query = { columns, page: 1, page_size: MAX_VHOSTS, ...historyQuery('msg_rates') };
  /** @type {Paged<{message_stats?: MessageStats}>} */
  const vhosts = await get('api/vhosts', { query, signal });
  return vhosts.page_count > 1 ? undefined : vhosts.items.map((v) => v.message_stats ?? {});
}

/** @param {Overview} overview */
export function totals({ object_totals: objects, queue_totals: messages }) {
  const ready = messages.messages_backlog ?? messages.messages_ready;
  const retained = messages.messages_ready - ready;
  return tiles([
    {
      label: 'Ready',
      value: count(ready),
      note: retained > 0 ? `without ${count(retained)} in streams` : 'messages',
      href: '#/queues',
    },
    {
      label: 'Unacked',
      value: count(messages.messages_unacknowledged),
      note: 'messages',
      href: '#/queues',
    },
    {
      label: 'Queues',
      value: count(objects.queues),
      note: plural(objects.exchanges, 'exchange'),
      href: '#/queues',
    },
    {
      label: 'Connections',
      value: count(objects.connections),
      note: plural(objects.channels, 'channel'),
      href: '#/connections',
    },
    { label: 'Consumers', value: count(objects.consumers), href: '#/consumers' },
  ]);
}

/**
 * Returns the charts, or the first steps if the broker is unused.
 * @param {Traffic} traffic
 * @param {HistorySample[]} history fills in the time before the leader's node has samples
 * @param {HTMLElement} ranges the buttons above the charts
 * @param {string} [amqp] the address at which clients can connect
 */
export function activity({ overview, counters, latency }, history, ranges, amqp) {
  if (counters?.length === 0) return noVhostState();
  const {
    object_totals: objects,
    queue_totals: messages,
    earlier_samples: earlier = [],
  } = overview;
  const backlog = messages.messages_backlog_details ?? messages.messages_ready_details;
  const ready = gaugePoints(backlog);
  const times = ready.map(([time]) => time);
  const coarse = samplesBefore(history, earlier[0]?.timestamp ?? backlog?.sampled_since ?? 0);
  const maxGap = coarse.length > 0 ? COARSE_GAP_MS : undefined;
  /** @type {(field: keyof Summary & keyof HistorySample, points: Point[]) => Point[]} */
  const continued = (field, points) => [
    ...[...coarse, ...earlier].map((s) => /** @type {Point} */ ([s.timestamp, s[field] ?? 0])),
    ...points,
  ];
  const rates = RATES.map(([name, field, keys]) => ({
    name,
    points: continued(
      field,
      sum(
        times.slice(1),
        (counters ?? []).flatMap((stats) => keys.map((key) => ratePoints(stats[key]))),
      ),
    ),
  }));
  const occurred = rates.map(({ points }) => points.some(([, value]) => value));
  if (objects.queues + objects.connections === 0 && !occurred.includes(true))
    return firstSteps(amqp);
  const charts = h(
    'div',
    { class: 'thirds' },
    chart({
      title: 'Message rates',
      maxGap,
      series: counters ? rates.filter((_, i) => i < USUAL_RATES || occurred[i]) : [],
      format: rate,
      empty: counters ? undefined : 'Each vhost’s page has its rates',
    }),
    chart({
      title: 'Backlog',
      maxGap,
      series: [
        { name: 'Ready', points: continued('backlog', ready) },
        {
          name: 'Unacked',
          points: continued('unacked', gaugePoints(messages.messages_unacknowledged_details)),
        },
      ],
    }),
    latency && latencyChart(latency, earlier, times),
  );
  return [ranges, charts];
}

/**
 * @param {number[]} times
 * @param {[number, number][][]} histories
 * @returns {Point[]}
 */
function sum(times, histories) {
  const byTime = histories.map((points) => new Map(points));
  // A history from another response may end one sample earlier.
  const known = times.filter((time) => byTime.every((map) => map.size === 0 || map.has(time)));
  return known.map((time) => [
    time,
    byTime.reduce((total, map) => total + (map.get(time) ?? 0), 0),
  ]);
}

/**
 * @param {LatencyHistory} history
 * @param {Summary[]} earlier
 * @param {number[]} times those of the other charts
 */
function latencyChart({ samples }, earlier, times) {
  const byTime = new Map([...earlier, ...samples].map((sample) => [sample.timestamp, sample]));
  /** @type {(field: 'p50_seconds' | 'p99_seconds') => Point[]} */
  const points = (field) =>
    [...earlier.map((s) => s.timestamp), ...times].map((time) => {
      const seconds = byTime.get(time)?.[field];
      return [time, seconds ? seconds * 1000 : null];
    });
  return chart({
    title: 'Confirm latency',
    series: [
      { name: 'p50', points: points('p50_seconds') },
      { name: 'p99', points: points('p99_seconds') },
    ],
    format: duration,
    empty: 'No recent publish',
    note: 'publish to commit',
  });
}

/** @param {string} [amqp] */
function firstSteps(amqp) {
  const steps = [
    [link('#/queues', 'Declare a queue'), ', or let your application declare it.'],
    ['Connect any AMQP 0-9-1 or 1.0 client', amqp && [' to ', h('code', {}, amqp)], '.'],
    ['Publish from your application, or by hand to ', link('#/exchanges', 'an exchange'), '.'],
  ];
  return section('Get started', [
    h(
      'p',
      { class: 'muted' },
      'There are no queues or connections yet. Charts appear with the first.',
    ),
    h(
      'ol',
      { class: 'steps' },
      steps.map((step) => h('li', {}, step)),
    ),
  ]);
}

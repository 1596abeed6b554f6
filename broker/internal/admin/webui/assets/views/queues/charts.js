// The charts of a queue's page.

/** @import { Details, HistorySample } from '../../lib/types.js' */
/** @import { Point } from '../../ui/chart.js' */
/** @import { Field, Range } from '../../ui/history.js' */
/** @import { Queue } from './types.js' */
import { rate } from '../../lib/format.js';
import { path } from '../../lib/url.js';
import { chart, gaugePoints, ratePoints } from '../../ui/chart.js';
import {
  COARSE_GAP_MS,
  HOUR,
  RECENT,
  historyCharts,
  historyPoints,
  loadHistory,
  samplesBefore,
} from '../../ui/history.js';

export const RANGES = [RECENT, HOUR];

/**
 * Loads the coarse history that the charts need. In the recent range, that is the time before the
 * present leader's first sample.
 * @param {Queue} queue
 * @param {Range} range
 * @param {AbortSignal} signal
 */
export async function loadQueueHistory(queue, range, signal) {
  const { samples = [], sampled_since: since = 0 } = queue.messages_ready_details ?? {};
  if (range === RECENT && samples.every((s) => s.timestamp >= since)) return [];
  const history = await loadHistory(
    path`api/queues/${queue.vhost}/${queue.name}/history`,
    range,
    signal,
  );
  return range === RECENT ? samplesBefore(history, since) : history;
}

/**
 * @param {Queue} queue
 * @param {Range} range
 * @param {HistorySample[]} history the result of loadQueueHistory
 */
export function charts(queue, range, history) {
  if (range !== RECENT) {
    const { backlog, rates, age } = historyCharts(history, Boolean(queue.stream));
    return [backlog, rates, !queue.stream && age];
  }
  /** @type {(name: string, field: Field, points: Point[]) => {name: string, points: Point[]}} */
  const series = (name, field, points) => ({
    name,
    points: [...historyPoints(history, field), ...points],
  });
  const stats = queue.message_stats;
  /** @type {[string, Field, Details | undefined][]} */
  const counters = [
    ['Published', 'published', stats?.publish_details],
    ['Delivered', 'delivered', stats?.deliver_get_details],
    ['Acked', 'acked', stats?.ack_details],
    ['Redelivered', 'redelivered', stats?.redeliver_details],
  ];
  const ready = gaugePoints(queue.messages_ready_details);
  const maxGap = history.length > 0 ? COARSE_GAP_MS : undefined;
  return [
    chart({
      title: queue.stream ? 'Retained messages' : 'Backlog',
      maxGap,
      series: queue.stream
        ? [series('Retained', 'backlog', ready)]
        : [
            series('Ready', 'backlog', ready),
            series('Unacked', 'unacked', gaugePoints(queue.messages_unacknowledged_details)),
          ],
    }),
    chart({
      title: 'Message rates',
      maxGap,
      format: rate,
      series: counters.map(([name, field, details]) => series(name, field, ratePoints(details))),
    }),
  ];
}

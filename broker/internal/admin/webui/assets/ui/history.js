// The charts of the last hour or day, which have a point per minute and outlive a leader.

/** @import { Page } from '../lib/page.js' */
/** @import { HistorySample } from '../lib/types.js' */
/** @import { Point } from './chart.js' */
import { ApiError, get } from '../lib/api.js';
import { HISTORY_MS } from '../lib/chart-memory.js';
import { h } from '../lib/dom.js';
import { duration, rate } from '../lib/format.js';
import { chart } from './chart.js';

/** @typedef {{name: string, label: string, seconds: number}} Range name is its value in the URL */
/** @typedef {Exclude<keyof HistorySample, 'timestamp'>} Field */

/** @type {Range} the default, whose points are the leader's own samples */
export const RECENT = { name: '', label: '10 minutes', seconds: HISTORY_MS / 1000 };
/** @type {Range} */
export const HOUR = { name: 'hour', label: '1 hour', seconds: 3600 };
/** @type {Range} */
export const DAY = { name: 'day', label: '1 day', seconds: 86_400 };

/** Points that are further apart are not joined. */
export const COARSE_GAP_MS = 90_000;

/**
 * @param {Page} page
 * @param {Range[]} ranges
 */
export const chosenRange = (page, ranges) =>
  ranges.find((range) => range.name === page.query.get('range')) ?? RECENT;

/**
 * Returns the buttons that choose how far the charts reach back.
 * @param {Page} page
 * @param {Range[]} ranges
 * @param {Range} shown
 */
export function rangeButtons(page, ranges, shown) {
  const buttons = ranges.map((range) => {
    const onclick = () => {
      page.setQuery({ range: range.name });
      page.refresh();
    };
    return h(
      'button',
      { type: 'button', 'aria-pressed': `${range === shown}`, onclick },
      range.label,
    );
  });
  return h(
    'div',
    { class: 'segmented ranges', role: 'group', 'aria-label': 'Time range' },
    buttons,
  );
}

/**
 * @param {string} target a route for a history
 * @param {Range} range
 * @param {AbortSignal} signal
 * @returns {Promise<HistorySample[]>} empty if the leader's release has none
 */
export async function loadHistory(target, range, signal) {
  try {
    /** @type {{samples: HistorySample[]}} */
    const { samples } = await get(target, { query: { age: range.seconds }, signal });
    return samples;
  } catch (error) {
    if (error instanceof ApiError && error.status === 404) return [];
    throw error;
  }
}

/** A leader takes its first sample this long after its sampled_since. */
const FIRST_SAMPLE_MS = 2500;

/**
 * Returns the samples that precede finer ones, each with a timestamp before theirs.
 * @param {HistorySample[]} samples
 * @param {number} since where the finer ones begin, such as their sampled_since
 */
export const samplesBefore = (samples, since) =>
  samples
    .filter((s) => s.timestamp <= since + FIRST_SAMPLE_MS)
    .map((s) => ({ ...s, timestamp: Math.min(s.timestamp, since - 1) }));

/** @type {(samples: HistorySample[], field: Field) => Point[]} */
export const historyPoints = (samples, field) => samples.map((s) => [s.timestamp, s[field] ?? 0]);

/**
 * Returns the chart of each kind that a history has.
 * @param {HistorySample[]} samples
 * @param {boolean} [stream]
 */
export function historyCharts(samples, stream) {
  /** @type {(...fields: [string, Field][]) => {name: string, points: Point[]}[]} */
  const series = (...fields) =>
    fields.map(([name, field]) => ({ name, points: historyPoints(samples, field) }));
  /** @type {[string, Field][]} */
  const rare = [
    ['Redelivered', 'redelivered'],
    ['Unroutable', 'unroutable'],
  ];
  const common = { maxGap: COARSE_GAP_MS, complete: true };
  return {
    rates: chart({
      ...common,
      title: 'Message rates',
      note: 'average of each minute',
      format: rate,
      series: series(
        ['Published', 'published'],
        ['Delivered', 'delivered'],
        ['Acked', 'acked'],
        ...rare.filter(([, field]) => samples.some((s) => s[field])),
      ),
    }),
    backlog: chart({
      ...common,
      title: stream ? 'Retained messages' : 'Backlog',
      note: 'peak of each minute',
      series: stream
        ? series(['Retained', 'backlog'])
        : series(['Ready', 'backlog'], ['Unacked', 'unacked']),
    }),
    age: chart({
      ...common,
      title: 'Oldest ready message',
      format: (seconds) => (seconds === 0 ? '0 s' : duration(seconds * 1000)),
      series: series(['Age', 'oldest_ready_age_seconds']),
    }),
  };
}

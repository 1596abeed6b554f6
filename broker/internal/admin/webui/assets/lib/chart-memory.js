// The points that the open view has drawn. A new leader's histories start again, and these fill in
// the time before.

/** @import { Point, Series } from '../ui/chart.js' */

export const HISTORY_MS = 600_000;

/** @type {Map<string, Point[]>} by chart and series */
const drawn = new Map();

/** Must be called when the view or the user changes. */
export const forgetCharts = () => drawn.clear();

/**
 * Returns a series with the earlier points that were drawn for it.
 * @param {string} title of the chart
 * @param {Series} series
 * @param {number} latest the time of the chart's newest point
 * @returns {Series}
 */
export function withDrawnPoints(title, { name, points }, latest) {
  const key = `${title}/${name}`;
  const first = points[0]?.[0] ?? Infinity;
  const earlier = drawn.get(key)?.filter(([time]) => time < first && time >= latest - HISTORY_MS);
  const all = [...(earlier ?? []), ...points];
  drawn.set(key, all);
  return { name, points: all };
}

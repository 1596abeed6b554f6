// A line chart over time, and the conversion of the API's histories to its points.

/** @import { Details } from '../lib/types.js' */
import { HISTORY_MS, withDrawnPoints } from '../lib/chart-memory.js';
import { h, svg, update } from '../lib/dom.js';
import { MISSING, count, dateTime } from '../lib/format.js';

/** @typedef {[unixMillis: number, value: number | null]} Point null leaves a gap in the line */
/** @typedef {{name: string, points: Point[]}} Series points are listed oldest first */

/**
 * @typedef {object} ChartOptions
 * @property {string} title unique within the view
 * @property {Series[]} series at most six, without negative values
 * @property {(value: number) => string} [format]
 * @property {boolean} [binary] puts the ticks at powers of two, for bytes
 * @property {string} [empty] shown if there is no value
 * @property {string} [note] a few words on what is measured
 * @property {number} [maxGap] replaces MAX_GAP_MS
 * @property {boolean} [complete] the series need none of the points that were drawn before
 */

const WIDTH = 600;
const HEIGHT = 100;
const MAX_STEPS = 4;
const MIN_SPAN_MS = 60_000;
/** Points that are further apart are not joined, as across an outage. */
const MAX_GAP_MS = 15_000;
/** Times are shown with their dates if a chart covers more than this. */
const UNDATED_MS = 6 * 3_600_000;

/**
 * The time that the user points at. It is kept here because a live region renders its charts again.
 * @type {{title: string, time: number} | undefined}
 */
let cursor;
addEventListener('hashchange', () => (cursor = undefined));

/**
 * Returns the query that asks for ten minutes of the given histories.
 * @param {...('lengths' | 'msg_rates' | 'data_rates' | 'node_stats')} kinds
 * @returns {Record<string, number>}
 */
export function historyQuery(...kinds) {
  return Object.assign(
    {},
    ...kinds.map((kind) => ({ [`${kind}_age`]: HISTORY_MS / 1000, [`${kind}_incr`]: 5 })),
  );
}

/**
 * Returns the history of a gauge, such as messages_ready_details, without the API's padding.
 * @param {Details | undefined} details
 * @returns {[number, number][]}
 */
export function gaugePoints(details) {
  const { samples = [], sampled_since = 0 } = details ?? {};
  return samples
    .filter((s) => s.timestamp >= sampled_since)
    .reverse()
    .map((s) => [s.timestamp, s.sample]);
}

/**
 * Returns the history of a counter, such as publish_details, as its change per second.
 * @param {Details | undefined} details
 * @returns {[number, number][]}
 */
export function ratePoints(details) {
  const totals = gaugePoints(details);
  return totals.slice(1).map(([time, total], i) => {
    const [earlier, before] = totals[i];
    return [time, (Math.max(0, total - before) * 1000) / (time - earlier)];
  });
}

/**
 * Returns a card with a chart. Its legend shows the latest values, or those at the time that the
 * pointer or the arrow keys select. It may be used in a live region.
 * @param {ChartOptions} loaded
 */
export function chart(loaded) {
  const { title } = loaded;
  const latest = Math.max(...loaded.series.map((s) => s.points.at(-1)?.[0] ?? 0));
  const series = loaded.series.map((s) =>
    loaded.complete ? s : withDrawnPoints(title, s, latest),
  );
  const options = { ...loaded, series };
  const times = [...new Set(series.flatMap((s) => s.points.map(([time]) => time)))];
  times.sort((a, b) => a - b);
  const content = () => [
    h(
      'figcaption',
      {},
      h('h2', {}, title),
      h('small', { class: 'muted' }, clock(selected(), times) || options.note),
    ),
    legend(options, selected() ?? latest, selected() !== undefined),
    values(series).length > 0
      ? plot(options, times, selected(), select)
      : h('p', { class: 'chart-empty muted' }, options.empty ?? 'No data yet'),
  ];
  const selected = () =>
    cursor?.title === title && times.includes(cursor.time) ? cursor.time : undefined;
  /** @type {Select} */
  const select = (event, time) => {
    cursor = time === undefined ? undefined : { title, time };
    const figure = /** @type {Element} */ (event.currentTarget).closest('figure');
    if (figure) update(figure, content());
  };
  return h('figure', { class: 'card chart', 'aria-label': title, 'data-key': title }, content());
}

/** @typedef {(event: Event, time: number | undefined) => void} Select */

/**
 * @param {number | undefined} time
 * @param {number[]} times those of the chart, ascending
 */
function clock(time, times) {
  if (time === undefined) return '';
  const dated = times[times.length - 1] - times[0] > UNDATED_MS;
  return dated
    ? dateTime(time).slice('0000-'.length, -':00'.length)
    : dateTime(time).slice(-'00:00:00'.length);
}

/** @param {Series[]} series */
const values = (series) => series.flatMap((s) => s.points.flatMap(([, value]) => value ?? []));

/**
 * @param {ChartOptions} options
 * @param {number | undefined} time
 * @param {boolean} announce whether screen readers should read changes
 */
function legend({ series, format = count }, time, announce) {
  const items = series.map(({ name, points }, i) => {
    const value = points.find(([at]) => at === time)?.[1];
    return h(
      'li',
      {},
      svg(
        'svg',
        { 'aria-hidden': 'true' },
        svg('path', { class: `series-${i + 1}`, d: 'M1 4H17' }),
      ),
      h('span', { class: 'muted' }, name),
      h('strong', {}, value == null ? MISSING : format(value)),
    );
  });
  return h('ul', { class: 'chart-legend', 'aria-live': announce ? 'polite' : 'off' }, items);
}

/**
 * @param {ChartOptions} options
 * @param {number[]} times ascending, and not empty
 * @param {number | undefined} selected
 * @param {Select} select
 */
function plot(options, times, selected, select) {
  const { title, series, binary, format = count, maxGap = MAX_GAP_MS } = options;
  const last = times[times.length - 1];
  const first = Math.min(times[0], last - MIN_SPAN_MS);
  const ticks = axisTicks(values(series), binary);
  /** @param {number} time */
  const x = (time) => (((time - first) / (last - first)) * WIDTH).toFixed(1);
  /** @param {number} value */
  const y = (value) => ((1 - value / ticks[0]) * HEIGHT).toFixed(1);
  /** @param {Point[]} points */
  const line = (points) =>
    points.map(([time, value], i) => {
      if (value === null) return '';
      const at = `${x(time)} ${y(value)}`;
      const joined = points[i - 1]?.[1] != null && time - points[i - 1][0] <= maxGap;
      return joined ? `L${at}` : `M${at}h0`; // h0 draws a lone point
    });

  const peaks = series.map((s) => `${s.name} peaked at ${format(Math.max(0, ...values([s])))}`);
  const drawing = svg(
    'svg',
    {
      viewBox: `0 0 ${WIDTH} ${HEIGHT}`,
      preserveAspectRatio: 'none',
      tabindex: 0,
      role: 'img',
      'aria-label': `${title}: ${peaks.join(', ')}. The arrow keys select a time.`,
      ...selectionHandlers(first, times, selected, select),
    },
    svg('path', { class: 'rule', d: ticks.map((tick) => `M0 ${y(tick)}H${WIDTH}`).join('') }),
    series.map((s, i) => svg('path', { class: `series-${i + 1}`, d: line(s.points).join('') })),
    selected !== undefined && svg('path', { class: 'cursor', d: `M${x(selected)} 0V${HEIGHT}` }),
  );
  /** @type {(name: string, labels: string[]) => HTMLElement} */
  const axis = (name, labels) =>
    h(
      'div',
      { class: name, 'aria-hidden': 'true' },
      labels.map((label) => h('span', {}, label)),
    );
  return h(
    'div',
    { class: 'chart-plot' },
    axis(
      'y-axis',
      ticks.map((tick) => format(tick)),
    ),
    drawing,
    axis(
      'x-axis',
      [first, (first + last) / 2, last].map((time) => clock(time, times)),
    ),
  );
}

/**
 * @param {number} first the time at the left edge
 * @param {number[]} times
 * @param {number | undefined} selected
 * @param {Select} select
 */
function selectionHandlers(first, times, selected, select) {
  const end = times.length - 1;
  /** @param {PointerEvent} event */
  const point = (event) => {
    const box = /** @type {Element} */ (event.currentTarget).getBoundingClientRect();
    const wanted = first + ((event.clientX - box.left) / box.width) * (times[end] - first);
    const nearest = times.reduce((a, b) => (Math.abs(b - wanted) < Math.abs(a - wanted) ? b : a));
    if (nearest !== selected) select(event, nearest);
  };
  /** @param {KeyboardEvent} event */
  const onkeydown = (event) => {
    if (event.altKey || event.ctrlKey || event.metaKey) return;
    const at = selected === undefined ? end : times.indexOf(selected);
    const next = { ArrowLeft: at - 1, ArrowRight: at + 1, Home: 0, End: end }[event.key];
    if (event.key === 'Escape') clear(event);
    if (next === undefined) return;
    event.preventDefault();
    select(event, times[Math.min(Math.max(next, 0), end)]);
  };
  /** @param {Event} event */
  const clear = (event) => select(event, undefined);
  return {
    onpointerdown: point,
    onpointermove: point,
    // A finger leaves when it is lifted, and its selection should stay.
    onpointerleave: (/** @type {PointerEvent} */ e) => e.pointerType !== 'touch' && clear(e),
    onblur: clear,
    onkeydown,
  };
}

/**
 * Returns round values for the vertical axis, from at least the highest value down to 0.
 * @param {number[]} all
 * @param {boolean} [binary]
 */
function axisTicks(all, binary) {
  const highest = Math.max(...all) || 1;
  const least = Math.max(highest / MAX_STEPS, binary || all.every(Number.isInteger) ? 1 : 0.1);
  const magnitude = 10 ** Math.floor(Math.log10(least));
  const step = binary
    ? 2 ** Math.ceil(Math.log2(least))
    : magnitude * ([1, 2, 5].find((factor) => factor * magnitude >= least) ?? 10);
  const steps = Math.ceil(highest / step);
  return Array.from({ length: steps + 1 }, (_, i) => (steps - i) * step);
}

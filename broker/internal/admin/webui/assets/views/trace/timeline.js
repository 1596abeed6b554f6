// Draws one message's steps. Each message has its own scale, from its first step to its last.

/** @import { Child } from '../../lib/types.js' */
/** @import { Lane, Phase, Step } from './types.js' */
import { h, svg } from '../../lib/dom.js';
import { duration } from '../../lib/format.js';
import { visible } from '../messages/visible.js';
import { isFailure } from './recording.js';

/** The axis' share of the width. Bars that have not ended extend beyond it. */
const AXIS_PERCENT = 88;

const SHAPES = {
  step: 'M-4 0a4 4 0 1 0 8 0a4 4 0 1 0-8 0',
  failure: 'M0-3l4-4 3 3-4 4 4 4-3 3-4-4-4 4-3-3 4-4-4-4 3-3z',
  continues: 'M-4-7l10 7-10 7z',
};

/**
 * Returns Unix milliseconds, with the fraction that Date drops.
 * @param {Step} step
 */
const timeOf = ({ time }) => Date.parse(time) + Number(`0.${/\.\d{3}(\d+)/.exec(time)?.[1] ?? 0}`);

/** @param {Step} step */
export const clock = ({ time }) => CLOCK.format(new Date(time));

const CLOCK = new Intl.DateTimeFormat('en-GB', {
  hour: '2-digit',
  minute: '2-digit',
  second: '2-digit',
  fractionalSecondDigits: 3,
});

/** @type {(shape: keyof typeof SHAPES, percent: number, title?: string) => Child} */
const mark = (shape, percent, title) =>
  svg(
    'svg',
    { x: `${percent}%`, y: '50%' },
    title && svg('title', {}, title),
    svg('path', { class: shape, d: SHAPES[shape] }),
  );

/** @type {(phase: Phase, from: number, to: number) => Child} */
const bar = (phase, from, to) =>
  svg('line', { class: phase, x1: `${from}%`, x2: `${to}%`, y1: '50%', y2: '50%' });

/** @param {number} percent */
const gridLine = (percent) => svg('line', { x1: `${percent}%`, x2: `${percent}%`, y2: '100%' });

/**
 * @param {Lane[]} lanes
 */
export function timeline(lanes) {
  const times = lanes.flatMap(({ marks }) => marks.map(({ step }) => timeOf(step)));
  const start = Math.min(...times);
  const length = Math.max(...times) - start;
  /** @param {Step} step */
  const x = (step) => ((timeOf(step) - start) / (length || 1)) * AXIS_PERCENT;
  const ticks = length > 0 ? [0, 0.5, 1] : [0];

  /** @param {Lane} lane */
  const draw = ({ name, isQueue, marks }) => [
    h(
      'div',
      { class: 'one-line', title: name },
      visible(name),
      !isQueue && h('span', { class: 'muted' }, ' (exchange)'),
    ),
    svg(
      'svg',
      { role: 'img', 'aria-label': marks.map(({ step }) => step.event).join(', ') },
      ticks.map((share) => gridLine(share * AXIS_PERCENT)),
      marks.map(
        ({ step, phase, until }) =>
          phase && [
            bar(phase, x(step), until ? x(until) : 100),
            !until && phase !== 'unknown' && mark('continues', 100),
          ],
      ),
      marks.map(({ step }) =>
        mark(isFailure(step) ? 'failure' : 'step', x(step), `${clock(step)} ${step.event}`),
      ),
    ),
  ];
  /** @param {number} share */
  const label = (share) =>
    svg('text', { x: `${share * AXIS_PERCENT}%`, y: '75%' }, share && duration(share * length));
  return h(
    'div',
    { class: 'timeline' },
    lanes.map(draw),
    h('small', { class: 'muted' }, 'Elapsed time'),
    svg('svg', { 'aria-hidden': 'true' }, ticks.map(label)),
  );
}

export function legend() {
  /** @type {(label: string, sample: Child) => Child} */
  const item = (label, sample) =>
    h('span', {}, svg('svg', { 'aria-hidden': 'true' }, sample), label);
  return h(
    'small',
    { class: 'timeline-legend muted' },
    item('Step', mark('step', 50)),
    item('Failure', mark('failure', 50)),
    item('Waiting', bar('waiting', 0, 100)),
    item('Delayed', bar('delay', 0, 100)),
    item('With a consumer', bar('delivery', 0, 100)),
    item('No later step seen', mark('continues', 50)),
    item('Unknown (gap)', bar('unknown', 0, 100)),
  );
}

// Draws the tree of a trace. Lengths are in CSS pixels.

/** @import { Child } from '../../lib/types.js' */
/** @import { Placed } from './layout.js' */
/** @import { Step } from './types.js' */
import { h, svg } from '../../lib/dom.js';
import { MARGIN, NODE_HEIGHT, inColumns, indented } from './layout.js';
import { describeStep } from './outline.js';

const PADDING = 12;
const CHARACTER = 7.3; // width in the diagram's monospace font
const NOTE_CHARACTER = 6.1; // average width in a note, plus its share of the padding

/** @type {Record<Step['state'], string>} */
const MARKS = { passed: '', stored: '✓ ', dropped: '✕ ', repeat: '↺ ', skipped: '' };

/**
 * Returns the diagram in both layouts. The style sheet shows the one that fits the screen.
 * @param {Step} root
 */
export function diagram(root) {
  return h(
    'div',
    { class: 'route-diagram', role: 'group', 'aria-label': 'Diagram of the route' },
    draw(inColumns(root), 'route-wide'),
    draw(indented(root), 'route-narrow'),
  );
}

/**
 * @param {Placed[]} all
 * @param {string} style
 */
function draw(all, style) {
  const width = all.reduce((most, p) => Math.max(most, p.x + p.width), 0) + MARGIN;
  const height = all.reduce((most, p) => Math.max(most, p.y), 0) + NODE_HEIGHT + MARGIN;
  // The path that is taken is drawn last, because it shares lines with the other bindings.
  const edges = all.toSorted((a, b) => Number(a.step.taken) - Number(b.step.taken)).map(arrow);
  return svg(
    'svg',
    { class: style, width, height },
    svg('g', { 'aria-hidden': 'true' }, edges),
    all.map(node),
  );
}

/** @param {Placed} placed */
function arrow({ step, x, y, edge }) {
  if (!edge) return null;
  const middle = y + NODE_HEIGHT / 2;
  return svg(
    'g',
    { class: step.taken ? 'route-edge taken' : 'route-edge' },
    svg('title', {}, step.via),
    svg('path', { d: `${edge.start}H${step.taken ? x - 8 : x}` }),
    step.taken &&
      svg('polygon', { points: `${x},${middle} ${x - 10},${middle - 5} ${x - 10},${middle + 5}` }),
    label(step.via, edge.label, 'via'),
  );
}

/** @param {Placed} placed */
function node({ step, x, y, width }) {
  const radius = step.kind === 'exchange' ? 16 : 3;
  return svg(
    step.href ? 'a' : 'g',
    {
      class: `route-node ${step.kind} ${step.state}`,
      href: step.href,
      'aria-label': step.href && describeStep(step),
    },
    svg('title', {}, describeStep(step)),
    svg('rect', { x, y, width, height: NODE_HEIGHT, rx: radius }),
    label(step.name, { x: x + PADDING, y: y + 5, width: width - 2 * PADDING }, 'name'),
    svg(
      'text',
      { class: 'note', x: x + PADDING, y: y + 37 },
      shorten(MARKS[step.state] + step.note, Math.floor(width / NOTE_CHARACTER)),
    ),
  );
}

/**
 * Returns a line of a user's text. The nested svg clips glyphs that are larger than expected.
 * @param {string} text
 * @param {{x: number, y: number, width: number}} box
 * @param {string} style
 * @returns {Child}
 */
function label(text, { x, y, width }, style) {
  const line = svg('text', { class: style, y: 14 }, shorten(text, Math.floor(width / CHARACTER)));
  return svg('svg', { x, y, width, height: 19 }, line);
}

/**
 * Cuts the middle out of a long text, because related names often differ only at their end.
 * Control characters are replaced, so that they cannot hide or reorder the rest.
 * @param {string} text
 * @param {number} columns
 */
function shorten(text, columns) {
  const characters = [...text.replace(/[\p{Cc}\p{Bidi_Control}]/gu, '�')];
  const room = /[\u{2e80}-\u{fffc}\u{10000}-\u{10ffff}]/u.test(text)
    ? Math.floor(columns * 0.6)
    : columns;
  if (characters.length <= room) return characters.join('');
  const tail = Math.floor((room - 1) / 2);
  return `${characters.slice(0, room - 1 - tail).join('')}…${characters.slice(-tail).join('')}`;
}

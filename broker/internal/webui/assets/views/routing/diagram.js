// Draws the tree of a trace from left to right. Lengths are in CSS pixels.

/** @import { Child } from '../../lib/types.js' */
/** @import { Step } from './types.js' */
import { h, svg } from '../../lib/dom.js';
import { describeStep } from './outline.js';

const NODE_WIDTH = 196;
const NODE_HEIGHT = 46;
const GAP = 184; // between columns; holds the label of a binding
const ROW = 58;
const MARGIN = 4;
const PADDING = 12;
const TRUNK = 16; // from an exchange to the vertical line that joins its bindings
const CHARACTER = 7.3; // width in the diagram's monospace font

/** @type {Record<Step['state'], string>} */
const MARKS = { passed: '', stored: '✓ ', dropped: '✕ ', repeat: '↺ ', skipped: '' };

/** @typedef {{step: Step, x: number, y: number, parent?: Placed}} Placed */

/**
 * Gives each leaf a row, and puts each exchange in the row of its first binding.
 * @param {Step} root
 */
function place(root) {
  /** @type {Placed[]} */
  const all = [];
  let rows = 0;
  /** @type {(step: Step, parent?: Placed) => void} */
  const visit = (step, parent) => {
    const placed = {
      step,
      parent,
      x: parent ? parent.x + NODE_WIDTH + GAP : MARGIN,
      y: MARGIN + rows * ROW,
    };
    all.push(placed);
    if (step.children.length === 0) rows++;
    for (const child of step.children) visit(child, placed);
  };
  visit(root);
  return all;
}

/** @param {Step} root */
export function diagram(root) {
  const all = place(root);
  const width = Math.max(...all.map(({ x }) => x)) + NODE_WIDTH + MARGIN;
  const height = Math.max(...all.map(({ y }) => y)) + NODE_HEIGHT + MARGIN;
  // The path that is taken is drawn last, because it shares lines with the other bindings.
  const edges = all.toSorted((a, b) => Number(a.step.taken) - Number(b.step.taken)).map(edge);
  return h(
    'div',
    { class: 'route-diagram', role: 'group', 'aria-label': 'Diagram of the route', tabindex: 0 },
    svg(
      'svg',
      { width, height, viewBox: `0 0 ${width} ${height}` },
      svg('g', { 'aria-hidden': 'true' }, edges),
      all.map(node),
    ),
  );
}

/** @param {Placed} placed */
function edge({ step, x, y, parent }) {
  if (!parent) return null;
  const [startX, startY] = [parent.x + NODE_WIDTH, parent.y + NODE_HEIGHT / 2];
  const [trunkX, endY] = [startX + TRUNK, y + NODE_HEIGHT / 2];
  const start = y === parent.y ? `M${startX} ${endY}` : `M${trunkX} ${startY}V${endY - 8}q0 8 8 8`;
  return svg(
    'g',
    { class: step.taken ? 'route-edge taken' : 'route-edge' },
    svg('title', {}, step.via),
    svg('path', { d: `${start}H${step.taken ? x - 8 : x}` }),
    step.taken &&
      svg('polygon', { points: `${x},${endY} ${x - 10},${endY - 5} ${x - 10},${endY + 5}` }),
    label(step.via, trunkX + 8, endY - 22, GAP - TRUNK - 14, 'via'),
  );
}

/** @param {Placed} placed */
function node({ step, x, y }) {
  const inner = NODE_WIDTH - 2 * PADDING;
  const radius = step.kind === 'exchange' ? 16 : 3;
  return svg(
    step.href ? 'a' : 'g',
    {
      class: `route-node ${step.kind} ${step.state}`,
      href: step.href,
      'aria-label': step.href && describeStep(step),
    },
    svg('title', {}, describeStep(step)),
    svg('rect', { x, y, width: NODE_WIDTH, height: NODE_HEIGHT, rx: radius }),
    label(step.name, x + PADDING, y + 5, inner, 'name'),
    svg(
      'text',
      { class: 'note', x: x + PADDING, y: y + 37 },
      shorten(MARKS[step.state] + step.note, 32),
    ),
  );
}

/**
 * Returns a line of a user's text. The nested svg clips glyphs that are larger than expected.
 * @param {string} text
 * @param {number} x
 * @param {number} y
 * @param {number} width
 * @param {string} style
 * @returns {Child}
 */
function label(text, x, y, width, style) {
  const line = svg('text', { class: style, y: 14 }, shorten(text, Math.floor(width / CHARACTER)));
  return svg('svg', { x, y, width, height: 19 }, line);
}

/**
 * Cuts the middle out of a long text, because related names often differ only at their end.
 * Invisible characters are replaced, so that they cannot hide or reorder the rest.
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

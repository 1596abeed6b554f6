// Positions the steps of a route. Lengths are in CSS pixels.

/** @import { Step } from './types.js' */

export const NODE_HEIGHT = 46;
export const MARGIN = 4;

/**
 * @typedef {object} Placed
 * @property {Step} step
 * @property {number} x the left edge of the node
 * @property {number} y its top edge
 * @property {number} width
 * @property {Edge} [edge] leads to the node; the first exchange has none
 */

/**
 * @typedef {object} Edge
 * @property {string} start an SVG path that ends level with the middle of the node
 * @property {{x: number, y: number, width: number}} label
 */

/**
 * Lays the tree out from left to right. Each leaf has a row, and an exchange shares the row of its
 * first binding.
 * @param {Step} root
 */
export function inColumns(root) {
  const [width, gap, rowHeight, stub] = [196, 184, 58, 16];
  /** @type {Placed[]} */
  const all = [];
  let y = MARGIN;
  /** @type {(step: Step, parent?: Placed) => void} */
  const visit = (step, parent) => {
    /** @type {Placed} */
    const placed = { step, x: parent ? parent.x + width + gap : MARGIN, y, width };
    if (parent) {
      const [right, middle] = [parent.x + width, y + NODE_HEIGHT / 2];
      placed.edge = {
        start:
          y === parent.y
            ? `M${right} ${middle}`
            : elbow(right + stub, parent.y + NODE_HEIGHT / 2, middle),
        label: { x: right + stub + 8, y: middle - 22, width: gap - stub - 14 },
      };
    }
    all.push(placed);
    if (step.children.length === 0) y += rowHeight;
    for (const child of step.children) visit(child, placed);
  };
  visit(root);
  return all;
}

/**
 * Lays the tree out for a phone. Each step has a row, and is indented below its exchange.
 * @param {Step} root
 */
export function indented(root) {
  const [right, minWidth, indent, rowHeight, stub] = [272, 148, 28, 76, 10];
  /** @type {Placed[]} */
  const all = [];
  /** @type {(step: Step, parent?: Placed) => void} */
  const visit = (step, parent) => {
    const [x, y] = [parent ? parent.x + indent : MARGIN, MARGIN + all.length * rowHeight];
    const width = Math.max(minWidth, right - x);
    const edge = parent && {
      start: elbow(parent.x + stub, parent.y + NODE_HEIGHT, y + NODE_HEIGHT / 2),
      label: { x: x + 2, y: y - 20, width },
    };
    const placed = { step, x, y, width, edge };
    all.push(placed);
    for (const child of step.children) visit(child, placed);
  };
  visit(root);
  return all;
}

/**
 * Returns a path that goes down and turns to the right.
 * @type {(x: number, top: number, bottom: number) => string}
 */
const elbow = (x, top, bottom) => `M${x} ${top}V${bottom - 8}q0 8 8 8`;

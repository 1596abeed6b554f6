/** @import { Column } from '../lib/types.js' */
import { h } from '../lib/dom.js';

/** @typedef {{field: string, descending: boolean}} Order */

/**
 * @template T
 * @typedef {object} TableOptions
 * @property {string} label names the table for screen readers
 * @property {Column<T>[]} columns
 * @property {T[]} rows
 * @property {(row: T) => string} [key] identifies a row across updates
 * @property {Order} [order]
 * @property {(order: Order) => void} [onSort] makes the columns with a sort field sortable
 */

/**
 * @template T
 * @param {TableOptions<T>} options
 */
export function table({ label, columns, rows, key, order, onSort }) {
  /** @param {T} row */
  const cells = (row) =>
    columns.map((column) => {
      const cell = h('td', { class: classes(column) }, column.cell(row));
      if (!column.numeric && hasLongWord(cell)) cell.classList.add('long');
      return cell;
    });
  return h(
    'div',
    { class: 'table' },
    h(
      'table',
      { 'aria-label': label },
      h(
        'thead',
        {},
        h(
          'tr',
          {},
          columns.map((column) => header(column, order, onSort)),
        ),
      ),
      h(
        'tbody',
        {},
        rows.map((row) => h('tr', { 'data-key': key?.(row) }, cells(row))),
      ),
    ),
  );
}

/**
 * Only cells with a long word may break inside words. CSS alone would also break short ones.
 * @param {Node} node
 * @returns {boolean}
 */
function hasLongWord(node) {
  return node instanceof Text ? /\S{16}/.test(node.data) : [...node.childNodes].some(hasLongWord);
}

/**
 * @template T
 * @param {Column<T>} column
 */
function classes({ numeric, optional }) {
  return [numeric && 'numeric', optional && 'optional'].filter(Boolean).join(' ') || undefined;
}

/**
 * @template T
 * @param {Column<T>} column
 * @param {Order} [order]
 * @param {(order: Order) => void} [onSort]
 */
function header(column, order, onSort) {
  const props = { scope: 'col', class: classes(column) };
  const field = column.sort;
  if (!field || !onSort) return h('th', props, column.label);
  const sorted = order?.field === field;
  const descending = sorted ? !order.descending : Boolean(column.numeric || column.descending);
  return h(
    'th',
    { ...props, 'aria-sort': sorted && (order.descending ? 'descending' : 'ascending') },
    h('button', { type: 'button', onclick: () => onSort({ field, descending }) }, column.label),
  );
}

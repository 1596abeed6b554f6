// The tables of the dialog that changes matching queues.

/** @import { Column, Json } from '../../lib/types.js' */
import { h } from '../../lib/dom.js';
import { count, visibleEnds } from '../../lib/format.js';
import { table } from '../../ui/table.js';
import { visible } from '../messages/visible.js';
import { bounds } from './pause.js';

/**
 * @typedef {object} Match
 * @property {number} [id] absent if the leader is older
 * @property {string} [upto] tells the listed messages from later ones; absent below feature level 28
 * @property {string} vhost
 * @property {string} name
 * @property {string} type
 * @property {boolean} exclusive
 * @property {number} messages_ready
 * @property {number} messages_unacknowledged
 * @property {number} [messages_scheduled]
 * @property {number} consumers
 * @property {Record<string, Json>} arguments
 * @property {Record<string, Json>} effective_policy_definition
 */
/** @typedef {{queue: Match, problem: string}} Failure */

/** @param {Match} queue */
const nameOf = ({ vhost, name }) => [
  visible(visibleEnds(name)),
  vhost !== '/' && h('small', { class: 'muted' }, ' in ', visible(vhost)),
];

/** @type {Column<Match>[]} */
export const PREVIEW = [
  { label: 'Queue', cell: nameOf },
  { label: 'Ready', numeric: true, cell: (q) => count(q.messages_ready) },
  { label: 'Consumers', numeric: true, cell: (q) => count(q.consumers) },
];

/** @type {Column<Match>[]} */
export const PAUSE_PREVIEW = [...PREVIEW, { label: 'Can still lose messages to', cell: bounds }];

/** @type {Column<Failure>[]} */
export const FAILURES = [
  { label: 'Queue', cell: ({ queue }) => nameOf(queue) },
  { label: 'Problem', cell: ({ problem }) => visible(problem) },
];

/** @type {<T>(label: string, columns: Column<T>[], rows: T[]) => HTMLElement} */
export const scrollingTable = (label, columns, rows) =>
  h('div', { class: 'matches', tabindex: 0 }, table({ label, columns, rows }));

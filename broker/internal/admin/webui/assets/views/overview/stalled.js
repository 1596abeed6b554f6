// The overview's list of queues that are not draining.

/** @import { Column, Paged } from '../../lib/types.js' */
/** @import { Drain, QueueRow } from '../queues/types.js' */
import { get } from '../../lib/api.js';
import { count } from '../../lib/format.js';
import { path } from '../../lib/url.js';
import { section, vhostOnPhone } from '../../ui/layout.js';
import { link, queueLink } from '../../ui/links.js';
import { table } from '../../ui/table.js';
import { drainBadge } from '../queues/drain.js';

/** @typedef {Pick<QueueRow, 'name' | 'vhost' | 'type' | 'consumers'> & {messages: number, drain?: Drain}} Row */

const SHOWN = 5;
/** The API ranks a stuck consumer and a missing one alike, so more are loaded than shown. */
const LOADED = 50;

const QUERY = {
  columns: 'name,vhost,type,consumers,messages,drain',
  sort: 'drain.severity',
  sort_reverse: true,
  page: 1,
  page_size: LOADED,
};

/** @type {Column<Row>[]} */
const COLUMNS = [
  { label: 'Queue', cell: (q) => [queueLink(q.vhost, q.name), vhostOnPhone(q.vhost)] },
  { label: 'Vhost', optional: true, cell: (q) => q.vhost },
  { label: 'State', cell: (q) => drainBadge(q) },
  { label: 'Messages', numeric: true, optional: true, cell: (q) => count(q.messages) },
];

/**
 * Loads the queues, worst first. Those without a consumer come last, because that is often intended.
 * @param {AbortSignal} signal
 */
export async function loadStalled(signal) {
  /** @type {Paged<Row>} */
  const { items } = await get('api/queues', { query: QUERY, signal });
  const rows = items.filter((q) => q.drain?.reasons.some((reason) => reason.stuck));
  return rows.sort((a, b) => rank(b) - rank(a) || b.messages - a.messages);
}

/** @param {Row} queue */
const rank = ({ drain }) =>
  drain?.reasons.every((r) => r.reason === 'no_consumer') ? 0 : (drain?.severity ?? 0);

/** @param {Row[]} rows */
export function stalledSection(rows) {
  const label = 'Queues that are not draining';
  const key = (/** @type {Row} */ q) => path`${q.vhost}/${q.name}`;
  return (
    rows.length > 0 &&
    section(label, table({ label, columns: COLUMNS, rows: rows.slice(0, SHOWN), key }), {
      actions: link('#/queues?sort=drain.severity&desc=true', 'All queues by state'),
    })
  );
}

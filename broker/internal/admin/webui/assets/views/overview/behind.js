// The overview's list of queues whose consumers are behind.

/** @import { Column, Paged } from '../../lib/types.js' */
/** @import { Drain, QueueRow } from '../queues/types.js' */
import { get } from '../../lib/api.js';
import { MISSING, count, duration } from '../../lib/format.js';
import { path } from '../../lib/url.js';
import { badge, section, vhostOnPhone } from '../../ui/layout.js';
import { link, queueLink } from '../../ui/links.js';
import { table } from '../../ui/table.js';

/** @typedef {Pick<QueueRow, 'name' | 'vhost' | 'messages_ready'> & {drain?: Drain}} Row */

const SHOWN = 5;

const QUERY = {
  columns: 'name,vhost,messages_ready,drain',
  sort: 'drain.behind_seconds',
  sort_reverse: true,
  page: 1,
  page_size: 50, // stalled queues are left out afterwards
};

/** @param {Row} queue */
function outlook({ drain }) {
  if (drain?.falling_behind) return badge('Falling behind', 'warning');
  const seconds = drain?.empty_in_seconds;
  return seconds ? `Empty in about ${duration(seconds * 1000)}` : MISSING;
}

/** @type {Column<Row>[]} */
const COLUMNS = [
  { label: 'Queue', cell: (q) => [queueLink(q.vhost, q.name), vhostOnPhone(q.vhost)] },
  { label: 'Vhost', optional: true, cell: (q) => q.vhost },
  { label: 'Outlook', cell: outlook },
  { label: 'Oldest', numeric: true, cell: (q) => duration((q.drain?.behind_seconds ?? 0) * 1000) },
  { label: 'Ready', numeric: true, optional: true, cell: (q) => count(q.messages_ready) },
];

/**
 * Loads the queues that are behind, the furthest first. Stalled ones have a list of their own.
 * @param {AbortSignal} signal
 */
export async function loadBehind(signal) {
  /** @type {Paged<Row>} */
  const { items } = await get('api/queues', { query: QUERY, signal });
  return items.filter((q) => q.drain?.behind_seconds && q.drain.state !== 'stalled');
}

/** @param {Row[]} rows */
export function behindSection(rows) {
  const label = 'Queues that are behind';
  const key = (/** @type {Row} */ q) => path`${q.vhost}/${q.name}`;
  return (
    rows.length > 0 &&
    section(label, table({ label, columns: COLUMNS, rows: rows.slice(0, SHOWN), key }), {
      actions: link('#/queues?sort=oldest_ready_age_seconds&desc=true', 'All queues by age'),
    })
  );
}

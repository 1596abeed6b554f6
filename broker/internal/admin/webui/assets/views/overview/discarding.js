// The overview's list of the queues that discard most.

/** @import { Column } from '../../lib/types.js' */
/** @import { Discarded } from '../queues/types.js' */
import { ApiError, get } from '../../lib/api.js';
import { h } from '../../lib/dom.js';
import { ago, count } from '../../lib/format.js';
import { path } from '../../lib/url.js';
import { onPhone, section, vhostOnPhone } from '../../ui/layout.js';
import { queueLink } from '../../ui/links.js';
import { table } from '../../ui/table.js';
import { COUNTED_SINCE, reasonLabel } from '../queues/discards.js';

/** @typedef {{vhost: string, name: string, messages: number, discarded: Discarded[]}} Row */
/** @typedef {{queues: Row[], queue_count: number}} Discarding */

/** @param {Row} queue */
function reasons({ discarded }) {
  if (discarded.length === 1) return reasonLabel(discarded[0].reason);
  const sorted = [...discarded].sort((a, b) => b.messages - a.messages);
  return sorted.map((d) => `${reasonLabel(d.reason)} (${count(d.messages)})`).join(', ');
}

/** @type {Column<Row>[]} */
const COLUMNS = [
  {
    label: 'Queue',
    cell: (q) => [queueLink(q.vhost, q.name), vhostOnPhone(q.vhost), onPhone(reasons(q))],
  },
  { label: 'Vhost', optional: true, cell: (q) => q.vhost },
  { label: 'Reason', optional: true, cell: reasons },
  { label: 'Messages', numeric: true, cell: (q) => count(q.messages) },
  {
    label: 'Last',
    numeric: true,
    cell: (q) => ago(Math.max(...q.discarded.map((d) => Date.parse(d.last)))),
  },
];

/**
 * @param {AbortSignal} signal
 * @returns {Promise<Discarding | undefined>} undefined while the leader runs an older release
 */
export async function loadDiscarding(signal) {
  try {
    return await get('api/discards', { signal });
  } catch (error) {
    if (error instanceof ApiError && error.status === 404) return undefined;
    throw error;
  }
}

/** @param {Discarding | undefined} discarding */
export function discardingSection(discarding) {
  if (!discarding?.queues.length) return null;
  const { queues: rows, queue_count: total } = discarding;
  const label = 'Queues that discard messages';
  const key = (/** @type {Row} */ q) => path`${q.vhost}/${q.name}`;
  const which =
    total > rows.length ? `The first ${rows.length} of ${count(total)} queues` : 'Queues';
  return section(label, [
    table({ label, columns: COLUMNS, rows, key }),
    h(
      'small',
      { class: 'muted' },
      `${which} that discarded messages in the last hour. ${COUNTED_SINCE}`,
    ),
  ]);
}

// The entries in the trash, newest first. The URL may select those of one queue.

/** @import { Page, View } from '../../lib/page.js' */
/** @import { Column } from '../../lib/types.js' */
/** @import { Vhost } from '../admin/types.js' */
/** @import { Entry } from './types.js' */
import { get } from '../../lib/api.js';
import { h } from '../../lib/dom.js';
import { ago, bytes, count, timeLeft, visibleEnds } from '../../lib/format.js';
import { path } from '../../lib/url.js';
import { heading, notice, onPhone, vhostOnPhone } from '../../ui/layout.js';
import { link } from '../../ui/links.js';
import { emptyState } from '../../ui/states.js';
import { table } from '../../ui/table.js';
import { actionsColumn, vhostLink } from '../admin/parts.js';
import { reasonLabel } from '../queues/discards.js';
import { deleteEntry } from './delete.js';
import { nameOf, sourceOf, trashLink } from './links.js';
import { restoreEntry } from './restore.js';

/** @type {Column<Entry>[]} */
const COLUMNS = [
  { label: 'ID', optional: true, cell: (e) => e.id },
  {
    label: 'Source',
    cell: (e) => [
      link(path`#/trash/${e.vhost}/${e.id}`, nameOf(e)),
      sourceOf(e) !== 'queue' && h('span', { class: 'muted' }, ` (${sourceOf(e)})`),
      vhostOnPhone(e.vhost),
      onPhone(`${reasonLabel(e.reason)}, ${ago(e.started)}`),
    ],
  },
  { label: 'Vhost', optional: true, cell: (e) => e.vhost },
  { label: 'Reason', optional: true, cell: (e) => reasonLabel(e.reason) },
  { label: 'Messages', numeric: true, cell: (e) => count(e.messages) },
  { label: 'Size', numeric: true, optional: true, cell: (e) => bytes(e.message_bytes) },
  { label: 'Removed', numeric: true, optional: true, cell: (e) => ago(e.started) },
  { label: 'Ends in', numeric: true, optional: true, cell: (e) => timeLeft(e.ends) },
];

/** @type {View} */
export default function trashView(page) {
  const [vhost, queue] = [page.query.get('vhost'), page.query.get('queue')];
  const subtitle =
    vhost && queue
      ? [
          'Entries of ',
          h('bdi', {}, visibleEnds(queue)),
          ` in vhost ${vhost}. `,
          trashLink('Show all'),
        ]
      : 'Removed messages that can be restored';
  /** @param {AbortSignal} signal */
  const load = async (signal) => {
    const query = { columns: 'name,trash_ms', disable_stats: true };
    /** @type {Pick<Vhost, 'name' | 'trash_ms'>[]} */
    const vhosts = await get('api/vhosts', { query, signal });
    if (vhosts.some((v) => v.trash_ms === undefined)) return undefined;
    /** @type {Entry[]} */
    const entries = await get('api/trash', { signal });
    return {
      entries: entries.filter((e) => !vhost || !queue || (e.vhost === vhost && e.queue === queue)),
      off: vhosts
        .filter((v) => v.trash_ms === 0 && (!vhost || v.name === vhost))
        .map((v) => v.name),
    };
  };
  return [
    heading('Trash', { subtitle }),
    page.live(load, (data) =>
      data
        ? [offNotice(data.off), entryTable(page, data.entries)]
        : emptyState(
            'The trash keeps nothing below feature level 28',
            'Upgrade every node, and unset --max-feature-level.',
          ),
    ),
  ];
}

/** @param {string[]} vhosts */
function offNotice(vhosts) {
  const links = vhosts.map((name, i) => [i > 0 && ', ', vhostLink(name)]);
  const noun = vhosts.length === 1 ? 'vhost' : 'vhosts';
  return vhosts.length > 0 && notice('info', `The trash is off in ${noun} `, links);
}

/**
 * @param {Page} page
 * @param {Entry[]} rows
 */
function entryTable(page, rows) {
  if (rows.length === 0) {
    return emptyState(
      'No entries',
      'The trash keeps messages for a limited time and in spare disk space.',
    );
  }
  /** @type {Column<Entry>} */
  const actions = actionsColumn(
    (e) => `entry ${e.id}`,
    [
      ['Restore', (e) => restoreEntry(page, e)],
      ['Delete', (e) => deleteEntry(page, e)],
    ],
  );
  return table({ label: 'Trash', columns: [...COLUMNS, actions], rows, key: (e) => String(e.id) });
}

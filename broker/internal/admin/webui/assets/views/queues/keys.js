// The largest keys of a queue with a fair-key.

/** @import { Column } from '../../lib/types.js' */
/** @import { FairKey, FairKeys } from './types.js' */
import { h } from '../../lib/dom.js';
import { count, plural } from '../../lib/format.js';
import { section } from '../../ui/layout.js';
import { table } from '../../ui/table.js';
import { visible } from '../messages/visible.js';

/** @param {FairKey} row */
const keyCell = ({ key }) =>
  key ? visible(key) : h('em', { class: 'muted' }, key === null ? 'No header' : 'Empty');

/** @type {Column<FairKey>[]} */
const COLUMNS = [
  { label: 'Key', cell: keyCell },
  { label: 'Ready', numeric: true, cell: (k) => count(k.messages_ready) },
  { label: 'Unacked', numeric: true, cell: (k) => count(k.messages_unacknowledged) },
];

/** @param {FairKeys} keys */
export function keysSection({ count: total, unscanned, largest, ignored }) {
  if (ignored) {
    const text =
      'The queue ignores fair-key and the limits per key, because it has a length limit or ' +
      'message groups.';
    return section('Largest keys', [h('p', {}, text)]);
  }
  return section('Largest keys', [
    h(
      'p',
      { class: 'muted' },
      `The queue has ${plural(total, 'key')}. Keys take turns, one message each.`,
      unscanned > 0 && ` The keys of about ${plural(unscanned, 'message')} are not known yet.`,
      !largest && ' Only users who may read the queue see their values.',
    ),
    largest &&
      largest.length > 0 &&
      table({ label: 'largest keys', columns: COLUMNS, rows: largest }),
  ]);
}

/** @import { View } from '../../lib/page.js' */
/** @import { Column } from '../../lib/types.js' */
/** @import { Exchange } from './types.js' */
import { h } from '../../lib/dom.js';
import { rate } from '../../lib/format.js';
import { path } from '../../lib/url.js';
import { button, heading, vhostOnPhone } from '../../ui/layout.js';
import { exchangeLink } from '../../ui/links.js';
import { pagedList } from '../../ui/list.js';
import { declareDialog } from './declare.js';
import { features } from './kinds.js';

/**
 * @param {string} label
 * @param {'publish_in_details' | 'publish_out_details'} field
 * @returns {Column<Exchange>}
 */
const rateColumn = (label, field) => ({
  label,
  sort: `message_stats.${field}.rate`,
  numeric: true,
  optional: field === 'publish_out_details',
  cell: (x) => rate(x.message_stats?.[field]?.rate),
});

/** @type {Column<Exchange>[]} */
const COLUMNS = [
  {
    label: 'Name',
    sort: 'name',
    cell: (x) => [exchangeLink(x.vhost, x.name), vhostOnPhone(x.vhost)],
  },
  { label: 'Vhost', sort: 'vhost', optional: true, cell: (x) => x.vhost },
  { label: 'Type', sort: 'type', cell: (x) => h('span', { class: 'exchange-type' }, x.type) },
  { label: 'Features', optional: true, cell: features },
  rateColumn('In', 'publish_in_details'),
  rateColumn('Out', 'publish_out_details'),
];

/** @type {View} */
export default function exchanges(page) {
  return [
    heading('Exchanges', {
      actions: button('Declare exchange', () => declareDialog(page), { kind: 'primary' }),
    }),
    pagedList(page, {
      noun: 'exchanges',
      path: 'api/exchanges',
      vhostPath: (vhost) => path`api/exchanges/${vhost}`,
      columns: COLUMNS,
      key: (x) => path`${x.vhost}/${x.name}`,
      sort: 'name',
      toggle: ['Hide built-in', 'hide_builtin'],
      advice: 'Declare one here, or let an application declare its own.',
    }),
  ];
}

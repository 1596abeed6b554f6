/** @import { View } from '../../lib/page.js' */
/** @import { Column } from '../../lib/types.js' */
/** @import { Vhost } from '../admin/types.js' */
import { h } from '../../lib/dom.js';
import { count, rate } from '../../lib/format.js';
import { badge, button, heading } from '../../ui/layout.js';
import { pagedList } from '../../ui/list.js';
import { tagBadges, vhostLink } from '../admin/parts.js';
import { editVhost } from './actions.js';

/** @type {Column<Vhost>[]} */
const columns = [
  {
    label: 'Name',
    sort: 'name',
    cell: (v) => [
      vhostLink(v.name),
      v.protected_from_deletion && [' ', badge('protected', 'info', 'Protected from deletion')],
      v.description && h('small', { class: 'muted admin-summary' }, v.description),
    ],
  },
  { label: 'Tags', optional: true, cell: (v) => tagBadges(v.tags) },
  {
    label: 'Ready',
    sort: 'messages_backlog',
    numeric: true,
    cell: (v) => count(v.messages_backlog ?? v.messages_ready),
  },
  {
    label: 'Unacked',
    sort: 'messages_unacknowledged',
    numeric: true,
    cell: (v) => count(v.messages_unacknowledged),
  },
  {
    label: 'Published',
    sort: 'message_stats.publish_details.rate',
    numeric: true,
    optional: true,
    cell: (v) => rate(v.message_stats?.publish_details?.rate),
  },
  {
    label: 'Delivered',
    sort: 'message_stats.deliver_get_details.rate',
    numeric: true,
    optional: true,
    cell: (v) => rate(v.message_stats?.deliver_get_details?.rate),
  },
];

/** @type {View} */
export default function vhostsView(page) {
  const fields = [
    'description',
    'tags',
    'messages_ready',
    'protected_from_deletion',
    ...columns.flatMap((c) => c.sort ?? []),
  ];
  return [
    heading('Vhosts', {
      actions:
        page.is('administrator') && button('Add vhost', () => editVhost(page), { kind: 'primary' }),
    }),
    pagedList(page, {
      noun: 'vhosts',
      path: 'api/vhosts',
      query: { columns: fields.join(',') },
      sort: 'name',
      columns,
      key: (vhost) => vhost.name,
      advice: !page.is('monitoring') && 'Ask an administrator for a permission in a vhost.',
    }),
  ];
}

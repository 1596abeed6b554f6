/** @import { View } from '../../lib/page.js' */
import { path } from '../../lib/url.js';
import { button, heading, onPhone, vhostOnPhone } from '../../ui/layout.js';
import { pagedList } from '../../ui/list.js';
import { bindingKey, destinationColumn, detailColumns, keyCell, sourceColumn } from './columns.js';
import { bindDialog } from './dialogs.js';

/** @type {View} */
export default function bindings(page) {
  return [
    heading('Bindings', {
      subtitle: 'The default exchange also routes to every queue by its name.',
      actions: button('Add binding', () => bindDialog(page, {}), { kind: 'primary' }),
    }),
    pagedList(page, {
      noun: 'bindings',
      path: 'api/bindings',
      vhostPath: (vhost) => path`api/bindings/${vhost}`,
      columns: [
        { ...sourceColumn, cell: (b) => [sourceColumn.cell(b), vhostOnPhone(b.vhost)] },
        { ...destinationColumn, cell: (b) => [destinationColumn.cell(b), onPhone(keyCell(b))] },
        { label: 'Vhost', sort: 'vhost', optional: true, cell: (b) => b.vhost },
        ...detailColumns(page, true, true),
      ],
      key: bindingKey,
      sort: 'source',
      query: { hide_implicit: true },
      advice: 'A binding routes messages from an exchange to a queue or to another exchange.',
      exact: true,
    }),
  ];
}

/** @import { View } from '../../lib/page.js' */
import { path } from '../../lib/url.js';
import { heading } from '../../ui/layout.js';
import { pagedList } from '../../ui/list.js';
import { scopeNote } from './cells.js';
import { consumerColumns, consumerKey } from './consumer-columns.js';

/** @type {View} */
export default function consumersView(page) {
  return [
    heading('Consumers', { subtitle: scopeNote(page) }),
    pagedList(page, {
      noun: 'consumers',
      path: 'api/consumers',
      vhostPath: (vhost) => path`api/consumers/${vhost}`,
      columns: consumerColumns(),
      key: consumerKey,
      sort: 'queue.name',
      exact: true,
      advice: 'A consumer appears here when a client subscribes to a queue.',
    }),
  ];
}

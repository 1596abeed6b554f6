/** @import { Page } from '../../lib/page.js' */
/** @import { Rights } from '../../lib/types.js' */
import { path } from '../../lib/url.js';
import { button, section } from '../../ui/layout.js';
import { exchangeName } from '../../ui/links.js';
import { pagedList } from '../../ui/list.js';
import { bindingKey, destinationColumn, detailColumns, sourceColumn } from './columns.js';
import { bindDialog } from './dialogs.js';

const PAGE_SIZE = 20;

const TEXTS = {
  queue: { title: 'Bindings', advice: undefined },
  source: {
    title: 'Bindings from this exchange',
    advice: 'Bind a queue to receive what is published here.',
  },
  destination: {
    title: 'Bindings to this exchange',
    advice: 'No other exchange routes messages here.',
  },
};

/**
 * Returns a card with the bindings to a queue, or from or to an exchange. It is a live region.
 * @param {Page} page
 * @param {{vhost: string, name: string, kind: 'queue' | 'source' | 'destination', rights?: Rights}} end
 *   rights on the named object hide the buttons that the server would refuse
 */
export function bindingsSection(page, { vhost, name, kind, rights }) {
  const outgoing = kind === 'source';
  const changeable = name !== '' && (rights?.[outgoing ? 'read' : 'write'] ?? true);
  const bind = () =>
    bindDialog(
      page,
      outgoing
        ? { vhost, source: name }
        : { vhost, destination: name, destination_type: kind === 'queue' ? 'queue' : 'exchange' },
    );
  const list = pagedList(page, {
    noun: 'bindings',
    path:
      kind === 'queue'
        ? path`api/queues/${vhost}/${name}/bindings`
        : path`api/exchanges/${vhost}/${exchangeName(name)}/bindings/${kind}`,
    columns: [outgoing ? destinationColumn : sourceColumn, ...detailColumns(page, changeable)],
    key: bindingKey,
    sort: outgoing ? 'destination' : 'source',
    advice:
      name === '' ? 'Declare a queue, and this exchange routes to it by name.' : TEXTS[kind].advice,
    prefix: outgoing ? 'out_' : 'in_',
    pageSize: PAGE_SIZE,
    exact: true,
  });
  return section(TEXTS[kind].title, list, {
    actions:
      changeable && button(kind === 'destination' ? 'Add incoming binding' : 'Add binding', bind),
  });
}

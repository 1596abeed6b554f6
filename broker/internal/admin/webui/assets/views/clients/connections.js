/** @import { View } from '../../lib/page.js' */
/** @import { Column } from '../../lib/types.js' */
/** @import { Connection } from './types.js' */
import { h } from '../../lib/dom.js';
import { dateTime } from '../../lib/format.js';
import { path } from '../../lib/url.js';
import { badge, heading } from '../../ui/layout.js';
import { pagedList } from '../../ui/list.js';
import { byteRate, connectionCell, scopeNote, stateCell } from './cells.js';

const FIELDS =
  'name,user_provided_name,vhost,user,state,wait,protocol,ssl,channels,connected_at,' +
  'recv_oct_details.rate,send_oct_details.rate';

/** @type {Column<Connection>[]} */
const columns = [
  { label: 'Connection', sort: 'user_provided_name', cell: connectionCell },
  { label: 'User', sort: 'user', cell: (c) => c.user },
  { label: 'Vhost', sort: 'vhost', optional: true, cell: (c) => c.vhost },
  { label: 'State', sort: 'state', cell: stateCell },
  {
    label: 'Protocol',
    sort: 'protocol',
    optional: true,
    cell: (c) => [
      h('div', { class: 'client-protocol' }, c.protocol),
      c.ssl && badge('TLS', 'info'),
    ],
  },
  { label: 'Channels', sort: 'channels', numeric: true, optional: true, cell: (c) => c.channels },
  {
    label: 'From client',
    sort: 'recv_oct_details.rate',
    numeric: true,
    optional: true,
    cell: (c) => byteRate(c.recv_oct_details.rate),
  },
  {
    label: 'To client',
    sort: 'send_oct_details.rate',
    numeric: true,
    optional: true,
    cell: (c) => byteRate(c.send_oct_details.rate),
  },
  {
    label: 'Connected',
    sort: 'connected_at',
    numeric: true,
    optional: true,
    cell: (c) => dateTime(c.connected_at),
  },
];

/** @type {View} */
export default function connectionsView(page) {
  return [
    heading('Connections', { subtitle: scopeNote(page) }),
    pagedList(page, {
      noun: 'connections',
      path: 'api/connections',
      vhostPath: (vhost) => path`api/vhosts/${vhost}/connections`,
      everyVhost: true,
      columns,
      key: (connection) => connection.name,
      sort: 'user_provided_name',
      query: { columns: FIELDS },
      advice:
        'AMQP, MQTT, STOMP, stream and native clients appear here while connected to any node.',
    }),
  ];
}

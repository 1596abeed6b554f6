/** @import { View } from '../../lib/page.js' */
/** @import { Connection } from './types.js' */
import { get } from '../../lib/api.js';
import { h } from '../../lib/dom.js';
import { bytes, count, dateTime, duration } from '../../lib/format.js';
import { path } from '../../lib/url.js';
import { chart, historyQuery, ratePoints } from '../../ui/chart.js';
import { button, facts, grid, heading, keyValues, section, tiles } from '../../ui/layout.js';
import { NODE_PREFIX } from '../overview/members.js';
import { byteRate, clientLabel, stateBadge, stateNotice } from './cells.js';
import { channelsOf } from './channel-list.js';
import { closeDialog } from './close-dialog.js';
import { sessionsOf } from './sessions.js';

/** @param {Pick<Connection, 'protocol'>} connection */
const hasSessions = ({ protocol }) => protocol === 'AMQP 1-0';

/** @type {View} */
export default async function connectionView(page) {
  const [name] = page.params;
  const target = path`api/connections/${name}`;
  const query = historyQuery('data_rates');

  /** @type {Pick<Connection, 'name' | 'user' | 'user_provided_name' | 'protocol' | 'vhost'>} */
  const identity = await get(target, {
    query: { columns: 'name,user,user_provided_name,protocol,vhost' },
    signal: page.signal,
  });
  const mayClose = page.is('administrator') || identity.user === page.session.user.name;
  const close = () => closeDialog(identity, () => (location.hash = '#/connections'));
  return [
    heading(clientLabel(identity.name, identity.user_provided_name), {
      parent: ['Connections', '#/connections'],
      subtitle: identity.name,
      actions: mayClose && button('Close connection', close, { kind: 'danger' }),
    }),
    page.live((signal) => get(target, { query, signal, exact: true }), describe),
    hasSessions(identity)
      ? section('Sessions and links', sessionsOf(page, name, identity.vhost))
      : section('Channels', channelsOf(page, name)),
  ];
}

/** @param {Connection} c */
function describe(c) {
  return [
    stateNotice(c.state, c.wait),
    tiles([
      { label: hasSessions(c) ? 'Sessions' : 'Channels', value: count(c.channels) },
      {
        label: 'From client',
        value: byteRate(c.recv_oct_details.rate),
        note: `${bytes(c.recv_oct)} in all`,
      },
      {
        label: 'To client',
        value: byteRate(c.send_oct_details.rate),
        note: `${bytes(c.send_oct)} in all`,
      },
      { label: 'Waiting to be sent', value: bytes(c.send_pend) },
    ]),
    chart({
      title: 'Data rates',
      format: byteRate,
      binary: true,
      series: [
        { name: 'From client', points: ratePoints(c.recv_oct_details) },
        { name: 'To client', points: ratePoints(c.send_oct_details) },
      ],
    }),
    grid(section('Details', details(c)), section('Client properties', properties(c))),
  ];
}

/** @param {Connection} c */
function details(c) {
  return facts([
    ['State', stateBadge(c.state)],
    ['User', c.user],
    ['Vhost', c.vhost],
    ['Connected', dateTime(c.connected_at)],
    ['Node', c.node.replace(NODE_PREFIX, '')],
    ['Protocol', c.protocol],
    ['Login mechanism', c.auth_mechanism],
    [
      c.protocol.startsWith('MQTT') ? 'Keep-alive' : 'Heartbeat',
      c.timeout > 0 ? duration(c.timeout * 1000) : 'Off',
    ],
    [hasSessions(c) ? 'Session limit' : 'Channel limit', c.channel_max > 0 && count(c.channel_max)],
    ['Frame size limit', c.frame_max > 0 && bytes(c.frame_max)],
    ['TLS', c.ssl ? (c.ssl_protocol?.replace('tlsv', 'Version ') ?? 'On') : 'Off'],
    ['Cipher suite', c.ssl_cipher],
    ['Certificate subject', c.peer_cert_subject],
    ['Certificate issuer', c.peer_cert_issuer],
    ['Certificate validity', c.peer_cert_validity],
  ]);
}

/** @param {Connection} connection */
function properties({ client_properties: all }) {
  if (Object.keys(all).length === 0) return h('p', { class: 'muted' }, 'The client sent none.');
  const { capabilities, ...others } = all;
  if (!capabilities || typeof capabilities !== 'object') return keyValues(all);
  const announced = Object.entries(capabilities).filter(([, value]) => value === true);
  return keyValues({ ...others, capabilities: announced.map(([name]) => name).join(', ') });
}

// MQTT's sessions and retained messages.

/** @import { Page, View } from '../../lib/page.js' */
/** @import { Child, Column } from '../../lib/types.js' */
/** @import { Retained, RetainedDetails, Session, SessionDetails } from './types.js' */
import { del, get } from '../../lib/api.js';
import { h } from '../../lib/dom.js';
import { bytes, count, dateTime, duration, plural, visibleEnds } from '../../lib/format.js';
import { path } from '../../lib/url.js';
import { formDialog } from '../../ui/dialog.js';
import { badge, facts, heading, keyValues, section, vhostOnPhone } from '../../ui/layout.js';
import { connectionLink, queueLink } from '../../ui/links.js';
import { pagedList } from '../../ui/list.js';
import { table } from '../../ui/table.js';
import { actionsColumn, askDialog, openWith } from '../admin/parts.js';
import { payloadViewer } from '../messages/body.js';
import { payloadOf } from '../messages/peek.js';
import { visible } from '../messages/visible.js';

/** @param {string} name */
const nameText = (name) => visible(visibleEnds(name));

/**
 * @template Row, Details
 * @typedef {object} Kind
 * @property {string} segment of the API's path
 * @property {string} noun
 * @property {[label: string, field: string, read: (row: Row) => string]} name
 * @property {Column<Row>[]} columns
 * @property {(details: Details) => Child} describe
 * @property {(row: Row) => string} effect of a deletion
 * @property {string} advice
 */

/** @type {Kind<Session, SessionDetails>} */
const SESSIONS = {
  segment: 'sessions',
  noun: 'session',
  name: ['Client ID', 'client_id', (s) => s.client_id],
  // prettier-ignore
  columns: [
    { label: 'State', cell: (s) => (s.connected ? badge('Online', 'good') : badge('Offline')) },
    { label: 'Since', sort: 'since_timestamp', optional: true, cell: (s) => dateTime(s.since_timestamp) },
    { label: 'Subscriptions', numeric: true, optional: true, cell: (s) => count(s.subscription_count) },
    { label: 'Messages', sort: 'messages', numeric: true, optional: true, cell: (s) => count(s.messages) },
  ],
  describe: (s) => [
    facts([
      ['Connection', s.connection && connectionLink(s.connection)],
      [
        'Expires',
        s.connected
          ? `${duration(s.expiry * 1000)} after disconnecting`
          : dateTime(s.expires_timestamp),
      ],
      ['Will topic', s.will_topic && nameText(s.will_topic)],
      ['Messages', count(s.messages)],
      ['Dropped at QoS 0', count(s.qos0_dropped)],
    ]),
    s.subscriptions.length > 0 &&
      table({
        label: 'subscriptions',
        rows: s.subscriptions,
        key: (x) => x.filter,
        columns: [
          { label: 'Subscription', cell: (x) => nameText(x.filter) },
          { label: 'QoS', cell: (x) => x.qos },
          { label: 'Queue', cell: (x) => queueLink(s.vhost, x.queue) },
        ],
      }),
  ],
  effect: (s) =>
    `This deletes ${plural(s.subscription_count, 'subscription')} and ${plural(s.messages, 'message')}, ` +
    'disconnects the client and publishes its will, if it has one.',
  advice: 'MQTT clients connect to the ports that --mqtt-addr and --mqtts-addr open.',
};

/** @type {Kind<Retained, RetainedDetails>} */
const RETAINED = {
  segment: 'retained',
  noun: 'retained message',
  name: ['Topic', 'topic', (m) => m.topic],
  // prettier-ignore
  columns: [
    { label: 'QoS', optional: true, cell: (m) => m.qos },
    { label: 'Stored', sort: 'stored_timestamp', optional: true, cell: (m) => dateTime(m.stored_timestamp) },
    { label: 'Size', sort: 'payload_bytes', numeric: true, cell: (m) => bytes(m.payload_bytes) },
  ],
  describe: (m) => {
    const payload = payloadOf(m);
    return [
      facts([
        ['Expires', m.expires_timestamp && dateTime(m.expires_timestamp)],
        ['Properties', keyValues(m.properties)],
      ]),
      payloadViewer(payload.length, new Uint8Array(), 'retained.bin', async (_, size) =>
        payload.slice(0, size),
      ),
    ];
  },
  effect: () => 'New subscriptions no longer receive it. Current subscribers are not notified.',
  advice: 'A topic keeps the last message that was published with the RETAIN flag.',
};

/**
 * @template {{vhost: string}} Row
 * @template Details
 * @param {Page} page
 * @param {Kind<Row, Details>} kind
 */
function list(page, { segment, noun, name: [label, sort, nameOf], ...kind }) {
  /** @param {Row} row is named in the query, because a browser would resolve ".." in the path */
  const target = (row) => path`api/mqtt/${segment}/${row.vhost}/-?name=${nameOf(row)}`;
  /** @param {Row} row */
  const identify = (row) =>
    h('p', {}, h('strong', {}, nameText(nameOf(row))), ' in vhost ', row.vhost);
  /** @param {Row} row */
  const show = (row) =>
    openWith(page, /** @type {Promise<Details>} */ (get(target(row))), (details) => {
      const content = [identify(row), kind.describe(details)];
      const form = formDialog({
        title: `MQTT ${noun}`,
        content,
        submit: 'Close',
        action: async () => {},
      });
      form.cancelButton.remove();
      form.submitButton.focus({ preventScroll: true });
    });
  /** @param {Row} row */
  const remove = (row) =>
    askDialog(page, {
      title: `Delete this ${noun}?`,
      content: [identify(row), h('p', {}, kind.effect(row))],
      submit: 'Delete',
      action: () => del(target(row)).then(() => `Deleted the ${noun}.`),
    });
  return pagedList(page, {
    noun: `${noun}s`,
    path: path`api/mqtt/${segment}`,
    vhostPath: (vhost) => path`api/mqtt/${segment}/${vhost}`,
    prefix: `${segment}.`,
    pageSize: 20,
    key: target,
    sort,
    advice: kind.advice,
    columns: [
      { label, sort, cell: (row) => [nameText(nameOf(row)), vhostOnPhone(row.vhost)] },
      { label: 'Vhost', sort: 'vhost', optional: true, cell: (row) => row.vhost },
      ...kind.columns,
      actionsColumn(
        (row) => `${noun} ${nameOf(row)}`,
        [
          ['Show', show],
          ['Delete', remove],
        ],
      ),
    ],
  });
}

/** @type {View} */
export default function mqtt(page) {
  return [
    heading('MQTT'),
    section('Sessions', list(page, SESSIONS)),
    section('Retained messages', list(page, RETAINED)),
  ];
}

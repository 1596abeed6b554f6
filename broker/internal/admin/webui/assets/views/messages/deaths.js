// Shows the x-death header. A publisher can set it to anything, so no shape is assumed.

/** @import { Column, Json, JsonObject } from '../../lib/types.js' */
/** @import { Message } from './types.js' */
import { h } from '../../lib/dom.js';
import { MISSING, count, dateTime } from '../../lib/format.js';
import { asText, isObject } from '../../lib/json.js';
import { path } from '../../lib/url.js';
import { exchangeName } from '../../ui/links.js';
import { table } from '../../ui/table.js';
import { visible } from './visible.js';

const FIELDS = [
  'queue',
  'reason',
  'count',
  'time',
  'exchange',
  'routing-keys',
  'original-expiration',
];
const MAX_ROWS = 200;

const REASONS = new Map([
  ['rejected', 'Rejected by a consumer'],
  ['expired', 'Expired'],
  ['maxlen', 'Queue was full'],
  ['delivery_limit', 'Delivery limit reached'],
]);

/** @param {string} reason */
export const deathReason = (reason) => REASONS.get(reason) ?? reason;

/**
 * Reports whether a message is a dead letter of a queue other than the one that it is in.
 * @param {Message} message
 * @param {string} queue
 */
export function canRedrive({ properties }, queue) {
  const origin = properties.headers?.['x-first-death-queue'];
  return typeof origin === 'string' && origin !== queue;
}

/**
 * Reports whether deathTable can show everything in a header.
 * @param {Json | undefined} header
 * @returns {header is JsonObject[]}
 */
export function isDeathHistory(header) {
  /** @param {Json} entry */
  const known = (entry) =>
    isObject(entry) && Object.keys(entry).every((key) => FIELDS.includes(key));
  return (
    Array.isArray(header) && header.length > 0 && header.length <= MAX_ROWS && header.every(known)
  );
}

/** @param {Json | undefined} value */
const plain = (value) => (value == null ? MISSING : visible(asText(value)));

/** @type {(vhost: string, kind: string, name: Json | undefined) => Node | string} */
const named = (vhost, kind, name) =>
  typeof name === 'string' && name !== ''
    ? h('a', { href: path`#/${kind}/${vhost}/${name}` }, visible(name))
    : plain(name);

/** @param {Json | undefined} reason */
const reasonText = (reason) => plain(typeof reason === 'string' ? deathReason(reason) : reason);

/** @param {Json | undefined} time in Unix seconds */
const timeText = (time) => (typeof time === 'number' ? dateTime(time * 1000) : plain(time));

/**
 * @param {Message} message
 * @returns {JsonObject} empty unless the message is a dead letter
 */
function lastDeath({ properties }) {
  const deaths = properties.headers?.['x-death'];
  return Array.isArray(deaths) && isObject(deaths[0]) ? deaths[0] : {};
}

/**
 * Returns the columns that describe the latest entry in each message's history.
 * @param {string} vhost
 * @returns {Column<Message>[]}
 */
export function deathColumns(vhost) {
  /** @type {(label: string, cell: Column<Message>['cell']) => Column<Message>} */
  const column = (label, cell) => ({
    label,
    optional: true,
    cell: (m) => h('div', { class: 'death' }, cell(m)),
  });
  return [
    column('Reason', (m) => [
      reasonText(lastDeath(m).reason),
      m.deaths > 1 && h('div', { class: 'muted' }, `${count(m.deaths)} deaths`),
    ]),
    column('From queue', (m) => named(vhost, 'queues', lastDeath(m).queue)),
    column('First time', (m) => timeText(lastDeath(m).time)),
  ];
}

/**
 * @param {string} vhost
 * @param {JsonObject[]} deaths the latest first
 */
export function deathTable(vhost, deaths) {
  return table({
    label: 'Death history',
    rows: deaths,
    columns: [
      { label: 'Queue', cell: ({ queue }) => named(vhost, 'queues', queue) },
      {
        label: 'Reason',
        cell: ({ reason, 'original-expiration': ttl }) => [
          reasonText(reason),
          ttl != null && h('div', { class: 'muted' }, 'Expiration: ', plain(ttl), ' ms'),
        ],
      },
      { label: 'Times', numeric: true, cell: ({ count }) => plain(count) },
      {
        label: 'First time',
        optional: true,
        cell: ({ time }) => timeText(time),
      },
      {
        label: 'Exchange',
        optional: true,
        cell: ({ exchange }) =>
          named(vhost, 'exchanges', exchange === '' ? exchangeName('') : exchange),
      },
      {
        label: 'Routing keys',
        optional: true,
        cell: (death) => [death['routing-keys']].flat().map((key) => h('div', {}, plain(key))),
      },
    ],
  });
}

/** @import { View } from '../../lib/page.js' */
/** @import { Channel } from './types.js' */
import { get } from '../../lib/api.js';
import { h } from '../../lib/dom.js';
import { count, dateTime, rate } from '../../lib/format.js';
import { path } from '../../lib/url.js';
import { chart, historyQuery, ratePoints } from '../../ui/chart.js';
import { facts, grid, heading, section, tiles } from '../../ui/layout.js';
import { table } from '../../ui/table.js';
import { connectionCell, stateBadge, stateNotice } from './cells.js';
import { consumerColumns, consumerKey } from './consumer-columns.js';

const MAX_CONSUMERS = 200;

/** @type {View} */
export default function channelView(page) {
  const [name] = page.params;
  const query = historyQuery('msg_rates');
  const title = `Channel ${/\((\d+)\)$/.exec(name)?.[1] ?? ''}`;
  return [
    heading(title, { parent: ['Channels', '#/channels'], subtitle: name }),
    page.live(
      (signal) => get(path`api/channels/${name}`, { query, signal, exact: true }),
      describe,
    ),
  ];
}

/** @param {Channel} c */
function describe(c) {
  return [
    stateNotice(c.state),
    tiles([
      { label: 'Consumers', value: count(c.consumer_count) },
      { label: 'Unacked deliveries', value: count(c.messages_unacknowledged) },
      { label: 'Unconfirmed publishes', value: count(c.messages_unconfirmed) },
    ]),
    grid(...charts(c)),
    section('Consumers', consumers(c)),
    section('Details', details(c)),
  ];
}

/** @param {Channel} channel */
function charts({ message_stats: stats = {} }) {
  return [
    chart({
      title: 'Publishing',
      format: rate,
      empty: 'Nothing was published on this channel.',
      series: [
        { name: 'Published', points: ratePoints(stats.publish_details) },
        { name: 'Confirmed', points: ratePoints(stats.confirm_details) },
        { name: 'Returned', points: ratePoints(stats.return_unroutable_details) },
        { name: 'Dropped', points: ratePoints(stats.drop_unroutable_details) },
      ],
    }),
    chart({
      title: 'Consuming',
      format: rate,
      empty: 'Nothing was delivered on this channel.',
      series: [
        { name: 'Delivered', points: ratePoints(stats.deliver_get_details) },
        { name: 'Acked', points: ratePoints(stats.ack_details) },
        { name: 'Redelivered', points: ratePoints(stats.redeliver_details) },
      ],
    }),
  ];
}

/** @param {Channel} channel */
function consumers({ consumer_details: all = [] }) {
  if (all.length === 0) return h('p', { class: 'muted' }, 'This channel has no consumers.');
  const rows = all.slice(0, MAX_CONSUMERS);
  return [
    table({ label: 'consumers', columns: consumerColumns('channel'), rows, key: consumerKey }),
    rows.length < all.length &&
      h('p', { class: 'muted' }, `The first ${rows.length} of ${count(all.length)} are shown.`),
  ];
}

/** @param {Channel} c */
function details(c) {
  const mode = c.transactional ? 'Transactions' : c.confirm ? 'Confirms' : 'No confirms';
  return facts([
    ['State', stateBadge(c.state)],
    ['Connection', connectionCell(c.connection_details)],
    ['User', c.user],
    ['Vhost', c.vhost],
    ['Publishing mode', mode],
    ['Prefetch per consumer', c.prefetch_count > 0 ? count(c.prefetch_count) : 'No limit'],
    ['Prefetch of the channel', c.global_prefetch_count > 0 && count(c.global_prefetch_count)],
    ['Uncommitted publishes', c.transactional && count(c.messages_uncommitted)],
    ['Uncommitted acks', c.transactional && count(c.acks_uncommitted)],
    ['Idle since', c.idle_since && dateTime(c.idle_since)],
  ]);
}

/** @import { Column } from '../../lib/types.js' */
/** @import { Consumer } from './types.js' */
import { h } from '../../lib/dom.js';
import { count } from '../../lib/format.js';
import { badge, keyValues, vhostOnPhone } from '../../ui/layout.js';
import { queueLink } from '../../ui/links.js';
import { channelCell } from './cells.js';

/**
 * Identifies a consumer. A tag is unique only within its channel.
 * @param {Consumer} consumer
 */
export const consumerKey = (consumer) =>
  `${consumer.channel_details.name} ${consumer.consumer_tag}`;

/** @param {Consumer} consumer */
function status({
  activity_status,
  ack_required,
  prefetch_count,
  messages_unacknowledged,
  stream,
}) {
  if (activity_status === 'waiting') {
    const role = stream?.cursor ? 'active consumer of its cursor' : 'single active consumer';
    return badge('Waiting', 'neutral', `Another consumer is the ${role}.`);
  }
  if (ack_required && prefetch_count > 0 && messages_unacknowledged >= prefetch_count) {
    return badge('Prefetch full', 'warning', 'It gets no message until it acknowledges one.');
  }
  return badge(activity_status === 'single_active' ? 'Single active' : 'Active', 'good');
}

/** @param {Consumer} consumer */
function tagCell({ consumer_tag, stream }) {
  if (!stream) return consumer_tag;
  const missed = stream.missed > 0 && `, missed ${count(stream.missed)}`;
  const position = `Offset ${stream.offset}, ${count(stream.lag)} behind`;
  return [consumer_tag, h('div', { class: 'muted' }, h('small', {}, position, missed))];
}

/** @param {Consumer} consumer */
function options({ ack_required, exclusive, arguments: table }) {
  return [
    h(
      'div',
      { class: 'consumer-options' },
      ack_required ? 'Manual ack' : 'Auto ack',
      exclusive && ', exclusive',
    ),
    Object.keys(table).length > 0 && keyValues(table),
  ];
}

/**
 * Returns the columns of a table of consumers.
 * @param {'queue' | 'channel'} [within] what the consumers have in common, which gets no column
 * @returns {Column<Consumer>[]}
 */
export function consumerColumns(within) {
  /** @type {(Column<Consumer> | false)[]} */
  const columns = [
    { label: 'Tag', sort: 'consumer_tag', cell: tagCell },
    within !== 'queue' && {
      label: 'Queue',
      sort: 'queue.name',
      cell: (c) => [queueLink(c.queue.vhost, c.queue.name), !within && vhostOnPhone(c.queue.vhost)],
    },
    !within && { label: 'Vhost', sort: 'queue.vhost', optional: true, cell: (c) => c.queue.vhost },
    within !== 'channel' && {
      label: 'Channel',
      sort: 'channel_details.name',
      optional: !within,
      cell: (c) => channelCell(c.channel_details, c.channel_details.user_provided_name),
    },
    { label: 'Status', optional: true, cell: status },
    { label: 'Options', optional: true, cell: options },
    {
      label: 'Prefetch',
      sort: 'prefetch_count',
      numeric: true,
      optional: true,
      cell: (c) => (c.prefetch_count > 0 ? count(c.prefetch_count) : 'No limit'),
    },
    {
      label: 'Unacked',
      sort: 'messages_unacknowledged',
      numeric: true,
      cell: (c) => count(c.messages_unacknowledged),
    },
  ];
  return columns.filter((column) => column !== false);
}

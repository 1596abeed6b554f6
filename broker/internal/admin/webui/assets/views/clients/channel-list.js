/** @import { Page } from '../../lib/page.js' */
/** @import { Column } from '../../lib/types.js' */
/** @import { Channel } from './types.js' */
import { count, rate } from '../../lib/format.js';
import { path } from '../../lib/url.js';
import { channelLink } from '../../ui/links.js';
import { pagedList } from '../../ui/list.js';
import { channelCell, stateBadge } from './cells.js';

const FIELDS =
  'name,number,user,vhost,state,connection_details.user_provided_name,consumer_count,' +
  'messages_unacknowledged,messages_unconfirmed,message_stats.publish_details.rate,' +
  'message_stats.deliver_get_details.rate,message_stats.ack_details.rate';

/**
 * @param {string} label
 * @param {'consumer_count' | 'messages_unacknowledged' | 'messages_unconfirmed'} field
 * @returns {Column<Channel>}
 */
function countColumn(label, field) {
  const optional = field !== 'messages_unacknowledged';
  return { label, sort: field, numeric: true, optional, cell: (c) => count(c[field]) };
}

/**
 * @param {string} label
 * @param {'publish_details' | 'deliver_get_details' | 'ack_details'} field
 * @returns {Column<Channel>}
 */
function rateColumn(label, field) {
  const sort = `message_stats.${field}.rate`;
  const cell = (/** @type {Channel} */ c) => rate(c.message_stats?.[field]?.rate);
  return { label, sort, numeric: true, optional: true, cell };
}

/** @type {Column<Channel>[]} */
const activity = [
  { label: 'State', sort: 'state', cell: (c) => stateBadge(c.state) },
  countColumn('Consumers', 'consumer_count'),
  countColumn('Unacked', 'messages_unacknowledged'),
  countColumn('Unconfirmed', 'messages_unconfirmed'),
  rateColumn('Published', 'publish_details'),
  rateColumn('Delivered', 'deliver_get_details'),
  rateColumn('Acked', 'ack_details'),
];

const common = {
  noun: 'channels',
  key: (/** @type {Channel} */ channel) => channel.name,
  query: { columns: FIELDS },
};

/** @param {Page} page */
export function allChannels(page) {
  const sort = 'connection_details.user_provided_name';
  return pagedList(page, {
    ...common,
    path: 'api/channels',
    vhostPath: (vhost) => path`api/vhosts/${vhost}/channels`,
    everyVhost: true,
    columns: [
      {
        label: 'Channel',
        sort,
        cell: (c) => channelCell(c, c.connection_details.user_provided_name),
      },
      { label: 'User', sort: 'user', optional: true, cell: (c) => c.user },
      { label: 'Vhost', sort: 'vhost', optional: true, cell: (c) => c.vhost },
      ...activity,
    ],
    sort,
    advice: 'Clients open channels on their connections to publish and consume.',
  });
}

/**
 * @param {Page} page
 * @param {string} connection its name
 */
export function channelsOf(page, connection) {
  return pagedList(page, {
    ...common,
    path: path`api/connections/${connection}/channels`,
    columns: [
      { label: 'Channel', sort: 'number', cell: (c) => channelLink(c.name, `Channel ${c.number}`) },
      ...activity,
    ],
    sort: 'number',
  });
}

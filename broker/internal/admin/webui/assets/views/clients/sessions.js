// The sessions and links of an AMQP 1.0 connection.

/** @import { Page } from '../../lib/page.js' */
/** @import { Column } from '../../lib/types.js' */
/** @import { Link, Session } from './types.js' */
import { ApiError, get } from '../../lib/api.js';
import { h } from '../../lib/dom.js';
import { MISSING, count, errorText, plural } from '../../lib/format.js';
import { asText } from '../../lib/json.js';
import { path } from '../../lib/url.js';
import { badge } from '../../ui/layout.js';
import { channelLink, queueLink } from '../../ui/links.js';
import { table } from '../../ui/table.js';
import { visible } from '../messages/visible.js';

/** The sessions of a connection share this number of rows. */
const MAX_LINKS = 1024;

/** @param {string} text */
const remark = (text) => h('p', { class: 'muted' }, text);

/**
 * @param {Page} page
 * @param {string} connection its name
 * @param {string} vhost
 */
export function sessionsOf(page, connection, vhost) {
  return page.live(
    (signal) => load(connection, signal),
    (sessions) => {
      if (typeof sessions === 'string') return remark(`The links are not available. ${sessions}`);
      if (sessions.length === 0) return remark('This connection has no sessions.');
      return sessions.map((s) => describe(s, connection, vhost, MAX_LINKS / sessions.length));
    },
  );
}

/**
 * @param {string} connection
 * @param {AbortSignal} signal
 * @returns {Promise<Session[] | string>} the sessions, or why they are unknown
 */
async function load(connection, signal) {
  try {
    return await get(path`api/connections/${connection}/sessions`, { signal, exact: true });
  } catch (error) {
    if (!(error instanceof ApiError) || ![404, 503].includes(error.status)) throw error;
    if (error.status === 503) return errorText(error); // may concern only the client’s node
    return 'The connection has closed, or the leader runs an older release.';
  }
}

/**
 * @param {Session} s
 * @param {string} connection
 * @param {string} vhost
 * @param {number} maxLinks
 */
function describe(s, connection, vhost, maxLinks) {
  const links = [...s.incoming_links, ...s.outgoing_links].sort((a, b) => a.handle - b.handle);
  const rows = links.slice(0, maxLinks);
  const title = `Session ${s.channel_number}`;
  const channel = s.channel_number + 1;
  return h(
    'div',
    { class: 'stack tight', 'data-key': title },
    h('h3', {}, channelLink(`${connection} (${channel})`, title)),
    remark(
      `Counted as channel ${channel}. Unsettled deliveries: ${count(s.outgoing_unsettled_deliveries)}. ` +
        `The client’s window accepts ${plural(s.remote_incoming_window, 'more frame')}.` +
        (s.incoming_window === 0 ? ' An alarm has closed the server’s window.' : ''),
    ),
    links.length === 0
      ? remark('This session has no links.')
      : table({
          label: `Links of ${title}`,
          columns: columns(vhost),
          rows,
          key: (l) => String(l.handle),
        }),
    rows.length < links.length &&
      remark(`The first ${rows.length} of ${links.length} links are shown.`),
  );
}

/**
 * @param {string} vhost
 * @returns {Column<Link>[]}
 */
function columns(vhost) {
  return [
    {
      label: 'Link',
      cell: (l) => [
        h('div', {}, 'source_address' in l ? 'Receives from ' : 'Sends to ', address(l)),
        h('div', { class: 'muted' }, visible(l.link_name)),
      ],
    },
    {
      label: 'Credit',
      numeric: true,
      cell: (l) => (l.credit > 0 ? count(l.credit) : badge('No credit', 'warning')),
    },
    {
      label: 'Delivery count',
      numeric: true,
      optional: true,
      cell: (l) => count(l.delivery_count),
    },
    {
      label: 'Unconfirmed',
      numeric: true,
      optional: true,
      cell: (l) => ('source_address' in l ? MISSING : count(l.unconfirmed_messages)),
    },
    { label: 'Settle mode', optional: true, cell: settleMode },
    {
      label: 'Queue',
      optional: true,
      cell: (l) =>
        'source_address' in l && l.queue_name ? queueLink(vhost, l.queue_name) : MISSING,
    },
  ];
}

/** @param {Link} link */
function address(link) {
  if ('source_address' in link) {
    const filters = link.filter.map((f) => `${asText(f.name)}: ${asText(f.value)}`);
    return [
      visible(link.source_address),
      filters.map((f) => h('div', { class: 'muted' }, visible(f))),
    ];
  }
  if (link.target_address !== null) return visible(link.target_address);
  return h(
    'span',
    { class: 'muted' },
    link.coordinator ? 'the transaction coordinator' : 'the address in each message',
  );
}

/** @param {Link} link */
function settleMode(link) {
  if ('snd_settle_mode' in link) return link.snd_settle_mode;
  return link.send_settled ? 'settled' : 'unsettled';
}

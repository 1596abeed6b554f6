// The first messages that an exchange delays.

/** @import { Page } from '../../lib/page.js' */
/** @import { Message, Peeked } from '../messages/types.js' */
import { get } from '../../lib/api.js';
import { h } from '../../lib/dom.js';
import { MISSING, dateTime } from '../../lib/format.js';
import { path } from '../../lib/url.js';
import { button, section } from '../../ui/layout.js';
import { emptyState } from '../../ui/states.js';
import { table } from '../../ui/table.js';
import { oneLine, preview } from '../messages/rows.js';

const SHOWN = 20;

/**
 * Returns a card that does not poll, since the messages may be read from disk.
 * @param {Page} page
 * @param {string} vhost
 * @param {string} exchange its name in paths
 */
export function delayedSection(page, vhost, exchange) {
  const target = path`api/exchanges/${vhost}/${exchange}/delayed`;
  /** @type {(signal: AbortSignal) => Promise<Peeked>} */
  const load = (signal) => get(target, { query: { limit: SHOWN }, signal, exact: true });
  return section('Delayed messages', page.live(load, render, { poll: false }), {
    actions: button('Refresh', () => page.refresh()),
  });
}

/** @param {Message} message */
function idOf({ properties }) {
  const id = properties.headers?.['x-delay-id'];
  return id == null ? MISSING : oneLine(String(id));
}

/** @param {Peeked} peeked */
function render({ messages, next, last }) {
  if (messages.length === 0) return emptyState('No delayed messages to show');
  return [
    table({
      label: 'Delayed messages',
      rows: messages,
      key: ({ sequence }) => String(sequence),
      columns: [
        { label: 'Due', cell: ({ not_before }) => dateTime(not_before) },
        { label: 'Routing key', cell: ({ routing_key }) => oneLine(routing_key || MISSING) },
        { label: 'ID', optional: true, cell: idOf },
        { label: 'Body', cell: preview },
      ],
    }),
    next > 0 &&
      next <= last &&
      h(
        'p',
        { class: 'muted' },
        'These were published first. To list all of them, run warren peek --delayed.',
      ),
  ];
}

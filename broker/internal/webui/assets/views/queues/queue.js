/** @import { Page, View } from '../../lib/page.js' */
/** @import { Rights } from '../../lib/types.js' */
/** @import { Queue } from './types.js' */
import { get } from '../../lib/api.js';
import { plural } from '../../lib/format.js';
import { rightsOn } from '../../lib/session.js';
import { path } from '../../lib/url.js';
import { historyQuery } from '../../ui/chart.js';
import { button, grid } from '../../ui/layout.js';
import { bindingsSection } from '../bindings/section.js';
import { moveDialog } from '../messages/move.js';
import { publishDialog } from '../messages/publish.js';
import { charts, consumers, settings, storage, totals } from './details.js';
import { drainNotice } from './drain.js';
import { queueHeading, redriveNote } from './heading.js';
import { deleteDialog, purgeDialog } from './remove.js';

/** @type {View} */
export default async function queueView(page) {
  const [vhost, name] = page.params;
  const query = { columns: 'exclusive', disable_stats: true };
  /** @type {[Pick<Queue, 'exclusive'>, Rights, Rights]} */
  const [{ exclusive }, rights, onDefaultExchange] = await Promise.all([
    get(path`api/queues/${vhost}/${name}`, { query, signal: page.signal }),
    rightsOn('queues', vhost, name),
    rightsOn('exchanges', vhost, 'amq.default'),
  ]);
  // Only its connection may change an exclusive queue, but anyone may publish to it.
  const allowed = exclusive ? { configure: false, write: false, read: false } : rights;
  return [
    queueHeading(page, vhost, name, buttons(page, allowed, onDefaultExchange.write)),
    page.live(
      (signal) => load(vhost, name, signal),
      ({ queue, delayed }) => [
        queue.drain && drainNotice(queue.drain, outlook(queue, delayed)),
        totals(queue),
        grid(charts(queue)),
        consumers(queue),
        grid(settings(queue), storage(queue)),
      ],
    ),
    bindingsSection(page, { vhost, name, kind: 'queue', rights: allowed }),
  ];
}

/**
 * Loads a queue. If it is empty, delayed is the number of delayed messages in its vhost.
 * @param {string} vhost
 * @param {string} name
 * @param {AbortSignal} signal
 */
async function load(vhost, name, signal) {
  const history = historyQuery('lengths', 'msg_rates');
  /** @type {Queue} */
  const queue = await get(path`api/queues/${vhost}/${name}`, {
    query: history,
    signal,
    exact: true,
  });
  if (queue.drain?.state !== 'empty') return { queue, delayed: 0 };
  const query = { columns: 'messages_delayed', disable_stats: true };
  /** @type {{messages_delayed: number}} */
  const { messages_delayed } = await get(path`api/vhosts/${vhost}`, { query, signal });
  return { queue, delayed: messages_delayed };
}

/**
 * Describes a queue whose messages nothing holds back.
 * @param {Queue} queue
 * @param {number} delayed
 */
function outlook({ messages }, delayed) {
  if (delayed > 0) {
    return `This vhost has ${plural(delayed, 'delayed message')}. A delayed message reaches its queues when it is due.`;
  }
  if (messages === 0) return 'No message is waiting.';
  return 'Nothing holds its messages back.';
}

/**
 * @param {Page} page
 * @param {Rights} rights
 * @param {boolean} mayPublish
 */
function buttons(page, rights, mayPublish) {
  const [vhost, queue] = page.params;
  const target = { vhost, queue, onDone: () => page.refresh() };
  return [
    mayPublish && button('Publish message', () => publishDialog(target), { kind: 'primary' }),
    rights.read && [
      mayPublish
        ? button('Redrive', () => moveDialog({ ...target, mode: 'redrive' }))
        : redriveNote(),
      button('Move messages', () => moveDialog({ ...target, mode: 'move' })),
      button('Purge', () => purgeDialog(page, vhost, queue), { kind: 'danger' }),
    ],
    rights.configure &&
      button('Delete queue', () => deleteDialog(page, vhost, queue), { kind: 'danger' }),
  ];
}

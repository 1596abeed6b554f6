/** @import { Page, View } from '../../lib/page.js' */
/** @import { Rights } from '../../lib/types.js' */
/** @import { Queue } from './types.js' */
import { get } from '../../lib/api.js';
import { plural } from '../../lib/format.js';
import { rightsOn } from '../../lib/session.js';
import { path } from '../../lib/url.js';
import { historyQuery } from '../../ui/chart.js';
import { chosenRange, rangeButtons } from '../../ui/history.js';
import { button, grid } from '../../ui/layout.js';
import { bindingsSection } from '../bindings/section.js';
import { moveDialog } from '../messages/move.js';
import { publishDialog } from '../messages/publish.js';
import { RANGES, charts, loadQueueHistory } from './charts.js';
import { cursorsSection, loadCursors } from './cursors.js';
import { consumers, settings, storage, totals } from './details.js';
import { discardsSection } from './discards.js';
import { drainNotice } from './drain.js';
import { queueHeading, redriveAction } from './heading.js';
import { keysSection } from './keys.js';
import { pauseButtons } from './pause.js';
import { deleteDialog, purgeDialog } from './remove.js';
import { streamContents, streamTotals } from './stream.js';
import { loadStreamNames, streamNamesSection } from './stream-names.js';

/** @type {View} */
export default async function queueView(page) {
  const [vhost, name] = page.params;
  const query = { columns: 'exclusive,type', disable_stats: true };
  /** @type {[Pick<Queue, 'exclusive' | 'type'>, Rights, Rights]} */
  const [{ exclusive, type }, rights, onDefaultExchange] = await Promise.all([
    get(path`api/queues/${vhost}/${name}`, { query, signal: page.signal }),
    rightsOn('queues', vhost, name),
    rightsOn('exchanges', vhost, 'amq.default'),
  ]);
  // Only its connection may change an exclusive queue, but anyone may publish to it.
  const allowed = exclusive ? { configure: false, write: false, read: false } : rights;
  const redrive = redriveAction(onDefaultExchange.write, () =>
    moveDialog({ vhost, queue: name, mode: 'redrive', onDone: () => page.refresh() }),
  );
  const pausing = pauseButtons(page);
  const mayPause = allowed.configure && type !== 'stream' && !name.startsWith('mqtt-subscription-');
  const actions = buttons(page, type, allowed, onDefaultExchange.write, redrive);
  return [
    queueHeading(type, vhost, name, [actions[0], mayPause && pausing.elements, actions.slice(1)]),
    page.live(
      async (signal) => {
        const loaded = await load(vhost, name, signal);
        redrive.hidden = !loaded.queue.holds_dead_letters;
        pausing.show(loaded.queue);
        const range = chosenRange(page, RANGES);
        const history = await loadQueueHistory(loaded.queue, range, signal);
        const [cursors = [], offsets, publishers] = loaded.queue.stream
          ? await Promise.all([
              loadCursors(page, signal),
              loadStreamNames(page, 'offset', signal),
              loadStreamNames(page, 'publisher', signal),
            ])
          : [];
        return { ...loaded, range, history, cursors, offsets, publishers };
      },
      ({ queue, delayed, range, history, cursors, offsets, publishers }) => [
        drainNotice(page, queue, outlook(queue, delayed)),
        queue.stream ? streamTotals(queue, queue.stream) : totals(queue),
        discardsSection(page, queue),
        rangeButtons(page, RANGES, range),
        grid(charts(queue, range, history)),
        queue.stream && cursorsSection(page, cursors, allowed.read),
        streamNamesSection(page, 'offset', offsets, allowed.read),
        streamNamesSection(page, 'publisher', publishers, allowed.read && allowed.write),
        queue.drain?.keys && keysSection(queue.drain.keys),
        consumers(queue),
        grid(settings(queue), queue.stream ? streamContents(queue, queue.stream) : storage(queue)),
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
function outlook({ messages, messages_scheduled: scheduled, stream }, delayed) {
  if (messages === 0 && scheduled) return `It has ${plural(scheduled, 'scheduled message')}.`;
  if (delayed > 0) {
    return `This vhost has ${plural(delayed, 'delayed message')}. A delayed message reaches its queues when it is due.`;
  }
  if (stream) return 'A stream keeps its messages until retention removes them.';
  if (messages === 0) return 'No message is waiting.';
  return 'Nothing holds its messages back.';
}

/**
 * @param {Page} page
 * @param {string} type of the queue
 * @param {Rights} rights
 * @param {boolean} mayPublish
 * @param {HTMLElement} redrive
 */
function buttons(page, type, rights, mayPublish, redrive) {
  const [vhost, queue] = page.params;
  const noun = type === 'stream' ? 'stream' : 'queue';
  const target = { vhost, queue, onDone: () => page.refresh() };
  return [
    mayPublish && button('Publish message', () => publishDialog(target), { kind: 'primary' }),
    rights.read &&
      type !== 'stream' && [
        redrive,
        button('Move messages', () => moveDialog({ ...target, mode: 'move' })),
        button('Purge', () => purgeDialog(page, vhost, queue), { kind: 'danger' }),
      ],
    rights.configure &&
      button(`Delete ${noun}`, () => deleteDialog(page, vhost, queue, noun), { kind: 'danger' }),
  ];
}

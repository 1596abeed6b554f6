// The pages of messages that match the URL's filter.

/** @import { Page } from '../../lib/page.js' */
/** @import { Found, Source } from './peek.js' */
/** @import { Filter, Message, Peeked } from './types.js' */
import { h, update } from '../../lib/dom.js';
import { count, dateTime, plural } from '../../lib/format.js';
import { button, notice } from '../../ui/layout.js';
import { emptyState } from '../../ui/states.js';
import { isFiltered } from './filter.js';
import { findMessages, nameOf, placeOf } from './peek.js';
import { messageTable } from './rows.js';

/**
 * @param {Page} page
 * @returns {Filter}
 */
export function filterIn({ query }) {
  return {
    key: query.get('key') ?? '',
    headers: query.getAll('header').filter(Boolean),
    body: query.get('body') || undefined,
  };
}

/**
 * Returns the sequence in a parameter of the URL, or 0.
 * @param {Page} page
 * @param {string} name
 */
export function sequenceIn({ query }, name) {
  return /^\d{1,15}$/.test(query.get(name) ?? '') ? Number(query.get(name)) : 0;
}

/**
 * Returns the list. It does not poll, since a search may read the queue from disk.
 * @param {Page} page
 * @param {Source} source
 * @param {(message: Message) => void} open
 * @param {(messages: Message[]) => void} [onShown]
 */
export function messageResults(page, source, open, onShown) {
  const progress = h('div', { class: 'message-search live-status' });
  /** @type {number[]} where the earlier pages start */
  let earlier = [];

  /** @param {AbortSignal} signal */
  const load = async (signal) => {
    const from = sequenceIn(page, 'from');
    let [stopped, start] = [false, 0];
    if (from === 0) earlier = [];
    update(progress);
    try {
      return await findMessages(source, filterIn(page), from, signal, (soFar) => {
        start ||= soFar.next; // the sequence of the queue's first message is unknown
        if (!stopped && !signal.aborted)
          update(
            progress,
            searchProgress(source, soFar, start, () => (stopped = true)),
          );
        return !stopped;
      });
    } finally {
      if (!signal.aborted) update(progress);
    }
  };

  /** @param {number | undefined} from */
  const go = (from) => {
    page.setQuery({ from: from || '' });
    page.refresh();
  };

  /** @param {Found} found */
  const render = (found) => {
    const { messages, next, gaveUp } = found;
    onShown?.(messages);
    const from = sequenceIn(page, 'from');
    const before = earlier;
    /** @type {(starts: number[], to: number | undefined) => () => void} */
    const turn = (starts, to) => () => {
      earlier = starts;
      go(to);
    };
    const pager = h(
      'nav',
      { class: 'pager', 'aria-label': 'Pages of messages' },
      h(
        'span',
        { class: 'muted' },
        `Showing ${plural(messages.length, 'message')}, read at ${dateTime(Date.now())}`,
      ),
      h(
        'div',
        { class: 'actions' },
        button('Refresh', () => page.refresh()),
        (from > 0 || next > 0) && [
          button('First', turn([], 0), { disabled: from === 0 }),
          button('Previous', turn(before.slice(0, -1), before.at(-1)), {
            disabled: before.length === 0,
          }),
          button(gaveUp ? 'Keep searching' : 'Next', turn([...before, from], next), {
            disabled: next === 0,
          }),
        ],
      ),
    );
    return [
      pager,
      gaveUp &&
        notice('info', `The search paused ${position(source, found)}. Later messages may match.`),
      messages.length > 0
        ? messageTable(source, messages, open)
        : !gaveUp && nothingFound(source, filterIn(page), from),
    ];
  };

  return [progress, page.live(load, render, { poll: false })];
}

/** @type {(source: Source, found: Peeked) => string} */
const position = (source, { next, last }) =>
  `at ${placeOf(source, next)} (the newest message is ${nameOf(source, last)})`;

/**
 * @param {Source} source
 * @param {Peeked} soFar
 * @param {number} start the sequence at which the bar is empty
 * @param {() => void} stop
 */
function searchProgress(source, soFar, start, stop) {
  return h(
    'div',
    { class: 'toolbar', role: 'status' },
    h('progress', {
      value: soFar.next - start,
      max: soFar.last + 1 - start,
      'aria-label': 'Search',
    }),
    `Searching ${position(source, soFar)}: ${count(soFar.messages.length)} found`,
    button('Stop', stop),
  );
}

/**
 * @param {Source} source
 * @param {Filter} filter
 * @param {number} from
 */
function nothingFound(source, filter, from) {
  if (from > 0)
    return emptyState(isFiltered(filter) ? 'No further messages match' : 'No further messages');
  if (isFiltered(filter))
    return emptyState('No messages match', 'A message must match every part of the filter.');
  if (source.trash) return emptyState('The entry has no messages left');
  return emptyState('The queue is empty', 'A delayed message appears here when its delay ends.');
}

// The message browser. Reading delivers nothing, so the queue stays exactly as it is.

/** @import { Page, View } from '../../lib/page.js' */
/** @import { Source } from './peek.js' */
/** @import { Message, MoveMode } from './types.js' */
import { get } from '../../lib/api.js';
import { h } from '../../lib/dom.js';
import { errorText } from '../../lib/format.js';
import { rightsOn } from '../../lib/session.js';
import { path } from '../../lib/url.js';
import { button } from '../../ui/layout.js';
import { exchangeName } from '../../ui/links.js';
import { emptyState } from '../../ui/states.js';
import { toast } from '../../ui/toast.js';
import { queueHeading, redriveAction } from '../queues/heading.js';
import { copyDialog } from './copy.js';
import { canRedrive } from './deaths.js';
import { detailDialog } from './detail.js';
import { NO_FILTER, filterField } from './filter.js';
import { moveDialog } from './move.js';
import { findMessage, nameOf } from './peek.js';
import { publishDialog } from './publish.js';
import { filterIn, messageResults, sequenceIn } from './results.js';

/** @type {View} */
export default async function browserView(page) {
  const [vhost, queue] = page.params;
  /** @type {Promise<{exclusive: boolean, type: string}>} */
  const info = get(path`api/queues/${vhost}/${queue}`, {
    query: { columns: 'exclusive,type', disable_stats: true },
  });
  const [{ exclusive, type }, { read }, { write }] = await Promise.all([
    info,
    rightsOn('queues', vhost, queue),
    rightsOn('exchanges', vhost, exchangeName('')),
  ]);
  if (!read || exclusive) {
    const advice = read
      ? 'The queue is exclusive to the connection that declared it.'
      : 'Browsing needs the read permission on this queue.';
    return [
      queueHeading(type, vhost, queue),
      emptyState('You may not read these messages', advice),
    ];
  }

  const source = { vhost, queue, stream: type === 'stream' };
  const onDone = () => page.refresh();
  /** @param {MoveMode} mode */
  const moveMatching = (mode) => () =>
    moveDialog({ ...source, mode, filter: filterIn(page), onDone });
  const redrive = redriveAction(write, moveMatching('redrive'));
  /** @param {Message[]} messages */
  const onShown = (messages) => (redrive.hidden = !messages.some((m) => canRedrive(m, queue)));
  const actions = [
    write && button('Publish message', () => publishDialog({ ...source, onDone })),
    !source.stream && [
      redrive,
      button('Move messages', moveMatching('move')),
      button('Delete messages', moveMatching('delete'), { kind: 'danger' }),
    ],
  ];
  /** @param {Message} message */
  const open = (message) => openMessage(page, source, message, write);
  void openLinkedMessage(page, source, open);
  return [
    queueHeading(type, vhost, queue, actions),
    h(
      'div',
      { class: 'list stack' },
      filterForm(page),
      messageResults(page, source, open, onShown),
    ),
  ];
}

/** @param {Page} page */
export function filterForm(page) {
  let field = filterField(filterIn(page));
  const apply = () => {
    const { key, headers, body } = field.value();
    page.setQuery({ key, header: headers, body, from: '' });
    page.refresh();
  };
  const clear = () => {
    const { element } = field;
    field = filterField(NO_FILTER);
    element.replaceWith(field.element);
    apply();
  };
  /** @param {SubmitEvent} event */
  const onsubmit = (event) => {
    event.preventDefault();
    apply();
  };
  return h(
    'form',
    { class: 'message-filter', role: 'search', onsubmit },
    field.element,
    h(
      'div',
      { class: 'actions' },
      h('button', { type: 'submit', class: 'primary' }, 'Filter'),
      button('Clear', clear),
    ),
  );
}

/**
 * Shows a message, and names it in the URL meanwhile.
 * @param {Page} page
 * @param {Source} source
 * @param {Message} message
 * @param {boolean} mayPublish
 */
function openMessage(page, source, message, mayPublish) {
  const { sequence, state } = message;
  /** @param {MoveMode} mode */
  const moveThis = (mode) => () => {
    dialog.close();
    moveDialog({ ...source, mode, sequence, onDone: () => page.refresh() });
  };
  const actions = !source.stream &&
    (state === 'ready' || state === 'deferred') && [
      button('Delete', moveThis('delete'), { kind: 'danger' }),
      button('Move', moveThis('move')),
      mayPublish && canRedrive(message, source.queue) && button('Redrive', moveThis('redrive')),
    ];
  const copy = () => {
    dialog.close();
    void copyDialog(page, source, message);
  };
  const dialog = detailDialog(source, message, [
    actions,
    mayPublish && button('Edit a copy', copy),
  ]);
  page.setQuery({ message: sequence });
  dialog.addEventListener('close', () => page.setQuery({ message: '' }));
}

/**
 * @param {Page} page
 * @param {Source} source
 * @param {(message: Message) => void} open
 */
async function openLinkedMessage(page, source, open) {
  const sequence = sequenceIn(page, 'message');
  if (sequence === 0) return;
  try {
    const message = await findMessage(source, sequence, page.signal);
    if (message) open(message);
    else toast(`Message ${nameOf(source, sequence)} is not in the queue.`, 'warning');
  } catch (error) {
    if (!page.signal.aborted) toast(errorText(error), 'danger');
  }
}

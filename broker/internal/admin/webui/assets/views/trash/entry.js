// One entry of the trash, and its messages.

/** @import { View } from '../../lib/page.js' */
/** @import { Message } from '../messages/types.js' */
/** @import { Entry } from './types.js' */
import { ApiError, get } from '../../lib/api.js';
import { h } from '../../lib/dom.js';
import { ago, bytes, count, dateTime, timeLeft } from '../../lib/format.js';
import { path } from '../../lib/url.js';
import { button, heading, tiles } from '../../ui/layout.js';
import { emptyState } from '../../ui/states.js';
import { filterForm } from '../messages/browser.js';
import { detailDialog } from '../messages/detail.js';
import { messageResults } from '../messages/results.js';
import { reasonLabel } from '../queues/discards.js';
import { deleteEntry } from './delete.js';
import { nameOf, sourceOf } from './links.js';
import { restoreEntry } from './restore.js';

/** @type {[string, string]} */
const PARENT = ['Trash', '#/trash'];

/** @type {View} */
export default async function entryView(page) {
  const [vhost, id] = page.params;
  /** @type {(signal: AbortSignal) => Promise<Entry>} */
  const load = (signal) => get(path`api/trash/${vhost}/${id}`, { signal });
  const entry = await load(page.signal).catch((error) => {
    if (!(error instanceof ApiError && error.status === 404)) throw error;
  });
  if (!entry) {
    return [
      heading(`Entry ${id}`, { parent: PARENT }),
      emptyState(
        `The trash of vhost ${vhost} has no such entry`,
        'It may have ended or been deleted.',
      ),
    ];
  }
  const source = { vhost, queue: entry.queue, trash: entry.id };
  /** @param {Message} message */
  const open = (message) => detailDialog(source, message, null);
  const buttons = [
    button('Restore', () => restoreEntry(page, entry), { kind: 'primary' }),
    button('Delete for good', () => deleteEntry(page, entry), { kind: 'danger' }),
  ];
  return [
    heading(nameOf(entry), {
      parent: PARENT,
      subtitle: `${reasonLabel(entry.reason)}: entry ${entry.id} in the trash of vhost ${vhost}, from this ${sourceOf(entry)}`,
      actions: buttons,
    }),
    page.live(load, (now) => {
      for (const element of buttons) element.disabled = now.messages === 0;
      return totals(now);
    }),
    h('div', { class: 'list stack' }, filterForm(page), messageResults(page, source, open)),
  ];
}

/** @param {Entry} entry */
function totals({
  messages,
  message_bytes,
  messages_scheduled: scheduled,
  restored,
  started,
  ends,
}) {
  return tiles([
    {
      label: 'Messages',
      value: count(messages),
      note: scheduled > 0 && `${count(scheduled)} scheduled`,
    },
    { label: 'Size', value: bytes(message_bytes) },
    { label: 'Restored', value: count(restored) },
    { label: 'Removed', value: ago(started), note: dateTime(started) },
    ...(messages > 0
      ? [{ label: 'Ends in', value: timeLeft(ends), note: 'Sooner if space runs short' }]
      : []),
  ]);
}

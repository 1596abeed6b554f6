// The dialogs that purge and delete a queue. Each reads the counts again before it asks.

/** @import { Page } from '../../lib/page.js' */
/** @import { Queue } from './types.js' */
import { del, get } from '../../lib/api.js';
import { h } from '../../lib/dom.js';
import { errorText, plural } from '../../lib/format.js';
import { path } from '../../lib/url.js';
import { confirmDialog } from '../../ui/dialog.js';
import { checkField } from '../../ui/fields.js';
import { toast } from '../../ui/toast.js';
import { previewRemoval, removalNotice, undoHint } from '../trash/preview.js';

/** @typedef {Pick<Queue, 'messages_ready' | 'messages_unacknowledged' | 'messages_dlx' | 'messages_scheduled' | 'consumers'>} Counts */

/**
 * Returns the current counts, or undefined after reporting why there are none.
 * @param {Page} page
 * @param {string} target
 * @returns {Promise<Counts | undefined>}
 */
async function currentCounts({ signal }, target) {
  const columns =
    'messages_ready,messages_unacknowledged,messages_dlx,messages_scheduled,consumers';
  try {
    /** @type {Counts} */
    const counts = await get(target, { query: { columns }, signal });
    return document.querySelector('dialog') ? undefined : counts; // a double click asks once
  } catch (error) {
    if (!signal.aborted) toast(errorText(error), 'danger');
    return undefined;
  }
}

/**
 * @param {Page} page
 * @param {string} vhost
 * @param {string} name
 */
export async function purgeDialog(page, vhost, name) {
  const target = path`api/queues/${vhost}/${name}`;
  const preview = await previewRemoval(vhost, 'purge', { names: [name] });
  const counts = await currentCounts(page, target);
  if (!counts) return;
  const { messages_unacknowledged: unacked, messages_scheduled: scheduled = 0 } = counts;
  confirmDialog({
    title: `Purge queue ${name}?`,
    submit: 'Purge',
    content: [
      h(
        'p',
        {},
        'This removes ',
        h('strong', {}, plural(counts.messages_ready, 'ready message')),
        scheduled > 0 && [' and ', h('strong', {}, plural(scheduled, 'scheduled message'))],
        ', and any that arrive before you confirm. Nothing is dead-lettered.',
      ),
      unacked > 0 && h('p', {}, `The queue keeps ${plural(unacked, 'unacknowledged message')}.`),
      removalNotice(preview),
    ],
    action: async () => {
      await del(`${target}/contents`);
      page.refresh();
      return [`Purged queue ${name}.`, undoHint(page, preview, { vhost, queue: name })];
    },
  });
}

/**
 * The conditions that hold when the dialog opens are preselected, so that a message or consumer
 * that arrives meanwhile prevents the deletion.
 * @param {Page} page
 * @param {string} vhost
 * @param {string} name
 * @param {'queue' | 'stream'} noun
 */
export async function deleteDialog(page, vhost, name, noun) {
  const target = path`api/queues/${vhost}/${name}`;
  const preview = await previewRemoval(vhost, 'delete_queues', { names: [name] });
  const counts = await currentCounts(page, target);
  if (!counts) return;
  const { messages_ready: ready, messages_unacknowledged: unacked, consumers } = counts;
  const messages = ready + unacked + counts.messages_dlx + (counts.messages_scheduled ?? 0);
  const ifEmpty = checkField('Only if it has no messages', { value: messages === 0 });
  const ifUnused = checkField('Only if it has no consumers', { value: consumers === 0 });
  confirmDialog({
    title: `Delete ${noun} ${name}?`,
    submit: 'Delete',
    typeName: messages > 0 ? name : undefined,
    content: [
      h(
        'p',
        {},
        `This deletes the ${noun}, its ${noun === 'stream' ? 'cursors, its ' : ''}bindings and `,
        h('strong', {}, plural(messages, 'message')),
        consumers > 0 ? `, and cancels ${plural(consumers, 'consumer')}.` : '.',
        messages > 0 && ' Messages that arrive before you confirm are deleted too.',
      ),
      removalNotice(preview),
      ifEmpty.element,
      ifUnused.element,
    ],
    action: async () => {
      await del(target, { query: { 'if-empty': ifEmpty.value(), 'if-unused': ifUnused.value() } });
      location.hash = '#/queues';
      return [`Deleted ${noun} ${name}.`, undoHint(page, preview, { vhost, queue: name })];
    },
  });
}

// The dialog that restores an entry's messages to a queue.

/** @import { Page } from '../../lib/page.js' */
/** @import { Child, Tone } from '../../lib/types.js' */
/** @import { Progress } from './batches.js' */
/** @import { Entry } from './types.js' */
import { get } from '../../lib/api.js';
import { h, update } from '../../lib/dom.js';
import { count, errorText, plural } from '../../lib/format.js';
import { path } from '../../lib/url.js';
import { formDialog } from '../../ui/dialog.js';
import { numberField, textField } from '../../ui/fields.js';
import { button, keyValues, notice } from '../../ui/layout.js';
import { queueLink } from '../../ui/links.js';
import { suggestNames } from '../../ui/names.js';
import { toast } from '../../ui/toast.js';
import { formRow } from '../admin/parts.js';
import { isFull } from '../messages/batches.js';
import { isFiltered } from '../messages/filter.js';
import { progressReport, reasonText, report } from '../messages/move-report.js';
import { filterIn } from '../messages/results.js';
import { restore } from './batches.js';
import { entryPath, nameOf, sourceOf } from './links.js';

/**
 * @param {Page} page
 * @param {Entry} entry
 */
export function restoreEntry(page, entry) {
  const to = textField('Restore to queue', {
    value: sourceOf(entry) === 'queue' ? entry.queue : '',
    required: true,
    suggest: (text) => suggestNames(path`api/queues/${entry.vhost}`, text),
  });
  const limit = numberField('Limit', { min: 1, placeholder: 'All messages' });
  const inputs = h(
    'fieldset',
    { class: 'field move-inputs' },
    advice(page, entry),
    formRow(to, limit),
  );
  const status = h('div', { class: 'live-status' });
  let task = new AbortController();
  const stopButton = button('Stop', () => task.abort());

  /**
   * @param {Child} content
   * @param {boolean} running
   */
  const show = (content, running) => {
    update(status, content);
    stopButton.hidden = !running;
    inputs.disabled = submitButton.hidden = cancelButton.hidden = running;
  };

  /** @returns {Promise<false>} */
  const action = async () => {
    const { signal } = (task = new AbortController());
    const request = { to: to.value(), limit: limit.value() };
    update(status);
    /** @type {Entry} */
    const current = await get(entryPath(entry));
    if (current.messages === 0) throw new Error(`Entry ${entry.id} has no messages left.`);
    show(null, true);
    stopButton.focus();
    const result = await restore(current, request, signal, (p) => show(running(p), true));
    const [tone, ...details] = outcome(result, request);
    show(report(tone, summary(result), [details, othersNote(result)]), false);
    inputs.disabled = submitButton.hidden =
      result.missing === 'entry' || result.entry.messages === 0;
    cancelButton.textContent = 'Close';
    cancelButton.focus();
    status.scrollIntoView({ block: 'nearest' });
    if (!dialog.open) toast(summary(result), tone);
    page.refresh();
    return false;
  };

  const { dialog, submitButton, cancelButton } = formDialog({
    title: `Restore entry ${entry.id} of ${sourceOf(entry)} ${nameOf(entry)}`,
    content: [inputs, status],
    submit: 'Restore',
    action,
  });
  submitButton.after(stopButton);
  dialog.addEventListener('close', () => task.abort());
  show(null, false);
}

/**
 * @param {Page} page
 * @param {Entry} entry
 */
function advice(page, { reason }) {
  return [
    h(
      'p',
      {},
      'The messages join the end of the queue in order, and their attempts and TTLs restart.',
      isFiltered(filterIn(page)) && h('strong', {}, ' The filter does not apply to a restore.'),
    ),
    (reason === 'deleted' || reason === 'auto_deleted') &&
      notice(
        'warning',
        'The entry includes the unacknowledged messages of the deleted queue, so consumers may have finished some.',
      ),
  ];
}

/** @param {Progress} progress */
function running({ restored, wanted, error }) {
  const waiting = error ? ` ${errorText(error).replace(/\.?$/, '.')} Trying again…` : '';
  const text = `${count(restored)} of ${count(wanted)} restored${error ? '.' : '…'}${waiting}`;
  return progressReport(text, restored, wanted);
}

/** @param {Progress} progress */
function summary({ restored, wanted, uncertain }) {
  if (restored >= wanted) return `Restored ${plural(restored, 'message')}.`;
  const least = uncertain ? 'at least ' : '';
  return `Restored ${least}${count(restored)} of ${plural(wanted, 'message')}.`;
}

/** @param {Progress} progress */
function othersNote({ others, guessed }) {
  const doubt = ` A response was lost, so up to ${count(guessed)} of those counted here may be its too.`;
  return (
    others > 0 &&
    h('p', {}, `Another restore took ${plural(others, 'message')} meanwhile.`, guessed > 0 && doubt)
  );
}

/**
 * Returns the tone and the details of a result. It is good only if the entry is empty, or if the
 * limit accounts for what remains.
 * @param {Progress} progress
 * @param {{to: string, limit?: number}} request
 * @returns {[Tone, ...Child[]]}
 */
function outcome(progress, { to, limit }) {
  const { entry, restored, others, wanted, reason, error, missing } = progress;
  /** @type {(...content: Child[]) => Child} */
  const p = (...content) => h('p', {}, content);
  if (missing === 'entry') {
    const lost = `up to ${count(Math.min(wanted - restored, entry.messages))} of these messages are lost`;
    return ['danger', p(`The entry has ended or was deleted during the restore, so ${lost}.`)];
  }
  const remaining = progress.uncertain
    ? p('No message was lost or duplicated. The others are still in the entry.')
    : entry.messages > 0 &&
      p(`${plural(entry.messages, 'message remains', 'messages remain')} in the entry.`);
  if (missing === 'queue') return ['danger', missingQueue(entry, to), remaining];
  if ((restored >= wanted && !reason) || (entry.messages === 0 && restored + others >= wanted)) {
    const complete = entry.messages === 0 || restored === limit;
    return [complete ? 'good' : 'warning', p('Open queue ', queueLink(entry.vhost, to)), remaining];
  }
  if (reason) {
    const remedy = 'Restore again when the queue has capacity, or choose another queue.';
    return ['danger', p(reasonText(reason)), isFull(progress) && p(remedy), remaining];
  }
  if (progress.stopped) return ['warning', p('You stopped the restore.'), remaining];
  if (error) return ['danger', p(errorText(error)), remaining];
  return ['danger', remaining || p('The others were removed before they were restored.')];
}

/**
 * @param {Entry} entry
 * @param {string} to
 */
function missingQueue(entry, to) {
  const { vhost, queue, arguments: former } = entry;
  const had = Object.keys(former).length > 0;
  return [
    h(
      'p',
      {},
      `Vhost ${vhost} has no queue `,
      h('bdi', {}, to),
      '. Declare it, or choose another queue.',
    ),
    sourceOf(entry) === 'queue' && [
      h(
        'p',
        {},
        'Queue ',
        h('bdi', {}, queue),
        had ? ' had these arguments:' : ' had no arguments.',
      ),
      had && keyValues(former),
    ],
  ];
}

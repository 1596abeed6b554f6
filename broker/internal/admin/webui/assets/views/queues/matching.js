// The dialog that pauses, resumes, purges or deletes the queues that match the list's search. It
// reads them once, and changes no others.

/** @import { Page } from '../../lib/page.js' */
/** @import { Failure, Match } from './matching-tables.js' */
import { ApiError, del, get, isTemporary, request } from '../../lib/api.js';
import { h, replace, update } from '../../lib/dom.js';
import { count, errorText, plural } from '../../lib/format.js';
import { path } from '../../lib/url.js';
import { formDialog } from '../../ui/dialog.js';
import { checkField, selectField, textField } from '../../ui/fields.js';
import { button, facts, notice } from '../../ui/layout.js';
import { toast } from '../../ui/toast.js';
import { progressReport } from '../messages/move-report.js';
import { NO_REMOVAL, previewQueues, removalNotice, undoHint } from '../trash/preview.js';
import { FAILURES, PAUSE_PREVIEW, PREVIEW, scrollingTable } from './matching-tables.js';
import { bounds } from './pause.js';

const COLUMNS =
  'id,upto,vhost,name,type,exclusive,messages_ready,messages_unacknowledged,consumers,' +
  'messages_scheduled,arguments,effective_policy_definition';
const PREVIEW_ROWS = 500;
/** Leaves some of the browser's six connections for the rest of the page. */
const CONCURRENCY = 4;

const ACTIONS = {
  Pause: {
    done: 'Paused',
    method: 'PUT',
    suffix: '/pause',
    effect: 'The queues deliver nothing until they are resumed. They still accept messages.',
  },
  Resume: {
    done: 'Resumed',
    method: 'PUT',
    suffix: '/resume',
    effect: 'Their consumers receive messages again.',
  },
  Purge: {
    done: 'Purged',
    method: 'DELETE',
    suffix: '/contents',
    effect: 'This removes their ready messages.',
  },
  Delete: {
    done: 'Deleted',
    method: 'DELETE',
    suffix: '',
    effect: 'This deletes the queues and their messages, and cancels any consumers.',
  },
};
/** @typedef {keyof typeof ACTIONS} Verb */

/** @type {(queues: Match[], field: 'messages_ready' | 'messages_unacknowledged' | 'messages_scheduled' | 'consumers') => number} */
const sum = (queues, field) => queues.reduce((total, queue) => total + (queue[field] ?? 0), 0);

/** @param {Match} queue */
const isEmpty = (queue) =>
  queue.messages_ready + queue.messages_unacknowledged === 0 && !queue.messages_scheduled;

/** @param {Page} page */
export const matchingButton = (page) => button('Change matching queues', () => preview(page));

/** @param {Page} page */
async function preview(page) {
  const [search, vhost, regex] = ['search', 'vhost', 'regex'].map((name) => page.query.get(name));
  const query = { search: search ?? '', use_regex: !!regex, columns: COLUMNS };
  try {
    // One response without pages, between which the queues could shift.
    /** @type {Match[]} */
    const matches = await get(vhost ? path`api/queues/${vhost}` : 'api/queues', {
      query,
      signal: page.signal,
      slow: true,
    });
    const scope = `${search ? `that match “${search}” ` : ''}in ${vhost ? `vhost ${vhost}` : 'all vhosts'}`;
    if (matches.length === 0) toast(`There are no queues ${scope}.`, 'info');
    else if (!matches[0].id) toast('Upgrade the leader to change several queues.', 'danger');
    else if (!document.querySelector('dialog')) {
      new MatchingDialog(page, matches, scope, !!search).show();
    }
  } catch (error) {
    if (!page.signal.aborted) toast(errorText(error), 'danger');
  }
}

class MatchingDialog {
  #page;
  #matches;
  #verb;
  #ifEmpty;
  #ifUnused;
  #typed = textField('Type the number of queues to confirm');
  #preview = h('div', { class: 'stack' });
  #inputs = h('div', { class: 'stack' });
  #report = h('div', { class: 'live-status' });
  #form;
  /** @type {Match[]} the queues to which the action applies */
  #queues = [];
  /** What the action does to their messages. */
  #removal = NO_REMOVAL;
  /** How many of them have had their request, and how many of those have succeeded. */
  #sent = 0;
  #changed = 0;
  /** The messages that purges have kept, because they arrived after the preview. */
  #spared = 0;
  /** @type {Failure[]} */
  #failures = [];

  /**
   * @param {Page} page
   * @param {Match[]} matches
   * @param {string} scope describes the search
   * @param {boolean} searched is false if the search is empty, and so selects every queue
   */
  constructor(page, matches, scope, searched) {
    this.#page = page;
    this.#matches = matches;
    const verbs = /** @type {Verb[]} */ (Object.keys(ACTIONS));
    this.#verb = selectField(
      'Action',
      verbs.filter((verb) => searched || ACTIONS[verb].method !== 'DELETE'),
      { hint: searched ? undefined : 'To purge or delete queues, first search for them.' },
    );
    // As for one queue, the conditions that hold now are preselected.
    this.#ifEmpty = checkField('Only those without messages', {
      value: matches.every(isEmpty),
    });
    this.#ifUnused = checkField('Only those without consumers', {
      value: sum(matches, 'consumers') === 0,
    });
    const choices = [this.#verb, this.#ifEmpty, this.#ifUnused];
    for (const { control } of choices) control.addEventListener('change', () => this.show());
    this.#inputs.append(...choices.map((c) => c.element), this.#preview, this.#typed.element);
    this.#form = formDialog({
      title: `Change the queues ${scope}`,
      content: [this.#inputs, this.#report],
      submit: '',
      action: () => this.#run(),
    });
    this.#verb.control.focus();
  }

  #conditions() {
    const deleting = this.#verb.value() === 'Delete';
    return {
      'if-empty': deleting && this.#ifEmpty.value(),
      'if-unused': deleting && this.#ifUnused.value(),
    };
  }

  /**
   * Returns why the action would be refused for a queue, if so.
   * @param {Match} queue
   */
  #exclusion(queue) {
    const conditions = this.#conditions();
    if (queue.exclusive) return 'exclusive to a connection';
    if (queue.type === 'stream' && this.#verb.value() !== 'Delete') return 'streams';
    if (conditions['if-empty'] && !isEmpty(queue)) return 'not empty';
    return conditions['if-unused'] && queue.consumers > 0 ? 'in use' : undefined;
  }

  /** Previews the chosen action. */
  show() {
    const verb = this.#verb.value();
    const { method, effect } = ACTIONS[verb];
    const queues = (this.#queues = this.#matches.filter((queue) => !this.#exclusion(queue)));
    const reasons = new Set(this.#matches.flatMap((queue) => this.#exclusion(queue) ?? []));
    const skipped = this.#matches.length - queues.length;
    this.#ifEmpty.element.hidden = this.#ifUnused.element.hidden = verb !== 'Delete';
    this.#typed.element.hidden = method !== 'DELETE';
    this.#typed.control.value = '';
    const bounded = verb === 'Pause' ? queues.filter(bounds).length : 0;
    const scheduled = sum(queues, 'messages_scheduled');
    const newer = this.#matches[0].upto
      ? `Messages that arrive after this preview are kept${verb === 'Delete' ? ', with their queue' : ''}.`
      : 'Below feature level 28, messages that arrive after this preview are removed too.';
    const fate = h('div', { class: 'stack tight' });
    replace(this.#preview, [
      h('p', {}, effect, method === 'DELETE' && ` ${newer}`),
      method === 'DELETE' && fate,
      bounded > 0 &&
        notice('warning', `A TTL or a length limit still applies to ${plural(bounded, 'queue')}.`),
      facts([
        ['Queues', count(queues.length)],
        ['Ready messages', count(sum(queues, 'messages_ready'))],
        ['Unacked messages', count(sum(queues, 'messages_unacknowledged'))],
        ['Scheduled messages', scheduled > 0 && count(scheduled)],
        ['Consumers', count(sum(queues, 'consumers'))],
        ['Skipped', skipped > 0 && `${count(skipped)} (${[...reasons].join(', ')})`],
      ]),
      queues.length > 0 &&
        scrollingTable(
          'Queues',
          bounded > 0 ? PAUSE_PREVIEW : PREVIEW,
          queues.slice(0, PREVIEW_ROWS),
        ),
      queues.length > PREVIEW_ROWS &&
        h('p', { class: 'muted' }, `The table shows the first ${PREVIEW_ROWS}.`),
    ]);
    const { submitButton } = this.#form;
    submitButton.textContent = `${verb} ${plural(queues.length, 'queue')}`;
    submitButton.className = method === 'DELETE' ? 'danger filled' : 'primary';
    submitButton.disabled = queues.length === 0 || method === 'DELETE';
    this.#removal = NO_REMOVAL;
    if (queues.length === 0 || method !== 'DELETE') return;
    void previewQueues(queues, verb === 'Purge' ? 'purge' : 'delete_queues').then((removal) => {
      if (this.#queues !== queues) return; // the user has changed the action meanwhile
      replace(fate, removalNotice((this.#removal = removal)));
      submitButton.disabled = false;
    });
  }

  /** Sends the requests that are left. It stops when the cluster fails or the dialog closes. */
  async #run() {
    const { dialog, submitButton, cancelButton } = this.#form;
    const total = this.#queues.length;
    if (!this.#typed.element.hidden && this.#typed.value().replace(/[\s,]/g, '') !== `${total}`) {
      throw new Error(`Type ${total} to confirm.`);
    }
    this.#inputs.hidden = submitButton.hidden = true;
    cancelButton.textContent = 'Stop';
    cancelButton.focus();
    let available = true;
    const work = async () => {
      while (available && dialog.open && this.#sent < total) {
        const text = `${count(this.#sent)} of ${count(total)}…`;
        update(this.#report, progressReport(text, this.#sent, total));
        if (!(await this.#change(this.#queues[this.#sent++]))) available = false;
      }
    };
    await Promise.all(Array.from({ length: CONCURRENCY }, work));
    this.#page.refresh();
    const { done } = ACTIONS[this.#verb.value()];
    const kept = this.#spared > 0 ? ` Kept ${plural(this.#spared, 'newer message')}.` : '';
    if (this.#changed === total)
      return [`${done} ${plural(total, 'queue')}.${kept}`, this.#undoHint()];
    this.#showFailures(`${done} ${count(this.#changed)} of ${plural(total, 'queue')}.${kept}`);
    return /** @type {const} */ (false);
  }

  /**
   * Sends one request, and never repeats it: a second purge would remove newer messages.
   * @param {Match} queue
   * @returns {Promise<boolean>} whether the cluster has answered
   */
  async #change(queue) {
    const { method, suffix } = ACTIONS[this.#verb.value()];
    try {
      const target = path`api/queues/${queue.vhost}/${queue.name}` + suffix;
      const query = { ...this.#conditions(), 'if-id': queue.id };
      if (method === 'DELETE') {
        /** @type {{spared: number} | null} */
        const result = await del(target, { query: { ...query, upto: queue.upto } });
        this.#spared += result?.spared ?? 0;
      } else await request(method, target, { query });
      this.#changed++;
      return true;
    } catch (error) {
      this.#failures.push({ queue, problem: problemText(error) });
      return !isTemporary(error);
    }
  }

  #undoHint() {
    return this.#changed > 0 && undoHint(this.#page, this.#removal);
  }

  /** @param {string} summary */
  #showFailures(summary) {
    const { dialog, submitButton, cancelButton } = this.#form;
    const left = this.#queues.length - this.#sent;
    const rest = left > 0 ? ` Not attempted: ${count(left)}.` : '';
    update(
      this.#report,
      h(
        'div',
        { class: 'stack' },
        notice('danger', h('strong', {}, summary), rest, this.#undoHint()),
        this.#failures.length > 0 && scrollingTable('Failures', FAILURES, this.#failures),
      ),
    );
    submitButton.hidden = left === 0;
    submitButton.textContent = `Continue with ${plural(left, 'queue')}`;
    cancelButton.textContent = 'Close';
    if (dialog.open) return;
    if (this.#page.signal.aborted) toast(summary + rest, 'danger');
    else document.body.appendChild(dialog).showModal();
  }
}

/** @param {unknown} error */
function problemText(error) {
  const status = error instanceof ApiError ? error.status : 0;
  if (status === 404) return 'It no longer exists.';
  return status >= 500
    ? `It may or may not have been changed. ${errorText(error)}`
    : errorText(error);
}

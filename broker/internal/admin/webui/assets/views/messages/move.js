// The dialog that redrives, moves or deletes messages. It acts only on a count that is on screen.

/** @import { Child } from '../../lib/types.js' */
/** @import { Outcome } from './move-report.js' */
/** @import { Filter, MoveMode, MoveRequest } from './types.js' */
import { h, update } from '../../lib/dom.js';
import { count, plural } from '../../lib/format.js';
import { formDialog } from '../../ui/dialog.js';
import { checkField, numberField } from '../../ui/fields.js';
import { button } from '../../ui/layout.js';
import { toast } from '../../ui/toast.js';
import { previewRemoval, removalNotice } from '../trash/preview.js';
import { NOTHING_MOVED, batches } from './batches.js';
import { destinationField } from './destination.js';
import { NO_FILTER, filterField } from './filter.js';
import {
  VERBS,
  countReport,
  outcomeReport,
  outcomeSummary,
  progressReport,
} from './move-report.js';

/**
 * @typedef {object} MoveOptions
 * @property {string} vhost
 * @property {string} queue
 * @property {MoveMode} mode
 * @property {Filter} [filter] the filter at first
 * @property {number} [sequence] selects one message, instead of a filter
 * @property {() => void} [onDone] called after a run, however it ended
 */

/** @param {MoveOptions} options */
export function moveDialog(options) {
  new MoveDialog(options).open();
}

class MoveDialog {
  #options;
  #destination;
  #filter;
  #limit = numberField('Limit', { min: 1, placeholder: 'All that match' });
  #evict = checkField('Let a full queue drop its oldest messages');
  #inputs = h('fieldset', { class: 'field move-inputs' });
  #report = h('div', { class: 'live-status' });
  #stopButton = button('Stop', () => this.#task.abort());
  /** Holds the button that runs the move, while the count is valid. */
  #confirmation = h('span', { class: 'live-status' });
  /** Stops the count or the run after its current batch. */
  #task = new AbortController();
  #form;

  /** @param {MoveOptions} options */
  constructor(options) {
    const { vhost, queue, mode, filter = NO_FILTER, sequence } = options;
    this.#options = options;
    this.#destination = destinationField(mode, vhost);
    this.#filter = filterField(filter);
    update(
      this.#inputs,
      this.#destination.element,
      mode !== 'delete' && this.#evict.element,
      !sequence && [h('h3', {}, 'Which messages'), this.#filter.element, this.#limit.element],
    );
    this.#form = formDialog({
      title: `${VERBS[mode].verb} ${sequence ? `message #${sequence}` : 'messages'} from ${queue}`,
      content: [this.#inputs, this.#report],
      submit: 'Count messages',
      action: () => this.#count(),
    });
  }

  open() {
    const { dialog, submitButton } = this.#form;
    submitButton.after(this.#stopButton, this.#confirmation);
    this.#show(null);
    dialog.addEventListener('close', () => this.#task.abort());
    this.#inputs.addEventListener('input', () => {
      this.#task.abort();
      this.#show(null);
    });
    // A move has no destination yet.
    if (this.#options.mode !== 'move') submitButton.click();
  }

  /**
   * @param {Child} report
   * @param {{running?: boolean, runButton?: HTMLButtonElement | false}} [state]
   */
  #show(report, { running = false, runButton } = {}) {
    const { submitButton, cancelButton } = this.#form;
    update(this.#report, report);
    update(this.#confirmation, runButton);
    this.#stopButton.hidden = !running;
    this.#inputs.disabled = submitButton.hidden = cancelButton.hidden = running;
    submitButton.classList.toggle('primary', !runButton);
    if (report) this.#report.scrollIntoView({ block: 'nearest' });
  }

  /** @returns {Promise<false>} */
  async #count() {
    const { vhost, queue, mode, sequence = 0 } = this.#options;
    const { signal } = (this.#task = new AbortController());
    /** @type {MoveRequest} */
    const request = {
      ...this.#destination.value(),
      ...this.#filter.value(),
      ...(this.#evict.value() && { evict: true }),
      limit: this.#limit.value() ?? 0,
      next: sequence,
      upto: sequence,
    };
    let total = NOTHING_MOVED;
    this.#show(progressReport('Counting…'));
    try {
      for await (total of batches(vhost, queue, { ...request, dry_run: true })) {
        if (signal.aborted) return false;
        this.#show(progressReport(`Counting… ${count(total.matched)} so far`));
      }
    } finally {
      this.#show(null);
    }
    // The run takes no message that arrived after the count, and no more than were counted.
    const counted = { ...request, upto: total.upto, limit: total.moved };
    const preview =
      mode === 'delete' &&
      total.moved > 0 &&
      (await previewRemoval(vhost, 'delete_messages', { names: [queue], limit: total.moved }));
    if (signal.aborted) return false;
    this.#show([countReport(mode, total), preview && removalNotice(preview)], {
      runButton: total.moved > 0 && this.#runButton(counted),
    });
    return false;
  }

  /** @param {MoveRequest} request */
  #runButton(request) {
    const { mode } = this.#options;
    // The second half of a double click on the count button must not start the run.
    const element = button(
      `${VERBS[mode].verb} ${plural(request.limit, 'message')}`,
      (event) => event.detail < 2 && this.#run(request),
    );
    element.className = mode === 'delete' ? 'danger filled' : 'primary';
    return element;
  }

  /** @param {MoveRequest} request */
  async #run(request) {
    const { vhost, queue, mode, onDone } = this.#options;
    const { dialog, cancelButton } = this.#form;
    const { signal } = (this.#task = new AbortController());
    /** @type {Outcome} */
    const outcome = { total: NOTHING_MOVED, counted: request.limit };
    const showProgress = () => {
      const { moved } = outcome.total;
      const text = `${count(moved)} of ${count(request.limit)} ${VERBS[mode].done}…`;
      this.#show(progressReport(text, moved, request.limit), { running: true });
    };
    showProgress();
    this.#stopButton.focus();
    try {
      for await (outcome.total of batches(vhost, queue, request)) {
        if (signal.aborted) break;
        showProgress();
      }
    } catch (error) {
      outcome.error = error;
    }
    this.#show(outcomeReport(mode, outcome));
    cancelButton.textContent = 'Close';
    cancelButton.focus();
    if (!dialog.open) toast(outcomeSummary(mode, outcome), outcome.error ? 'danger' : 'info');
    onDone?.();
  }
}

// Modal forms and confirmations. A dialog closes when the user leaves the view.

/** @import { Child } from '../lib/types.js' */
import { h, update } from '../lib/dom.js';
import { errorText } from '../lib/format.js';
import { newId, textField } from './fields.js';
import { button, notice } from './layout.js';
import { toast } from './toast.js';

/**
 * @typedef {object} DialogOptions
 * @property {string} title
 * @property {Child} content
 * @property {string} submit the label of the button, such as "Declare queue"
 * @property {() => Promise<Child | void>} action runs on submit. Its result is shown as a
 *   confirmation, and false keeps the dialog open, as does an error.
 * @property {boolean} [danger]
 */

/**
 * Opens a form.
 * @param {DialogOptions} options
 */
export function formDialog({ title, content, submit, action, danger }) {
  const titleId = newId();
  const problem = h('div', { class: 'live-status' });
  const submitButton = h(
    'button',
    { type: 'submit', class: danger ? 'danger filled' : 'primary' },
    submit,
  );
  const cancelButton = button('Cancel', () => dialog.close());

  /** @param {SubmitEvent} event */
  const onsubmit = async (event) => {
    event.preventDefault();
    if (dialog.ariaBusy) return;
    dialog.ariaBusy = 'true';
    update(problem);
    try {
      const outcome = await action();
      if (outcome !== false) dialog.close();
      if (outcome) toast(outcome);
    } catch (error) {
      if (!dialog.open) toast(errorText(error), 'danger');
      update(problem, notice('danger', errorText(error)));
      problem.scrollIntoView({ block: 'nearest' });
    } finally {
      dialog.ariaBusy = null;
    }
  };

  const onclose = () => {
    dialog.remove();
    // The button that opened the dialog is gone.
    if (document.activeElement === document.body) {
      document.querySelector('main')?.focus({ preventScroll: true });
    }
  };

  /** @type {HTMLDialogElement} */
  const dialog = h(
    'dialog',
    { 'aria-labelledby': titleId, onclose },
    h(
      'form',
      { class: 'stack', onsubmit },
      h('h2', { id: titleId }, title),
      content,
      problem,
      h('footer', { class: 'actions' }, cancelButton, submitButton),
    ),
  );
  document.body.append(dialog);
  dialog.showModal();
  const firstInput = dialog.querySelector('input:is([type=text], [type=number]):not([readonly])');
  if (firstInput instanceof HTMLElement) firstInput.focus();
  else if (danger) cancelButton.focus();
  return { dialog, submitButton, cancelButton };
}

/**
 * Asks before a destructive action.
 * @param {DialogOptions & {typeName?: string}} options the user must type typeName to proceed
 */
export function confirmDialog({ content, typeName, action, ...options }) {
  const typed = typeName ? textField('Type the name to confirm', { hint: typeName }) : undefined;
  return formDialog({
    ...options,
    danger: true,
    content: [typeof content === 'string' ? h('p', {}, content) : content, typed?.element],
    action: async () => {
      if (typed && typed.value() !== typeName) throw new Error('The name does not match.');
      return action();
    },
  });
}

export function closeDialogs() {
  for (const dialog of document.querySelectorAll('dialog')) dialog.close();
}

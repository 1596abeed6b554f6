// Labelled form controls.

/** @import { Child, Field } from '../lib/types.js' */
import { retrying } from '../lib/api.js';
import { h, replace, update } from '../lib/dom.js';
import { errorText } from '../lib/format.js';
import { vhostNames } from '../lib/session.js';

/** @typedef {HTMLInputElement | HTMLSelectElement | HTMLTextAreaElement} Control */
/** @typedef {{hint?: Child, required?: boolean, placeholder?: string, readonly?: boolean}} Common */

let lastId = 0;

/** Returns an element ID that is unique in the document. */
export function newId() {
  return `id-${++lastId}`;
}

/**
 * @param {string} label
 * @param {Control} control
 * @param {Child} [hint]
 */
export function labelled(label, control, hint) {
  control.id = newId();
  const note = hint && h('small', { class: 'muted', id: newId() }, hint);
  if (note) control.setAttribute('aria-describedby', note.id);
  return h('div', { class: 'field' }, h('label', { for: control.id }, label), control, note);
}

/**
 * @param {string} label
 * @param {Common & {value?: string, type?: 'text' | 'password', autocomplete?: string,
 *   suggest?: (text: string) => Promise<string[]>}} [options] suggest completes what was typed
 * @returns {Field<string> & {control: HTMLInputElement}}
 */
export function textField(label, { hint, suggest, ...props } = {}) {
  const verbatim = { autocomplete: 'off', autocapitalize: 'off', spellcheck: 'false' };
  const control = h('input', { type: 'text', ...verbatim, ...props });
  const element = labelled(label, control, hint);
  if (suggest) element.append(suggestions(control, suggest));
  return { element, control, value: () => control.value };
}

/**
 * @param {HTMLInputElement} control
 * @param {(text: string) => Promise<string[]>} suggest
 */
function suggestions(control, suggest) {
  const list = h('datalist', { id: newId() });
  let timer = 0;
  const load = async () => {
    const names = await suggest(control.value).catch(() => []); // the user can still type a name
    list.replaceChildren(...names.map((value) => h('option', { value })));
  };
  control.setAttribute('list', list.id);
  control.addEventListener('focus', load);
  control.addEventListener('input', () => {
    clearTimeout(timer);
    timer = setTimeout(load, 200);
  });
  return list;
}

/**
 * Returns a field for an integer. Its value is undefined while it is empty.
 * @param {string} label
 * @param {Common & {value?: number, min?: number, max?: number}} [options]
 * @returns {Field<number | undefined> & {control: HTMLInputElement}}
 */
export function numberField(label, { hint, ...props } = {}) {
  const control = h('input', { type: 'number', step: 1, max: Number.MAX_SAFE_INTEGER, ...props });
  const value = () => (control.value === '' ? undefined : control.valueAsNumber);
  return { element: labelled(label, control, hint), control, value };
}

/**
 * @param {string} label
 * @param {Common & {value?: string, rows?: number}} [options]
 * @returns {Field<string> & {control: HTMLTextAreaElement}}
 */
export function textArea(label, { hint, value, ...props } = {}) {
  const control = h('textarea', { rows: 6, spellcheck: 'false', ...props }, value);
  return { element: labelled(label, control, hint), control, value: () => control.value };
}

/**
 * @template {string} V
 * @param {string} label
 * @param {readonly (V | readonly [value: V, label: string])[]} choices
 * @param {{value?: string, hint?: Child}} [options]
 * @returns {Field<V> & {control: HTMLSelectElement}}
 */
export function selectField(label, choices, { value, hint } = {}) {
  const pairs = choices.map((choice) => (typeof choice === 'string' ? [choice, choice] : choice));
  const control = h(
    'select',
    {},
    pairs.map(([key, text]) => h('option', { value: key, selected: key === value }, text)),
  );
  const chosen = () => /** @type {V} */ (control.value);
  return { element: labelled(label, control, hint), control, value: chosen };
}

/**
 * @param {string} label
 * @param {{value?: boolean, hint?: Child}} [options]
 * @returns {Field<boolean> & {control: HTMLInputElement}}
 */
export function checkField(label, { value, hint } = {}) {
  const control = h('input', { type: 'checkbox', checked: value });
  const element = h(
    'div',
    { class: 'field' },
    h('label', { class: 'check' }, control, label),
    hint && h('small', { class: 'muted indented' }, hint),
  );
  return { element, control, value: () => control.checked };
}

/**
 * Returns a choice among the user's vhosts. It dispatches "change" once they have loaded.
 * @param {string | null} [preferred] selected at first, if it exists
 * @returns {Field<string> & {control: HTMLSelectElement}}
 */
export function vhostField(preferred) {
  const control = h('select', { required: true });
  const element = labelled('Vhost', control);
  /** @param {string} name */
  const option = (name) =>
    h('option', { value: name, selected: name === (preferred || '/') }, name);
  const problem = element.appendChild(h('small', { class: 'live-status', role: 'alert' }));
  /** @param {string} text also replaces the browser's message, which would cover it */
  const explain = (text) => {
    control.setCustomValidity(text);
    update(problem, text);
  };
  const fill = async () => {
    const names = await vhostNames();
    replace(control, names.map(option));
    explain(names.length === 0 ? 'You have no access to any vhost.' : '');
    control.dispatchEvent(new Event('change', { bubbles: true }));
  };
  void retrying(
    fill,
    (error) => explain(errorText(error)),
    () => element.isConnected,
  );
  return { element, control, value: () => control.value };
}

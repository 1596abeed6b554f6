// Cells, buttons and dialogs that the administration views share.

/** @import { Page } from '../../lib/page.js' */
/** @import { Child, Column, Field } from '../../lib/types.js' */
/** @import { DialogOptions } from '../../ui/dialog.js' */
import { h } from '../../lib/dom.js';
import { MISSING, errorText } from '../../lib/format.js';
import { path } from '../../lib/url.js';
import { closeDialogs, confirmDialog, formDialog } from '../../ui/dialog.js';
import { textField, vhostField } from '../../ui/fields.js';
import { button } from '../../ui/layout.js';
import { link } from '../../ui/links.js';
import { toast } from '../../ui/toast.js';

const DESTRUCTIVE = ['Delete', 'Clear'];

/** @type {(name: string) => HTMLAnchorElement} */
export const userLink = (name) => link(path`#/users/${name}`, name);

/** @type {(name: string) => HTMLAnchorElement} */
export const vhostLink = (name) => link(path`#/vhosts/${name}`, name);

/** @type {(tags: string[]) => Child} */
export const tagBadges = (tags) =>
  tags.length === 0
    ? MISSING
    : h(
        'span',
        { class: 'admin-tags' },
        tags.map((tag) => h('span', { class: 'badge neutral', title: tag }, tag)),
      );

/** @type {(text: string) => string[]} */
export const splitTags = (text) =>
  text
    .split(',')
    .map((tag) => tag.trim())
    .filter(Boolean);

/** @type {(...fields: Field<unknown>[]) => HTMLElement} */
export const formRow = (...fields) =>
  h(
    'div',
    { class: 'form-row' },
    fields.map((field) => field.element),
  );

/** @type {(object: {vhost: string, name: string}) => string} */
export const vhostAndName = ({ vhost, name }) => JSON.stringify([vhost, name]);

/**
 * Returns the inputs that identify an object in a vhost. They are read-only for an existing one.
 * @param {string | null} preferredVhost
 * @param {{vhost: string, name: string}} [existing]
 */
export function identityFields(preferredVhost, existing) {
  return {
    name: textField('Name', { required: true, value: existing?.name, readonly: !!existing }),
    vhost: existing ? fixedField('Vhost', existing.vhost) : vhostField(preferredVhost),
  };
}

/** @type {(label: string, value: string) => Field<string>} */
export const fixedField = (label, value) => ({
  element: textField(label, { value, readonly: true }).element,
  value: () => value,
});

/**
 * Returns a column of buttons. Screen readers hear each as its verb and the row's description.
 * @template T
 * @param {(row: T) => string} describe such as "policy orders"
 * @param {[verb: string, run: (row: T) => unknown][]} actions
 * @returns {Column<T>}
 */
export function actionsColumn(describe, actions) {
  /** @param {T} row */
  const buttons = (row) =>
    actions.map(([verb, run]) =>
      button(verb, () => run(row), {
        kind: DESTRUCTIVE.includes(verb) ? 'quiet danger' : 'quiet',
        name: `${verb} ${describe(row)}`,
      }),
    );
  return {
    label: 'Actions',
    numeric: true,
    cell: (row) => h('div', { class: 'actions admin-actions' }, buttons(row)),
  };
}

/**
 * Loads what a dialog needs and then opens it, unless the user has moved on.
 * @template T
 * @param {Page} page
 * @param {Promise<T>} loading
 * @param {(data: T) => void} open
 */
export function openWith(page, loading, open) {
  loading.then(
    (data) => !page.signal.aborted && !document.querySelector('dialog') && open(data),
    (error) => toast(errorText(error), 'danger'),
  );
}

/**
 * Returns options whose action also reloads the page. It does so after a failure too, because an
 * action of several requests may have taken effect in part.
 * @template {DialogOptions} O
 * @param {Page} page
 * @param {O} options
 * @returns {O}
 */
function refreshing(page, options) {
  return { ...options, action: () => options.action().finally(() => page.refresh()) };
}

/** @type {(page: Page, options: DialogOptions) => void} */
export const editDialog = (page, options) => void formDialog(refreshing(page, options));

/** @type {(page: Page, options: DialogOptions & {typeName?: string}) => void} */
export const askDialog = (page, options) => void confirmDialog(refreshing(page, options));

/**
 * Asks for confirmation on top of an open form, and closes both on success. The form's action
 * returns the result, which keeps the form open in case the user cancels.
 * @param {Page} page
 * @param {DialogOptions} options
 * @returns {false}
 */
export function askFirst(page, options) {
  if (!document.querySelector('dialog[open]')) return false; // the form was cancelled meanwhile
  askDialog(page, { ...options, action: () => options.action().then(closingDialogs) });
  return false;
}

/** @param {Child | void} outcome */
function closingDialogs(outcome) {
  closeDialogs();
  return outcome;
}

/**
 * Goes to another view. The current one stops first, so it does not reload a deleted object.
 * @param {Page} page
 * @param {string} fragment
 */
export function leaveFor(page, fragment) {
  if (page.signal.aborted) return;
  page.close();
  location.hash = fragment;
}

// The named cursors of a stream, and the dialogs that add, reset and delete them.

/** @import { Page } from '../../lib/page.js' */
/** @import { Column } from '../../lib/types.js' */
/** @import { Cursor } from './types.js' */
import { del, get, put } from '../../lib/api.js';
import { h } from '../../lib/dom.js';
import { MISSING, count, dateTime, plural, visibleEnds } from '../../lib/format.js';
import { path } from '../../lib/url.js';
import { confirmDialog, formDialog } from '../../ui/dialog.js';
import { textField } from '../../ui/fields.js';
import { badge, button, section } from '../../ui/layout.js';
import { emptyState } from '../../ui/states.js';
import { table } from '../../ui/table.js';

/** @param {Page} page of a stream */
const listPath = ({ params: [vhost, stream] }) => path`api/queues/${vhost}/${stream}/cursors`;

/** @type {(page: Page, name: string) => string} */
const cursorPath = (page, name) => listPath(page) + path`/${name}`;

/** @type {(page: Page, signal?: AbortSignal) => Promise<Cursor[]>} */
export const loadCursors = (page, signal) => get(listPath(page), { signal });

/** @param {{name: string, missed?: number}} position a cursor or a stored offset */
export function nameCell({ name, missed = 0 }) {
  const meaning = 'Retention removed these messages before the reader passed them.';
  return h(
    'div',
    { class: 'queue-name' },
    h('bdi', {}, visibleEnds(name)),
    missed > 0 && badge(`Missed ${count(missed)}`, 'danger', meaning),
  );
}

/** @type {Column<Cursor>[]} */
const COLUMNS = [
  { label: 'Name', cell: nameCell },
  { label: 'Offset', numeric: true, optional: true, cell: (c) => String(c.offset) },
  { label: 'Lag', numeric: true, cell: (c) => count(c.lag) },
  { label: 'Oldest pending', optional: true, cell: (c) => dateTime(c.oldest_timestamp) },
  { label: 'Last moved', optional: true, cell: (c) => dateTime(c.updated_timestamp) },
  {
    label: 'Consumers',
    numeric: true,
    optional: true,
    cell: (c) => (c.consumers > 0 ? count(c.consumers) : MISSING),
  },
];

/**
 * @param {Page} page
 * @param {Cursor[]} cursors
 * @param {boolean} mayChange needs the read permission on the stream
 */
export function cursorsSection(page, cursors, mayChange) {
  /** @type {Column<Cursor>[]} */
  const columns = mayChange ? [...COLUMNS, { label: '', cell: (c) => actions(page, c) }] : COLUMNS;
  return section(
    'Cursors',
    cursors.length === 0
      ? emptyState('No cursors', 'A consumer creates one with the argument x-stream-cursor.')
      : table({ label: 'cursors', columns, rows: cursors, key: (c) => c.name }),
    { actions: mayChange && button('Add cursor', () => addDialog(page)) },
  );
}

/**
 * @param {Page} page
 * @param {Cursor} cursor
 */
function actions(page, cursor) {
  if (cursor.consumers > 0) {
    return h('small', { class: 'muted', title: 'Stop its consumers to change it.' }, 'In use');
  }
  return h(
    'div',
    { class: 'actions' },
    button('Reset', () => resetDialog(page, cursor), {
      kind: 'quiet',
      name: `Reset cursor ${cursor.name}`,
    }),
    button('Delete', () => deleteDialog(page, cursor), {
      kind: 'quiet danger',
      name: `Delete cursor ${cursor.name}`,
    }),
  );
}

const positionField = () =>
  textField('Position', {
    required: true,
    hint: 'first, last, next, an offset, an interval such as 90m, or a time such as 2026-01-31T17:00:00Z.',
  });

/**
 * Creates or moves a cursor, and returns a confirmation.
 * @param {Page} page
 * @param {string} name
 * @param {string} position
 */
async function place(page, name, position) {
  /** @type {Cursor} */
  const { offset } = await put(cursorPath(page, name), { offset: position });
  page.refresh();
  return `Cursor ${name} is at offset ${offset}.`;
}

/** @param {Page} page */
function addDialog(page) {
  const name = textField('Name', { required: true });
  const position = positionField();
  formDialog({
    title: 'Add cursor',
    submit: 'Add',
    content: [name.element, position.element],
    action: async () => {
      if ((await loadCursors(page)).some((c) => c.name === name.value())) {
        throw new Error(`The cursor ${name.value()} already exists.`);
      }
      return place(page, name.value(), position.value());
    },
  });
}

/**
 * @param {Page} page
 * @param {Cursor} cursor
 */
function resetDialog(page, { name, offset }) {
  const position = positionField();
  const effect = 'Its next consumer repeats or skips the messages up to the new position.';
  formDialog({
    title: `Reset cursor ${name}`,
    submit: 'Reset',
    danger: true,
    content: [h('p', {}, `The cursor is at offset ${offset}. ${effect}`), position.element],
    action: () => place(page, name, position.value()),
  });
}

/**
 * @param {Page} page
 * @param {Cursor} cursor
 */
function deleteDialog(page, { name, offset, lag }) {
  confirmDialog({
    title: `Delete cursor ${name}?`,
    submit: 'Delete',
    content:
      `The cursor is at offset ${offset}, ${plural(lag, 'message')} behind. The stream keeps its ` +
      'messages. The next consumer with this name starts again at its x-stream-offset.',
    action: async () => {
      await del(cursorPath(page, name));
      page.refresh();
      return `Deleted cursor ${name}.`;
    },
  });
}

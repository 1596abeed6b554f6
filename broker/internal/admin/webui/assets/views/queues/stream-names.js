// The offsets and the publishers' names that clients of the stream protocol have stored in a stream.

/** @import { Page } from '../../lib/page.js' */
/** @import { Column, Paged } from '../../lib/types.js' */
/** @import { StreamName } from './types.js' */
import { del, get } from '../../lib/api.js';
import { h } from '../../lib/dom.js';
import { count, dateTime } from '../../lib/format.js';
import { asText } from '../../lib/json.js';
import { path } from '../../lib/url.js';
import { confirmDialog } from '../../ui/dialog.js';
import { button, section } from '../../ui/layout.js';
import { table } from '../../ui/table.js';
import { nameCell } from './cursors.js';

/** A stream may have 65,536 names of each kind, and the page reloads them every few seconds. */
const SHOWN = 100;

/** @typedef {keyof typeof KINDS} Kind */
const KINDS = {
  offset: {
    title: 'Stored offsets',
    effect:
      'The stream keeps its messages. A consumer with this name no longer finds its position.',
    /** @type {Column<StreamName>[]} */
    columns: [
      { label: 'Offset', numeric: true, optional: true, cell: (n) => asText(n.offset ?? null) },
      { label: 'Lag', numeric: true, cell: (n) => count(n.lag) },
    ],
  },
  publisher: {
    title: 'Named publishers',
    effect:
      'Messages that a publisher with this name repeats are then stored again. Stop it first.',
    /** @type {Column<StreamName>[]} */
    columns: [{ label: 'Last ID', numeric: true, cell: (n) => asText(n.sequence ?? null) }],
  },
};

/** @type {(page: Page, kind: Kind) => string} */
const listPath = ({ params: [vhost, stream] }, kind) =>
  path`api/queues/${vhost}/${stream}/${kind}s`;

/** @type {(page: Page, kind: Kind, signal: AbortSignal) => Promise<Paged<StreamName>>} */
export const loadStreamNames = (page, kind, signal) =>
  get(listPath(page, kind), { query: { page: 1, page_size: SHOWN }, exact: true, signal });

/**
 * Returns nothing for a stream without such names.
 * @param {Page} page
 * @param {Kind} kind
 * @param {Paged<StreamName> | undefined} names
 * @param {boolean} mayDelete
 */
export function streamNamesSection(page, kind, names, mayDelete) {
  if (!names?.total_count) return false;
  /** @type {Column<StreamName>[]} */
  const columns = [
    { label: 'Name', cell: nameCell },
    ...KINDS[kind].columns,
    { label: 'Updated', optional: true, cell: (n) => dateTime(n.updated_timestamp) },
  ];
  if (mayDelete) columns.push({ label: '', cell: (n) => deleteButton(page, kind, n) });
  const rest = `The first ${SHOWN} of ${count(names.total_count)}. For all, run warren cursors list --${kind}s.`;
  return section(KINDS[kind].title, [
    table({ label: `${kind}s`, columns, rows: names.items, key: (n) => n.escaped_name }),
    names.total_count > SHOWN && h('p', { class: 'muted' }, rest),
  ]);
}

/**
 * @param {Page} page
 * @param {Kind} kind
 * @param {StreamName} row
 */
function deleteButton(page, kind, { name, escaped_name }) {
  const confirm = () =>
    confirmDialog({
      title: `Delete ${kind} ${name}?`,
      submit: 'Delete',
      content: KINDS[kind].effect,
      action: async () => {
        await del(`${listPath(page, kind)}?name=${escaped_name}`);
        page.refresh();
        return `Deleted ${kind} ${name}.`;
      },
    });
  return button('Delete', confirm, { kind: 'quiet danger', name: `Delete ${kind} ${name}` });
}

/** @import { Column } from '../../lib/types.js' */
/** @import { ImportCounts, ImportNote, ImportReport } from '../admin/types.js' */
import { h } from '../../lib/dom.js';
import { count } from '../../lib/format.js';
import { table } from '../../ui/table.js';

const MAX_NOTES_SHOWN = 200;

/**
 * Shows what an import has done or, after a dry run, would do.
 * @param {ImportReport} report
 */
export function reportView({ dry_run, counts, skipped, warnings }) {
  /** @type {(label: string, field: keyof ImportCounts) => Column<[string, ImportCounts]>} */
  const figure = (label, field) => ({ label, numeric: true, cell: ([, n]) => count(n[field]) });
  const rows = Object.entries(counts).filter(([, n]) => Object.values(n).some(Boolean));
  return [
    rows.length === 0
      ? h('p', {}, 'The file has no entries to import.')
      : table({
          label: 'Entries',
          rows,
          columns: [
            { label: 'Section', cell: ([name]) => name.replaceAll('_', ' ') },
            figure(dry_run ? 'Create' : 'Created', 'created'),
            figure(dry_run ? 'Replace' : 'Replaced', 'updated'),
            { ...figure('Unchanged', 'unchanged'), optional: true },
            figure(dry_run ? 'Skip' : 'Skipped', 'skipped'),
          ],
        }),
    notes('Skipped entries', skipped ?? []),
    notes('Warnings', warnings ?? []),
  ];
}

/**
 * @param {string} title
 * @param {ImportNote[]} list
 */
function notes(title, list) {
  if (list.length === 0) return undefined;
  /** @param {ImportNote} note */
  const item = ({ line, path, kind, vhost, name, reason }) => {
    const entry = [
      name ? `${kind} ${name}` : path,
      name && vhost && `in ${vhost}`,
      line > 0 && `(line ${line})`,
    ]
      .filter(Boolean)
      .join(' ');
    return h('li', {}, entry && [h('bdi', { class: 'muted' }, entry), ': '], reason);
  };
  const rest = list.length - MAX_NOTES_SHOWN;
  return h(
    'div',
    { class: 'notice warning' },
    h('h3', {}, title),
    h(
      'ul',
      { class: 'admin-notes' },
      list.slice(0, MAX_NOTES_SHOWN).map(item),
      rest > 0 && h('li', {}, `${count(rest)} more, which warren definitions import lists`),
    ),
  );
}

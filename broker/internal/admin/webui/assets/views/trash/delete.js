/** @import { Page } from '../../lib/page.js' */
/** @import { Entry } from './types.js' */
import { del, get } from '../../lib/api.js';
import { h } from '../../lib/dom.js';
import { plural } from '../../lib/format.js';
import { askDialog, leaveFor, openWith } from '../admin/parts.js';
import { entryPath, nameOf, sourceOf } from './links.js';

/**
 * Reads the count again, and asks before it deletes an entry.
 * @param {Page} page
 * @param {Entry} entry
 */
export function deleteEntry(page, entry) {
  const [id, name] = [entry.id, nameOf(entry)];
  /** @type {Promise<Entry>} */
  const current = get(entryPath(entry));
  openWith(page, current, ({ messages, reason }) =>
    askDialog(page, {
      title: `Delete entry ${id} for good?`,
      content: h(
        'p',
        {},
        'This permanently deletes ',
        h('strong', {}, plural(messages, 'message')),
        ` of ${sourceOf(entry)} `,
        h('bdi', {}, name),
        !['purged', 'deleted'].includes(reason) &&
          ', and any that join the entry before you confirm',
        '. It cannot be undone.',
      ),
      typeName: name,
      submit: 'Delete for good',
      action: async () => {
        /** @type {{deleted: number}} */
        const { deleted } = await del(entryPath(entry));
        if (page.params.length > 0) leaveFor(page, '#/trash');
        return `Deleted entry ${id} with ${plural(deleted, 'message')}.`;
      },
    }),
  );
}

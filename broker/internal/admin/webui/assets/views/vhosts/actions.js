/** @import { Page } from '../../lib/page.js' */
/** @import { Vhost } from '../admin/types.js' */
import { del, post, put } from '../../lib/api.js';
import { h } from '../../lib/dom.js';
import { plural } from '../../lib/format.js';
import { path } from '../../lib/url.js';
import { selectField, textArea, textField } from '../../ui/fields.js';
import { countOf, refuseExisting, requireNamed } from '../admin/lookup.js';
import {
  askDialog,
  askFirst,
  editDialog,
  formRow,
  leaveFor,
  openWith,
  splitTags,
} from '../admin/parts.js';
import { lossNotice, previewRemoval } from '../trash/preview.js';
import { trashTimeField, trashTimeText } from './trash-time.js';

/** @type {Map<Vhost['delay_header'], string>} */
export const DELAY_HEADER = new Map([
  ['any-exchange', 'on any exchange'],
  ['delayed-exchanges', 'on delayed exchanges only'],
]);

/** @type {(name: string, signal?: AbortSignal) => Promise<Vhost>} */
export const loadVhost = (name, signal) => requireNamed('api/vhosts', 'vhost', name, { signal });

/**
 * @param {Page} page
 * @param {Vhost} [existing]
 */
export function editVhost(page, existing) {
  const name = textField('Name', { required: true, hint: 'You get full access to the new vhost.' });
  const description = textArea('Description', { value: existing?.description, rows: 2 });
  const tags = textField('Tags', {
    value: existing?.tags.join(', '),
    hint: 'Separated by commas.',
  });
  const queueType = selectField('Default queue type', ['classic', 'quorum', 'stream'], {
    value: existing?.default_queue_type,
    hint: 'For new queues that are declared without a type.',
  });
  const delay = selectField('The header x-delay acts', [...DELAY_HEADER], {
    value: existing?.delay_header,
  });
  const trashTime = existing?.trash_ms;
  const trash = trashTime === undefined ? undefined : trashTimeField(trashTime);
  const save = async () => {
    const vhost = existing?.name ?? name.value();
    await (existing ? loadVhost(vhost) : refuseExisting('api/vhosts', 'vhost', vhost));
    await put(path`api/vhosts/${vhost}`, {
      description: description.value(),
      tags: splitTags(tags.value()),
      delay_header: delay.value(),
      // The API shows "no default" as classic. Omitting the type keeps either, and resets others.
      ...(queueType.value() !== 'classic' && { default_queue_type: queueType.value() }),
      ...(trash && trash.value() !== trashTime && { trash_ms: trash.value() }),
    });
    if (!existing) leaveFor(page, path`#/vhosts/${vhost}`);
    return `${existing ? 'Saved' : 'Added'} the vhost ${vhost}.`;
  };
  editDialog(page, {
    title: existing ? `Edit the vhost ${existing.name}` : 'Add vhost',
    content: [
      !existing && name.element,
      description.element,
      tags.element,
      formRow(queueType, delay),
      trash?.element,
    ],
    submit: existing ? 'Save' : 'Add',
    action: async () => {
      const ms = trash?.value() ?? 0;
      if (ms >= (trashTime ?? 0)) return save();
      const which = ms === 0 ? 'All entries' : `Entries unchanged for ${trashTimeText(ms)}`;
      return askFirst(page, {
        title: ms === 0 ? 'Turn the trash off?' : 'Shorten the trash time?',
        content: `${which} in the trash of this vhost are deleted for good.`,
        submit: ms === 0 ? 'Turn off' : 'Shorten',
        action: save,
      });
    },
  });
}

/**
 * @param {Page} page
 * @param {Vhost} vhost
 */
export function toggleProtection(page, { name, protected_from_deletion: isProtected }) {
  const target = path`api/vhosts/${name}/deletion/protection`;
  if (isProtected) {
    askDialog(page, {
      title: `Remove the protection of ${name}?`,
      content: 'Any administrator can then delete the vhost with all its queues and messages.',
      submit: 'Remove protection',
      action: () => del(target).then(() => `${name} can now be deleted.`),
    });
    return;
  }
  editDialog(page, {
    title: `Protect ${name} from deletion?`,
    content: h(
      'p',
      {},
      'The vhost cannot be deleted until the protection is removed. Its queues and exchanges still can.',
    ),
    submit: 'Protect',
    action: () => post(target).then(() => `${name} is protected from deletion.`),
  });
}

/**
 * @param {Page} page
 * @param {string} name
 */
export function deleteVhost(page, name) {
  const contents = Promise.all([
    loadVhost(name),
    countOf(path`api/queues/${name}`),
    countOf(path`api/vhosts/${name}/connections`),
    previewRemoval(name, 'delete_vhost'),
  ]);
  openWith(
    page,
    contents,
    ([{ messages = 0, messages_delayed = 0 }, queues, connections, preview]) =>
      askDialog(page, {
        title: `Delete the vhost ${name}?`,
        content: [
          h(
            'p',
            {},
            `This deletes ${plural(queues, 'queue')} and ${plural(messages + messages_delayed, 'message')}, ` +
              'with all exchanges, bindings, policies, shovels, limits and permissions of the vhost. ' +
              `It closes ${plural(connections, 'connection')}, and cannot be undone.`,
          ),
          lossNotice(preview),
        ],
        typeName: name,
        submit: 'Delete',
        action: async () => {
          await del(path`api/vhosts/${name}`);
          leaveFor(page, '#/vhosts');
          return `Deleted the vhost ${name}.`;
        },
      }),
  );
}

// Changes to an existing user. A PUT replaces both the tags and the password, so each change reads
// the user just before it, and sends back the part that it keeps.

/** @import { Page } from '../../lib/page.js' */
/** @import { Child } from '../../lib/types.js' */
/** @import { StoredUser } from '../admin/types.js' */
import { apiEvents, del, get, put } from '../../lib/api.js';
import { h } from '../../lib/dom.js';
import { isFromProvider } from '../../lib/provider.js';
import { logIn, logOut } from '../../lib/session.js';
import { path } from '../../lib/url.js';
import { notice } from '../../ui/layout.js';
import { requireNamed } from '../admin/lookup.js';
import { askDialog, askFirst, editDialog, leaveFor, openWith } from '../admin/parts.js';
import { passwordField, tagsField } from './fields.js';

/** @type {(name: string, signal?: AbortSignal) => Promise<StoredUser>} */
export const loadUser = (name, signal) => requireNamed('api/users', 'user', name, { signal });

/** @type {(page: Page, name: string) => boolean} */
export const isSelf = (page, name) => page.session.user.name === name;

/**
 * @param {Page} page
 * @param {string} name
 */
export function changePassword(page, name) {
  const field = passwordField();
  /** @param {string} password */
  const save = async (password) => {
    const { tags } = await loadUser(name);
    const change = () => put(path`api/users/${name}`, { tags, password });
    await (isSelf(page, name) ? changeOwnLogin(page, change, password) : change());
    return `${password ? 'Changed' : 'Removed'} the password of ${name}.`;
  };
  editDialog(page, {
    title: `Change the password of ${name}`,
    content: [
      field.element,
      h('p', { class: 'muted' }, 'Open connections stay open. New logins need the new password.'),
    ],
    submit: 'Save',
    action: async () => {
      const password = field.value();
      if (password) return save(password);
      return askFirst(page, {
        title: `Remove the password of ${name}?`,
        content: [
          h('p', {}, 'The user can no longer log in with a password.'),
          await lockOutWarning(page, name),
        ],
        submit: 'Remove password',
        action: () => save(''),
      });
    },
  });
}

/**
 * @param {Page} page
 * @param {StoredUser} user
 */
export function editTags(page, { name, tags: current }) {
  const field = tagsField(current);
  /** @param {string[]} tags */
  const save = async (tags) => {
    // The default user has no hash, and keeps its password if the request has none.
    const { password_hash, hashing_algorithm } = await loadUser(name);
    await put(path`api/users/${name}`, { tags, password_hash, hashing_algorithm });
    return `Saved the tags of ${name}.`;
  };
  editDialog(page, {
    title: `Edit the tags of ${name}`,
    content: field.element,
    submit: 'Save',
    action: async () => {
      const tags = field.value();
      if (!isSelf(page, name) || tags.includes('administrator')) return save(tags);
      return askFirst(page, {
        title: 'Give up the administrator tag?',
        content: await lockOutWarning(page, name),
        submit: 'Give up the tag',
        action: () => changeOwnLogin(page, () => save(tags)),
      });
    },
  });
}

/**
 * @param {Page} page
 * @param {string} name
 */
export function closeConnections(page, name) {
  askDialog(page, {
    title: `Close all connections of ${name}?`,
    content:
      'Their unacknowledged messages are requeued, and their exclusive queues are deleted with the messages in them. Clients can connect again.',
    submit: 'Close connections',
    action: async () => {
      await del(path`api/connections/username/${name}`);
      return `Closed the connections of ${name}.`;
    },
  });
}

/**
 * @param {Page} page
 * @param {string} name
 */
export function deleteUser(page, name) {
  openWith(page, lockOutWarning(page, name), (warning) =>
    askDialog(page, {
      title: `Delete the user ${name}?`,
      content: [
        h(
          'p',
          {},
          'Its permissions and limits are deleted, and its connections are closed, which deletes their exclusive queues. Other queues and their messages stay.',
        ),
        warning,
      ],
      typeName: warning ? name : undefined,
      submit: 'Delete',
      action: async () => {
        const change = () => del(path`api/users/${name}`);
        if (isSelf(page, name)) await changeOwnLogin(page, change);
        else await change().then(() => leaveFor(page, '#/users'));
        return `Deleted the user ${name}.`;
      },
    }),
  );
}

/**
 * Returns a warning if name is the user who is logged in.
 * @param {Page} page
 * @param {string} name
 * @returns {Promise<Child>}
 */
async function lockOutWarning(page, name) {
  if (!isSelf(page, name)) return undefined;
  /** @type {Pick<StoredUser, 'name' | 'tags'>[]} */
  const users = await get('api/users', { query: { columns: 'name,tags' } });
  const others = users.some((user) => user.name !== name && user.tags.includes('administrator'));
  return notice(
    'warning',
    h('strong', {}, 'You are about to lock yourself out. '),
    others
      ? 'You will be logged out, and only another administrator can undo this.'
      : 'No other user has the administrator tag. Undoing this may take a new default password and a restart of every node.',
  );
}

/**
 * Makes a change that invalidates the session. It then logs in with the new password, or shows the
 * login form if there is none. The view stops first, because its requests would be refused.
 * @param {Page} page
 * @param {() => Promise<unknown>} change
 * @param {string} [password]
 */
async function changeOwnLogin(page, change, password) {
  const reopenView = () => dispatchEvent(new Event('hashchange'));
  page.close();
  try {
    await change();
    if (!password) await logOut();
    else if (!isFromProvider()) await logIn(page.session.user.name, password);
  } catch (error) {
    reopenView();
    throw error;
  }
  if (password) {
    reopenView();
    return;
  }
  history.replaceState(null, '', '#/');
  apiEvents.dispatchEvent(new Event('session'));
}

/** @import { Page, View } from '../../lib/page.js' */
/** @import { StoredUser } from '../admin/types.js' */
import { count } from '../../lib/format.js';
import { path, withQuery } from '../../lib/url.js';
import { badge, button, facts, grid, heading, section } from '../../ui/layout.js';
import { link } from '../../ui/links.js';
import { countOf, exactSearch } from '../admin/lookup.js';
import { tagBadges } from '../admin/parts.js';
import { permissionSections } from '../admin/permissions.js';
import { limitsSection } from '../limits/limits.js';
import {
  changePassword,
  closeConnections,
  deleteUser,
  editTags,
  isSelf,
  loadUser,
} from './actions.js';

/** @type {View} */
export default async function userView(page) {
  const [name] = page.params;
  await loadUser(name, page.signal); // a missing user is one error, not one in each section
  return [
    heading(name, {
      parent: ['Users', '#/users'],
      subtitle: isSelf(page, name) && 'You are logged in as this user.',
      actions: [
        button('Change password', () => changePassword(page, name)),
        button('Close connections', () => closeConnections(page, name)),
        button('Delete user', () => deleteUser(page, name), { kind: 'danger' }),
      ],
    }),
    page.live(
      (signal) =>
        Promise.all([
          loadUser(name, signal),
          countOf(path`api/connections/username/${name}`, signal),
        ]),
      ([user, connections]) =>
        grid(details(page, user, connections), limitsSection(page, 'user', name, user.limits)),
    ),
    permissionSections(page, { user: name }),
  ];
}

/**
 * @param {Page} page
 * @param {StoredUser} user
 * @param {number} connections
 */
function details(page, user, connections) {
  const list = withQuery('#/connections', { search: exactSearch(user.name).search, regex: true });
  return section(
    'Details',
    facts([
      ['Tags', tagBadges(user.tags)],
      ['Password', passwordState(user)],
      ['Connections', connections > 0 ? link(list, count(connections)) : 0],
    ]),
    { actions: button('Edit tags', () => editTags(page, user)) },
  );
}

/** @param {StoredUser} user */
function passwordState({ password_hash, hashing_algorithm }) {
  if (!password_hash) return 'None stored. The default user has the one in the nodes’ settings.';
  const algorithm = hashing_algorithm.replace('rabbit_password_hashing_', '');
  const advice = 'Changing the password stores it with Argon2id, which is harder to crack.';
  return [`Set (${algorithm}) `, algorithm !== 'argon2id' && badge('weak hash', 'warning', advice)];
}

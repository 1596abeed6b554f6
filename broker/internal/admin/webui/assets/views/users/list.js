/** @import { View } from '../../lib/page.js' */
/** @import { Column } from '../../lib/types.js' */
/** @import { Grant, StoredUser } from '../admin/types.js' */
import { get } from '../../lib/api.js';
import { h } from '../../lib/dom.js';
import { count } from '../../lib/format.js';
import { badge, button, heading, keyValues } from '../../ui/layout.js';
import { pagedList } from '../../ui/list.js';
import { tagBadges, userLink, vhostLink } from '../admin/parts.js';
import { isSelf } from './actions.js';
import { addUser } from './add.js';

/** @typedef {Pick<StoredUser, 'name' | 'tags'> & {limits: Record<string, number>, vhosts?: string[]}} Row */

const MAX_VHOSTS_SHOWN = 4;

/** @type {View} */
export default function usersView(page) {
  /** @type {Column<Row>[]} */
  const columns = [
    {
      label: 'Name',
      sort: 'name',
      cell: ({ name }) => [userLink(name), isSelf(page, name) && [' ', badge('you', 'info')]],
    },
    { label: 'Tags', cell: (user) => tagBadges(user.tags) },
    { label: 'Vhosts', optional: true, cell: (user) => vhostsCell(user.vhosts ?? []) },
    {
      label: 'Limits',
      optional: true,
      cell: (user) => h('div', { class: 'admin-unbroken' }, keyValues(user.limits)),
    },
  ];
  return [
    heading('Users', { actions: button('Add user', () => addUser(page), { kind: 'primary' }) }),
    pagedList(page, {
      noun: 'users',
      path: 'api/users',
      query: { columns: 'name,tags,limits' },
      sort: 'name',
      columns,
      key: (user) => user.name,
      extend: withVhosts,
    }),
  ];
}

/**
 * @param {Row[]} users
 * @param {AbortSignal} signal
 * @returns {Promise<Row[]>}
 */
async function withVhosts(users, signal) {
  /** @type {Grant[]} */
  const grants = await get('api/permissions', { query: { columns: 'user,vhost' }, signal });
  /** @type {Map<string, string[]>} */
  const vhosts = new Map(users.map((user) => [user.name, []]));
  for (const { user, vhost } of grants) vhosts.get(user)?.push(vhost);
  return users.map((user) => ({ ...user, vhosts: vhosts.get(user.name) }));
}

/** @param {string[]} names */
function vhostsCell(names) {
  if (names.length === 0) return h('span', { class: 'muted' }, 'no access');
  const rest = names.length - MAX_VHOSTS_SHOWN;
  return [
    names.slice(0, MAX_VHOSTS_SHOWN).map((name, i) => [i > 0 && ', ', vhostLink(name)]),
    rest > 0 && ` and ${count(rest)} more`,
  ];
}

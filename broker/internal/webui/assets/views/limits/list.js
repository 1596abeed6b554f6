/** @import { Page, View } from '../../lib/page.js' */
/** @import { Column } from '../../lib/types.js' */
/** @import { LimitsRow } from '../admin/types.js' */
/** @import { Scope } from './limits.js' */
import { h } from '../../lib/dom.js';
import { textField, vhostField } from '../../ui/fields.js';
import { button, heading, onPhone, section } from '../../ui/layout.js';
import { pagedList } from '../../ui/list.js';
import { suggestNames } from '../../ui/names.js';
import { actionsColumn, userLink, vhostLink } from '../admin/parts.js';
import { LIMITS, clearLimits, editLimits, limitText, limitsDialog } from './limits.js';

/** @type {View} */
export default function limitsView(page) {
  const userField = () =>
    textField('User', { required: true, suggest: (text) => suggestNames('api/users', text) });
  /** @type {(scope: Scope, owner: typeof userField | typeof vhostField) => HTMLElement | false} */
  const setButton = (scope, owner) =>
    page.is('administrator') &&
    button(`Set ${scope} limits`, () => limitsDialog(page, scope, owner()));
  return [
    heading('Limits', { subtitle: 'Caps on what one vhost or one user can use.' }),
    section('Vhost limits', limitsList(page, 'vhost'), { actions: setButton('vhost', vhostField) }),
    section('User limits', limitsList(page, 'user'), { actions: setButton('user', userField) }),
  ];
}

/**
 * @param {Page} page
 * @param {Scope} scope
 */
function limitsList(page, scope) {
  const admin = page.is('administrator');
  const ownerLink = scope === 'vhost' ? vhostLink : admin ? userLink : String;
  /** @param {LimitsRow} row */
  const summary = ({ value }) =>
    onPhone(
      LIMITS[scope].map(
        (limit) => limit.name in value && h('div', {}, `${limit.label}: `, limitText(limit, value)),
      ),
    );
  /** @type {Column<LimitsRow>[]} */
  const columns = [
    {
      label: scope === 'vhost' ? 'Vhost' : 'User',
      sort: scope,
      cell: (row) => [ownerLink(row[scope]), summary(row)],
    },
  ];
  for (const limit of LIMITS[scope]) {
    const sort = `value.${limit.name}`;
    columns.push({
      label: limit.label,
      sort,
      numeric: true,
      optional: true,
      cell: (row) => limitText(limit, row.value),
    });
  }
  if (admin) {
    columns.push(
      actionsColumn(
        (row) => `limits of ${row[scope]}`,
        [
          ['Edit', (row) => editLimits(page, scope, row[scope], row.value)],
          ['Clear', (row) => clearLimits(page, scope, row[scope], row.value)],
        ],
      ),
    );
  }
  const list = pagedList(page, {
    noun: `${scope} limits`,
    path: `api/${scope}-limits`,
    prefix: `${scope}s.`,
    sort: scope,
    columns,
    key: (row) => row[scope],
  });
  return h('div', { class: 'admin-short-list' }, list);
}

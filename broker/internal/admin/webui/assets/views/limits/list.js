/** @import { Page, View } from '../../lib/page.js' */
/** @import { Column } from '../../lib/types.js' */
/** @import { LimitsRow } from '../admin/types.js' */
/** @import { Limit, Scope } from './limits.js' */
import { h } from '../../lib/dom.js';
import { textField, vhostField } from '../../ui/fields.js';
import { button, heading, onPhone, section } from '../../ui/layout.js';
import { pagedList } from '../../ui/list.js';
import { suggestNames } from '../../ui/names.js';
import { actionsColumn, userLink, vhostLink } from '../admin/parts.js';
import { LIMITS, clearLimits, editLimits, limitText, limitsDialog } from './limits.js';

// The limits after these share one column, so that the table fits the page.
const LIMIT_COLUMNS = 4;

/** @type {(limits: Limit[], row: LimitsRow) => HTMLElement[]} */
const summary = (limits, { value }) =>
  limits
    .filter((limit) => limit.name in value)
    .map((limit) => h('div', {}, `${limit.label}: `, limitText(limit, value)));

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
  /** @type {Column<LimitsRow>[]} */
  const columns = [
    {
      label: scope === 'vhost' ? 'Vhost' : 'User',
      sort: scope,
      cell: (row) => [ownerLink(row[scope]), onPhone(summary(LIMITS[scope], row))],
    },
  ];
  for (const limit of LIMITS[scope].slice(0, LIMIT_COLUMNS)) {
    const sort = `value.${limit.name}`;
    columns.push({
      label: limit.label,
      sort,
      numeric: true,
      optional: true,
      cell: (row) => limitText(limit, row.value),
    });
  }
  const others = LIMITS[scope].slice(LIMIT_COLUMNS);
  if (others.length > 0) {
    columns.push({ label: 'Other limits', optional: true, cell: (row) => summary(others, row) });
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

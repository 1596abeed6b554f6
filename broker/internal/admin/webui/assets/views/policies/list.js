/** @import { Page, View } from '../../lib/page.js' */
/** @import { Column, Role } from '../../lib/types.js' */
/** @import { Preset } from '../../ui/table-field.js' */
/** @import { Policy } from '../admin/types.js' */
import { h } from '../../lib/dom.js';
import { path } from '../../lib/url.js';
import { badge, button, heading, keyValues, onPhone, section } from '../../ui/layout.js';
import { pagedList } from '../../ui/list.js';
import { actionsColumn, askDialog, openWith, vhostAndName, vhostLink } from '../admin/parts.js';
import { lossNotice, previewPolicy } from '../trash/preview.js';
import { TARGETS, editPolicy } from './edit.js';
import { changePolicy, effectsArea } from './effects.js';
import { OPERATOR_KEYS, POLICY_KEYS } from './keys.js';

/**
 * @typedef {object} Kind
 * @property {string} noun
 * @property {string} nouns
 * @property {string} resource the API's name
 * @property {string} prefix of the list's URL parameters
 * @property {Role} role that may change them
 * @property {Preset[]} keys
 * @property {string} advice for an empty list
 * @property {string} precedence the hint for the priority
 */

/** @type {Kind} */
const POLICY = {
  noun: 'policy',
  nouns: 'policies',
  resource: 'policies',
  prefix: '',
  role: 'policymaker',
  keys: POLICY_KEYS,
  advice: 'A policy configures all queues or exchanges whose names match a pattern.',
  precedence:
    'The matching policy with the highest priority applies. One that has only work queue keys applies in addition.',
};

/** @type {Kind} */
const OPERATOR_POLICY = {
  noun: 'operator policy',
  nouns: 'operator policies',
  resource: 'operator-policies',
  prefix: 'operator.',
  role: 'administrator',
  keys: OPERATOR_KEYS,
  advice: 'An operator policy sets limits that policies and queue arguments cannot exceed.',
  precedence: 'Only the matching operator policy with the highest priority applies.',
};

/** @type {View} */
export default function policiesView(page) {
  /** @type {(kind: Kind, style?: 'primary') => HTMLElement | false} */
  const addButton = (kind, style) =>
    page.is(kind.role) && button(`Add ${kind.noun}`, () => editPolicy(page, kind), { kind: style });
  return [
    heading('Policies', { actions: addButton(POLICY, 'primary') }),
    effectsArea(),
    policyList(page, POLICY),
    section('Operator policies', policyList(page, OPERATOR_POLICY), {
      actions: addButton(OPERATOR_POLICY),
    }),
  ];
}

/**
 * @param {Page} page
 * @param {Kind} kind
 */
function policyList(page, kind) {
  /** @type {Column<Policy>[]} */
  const columns = [
    {
      label: 'Name',
      sort: 'name',
      cell: (p) => [p.name, onPhone(h('code', {}, p.pattern), ' in ', vhostLink(p.vhost))],
    },
    { label: 'Vhost', sort: 'vhost', optional: true, cell: (p) => vhostLink(p.vhost) },
    {
      label: 'Pattern',
      optional: true,
      cell: (p) => h('code', { class: 'admin-pattern' }, p.pattern),
    },
    {
      label: 'Applies to',
      optional: true,
      cell: (p) => TARGETS.get(p['apply-to']) ?? p['apply-to'],
    },
    { label: 'Priority', sort: 'priority', numeric: true, optional: true, cell: (p) => p.priority },
    { label: 'Definition', cell: definitionCell },
  ];
  if (page.is(kind.role)) {
    columns.push(
      actionsColumn(
        (policy) => `${kind.noun} ${policy.name} in ${policy.vhost}`,
        [
          ['Edit', (policy) => editPolicy(page, kind, policy)],
          ['Delete', (policy) => deletePolicy(page, kind, policy)],
        ],
      ),
    );
  }
  return pagedList(page, {
    noun: kind.nouns,
    path: `api/${kind.resource}`,
    vhostPath: (vhost) => path`api/${kind.resource}/${vhost}`,
    prefix: kind.prefix,
    exact: true,
    columns,
    key: vhostAndName,
    sort: 'name',
    advice: kind.advice,
  });
}

/** @param {Policy} policy */
function definitionCell({ definition, warnings = [] }) {
  return [
    keyValues(definition),
    warnings.map((text) => h('div', {}, badge('warning', 'warning'), ' ', h('small', {}, text))),
  ];
}

/**
 * @param {Page} page
 * @param {Kind} kind
 * @param {Policy} policy
 */
function deletePolicy(page, kind, { vhost, name, definition }) {
  const target = path`api/${kind.resource}/${vhost}/${name}`;
  openWith(page, previewPolicy(target, { delete: true }), (preview) =>
    askDialog(page, {
      title: `Delete the ${kind.noun} ${name} in ${vhost}?`,
      content: [
        h('p', {}, 'The queues and exchanges that it applies to lose these settings at once:'),
        keyValues(definition),
        h('p', {}, `The next matching ${kind.noun} takes its place.`),
        lossNotice(preview),
      ],
      submit: 'Delete',
      action: async () => {
        await changePolicy('DELETE', target);
        return `Deleted the ${kind.noun} ${name}.`;
      },
    }),
  );
}

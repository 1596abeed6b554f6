// The permissions and topic permissions of one user or one vhost.

/** @import { Page } from '../../lib/page.js' */
/** @import { Column, Field } from '../../lib/types.js' */
/** @import { Grant, Pattern } from './types.js' */
import { del, get, put } from '../../lib/api.js';
import { h } from '../../lib/dom.js';
import { path } from '../../lib/url.js';
import { textField, vhostField } from '../../ui/fields.js';
import { button, notice, onPhone, section } from '../../ui/layout.js';
import { pagedList } from '../../ui/list.js';
import { suggestNames } from '../../ui/names.js';
import { requireNamed } from './lookup.js';
import {
  actionsColumn,
  askDialog,
  editDialog,
  fixedField,
  formRow,
  userLink,
  vhostLink,
} from './parts.js';

/**
 * @typedef {object} Kind
 * @property {string} noun
 * @property {string} title
 * @property {string} resource the API's name
 * @property {boolean} topic
 * @property {[Pattern, label: string, hint: string][]} patterns
 * @property {[label: string, patterns: Partial<Record<Pattern, string>>][]} presets
 * @property {string} advice for an empty list
 * @property {string} loss the effect of clearing one
 */

/** @typedef {{user: string, vhost?: undefined} | {vhost: string, user?: undefined}} Owner */

export const FULL_ACCESS = { configure: '.*', write: '.*', read: '.*' };

/** @type {Kind['presets']} */
export const PRESETS = [
  ['Full access', FULL_ACCESS],
  ['Consume only', { configure: '', write: '', read: '.*' }],
  ['Publish only', { configure: '', write: '.*', read: '' }],
];

/** @type {Kind[]} */
const KINDS = [
  {
    noun: 'permission',
    title: 'Permissions',
    resource: 'permissions',
    topic: false,
    patterns: [
      ['configure', 'Configure', 'Queues and exchanges that the user may declare and delete.'],
      ['write', 'Write', 'Exchanges to publish to, and destinations of bindings.'],
      ['read', 'Read', 'Queues to consume from, browse and purge, and sources of bindings.'],
    ],
    presets: PRESETS,
    advice: 'A user needs a permission for a vhost to connect to it.',
    loss: 'The user loses access to the vhost, and its connections to the vhost are closed.',
  },
  {
    noun: 'topic permission',
    title: 'Topic permissions',
    resource: 'topic-permissions',
    topic: true,
    patterns: [
      ['write', 'Write', 'Routing keys that the user may publish with.'],
      ['read', 'Read', 'Binding keys that the user may bind with.'],
    ],
    presets: [...PRESETS, ['Own keys', { write: '^{username}\\.', read: '^{username}\\.' }]],
    advice: 'Without one, a user may use every routing key on a topic exchange.',
    loss: 'The user may then use every routing key on this exchange.',
  },
];

/**
 * @param {Page} page
 * @param {Owner} owner
 */
export function permissionSections(page, owner) {
  const base =
    owner.user === undefined ? path`api/vhosts/${owner.vhost}` : path`api/users/${owner.user}`;
  return KINDS.map((kind) =>
    section(
      kind.title,
      h(
        'div',
        { class: 'admin-short-list' },
        pagedList(page, {
          noun: `${kind.noun}s`,
          path: `${base}/${kind.resource}`,
          prefix: `${kind.resource}.`,
          columns: columns(page, kind, owner),
          key: (grant) => JSON.stringify([grant.vhost, grant.user, grant.exchange]),
          sort: owner.user === undefined ? 'user' : 'vhost',
          advice: kind.advice,
        }),
      ),
      { actions: button(`Add ${kind.noun}`, () => editGrant(page, kind, owner)) },
    ),
  );
}

/**
 * @param {Page} page
 * @param {Kind} kind
 * @param {Owner} owner
 * @returns {Column<Grant>[]}
 */
function columns(page, kind, owner) {
  /** @param {Grant} grant */
  const summary = (grant) =>
    onPhone(kind.patterns.map(([name]) => h('div', {}, `${name} `, patternCell(grant[name]))));
  /** @type {Column<Grant>[]} */
  const list = [
    owner.user === undefined
      ? { label: 'User', sort: 'user', cell: (grant) => [userLink(grant.user), summary(grant)] }
      : {
          label: 'Vhost',
          sort: 'vhost',
          cell: (grant) => [vhostLink(grant.vhost), summary(grant)],
        },
  ];
  if (kind.topic) list.push({ label: 'Exchange', sort: 'exchange', cell: (g) => g.exchange });
  for (const [name, label] of kind.patterns) {
    list.push({ label, optional: true, cell: (grant) => patternCell(grant[name]) });
  }
  const actions = actionsColumn(
    (/** @type {Grant} */ grant) => describe(kind, grant),
    [
      ['Edit', (grant) => editGrant(page, kind, grant, grant)],
      ['Clear', (grant) => clearGrant(page, kind, grant)],
    ],
  );
  return [...list, actions];
}

/** @param {string | undefined} pattern */
function patternCell(pattern) {
  return pattern
    ? h('code', { class: 'admin-pattern' }, pattern)
    : h('span', { class: 'muted' }, 'nothing');
}

/** @type {(kind: Kind, grant: Grant) => string} */
const describe = (kind, { user, vhost, exchange }) =>
  `${kind.noun} of ${user} ${kind.topic ? `on ${exchange} ` : ''}in ${vhost}`;

/**
 * @param {Page} page
 * @param {Kind} kind
 * @param {Partial<Grant>} given the parts that the user does not choose
 * @param {Grant} [existing]
 */
function editGrant(page, kind, given, existing) {
  const user =
    given.user === undefined
      ? textField('User', { required: true, suggest: (text) => suggestNames('api/users', text) })
      : fixedField('User', given.user);
  const vhost = given.vhost === undefined ? vhostField() : fixedField('Vhost', given.vhost);
  const exchange = !kind.topic
    ? undefined
    : textField('Topic exchange', {
        required: true,
        readonly: !!existing,
        value: existing?.exchange ?? 'amq.topic',
      });
  const patterns = patternsField(kind, existing ?? FULL_ACCESS);
  editDialog(page, {
    title: `${existing ? 'Edit' : 'Add'} ${kind.noun}`,
    content: [formRow(user, vhost), exchange?.element, patterns.element],
    submit: existing ? 'Save' : 'Add',
    action: async () => {
      const target = exchange && { exchange: existing?.exchange ?? exchange.value() };
      const grant = { user: user.value(), vhost: vhost.value(), ...target };
      if (!existing) await refuseExistingGrant(kind, grant);
      await put(grantPath(kind, grant), { ...target, ...patterns.value() });
      return `Saved the ${describe(kind, grant)}.`;
    },
  });
}

/**
 * @param {Kind} kind
 * @param {Partial<Record<Pattern, string>>} initial
 * @returns {Field<Record<string, string>>}
 */
function patternsField(kind, initial) {
  const inputs = kind.patterns.map(([name, label, hint]) => ({
    name,
    ...textField(label, { value: initial[name], hint, placeholder: 'nothing' }),
  }));
  const presets = kind.presets.map(([label, values]) => {
    const apply = () => inputs.forEach(({ name, control }) => (control.value = values[name] ?? ''));
    return button(label, apply, { kind: 'quiet' });
  });
  const element = h(
    'div',
    { class: 'stack' },
    h(
      'p',
      { class: 'muted' },
      'Each pattern is a regular expression that matches anywhere unless it is anchored, as in ',
      h('code', {}, '^orders\\.'),
      ' An empty one matches nothing.',
    ),
    h('div', { class: 'actions presets', role: 'group', 'aria-label': 'Presets' }, presets),
    inputs.map((input) => input.element),
  );
  return { element, value: () => Object.fromEntries(inputs.map((i) => [i.name, i.value()])) };
}

/** @type {(kind: Kind, grant: Grant) => string} */
const grantPath = (kind, { vhost, user }) => path`api/${kind.resource}/${vhost}/${user}`;

/**
 * @param {Kind} kind
 * @param {Grant} grant
 */
async function refuseExistingGrant(kind, grant) {
  await requireNamed('api/users', 'user', grant.user, { query: { columns: 'name' } });
  /** @type {Grant[]} */
  const others = await get(path`api/users/${grant.user}/${kind.resource}`);
  if (others.some(({ vhost, exchange }) => vhost === grant.vhost && exchange === grant.exchange)) {
    throw new Error(`The ${describe(kind, grant)} already exists. Edit it instead.`);
  }
}

/**
 * @param {Page} page
 * @param {Kind} kind
 * @param {Grant} grant
 */
function clearGrant(page, kind, grant) {
  const own = !kind.topic && grant.user === page.session.user.name;
  askDialog(page, {
    title: `Clear the ${describe(kind, grant)}?`,
    content: [
      h('p', {}, kind.loss),
      own &&
        notice(
          'warning',
          'This is your own permission. Without it you cannot declare, publish or browse in this vhost.',
        ),
    ],
    submit: 'Clear',
    action: async () => {
      await del(grantPath(kind, grant) + (kind.topic ? path`/${grant.exchange ?? ''}` : ''));
      return `Cleared the ${describe(kind, grant)}.`;
    },
  });
}

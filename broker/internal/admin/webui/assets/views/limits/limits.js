// Shows and changes the limits of a vhost or a user.

/** @import { Format } from '../../lib/format.js' */
/** @import { Page } from '../../lib/page.js' */
/** @import { Field } from '../../lib/types.js' */
/** @import { Limits, LimitsRow } from '../admin/types.js' */
import { del, get, put } from '../../lib/api.js';
import { h } from '../../lib/dom.js';
import { bytes, count, rate } from '../../lib/format.js';
import { path } from '../../lib/url.js';
import { numberField } from '../../ui/fields.js';
import { button, facts, section } from '../../ui/layout.js';
import { requireNamed } from '../admin/lookup.js';
import { askDialog, editDialog, fixedField } from '../admin/parts.js';

/** @typedef {'vhost' | 'user'} Scope */
/** @typedef {{name: string, label: string, hint: string, format: Format, min?: number}} Limit */

/** @type {Limit} */
const CONNECTIONS = {
  name: 'max-connections',
  label: 'Connections',
  hint: 'Further connections are refused.',
  format: count,
};
/** @type {Limit} */
const CHANNELS = {
  name: 'max-channels',
  label: 'Channels',
  hint: 'Across all connections. Further channels are refused.',
  format: count,
};
/** @type {Limit} */
const PUBLISH_RATE = {
  name: 'max-publish-rate',
  label: 'Publish rate',
  hint: 'Messages per second. Faster publishers wait.',
  format: rate,
  min: 1,
};

/** @type {Record<Scope, Limit[]>} */
export const LIMITS = {
  vhost: [
    CONNECTIONS,
    { name: 'max-queues', label: 'Queues', hint: 'Further queues are refused.', format: count },
    {
      name: 'max-bytes',
      label: 'Message bytes',
      hint: 'The bodies in all queues, in bytes. Further publishes are refused.',
      format: bytes,
    },
    PUBLISH_RATE,
    {
      name: 'max-stored-bytes',
      label: 'Stored bytes',
      hint: 'All messages with their properties, in bytes. Further publishes are refused.',
      format: bytes,
    },
    {
      name: 'max-messages',
      label: 'Messages',
      hint: 'The messages in all queues and streams. Further publishes are refused.',
      format: count,
    },
    {
      name: 'max-topology-bytes',
      label: 'Topology bytes',
      hint: 'Queues, exchanges, bindings, policies and cursors with their arguments, in bytes.',
      format: bytes,
    },
    {
      name: 'max-exchanges',
      label: 'Exchanges',
      hint: 'Built-in exchanges do not count. Further exchanges are refused.',
      format: count,
    },
    {
      name: 'max-bindings',
      label: 'Bindings',
      hint: 'Further bindings are refused.',
      format: count,
    },
    CHANNELS,
    {
      name: 'max-consumers',
      label: 'Consumers',
      hint: 'Further consumers are refused.',
      format: count,
    },
    {
      name: 'max-shovels',
      label: 'Shovels',
      hint: 'Further shovels and federation upstreams are refused.',
      format: count,
    },
    {
      name: 'max-transaction-copies',
      label: 'Transaction copies',
      hint: 'Messages that one transaction puts into queues. A larger one is refused.',
      format: count,
    },
  ],
  user: [CONNECTIONS, CHANNELS, PUBLISH_RATE],
};

/** @type {(limit: Limit, limits: Limits) => string | HTMLElement} */
export const limitText = ({ name, format }, limits) =>
  limits[name] === undefined ? h('span', { class: 'muted' }, 'no limit') : format(limits[name]);

/**
 * @param {Scope} scope
 * @param {string} owner
 * @param {AbortSignal} signal
 * @returns {Promise<Limits>}
 */
export async function loadLimits(scope, owner, signal) {
  /** @type {LimitsRow[]} */
  const rows = await get(path`api/${scope}-limits/${owner}`, { signal });
  return rows[0]?.value ?? {};
}

/**
 * @param {Page} page
 * @param {Scope} scope
 * @param {string} owner
 * @param {Limits} limits
 */
export function limitsSection(page, scope, owner, limits) {
  return section(
    'Limits',
    facts(LIMITS[scope].map((limit) => [limit.label, limitText(limit, limits)])),
    {
      actions:
        page.is('administrator') &&
        button('Edit limits', () => editLimits(page, scope, owner, limits)),
    },
  );
}

/** @type {(page: Page, scope: Scope, owner: string, current: Limits) => void} */
export const editLimits = (page, scope, owner, current) =>
  limitsDialog(page, scope, fixedField(scope === 'user' ? 'User' : 'Vhost', owner), current);

/**
 * Opens a form that sends only the limits that the user changes.
 * @param {Page} page
 * @param {Scope} scope
 * @param {Field<string>} owner
 * @param {Limits} [current] absent if the form chooses the owner
 */
export function limitsDialog(page, scope, owner, current) {
  const placeholder = current ? 'no limit' : 'unchanged';
  const inputs = LIMITS[scope].map(({ name, label, hint, min = 0 }) => ({
    name,
    ...numberField(label, { value: current?.[name], hint, min, placeholder }),
  }));
  editDialog(page, {
    title: `${current ? 'Edit' : 'Set'} ${scope} limits`,
    content: [
      owner.element,
      inputs.map((input) => input.element),
      h(
        'p',
        { class: 'muted' },
        'A limit of 0 allows nothing. Lowering a limit removes nothing that already exists.',
      ),
    ],
    submit: 'Save',
    action: async () => {
      const changed = inputs.filter(({ name, value }) => value() !== current?.[name]);
      if (!current && changed.length === 0) throw new Error('Enter at least one limit.');
      await requireNamed(`api/${scope}s`, scope, owner.value(), { query: { columns: 'name' } });
      for (const { name, value } of changed) await storeLimit(scope, owner.value(), name, value());
      return `Saved the limits of ${owner.value()}.`;
    },
  });
}

/**
 * @param {Page} page
 * @param {Scope} scope
 * @param {string} owner
 * @param {Limits} current
 */
export function clearLimits(page, scope, owner, current) {
  const names = Object.keys(current);
  askDialog(page, {
    title: `Clear the limits of ${owner}?`,
    content: `This removes ${names.join(', ')} from the ${scope}.`,
    submit: 'Clear',
    action: async () => {
      for (const name of names) await storeLimit(scope, owner, name, undefined);
      return `Cleared the limits of ${owner}.`;
    },
  });
}

/**
 * @param {Scope} scope
 * @param {string} owner
 * @param {string} name
 * @param {number | undefined} value undefined removes the limit
 */
function storeLimit(scope, owner, name, value) {
  const target = path`api/${scope}-limits/${owner}/${name}`;
  return value === undefined ? del(target) : put(target, { value });
}

/** @import { Page } from '../../lib/page.js' */
/** @import { JsonObject } from '../../lib/types.js' */
/** @import { Preset } from '../../ui/table-field.js' */
import { request } from '../../lib/api.js';
import { h, update } from '../../lib/dom.js';
import { path } from '../../lib/url.js';
import { formDialog } from '../../ui/dialog.js';
import { checkField, numberField, selectField, textField, vhostField } from '../../ui/fields.js';
import { tableField } from '../../ui/table-field.js';
import { TYPES } from './kinds.js';

const DELAYED = 'x-delayed-message';
const DEDUPLICATING = 'x-message-deduplication';

/** @type {Preset[]} */
const PRESETS = [
  {
    key: 'alternate-exchange',
    type: 'string',
    label: 'Alternate exchange',
    example: 'exchange name',
  },
  {
    key: 'x-deduplication-header',
    type: 'string',
    label: 'Deduplicate by header',
    example: 'header name',
  },
  {
    key: 'x-deduplication-window',
    type: 'number',
    label: 'Deduplication window',
    example: 'milliseconds',
  },
  { key: 'hash-header', type: 'string', label: 'Hash a header', example: 'header name' },
  { key: 'hash-property', type: 'string', label: 'Hash a property', example: 'message_id' },
  { key: 'x-cache-ttl', type: 'number', label: 'Cache TTL', example: 'milliseconds' },
];

/** Returns the choice of a type, with fields for the arguments that the chosen type requires. */
function typeFields() {
  const description = h('span');
  const type = selectField('Type', [...TYPES.keys()], { hint: description });
  const routesAs = selectField(
    'After the delay, route as',
    [...TYPES.keys()].filter((name) => name !== DELAYED),
  );
  const cacheSize = numberField('Values to remember', { value: 10_000, min: 1 });
  const deduplicates = () => (type.value() === DELAYED ? routesAs : type).value() === DEDUPLICATING;
  const show = () => {
    update(description, TYPES.get(type.value()));
    routesAs.element.hidden = type.value() !== DELAYED;
    cacheSize.element.hidden = cacheSize.control.disabled = !deduplicates();
  };
  show();
  return {
    element: h(
      'div',
      { class: 'stack', onchange: show },
      type.element,
      routesAs.element,
      cacheSize.element,
    ),
    type: type.value,
    /** @returns {JsonObject} */
    required: () => ({
      ...(type.value() === DELAYED && { 'x-delayed-type': routesAs.value() }),
      ...(deduplicates() && { 'x-cache-size': cacheSize.value() ?? null }),
    }),
  };
}

/** @param {Page} page */
export function declareDialog(page) {
  const name = textField('Name', { required: true });
  const vhost = vhostField(page.query.get('vhost'));
  const kind = typeFields();
  const durable = checkField('Durable', {
    value: true,
    hint: 'Survives a restart of the whole cluster.',
  });
  const autoDelete = checkField('Auto-delete', {
    hint: 'Deleted when its last binding is removed.',
  });
  const internal = checkField('Internal', { hint: 'Clients cannot publish to it.' });
  const args = tableField('Arguments', { presets: PRESETS });
  formDialog({
    title: 'Declare exchange',
    submit: 'Declare',
    content: [
      h('div', { class: 'form-row' }, name.element, vhost.element),
      kind.element,
      h('div', { class: 'form-row' }, durable.element, autoDelete.element, internal.element),
      args.element,
    ],
    action: async () => {
      const body = {
        type: kind.type(),
        durable: durable.value(),
        auto_delete: autoDelete.value(),
        internal: internal.value(),
        arguments: { ...kind.required(), ...args.value() },
      };
      const target = path`exchanges/${vhost.value()}/${name.value()}`;
      const { status } = await request('PUT', `api/${target}`, { body });
      location.hash = `#/${target}`;
      return status === 201
        ? `Declared exchange ${name.value()}.`
        : `Exchange ${name.value()} already exists, and was not changed.`;
    },
  });
}

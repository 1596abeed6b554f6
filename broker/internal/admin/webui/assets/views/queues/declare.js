/** @import { JsonObject } from '../../lib/types.js' */
import { request } from '../../lib/api.js';
import { h } from '../../lib/dom.js';
import { path } from '../../lib/url.js';
import { formDialog } from '../../ui/dialog.js';
import { checkField, numberField, selectField, textField, vhostField } from '../../ui/fields.js';
import { tableField } from '../../ui/table-field.js';
import { ARGUMENTS } from './features.js';

/** Returns the fields for the arguments of a stream. */
function streamFields() {
  const maxAge = textField('Max age', {
    placeholder: 'No limit',
    hint: 'A number and Y, M, D, h, m or s, such as 7D.',
  });
  const maxSize = numberField('Max size', { min: 0, placeholder: 'No limit', hint: 'In bytes.' });
  const table = tableField('Arguments', {
    presets: ARGUMENTS.filter(({ key }) => /^x-(deduplication-|consumer-timeout)/.test(key)),
    hint: 'Arguments and these limits cannot be changed later. For limits that may change, use a policy.',
  });
  const element = h(
    'div',
    { class: 'stack' },
    h(
      'p',
      {},
      'A stream keeps acknowledged messages. Without a limit, it grows until the disk is full.',
    ),
    h('div', { class: 'form-row' }, maxAge.element, maxSize.element),
    table.element,
  );
  /** @returns {JsonObject} */
  const value = () => {
    const entries = table.value();
    const limits = {
      'x-max-age': maxAge.value().trim() || undefined,
      'x-max-length-bytes': maxSize.value(),
    };
    for (const [key, limit] of Object.entries(limits)) {
      if (limit !== undefined && (entries[key] ??= limit) !== limit) {
        throw new Error(`The argument ${key} contradicts the limit above.`);
      }
    }
    return entries;
  };
  return { element, value };
}

/**
 * Asks for a new queue, and opens its page.
 * @param {string | null} preferredVhost
 */
export function declareDialog(preferredVhost) {
  const name = textField('Name', { required: true });
  const vhost = vhostField(preferredVhost);
  const type = selectField('Type', [
    ['', 'The vhost’s default'],
    ['classic', 'Classic'],
    ['quorum', 'Quorum'],
    ['stream', 'Stream'],
  ]);
  const durable = checkField('Durable', {
    value: true,
    hint: 'Survives a restart of the whole cluster.',
  });
  const autoDelete = checkField('Auto-delete', { hint: 'Is deleted after its last consumer.' });
  const table = tableField('Arguments', {
    presets: ARGUMENTS,
    hint: 'Arguments cannot be changed later. For settings that may change, use a policy.',
  });
  const stream = streamFields();
  const forQueues = h(
    'div',
    { class: 'stack' },
    h('div', { class: 'form-row' }, durable.element, autoDelete.element),
    table.element,
  );
  const isStream = () => type.value() === 'stream';
  // Only the fields of the chosen type are in the form, so that the others are not validated.
  const fields = h('div', {}, forQueues);
  type.control.addEventListener('change', () =>
    fields.replaceChildren(isStream() ? stream.element : forQueues),
  );
  formDialog({
    title: 'Declare queue',
    submit: 'Declare',
    content: [
      name.element,
      h('div', { class: 'form-row' }, vhost.element, type.element),
      h(
        'small',
        { class: 'muted' },
        'Every queue is replicated. A type adds the rules that it has in RabbitMQ.',
      ),
      fields,
    ],
    action: async () => {
      const entries = isStream() ? stream.value() : table.value();
      if (type.value() && (entries['x-queue-type'] ??= type.value()) !== type.value()) {
        throw new Error('The argument x-queue-type contradicts the chosen type.');
      }
      const body = {
        durable: isStream() || durable.value(),
        auto_delete: !isStream() && autoDelete.value(),
        arguments: entries,
      };
      const target = path`queues/${vhost.value()}/${name.value()}`;
      const { status } = await request('PUT', `api/${target}`, { body });
      location.hash = `#/${target}`;
      return status === 201
        ? `Declared queue ${name.value()}.`
        : `Queue ${name.value()} already exists with these settings.`;
    },
  });
}

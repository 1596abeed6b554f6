import { request } from '../../lib/api.js';
import { h } from '../../lib/dom.js';
import { path } from '../../lib/url.js';
import { formDialog } from '../../ui/dialog.js';
import { checkField, selectField, textField, vhostField } from '../../ui/fields.js';
import { tableField } from '../../ui/table-field.js';
import { ARGUMENTS } from './features.js';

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
      h('div', { class: 'form-row' }, durable.element, autoDelete.element),
      table.element,
    ],
    action: async () => {
      const entries = table.value();
      if (type.value() && (entries['x-queue-type'] ??= type.value()) !== type.value()) {
        throw new Error('The argument x-queue-type contradicts the chosen type.');
      }
      const body = {
        durable: durable.value(),
        auto_delete: autoDelete.value(),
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

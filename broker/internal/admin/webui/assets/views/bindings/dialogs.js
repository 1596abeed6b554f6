// Creates and removes bindings.

/** @import { Page } from '../../lib/page.js' */
/** @import { Preset } from '../../ui/table-field.js' */
/** @import { Binding, Ends } from './types.js' */
import { ApiError, del, post } from '../../lib/api.js';
import { h } from '../../lib/dom.js';
import { path } from '../../lib/url.js';
import { confirmDialog, formDialog } from '../../ui/dialog.js';
import { selectField, textField, vhostField } from '../../ui/fields.js';
import { facts, keyValues } from '../../ui/layout.js';
import { suggestNames } from '../../ui/names.js';
import { tableField } from '../../ui/table-field.js';

const KEY_HINT =
  'A topic exchange accepts * for one word and # for any number. A consistent hash exchange takes a weight, such as 1.';

/** @type {Preset[]} */
const PRESETS = [
  { key: 'x-match', type: 'string', label: 'Match all or any header', example: 'all or any' },
];

/** @param {Required<Ends>} ends */
function bindingsPath({ vhost, source, destination, destination_type }) {
  return path`api/bindings/${vhost}/e/${source}/${destination_type[0]}/${destination}`;
}

/**
 * @param {Page} page
 * @param {Ends} fixed
 */
export function bindDialog(page, fixed) {
  const vhostChoice = fixed.vhost === undefined ? vhostField(page.query.get('vhost')) : undefined;
  const vhost = () => fixed.vhost ?? vhostChoice?.value() ?? '';
  const source = textField('From exchange', {
    value: fixed.source,
    readonly: fixed.source !== undefined,
    required: true,
    suggest: async (text) =>
      (await suggestNames(path`api/exchanges/${vhost()}`, text)).filter(
        (name) => name !== 'amq.default',
      ),
  });
  const type = selectField('Destination type', ['queue', 'exchange'], {
    value: fixed.destination_type,
  });
  const destination = textField(
    fixed.destination_type ? `To ${fixed.destination_type}` : 'Destination',
    {
      value: fixed.destination,
      readonly: fixed.destination !== undefined,
      required: true,
      suggest: (text) => suggestNames(path`api/${type.value()}s/${vhost()}`, text),
    },
  );
  const key = textField('Routing key', { hint: KEY_HINT });
  const args = tableField('Arguments', {
    presets: PRESETS,
    hint: 'A headers exchange compares them with the headers of a message.',
  });

  formDialog({
    title: 'Add binding',
    submit: 'Bind',
    content: [
      vhostChoice?.element,
      source.element,
      h('div', { class: 'form-row' }, !fixed.destination_type && type.element, destination.element),
      key.element,
      args.element,
    ],
    action: async () => {
      const ends = {
        vhost: vhost(),
        source: source.value(),
        destination: destination.value(),
        destination_type: type.value(),
      };
      await post(bindingsPath(ends), { routing_key: key.value(), arguments: args.value() }).catch(
        (error) => {
          if (!(error instanceof ApiError) || error.status !== 404) throw error;
          throw new Error(missingEnds(ends, fixed));
        },
      );
      page.refresh();
      return `Bound ${ends.destination} to ${ends.source}.`;
    },
  });
}

/**
 * Explains status 404 by the names that the user has typed.
 * @param {Required<Ends>} ends
 * @param {Ends} fixed
 */
function missingEnds({ source, destination, destination_type }, fixed) {
  const typed = [
    fixed.source === undefined && `exchange “${source}”`,
    fixed.destination === undefined && `${destination_type} “${destination}”`,
  ];
  return `The ${typed.filter(Boolean).join(' or the ')} does not exist in this vhost.`;
}

/**
 * @param {Page} page
 * @param {Binding} binding
 */
export function unbindDialog(page, binding) {
  // Escaping the dots keeps the browser from resolving the routing keys "." and "..".
  const key = binding.properties_key.replaceAll('.', '%2E');
  confirmDialog({
    title: 'Remove binding?',
    submit: 'Unbind',
    content: [
      facts([
        ['From exchange', binding.source],
        [`To ${binding.destination_type}`, binding.destination],
        ['Routing key', binding.routing_key && h('code', {}, binding.routing_key)],
        ['Arguments', Object.keys(binding.arguments).length > 0 && keyValues(binding.arguments)],
      ]),
      h(
        'p',
        {},
        'New messages no longer take this route. Messages that are already in a queue stay there. An auto-delete exchange is deleted with its last binding.',
      ),
    ],
    action: async () => {
      await del(bindingsPath(binding) + path`/${key}`);
      page.refresh();
      return `Unbound ${binding.destination} from ${binding.source}.`;
    },
  });
}

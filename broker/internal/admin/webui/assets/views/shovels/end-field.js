// The inputs for the source or the destination of a shovel.

/** @import { Field, JsonObject } from '../../lib/types.js' */
import { h } from '../../lib/dom.js';
import { asText } from '../../lib/json.js';
import { selectField, textField } from '../../ui/fields.js';
import { exchangeName } from '../../ui/links.js';
import { formRow } from '../admin/parts.js';
import { uriField } from './uri-field.js';

/** @typedef {'src' | 'dest'} Side */

/** @type {(side: Side) => string[]} */
export const endKeys = (side) =>
  ['uri', 'queue', 'exchange', 'exchange-key'].map((key) => `${side}-${key}`);

/**
 * @param {Side} side
 * @param {JsonObject} stored the shovel's definition, which is empty for a new one
 * @returns {Field<JsonObject> & {suggestUri: (uri: string) => void}}
 */
export function endField(side, stored) {
  const label = side === 'src' ? 'Source' : 'Destination';
  const [uriKey, queueKey, exchangeKey, routingKey] = endKeys(side);
  const isNew = stored[uriKey] === undefined;
  const storedKind =
    isNew || stored[queueKey] ? 'queue' : stored[exchangeKey] == null ? 'original' : 'exchange';
  const storedName = {
    queue: asText(stored[queueKey] ?? ''),
    exchange: exchangeName(asText(stored[exchangeKey] ?? '')),
    original: '',
  }[storedKind];

  const uris = uriField(`${label} URI`, stored[uriKey]);
  /** @type {[string, string][]} */
  const kinds = [
    ['queue', 'queue'],
    ['exchange', 'exchange'],
  ];
  if (side === 'dest') kinds.push(['original', 'original exchange']);
  const kind = selectField(`${label} type`, kinds, { value: storedKind });
  const name = textField(`${label} name`, { value: storedName, required: true });
  const key = textField(side === 'src' ? 'Binding key' : 'Routing key', {
    value: asText(stored[routingKey] ?? ''),
    placeholder: side === 'dest' && stored[routingKey] !== '' ? 'the message’s own' : undefined,
  });
  const showInputs = () => {
    name.element.hidden = name.control.disabled = kind.value() === 'original';
    key.element.hidden = kind.value() === 'queue';
  };
  kind.control.addEventListener('change', showInputs);
  showInputs();

  const snapshot = () => JSON.stringify([uris, kind, name, key].map((field) => field.value()));
  const initial = snapshot();
  const value = () => {
    if (snapshot() === initial) {
      return Object.fromEntries(
        endKeys(side).flatMap((k) => (k in stored ? [[k, stored[k]]] : [])),
      );
    }
    /** @type {JsonObject} */
    const end = { [uriKey]: uris.parsed() };
    if (kind.value() === 'queue') return { ...end, [queueKey]: name.value() };
    if (kind.value() === 'exchange')
      end[exchangeKey] = name.value() === exchangeName('') ? '' : name.value();
    // An empty routing key differs from none, which means the message's own.
    if (key.value() || (storedKind !== 'queue' && stored[routingKey] === ''))
      end[routingKey] = key.value();
    return end;
  };
  return {
    element: h('div', { class: 'stack tight admin-group' }, uris.element, formRow(kind, name, key)),
    value,
    // A textarea shows its default value only until the user types.
    suggestUri: (uri) => (uris.control.defaultValue = uri),
  };
}

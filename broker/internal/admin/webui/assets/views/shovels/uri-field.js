// The input for the URIs of a shovel's end or a federation upstream.

/** @import { JsonObject } from '../../lib/types.js' */
import { h } from '../../lib/dom.js';
import { asText } from '../../lib/json.js';
import { textArea } from '../../ui/fields.js';

/** The API shows a stored password like this, and keeps it if the URI comes back unchanged. */
const MASKED_PASSWORD = ':********@';

/**
 * @param {string} label
 * @param {JsonObject[string] | undefined} stored one URI or a list
 */
export function uriField(label, stored) {
  const storedUris = [stored ?? []].flat().map(asText);
  const field = textArea(label, {
    value: storedUris.join('\n'),
    rows: Math.max(1, storedUris.length),
    required: true,
  });
  const parsed = () => {
    const list = field
      .value()
      .split('\n')
      .map((uri) => uri.trim())
      .filter(Boolean);
    if (list.some((uri) => uri.includes(MASKED_PASSWORD) && !storedUris.includes(uri))) {
      throw new Error(`${label}: type the password again, because the URI has changed.`);
    }
    return list.length === 1 ? list[0] : list;
  };
  return { ...field, parsed };
}

/** @param {boolean} editing */
export const uriHelp = (editing) =>
  h(
    'small',
    { class: 'muted' },
    h('code', {}, 'amqp:///VHOST'),
    ' is this cluster, and ',
    h('code', {}, 'amqp://USER:PASSWORD@HOST/VHOST'),
    ' another broker. Several URIs, one per line, are tried in order. ',
    editing && 'A password shown as ******** is kept while its URI is unchanged.',
  );

// The inputs that select messages by body, routing key and headers.

/** @import { Field } from '../../lib/types.js' */
/** @import { Filter } from './types.js' */
import { h } from '../../lib/dom.js';
import { textField } from '../../ui/fields.js';
import { button } from '../../ui/layout.js';

/** @type {Filter} */
export const NO_FILTER = { key: '', headers: [] };

/** @param {Filter} filter */
export const isFiltered = ({ key, headers, body }) =>
  Boolean(body) || key !== '' || headers.length > 0;

/**
 * @param {Filter} filter
 * @param {{withBody?: boolean}} [options]
 * @returns {Field<Filter>}
 */
export function filterField(filter, { withBody = true } = {}) {
  const body = textField('Body contains', {
    value: filter.body,
    placeholder: 'Case-sensitive text',
  });
  const key = textField('Routing key', { value: filter.key, placeholder: 'Any, or order.*.paid' });
  /** @type {Field<string>[]} */
  const headers = [];
  const more = button('Add header', () => addHeader('').focus(), { kind: 'quiet' });
  const element = h(
    'div',
    { class: 'message-filter' },
    withBody && body.element,
    key.element,
    more,
  );

  /** @param {string} value */
  const addHeader = (value) => {
    const label = headers.length === 0 ? 'Header' : `Header ${headers.length + 1}`;
    const field = textField(label, { value, placeholder: 'name=value, or name' });
    headers.push(field);
    more.before(field.element);
    return field.control;
  };
  for (const header of filter.headers.length > 0 ? filter.headers : ['']) addHeader(header);

  const value = () => ({
    key: key.value(),
    body: body.value() || undefined,
    headers: headers.map((field) => field.value()).filter(Boolean),
  });
  return { element, value };
}

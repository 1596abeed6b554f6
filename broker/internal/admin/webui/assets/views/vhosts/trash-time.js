// For how long a vhost's trash keeps an entry.

/** @import { Field } from '../../lib/types.js' */
import { h } from '../../lib/dom.js';
import { plural } from '../../lib/format.js';
import { numberField, selectField } from '../../ui/fields.js';
import { formRow } from '../admin/parts.js';

/** @type {[ms: number, name: string][]} */
const UNITS = [
  [3_600_000, 'hour'],
  [60_000, 'minute'],
  [1000, 'second'],
  [1, 'millisecond'],
];

/** @param {number} ms */
const exactUnit = (ms) => UNITS.find(([size]) => ms % size === 0) ?? UNITS[0];

/** @param {number} ms */
export function trashTimeText(ms) {
  const [size, name] = exactUnit(ms);
  return ms === 0 ? 'Off' : plural(ms / size, name);
}

/**
 * @param {number} ms
 * @returns {Field<number>}
 */
export function trashTimeField(ms) {
  const [size] = exactUnit(ms);
  const amount = numberField('Trash time', { value: ms / size, min: 0, required: true });
  const choices = UNITS.map(([size, name]) => /** @type {const} */ ([String(size), `${name}s`]));
  const unit = selectField('Unit', choices, { value: String(size) });
  const hint = 'For how long purged and deleted messages may be restored. 0 turns the trash off.';
  return {
    element: h(
      'div',
      { class: 'field' },
      formRow(amount, unit),
      h('small', { class: 'muted' }, hint),
    ),
    value: () => (amount.value() ?? 0) * Number(unit.value()),
  };
}

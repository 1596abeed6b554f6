// An editor for arguments, headers and policy definitions.

/** @import { Child, Field, Json, JsonObject } from '../lib/types.js' */
import { h } from '../lib/dom.js';
import { asText, parseExact } from '../lib/json.js';
import { button } from './layout.js';

/** @typedef {'string' | 'number' | 'boolean' | 'JSON'} ValueType */
/** @typedef {{key: string, type: ValueType, label: string, example?: string, help?: string}} Preset */
/** @typedef {{element: HTMLElement, entry: () => [string, Json] | undefined}} Row */

/** @type {ValueType[]} */
const TYPES = ['string', 'number', 'boolean', 'JSON'];

/**
 * @param {string} label
 * @param {{value?: JsonObject, presets?: Preset[], hint?: Child}} [options]
 * @returns {Field<JsonObject>}
 */
export function tableField(label, { value = {}, presets = [], hint } = {}) {
  /** @type {Set<Row>} */
  const rows = new Set();
  const list = h('div', { class: 'stack tight' });
  const addEmpty = button('Add entry', () => add('', '', 'string').key.focus());

  /** @type {(key: string, text: string, type: ValueType, example?: string) => ReturnType<typeof newRow>} */
  const add = (key, text, type, example) => {
    const row = newRow(key, text, type, example, () => {
      rows.delete(row);
      row.element.remove();
      addEmpty.focus();
      list.dispatchEvent(new Event('input', { bubbles: true }));
    });
    const help = presets.find((preset) => preset.key === key)?.help;
    if (help) row.element.append(h('small', { class: 'muted help' }, help));
    rows.add(row);
    list.append(row.element);
    return row;
  };
  for (const [key, item] of Object.entries(value)) add(key, asText(item), typeOf(item));

  /** @param {Preset} preset */
  const presetButton = ({ key, type, label, example }) =>
    button(label, () => add(key, '', type, example).value.focus(), { kind: 'quiet' });
  const element = h(
    'fieldset',
    { class: 'field' },
    h('legend', {}, label),
    list,
    h('div', { class: 'actions presets' }, addEmpty, presets.map(presetButton)),
    hint && h('small', { class: 'muted' }, hint),
  );
  return { element, value: () => collect(label, rows) };
}

/**
 * @param {string} label
 * @param {Iterable<Row>} rows
 * @returns {JsonObject}
 */
function collect(label, rows) {
  /** @type {Map<string, Json>} */
  const entries = new Map();
  for (const row of rows) {
    const entry = row.entry();
    if (entry && entries.has(entry[0])) throw new Error(`${label}: “${entry[0]}” is given twice.`);
    if (entry) entries.set(...entry);
  }
  return Object.fromEntries(entries);
}

/**
 * @param {string} keyText
 * @param {string} valueText
 * @param {ValueType} initialType
 * @param {string | undefined} example
 * @param {() => void} onRemove
 */
function newRow(keyText, valueText, initialType, example, onRemove) {
  const verbatim = { type: 'text', autocapitalize: 'off', spellcheck: 'false' };
  const key = h('input', { ...verbatim, 'aria-label': 'Key', placeholder: 'Key', value: keyText });
  const value = h('input', {
    ...verbatim,
    'aria-label': 'Value',
    placeholder: example ?? 'Value',
    value: valueText,
  });
  const type = h(
    'select',
    { 'aria-label': 'Type' },
    TYPES.map((name) => h('option', { selected: name === initialType }, name)),
  );
  const remove = button('×', onRemove, { kind: 'quiet', name: 'Remove entry' });

  /** @returns {[string, Json] | undefined} */
  const entry = () => {
    if (key.value === '' && value.value === '') return undefined;
    if (key.value === '') throw new Error(`The value “${value.value}” has no key.`);
    return [key.value, parseValue(key.value, value.value, TYPES[type.selectedIndex], example)];
  };
  return { element: h('div', { class: 'entry' }, key, value, type, remove), key, value, entry };
}

/**
 * @param {Json} value
 * @returns {ValueType}
 */
function typeOf(value) {
  if (JSON.isRawJSON?.(value)) return 'number';
  return TYPES.find((type) => type === typeof value) ?? 'JSON';
}

/**
 * @param {string} key
 * @param {string} text
 * @param {ValueType} type
 * @param {string} [example] of a preset, which may start with its unit
 * @returns {Json}
 */
function parseValue(key, text, type, example = '') {
  if (type === 'string') return text;
  const unit = /^(milliseconds|bytes)/i.exec(example)?.[0].toLowerCase();
  const expected = {
    number: unit ? `a number of ${unit}` : 'a number',
    boolean: 'true or false',
    JSON: 'valid JSON',
  }[type];
  const invalid = `“${key}” must be ${expected}, not “${text}”.`;
  let value;
  try {
    value = parseExact(type === 'boolean' ? text.toLowerCase() : text);
  } catch (cause) {
    throw new Error(invalid, { cause });
  }
  if (type !== 'JSON' && typeOf(value) !== type) throw new Error(invalid);
  return value;
}

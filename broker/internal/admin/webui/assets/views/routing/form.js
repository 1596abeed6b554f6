// The message to trace. The URL holds it, so that a trace can be shared.

/** @import { Page } from '../../lib/page.js' */
/** @import { JsonObject } from '../../lib/types.js' */
/** @import { Preset } from '../../ui/table-field.js' */
import { h, update } from '../../lib/dom.js';
import { errorText } from '../../lib/format.js';
import { isObject, parseExact } from '../../lib/json.js';
import { path } from '../../lib/url.js';
import { numberField, textField, vhostField } from '../../ui/fields.js';
import { notice } from '../../ui/layout.js';
import { suggestNames } from '../../ui/names.js';
import { tableField } from '../../ui/table-field.js';

const TYPING_PAUSE_MS = 300;

/** @type {Preset[]} */
const PRESETS = [
  { key: 'CC', type: 'JSON', label: 'CC', example: '["another.key"]' },
  { key: 'x-delay', type: 'number', label: 'Delay', example: 'milliseconds' },
  { key: 'x-deduplication-header', type: 'string', label: 'Deduplication value' },
];

/**
 * Returns the headers in the URL, or undefined if they are not a JSON object.
 * @param {URLSearchParams} query
 */
function headersOf(query) {
  try {
    const headers = parseExact(query.get('headers') || '{}');
    return isObject(headers) ? headers : undefined;
  } catch {
    return undefined;
  }
}

/**
 * Returns the request for the message in the URL, or undefined if its headers are invalid.
 * @param {URLSearchParams} query
 * @returns {JsonObject | undefined}
 */
export function messageOf(query) {
  const headers = headersOf(query);
  const timestamp = query.get('timestamp');
  const properties = {
    message_id: query.get('message_id'),
    correlation_id: query.get('correlation_id'),
    timestamp: timestamp && /^\d+$/.test(timestamp) ? Number(timestamp) : timestamp,
  };
  return headers && { routing_key: query.get('key') ?? '', properties: { ...properties, headers } };
}

/** @param {Page} page */
export function traceForm(page) {
  /** @param {string} name */
  const param = (name) => page.query.get(name) ?? '';
  const vhost = vhostField(param('vhost'));
  const exchange = textField('Exchange', {
    value: param('exchange'),
    required: true,
    suggest: (text) => suggestNames(path`api/exchanges/${vhost.value()}`, text),
  });
  const key = textField('Routing key', { value: param('key') });
  const headers = tableField('Headers', { value: headersOf(page.query), presets: PRESETS });
  const messageId = textField('Message ID', { value: param('message_id') });
  const correlationId = textField('Correlation ID', { value: param('correlation_id') });
  const timestamp = numberField('Timestamp', {
    value: parseInt(param('timestamp')) || undefined,
    min: 0,
  });
  const problem = h('div', { class: 'live-status' });

  const trace = () => {
    try {
      const table = headers.value();
      page.setQuery({
        vhost: vhost.value() || param('vhost'),
        exchange: exchange.value(),
        key: key.value(),
        headers: Object.keys(table).length > 0 && JSON.stringify(table),
        message_id: messageId.value(),
        correlation_id: correlationId.value(),
        timestamp: timestamp.value(),
      });
      update(problem);
      page.refresh();
    } catch (error) {
      update(problem, notice('danger', errorText(error)));
    }
  };
  let timer = 0;
  key.control.addEventListener('input', () => {
    clearTimeout(timer);
    timer = setTimeout(trace, TYPING_PAUSE_MS);
  });

  /** @param {SubmitEvent} event */
  const onsubmit = (event) => {
    event.preventDefault();
    clearTimeout(timer);
    trace();
  };
  return h(
    'form',
    { class: 'card stack', 'aria-label': 'Message to trace', onsubmit },
    h('div', { class: 'form-row' }, vhost.element, exchange.element, key.element),
    headers.element,
    h(
      'details',
      { open: ['message_id', 'correlation_id', 'timestamp'].some(param) },
      h('summary', { class: 'muted' }, 'Properties that a consistent hash exchange may use'),
      h('div', { class: 'form-row' }, messageId.element, correlationId.element, timestamp.element),
    ),
    problem,
    h('div', { class: 'actions' }, h('button', { type: 'submit', class: 'primary' }, 'Trace')),
  );
}

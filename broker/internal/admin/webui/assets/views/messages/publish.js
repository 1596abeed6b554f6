// The dialog that publishes a message.

/** @import { Field, JsonObject } from '../../lib/types.js' */
import { post } from '../../lib/api.js';
import { h, update } from '../../lib/dom.js';
import { count, dateTime } from '../../lib/format.js';
import { asText } from '../../lib/json.js';
import { path, withQuery } from '../../lib/url.js';
import { formDialog } from '../../ui/dialog.js';
import { checkField, numberField, selectField, textArea, textField } from '../../ui/fields.js';
import { notice } from '../../ui/layout.js';
import { exchangeName, link } from '../../ui/links.js';
import { tableField } from '../../ui/table-field.js';
import { PROPERTY_LABELS } from './properties.js';

/**
 * Opens a form that publishes to an exchange, or to a queue through the default exchange. It stays
 * open for the next message.
 * @param {object} options
 * @param {string} options.vhost
 * @param {string} [options.exchange]
 * @param {string} [options.queue] replaces exchange and key
 * @param {string} [options.key] the routing key at first
 * @param {JsonObject} [options.headers] the headers at first
 * @param {() => void} [options.onDone] called after each publish
 */
export function publishDialog({ vhost, exchange = '', queue, key, headers, onDone }) {
  const target = exchangeName(queue === undefined ? exchange : '');
  const keyField = textField('Routing key', { value: key });
  const body = textArea('Body');
  const encoding = selectField('Body encoding', [
    ['string', 'Text (UTF-8)'],
    ['base64', 'Base64'],
  ]);
  const headersField = tableField('Headers', { value: headers });
  const persistent = checkField('Persistent', { value: true });
  const properties = propertiesField();
  const outcome = h('div', { class: 'live-status' });
  let published = 0;

  const action = async () => {
    update(outcome);
    const routingKey = queue ?? keyField.value();
    const table = headersField.value();
    const hasHeaders = Object.keys(table).length > 0;
    /** @type {{routed: boolean}} */
    const { routed } = await post(path`api/exchanges/${vhost}/${target}/publish`, {
      routing_key: routingKey,
      payload: encoding.value() === 'base64' ? body.value().replace(/\s/g, '') : body.value(),
      payload_encoding: encoding.value(),
      properties: {
        ...properties.value(),
        delivery_mode: persistent.value() ? 2 : 1,
        ...(hasHeaders && { headers: table }),
      },
    });
    const trace = withQuery('#/routing', {
      vhost,
      exchange: target,
      key: routingKey,
      headers: hasHeaders && JSON.stringify(table),
    });
    update(outcome, outcomeNotice(routed, ++published, trace));
    outcome.scrollIntoView({ block: 'nearest' });
    cancelButton.textContent = 'Close';
    onDone?.();
    return /** @type {const} */ (false);
  };

  const { cancelButton } = formDialog({
    title: queue === undefined ? `Publish to exchange ${target}` : `Publish to queue ${queue}`,
    submit: 'Publish',
    action,
    content: [
      queue === undefined && keyField.element,
      body.element,
      encoding.element,
      headersField.element,
      persistent.element,
      properties.element,
      outcome,
    ],
  });
  if (queue !== undefined) body.control.focus();
}

/**
 * @param {boolean} routed
 * @param {number} number counts the publishes of the dialog, so that each one changes the text
 * @param {string} trace the URL of the routing view for the message
 */
function outcomeNotice(routed, number, trace) {
  const time = h('small', { class: 'muted' }, `Publish ${count(number)}, ${dateTime(Date.now())}`);
  const result = routed
    ? h('strong', {}, 'The message was routed and confirmed.')
    : [
        h('strong', {}, 'The message was not routed.'),
        ' It reached no queue and was dropped. ',
        link(trace, 'See why'),
      ];
  return notice(routed ? 'good' : 'warning', h('div', {}, result), time);
}

/**
 * @param {JsonObject} [initial]
 * @returns {Field<JsonObject>} the properties that are filled in, but for headers and mode
 */
export function propertiesField(initial = {}) {
  /** @type {Map<string, Field<string | number | undefined> & {control: HTMLInputElement}>} */
  const fields = new Map();
  for (const [name, label] of PROPERTY_LABELS) {
    if (name === 'priority') fields.set(name, numberField(label, { min: 0, max: 255 }));
    else if (name === 'timestamp')
      fields.set(name, numberField(label, { min: 0, hint: 'Unix time in seconds' }));
    else if (name === 'expiration') fields.set(name, textField(label, { hint: 'Milliseconds' }));
    else if (name !== 'delivery_mode') fields.set(name, textField(label));
  }
  for (const [name, { control }] of fields) control.value = asText(initial[name] ?? '');
  const element = h(
    'details',
    {},
    h('summary', {}, 'Properties'),
    h(
      'div',
      { class: 'form-row' },
      [...fields.values()].map((field) => field.element),
    ),
  );
  // The browser cannot point at an invalid input that is hidden.
  element.addEventListener('invalid', () => (element.open = true), { capture: true });
  const value = () => {
    const entries = [...fields].map(([name, field]) => [name, field.value() ?? '']);
    return Object.fromEntries(entries.filter(([, value]) => value !== ''));
  };
  return { element, value };
}

// The dialog that shows everything about one message.

/** @import { Child, Json } from '../../lib/types.js' */
/** @import { Source } from './peek.js' */
/** @import { Holder, Message } from './types.js' */
import { h } from '../../lib/dom.js';
import { count, dateTime, duration } from '../../lib/format.js';
import { asText } from '../../lib/json.js';
import { newId } from '../../ui/fields.js';
import { button, facts, grid } from '../../ui/layout.js';
import { channelLink, connectionLink, exchangeLink } from '../../ui/links.js';
import { bodyViewer } from './body.js';
import { deathReason, deathTable, isDeathHistory } from './deaths.js';
import { AMQP10_PROPERTY_LABELS, PROPERTY_LABELS } from './properties.js';
import { hasStates, nameOf } from './peek.js';
import { deliveries, stateBadge } from './rows.js';
import { visible } from './visible.js';

/**
 * Opens a message, as it was when it was read.
 * @param {Source} source
 * @param {Message} message
 * @param {Child} actions buttons for the footer
 */
export function detailDialog(source, message, actions) {
  const closed = new AbortController();
  const titleId = newId();
  const { headers = {}, ...properties } = message.properties;
  const deaths = headers['x-death'];
  const history = isDeathHistory(deaths) && deathTable(source.vhost, deaths);
  const otherHeaders = Object.entries(headers).filter(([name]) => !history || name !== 'x-death');
  const onclose = () => {
    closed.abort();
    dialog.remove();
  };
  /** @type {HTMLDialogElement} */
  const dialog = h(
    'dialog',
    { class: 'message-detail', 'aria-labelledby': titleId, onclose },
    h(
      'div',
      { class: 'stack' },
      h(
        'h2',
        { id: titleId, tabindex: -1, autofocus: true },
        `Message ${nameOf(source, message.sequence)} `,
        hasStates(source) && stateBadge(message),
      ),
      history && part('Death history', history),
      grid(
        part('Delivery', deliveryFacts(source, message)),
        part('Properties', propertyFacts(properties, PROPERTY_LABELS)),
      ),
      message.amqp10_properties &&
        part(
          'AMQP 1.0 properties',
          propertyFacts(message.amqp10_properties, AMQP10_PROPERTY_LABELS),
        ),
      part('Body', bodyViewer(source, message, closed.signal)),
      part('Headers', headerFacts(otherHeaders)),
      h(
        'footer',
        { class: 'actions' },
        actions,
        button('Close', () => dialog.close()),
      ),
    ),
  );
  document.body.append(dialog);
  dialog.showModal();
  return dialog;
}

/** @type {(title: string, content: Child) => Child} */
export const part = (title, content) =>
  h(
    'section',
    { class: 'stack tight' },
    h('h3', {}, title),
    content || h('p', { class: 'muted' }, 'None'),
  );

/**
 * @param {Source} source
 * @param {Message} message
 */
function deliveryFacts({ vhost, stream, trash }, message) {
  const { routing_key, holder, expires, not_before, reason, priority_level } = message;
  return facts([
    ['Exchange', exchangeLink(vhost, message.exchange)],
    ['Routing key', routing_key ? visible(routing_key) : h('span', { class: 'muted' }, 'Empty')],
    ['Deliveries', !stream && count(deliveries(message))],
    ['Redelivered flag', message.redelivered && 'Set'],
    ['Priority level', priority_level > 0 && priority_level],
    ...(holder ? holderFacts(holder) : []),
    [trash ? 'Due' : 'Retry at', not_before && timeAndDistance(not_before)],
    ['Dead-letter reason', reason && deathReason(reason)],
    ['Expires', !trash && (expires ? timeAndDistance(expires) : !stream && 'Never')],
  ]);
}

/**
 * @param {Holder} holder
 * @returns {[string, Child][]}
 */
function holderFacts({ since, connection, channel, consumer_tag }) {
  const known = consumer_tag
    ? ['Consumer ', visible(consumer_tag)]
    : 'A client that used basic.get';
  return [
    ['Held by', connection ? known : 'Another user’s connection'],
    [
      'Connection',
      connection && [
        connectionLink(connection),
        ', ',
        channelLink(`${connection} (${channel})`, `channel ${channel}`),
      ],
    ],
    ['Held since', timeAndDistance(since)],
  ];
}

/** @param {string} when in RFC 3339 */
function timeAndDistance(when) {
  const ahead = Date.parse(when) - Date.now();
  return `${dateTime(when)} (${ahead > 0 ? `in ${duration(ahead)}` : `${duration(-ahead)} ago`})`;
}

/**
 * @param {Record<string, Json>} properties
 * @param {Map<string, string>} labels
 */
export function propertyFacts(properties, labels) {
  const present = [...labels].filter(([name]) => name in properties);
  return (
    present.length > 0 &&
    facts(present.map(([name, label]) => [label, propertyValue(name, properties[name])]))
  );
}

/**
 * @param {string} name
 * @param {Json} value
 */
function propertyValue(name, value) {
  const text = visible(asText(value));
  if (name === 'delivery_mode') return [text, value === 2 ? ' (persistent)' : ' (transient)'];
  if (name === 'timestamp' && typeof value === 'number')
    return [text, ` (${dateTime(value * 1000)})`];
  return [text, name === 'expiration' && ' ms'];
}

/**
 * Quotes strings, which distinguishes "1" from 1.
 * @param {[string, Json][]} headers
 */
export function headerFacts(headers) {
  /** @param {[string, Json]} header */
  const pair = ([name, value]) => [
    h('dt', {}, visible(name)),
    h('dd', {}, visible(JSON.stringify(value))),
  ];
  return headers.length > 0 && h('dl', { class: 'facts mono' }, headers.map(pair));
}

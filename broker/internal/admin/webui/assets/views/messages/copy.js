// The dialog that publishes an edited copy of a message. What the user leaves alone is sent in its
// original encoding, because neither JSON nor an input can hold every value.

/** @import { Page } from '../../lib/page.js' */
/** @import { JsonObject } from '../../lib/types.js' */
/** @import { Source } from './peek.js' */
/** @import { Message } from './types.js' */
import { get, isTemporary, post } from '../../lib/api.js';
import { h } from '../../lib/dom.js';
import { bytes, errorText } from '../../lib/format.js';
import { isObject } from '../../lib/json.js';
import { path } from '../../lib/url.js';
import { formDialog } from '../../ui/dialog.js';
import { checkField, selectField, textArea, textField } from '../../ui/fields.js';
import { exchangeName } from '../../ui/links.js';
import { tableField } from '../../ui/table-field.js';
import { toast } from '../../ui/toast.js';
import { nameOf, payloadOf, readAgain, readBody } from './peek.js';
import { propertiesField } from './publish.js';
import { visible } from './visible.js';

/** A text area becomes too slow above this. */
const MAX_BODY_BYTES = 1 << 20;

/** The headers that the broker sets, or that would delay, discard or multiply the copy. */
const DROPPED =
  /^(CC|x-(death|(first|last)-death-(queue|reason|exchange)|(delivery|acquired)-count|delay(-id|-cancel)?|deduplication-header|stream-offset|received-from))$/;

/** @typedef {{queue: string, exchange: string, key: string}} Origin */

/**
 * @param {Page} page
 * @param {Source} source
 * @param {Message} shown
 */
export async function copyDialog(page, source, shown) {
  try {
    if (shown.payload_bytes > MAX_BODY_BYTES) {
      throw new Error(`A body over ${bytes(MAX_BODY_BYTES)} is too large to edit here.`);
    }
    const message = await readAgain(source, shown, { encoded_properties: true }, page.signal);
    if (message.encoded_properties === undefined) {
      throw new Error('Upgrade the leader to copy messages.');
    }
    const origin = originOf(message, source.queue);
    const [body, configured] = await Promise.all([
      readBody(source, message, payloadOf(message), MAX_BODY_BYTES, page.signal),
      configuredHeaders(source.vhost, origin, page.signal),
    ]);
    openForm(page, source, message, origin, body, configured);
  } catch (error) {
    if (!page.signal.aborted) toast(errorText(error), 'danger');
  }
}

/**
 * Returns where a message was first published, and the queue in which it first died.
 * @param {Message} message
 * @param {string} current its queue
 * @returns {Origin}
 */
function originOf({ properties: { headers = {} }, exchange, routing_key }, current) {
  const queue = headers['x-first-death-queue'];
  const deaths = [headers['x-death']].flat().filter(isObject);
  const first = deaths.findLast((death) => death.queue === queue);
  const [key] = [first?.['routing-keys']].flat();
  const known = typeof first?.exchange === 'string' && typeof key === 'string';
  return {
    queue: typeof queue === 'string' ? queue : current,
    exchange: known ? String(first.exchange) : exchange,
    key: known ? key : routing_key,
  };
}

/**
 * Returns the headers by which the original queue and exchange deduplicate or schedule messages.
 * @param {string} vhost
 * @param {Origin} origin
 * @param {AbortSignal} signal
 */
async function configuredHeaders(vhost, { queue, exchange }, signal) {
  /** @param {string} target */
  const read = async (target) => {
    try {
      /** @type {{arguments?: JsonObject, effective_policy_definition?: JsonObject}} */
      const object = await get(target, { query: { disable_stats: true }, signal });
      const policy = object.effective_policy_definition;
      return [
        object.arguments?.['x-deduplication-header'],
        policy?.['deduplication-header'],
        policy?.['deliver-at-header'],
      ];
    } catch (error) {
      if (isTemporary(error)) throw error;
      return []; // it has been deleted
    }
  };
  const targets = [
    path`api/queues/${vhost}/${queue}`,
    path`api/exchanges/${vhost}/${exchangeName(exchange)}`,
  ];
  return (await Promise.all(targets.map(read))).flat().filter((name) => typeof name === 'string');
}

/**
 * Returns a body as text if a text area keeps and shows all of it, and otherwise as Base64. Its
 * payload function restores the line breaks, which a text area changes to LF.
 * @param {Uint8Array} body
 * @returns {{text: string, encoding: string, payload: (edited: string) => string}}
 */
function editable(body) {
  const text = new TextDecoder('utf-8', { ignoreBOM: true }).decode(body);
  const lineBreak = text.includes('\r\n') ? '\r\n' : '\n';
  if (!text.split(lineBreak).some((line) => /(?!\t)[\p{Cc}\uFFFD]/u.test(line))) {
    return { text, encoding: 'string', payload: (edited) => edited.replaceAll('\n', lineBreak) };
  }
  const binary = Array.from(body, (byte) => String.fromCharCode(byte)).join('');
  return { text: btoa(binary), encoding: 'base64', payload: (edited) => edited.replace(/\s/g, '') };
}

/**
 * Returns the entries that differ, with null for those that were removed.
 * @param {JsonObject} before
 * @param {JsonObject} after
 * @returns {JsonObject}
 */
function changes(before, after) {
  const [old, now] = [new Map(Object.entries(before)), new Map(Object.entries(after))];
  return Object.fromEntries(
    [...old.keys(), ...now.keys()]
      .filter((name) => JSON.stringify(old.get(name)) !== JSON.stringify(now.get(name)))
      .map((name) => [name, now.get(name) ?? null]),
  );
}

/** @param {Origin} origin */
function destinationField({ queue, exchange, key }) {
  /** @type {[string, string][]} */
  const choices = [['queue', `Queue ${queue}`]];
  if (exchange) choices.push(['exchange', `Exchange ${exchange} (other queues may get it too)`]);
  const kind = selectField('Publish to', choices);
  const keyField = textField('Routing key', { value: key });
  const shownKey = keyField.value(); // an input drops line breaks
  const showKey = () => (keyField.element.hidden = kind.value() === 'queue');
  kind.control.addEventListener('change', showKey);
  showKey();
  const value = () =>
    kind.value() === 'queue'
      ? { exchange: '', key: queue }
      : { exchange, key: keyField.value() === shownKey ? key : keyField.value() };
  return { elements: [kind.element, keyField.element], value };
}

/**
 * @param {Page} page
 * @param {Source} source
 * @param {Message} message
 * @param {Origin} origin
 * @param {Uint8Array} wholeBody
 * @param {string[]} configured further headers to drop
 */
function openForm(page, source, message, origin, wholeBody, configured) {
  const { headers = {}, ...others } = message.properties;
  const dropped = Object.keys(headers).filter((n) => DROPPED.test(n) || configured.includes(n));
  const kept = Object.entries(headers).filter(([name]) => !dropped.includes(name));
  const shown = kept.filter(([name]) => /^[^\r\n\uFFFD]+$/.test(name)); // an input holds no others
  const { text, encoding, payload } = editable(wholeBody);
  const destination = destinationField(origin);
  const body = textArea(encoding === 'base64' ? 'Body (Base64)' : 'Body', { value: text });
  const headersField = tableField('Headers', {
    value: Object.fromEntries(shown),
    hint: [
      'A header keeps its exact type unless you change it.',
      shown.length < kept.length && ' Headers whose names cannot be shown here are kept too.',
      dropped.length > 0 && [' The copy leaves out ', visible(dropped.join(', ')), '.'],
    ],
  });
  const properties = propertiesField(others);
  const consent = checkField('Leave out the AMQP 1.0 properties that this form does not show');
  consent.control.required = true;
  const before = { headers: headersField.value(), properties: properties.value() };

  const action = async () => {
    const { exchange, key } = destination.value();
    const target = path`api/exchanges/${source.vhost}/${exchangeName(exchange)}/publish`;
    /** @type {{routed: boolean}} */
    const { routed } = await post(target, {
      routing_key: key,
      payload: payload(body.value()),
      payload_encoding: encoding,
      encoded_properties: message.encoded_properties ?? '',
      patch: {
        ...changes(before.properties, properties.value()),
        headers: {
          ...Object.fromEntries(dropped.map((name) => [name, null])),
          ...changes(before.headers, headersField.value()),
        },
      },
    });
    if (!routed) throw new Error('The copy reached no queue, and was dropped.');
    page.refresh();
    return 'Published the copy. The original is still in its queue.';
  };

  if (document.querySelector('dialog[open]')) return; // the user has moved on meanwhile
  formDialog({
    title: `Publish a copy of message ${nameOf(source, message.sequence)}`,
    submit: 'Publish copy',
    action,
    content: [
      destination.elements,
      body.element,
      headersField.element,
      properties.element,
      message.amqp10_properties && consent.element,
      h('p', { class: 'muted' }, 'The original stays in ', visible(source.queue), '.'),
    ],
  });
  body.control.focus();
}

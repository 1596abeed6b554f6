// The table of a page of messages.

/** @import { Column, Tone } from '../../lib/types.js' */
/** @import { Source } from './peek.js' */
/** @import { Message } from './types.js' */
import { h } from '../../lib/dom.js';
import { MISSING, bytes, count, dateTime } from '../../lib/format.js';
import { badge, button } from '../../ui/layout.js';
import { table } from '../../ui/table.js';
import { deathColumns } from './deaths.js';
import { decodeText, hexBytes, isBinary } from './formats.js';
import { contentOf, hasStates, nameOf, payloadOf, placeOf } from './peek.js';
import { visible } from './visible.js';

const PREVIEW_BYTES = 200;

/** @type {Record<Message['state'], [label: string, tone: Tone, meaning: string]>} */
const STATES = {
  ready: ['Ready', 'neutral', 'Waiting for a consumer'],
  held: ['Unacked', 'info', 'Delivered, and not yet acknowledged'],
  deferred: ['Retry pending', 'warning', 'Waiting for its retry delay to end'],
  dying: ['Dead-lettering', 'danger', 'Waiting to be dead-lettered'],
};

/** @param {Message} message */
export const stateBadge = ({ state }) => badge(...STATES[state]);

/**
 * Returns the deliveries that ended in a requeue, plus the one in progress.
 * @param {Message} message
 */
export const deliveries = ({ delivery_count, state }) => delivery_count + Number(state === 'held');

/**
 * @param {Source} source
 * @param {Message[]} messages
 * @param {(message: Message) => void} open
 */
export function messageTable(source, messages, open) {
  /** @param {Message} message */
  const opener = (message) =>
    button(placeOf(source, message.sequence), () => open(message), {
      kind: 'quiet',
      name: `Open message ${nameOf(source, message.sequence)}`,
    });
  // The columns about dead letters take the space of Size and Deliveries.
  const dead = messages.some((message) => message.deaths > 0);
  /** @type {(Column<Message> | false)[]} */
  const columns = [
    { label: 'Message', cell: opener },
    hasStates(source) && { label: 'State', cell: stateBadge },
    !!source.trash && {
      label: 'Due',
      optional: true,
      cell: (message) => dateTime(message.not_before),
    },
    {
      label: 'Routing key',
      optional: true,
      cell: ({ routing_key }) => (routing_key ? oneLine(routing_key) : MISSING),
    },
    !dead && {
      label: 'Size',
      numeric: true,
      optional: true,
      cell: (message) => bytes(message.payload_bytes),
    },
    !source.stream &&
      !dead && {
        label: 'Deliveries',
        numeric: true,
        optional: true,
        cell: (message) => count(deliveries(message)),
      },
    ...(dead ? deathColumns(source.vhost) : []),
    {
      label: 'Body',
      cell: (message) =>
        h('div', { class: 'message-preview', onclick: () => open(message) }, preview(message)),
    },
  ];
  const element = table({
    label: 'Messages',
    rows: messages,
    key: ({ sequence }) => String(sequence),
    columns: columns.filter((column) => column !== false),
  });
  element.classList.add('message-rows');
  return element;
}

/** @param {string} text */
export const oneLine = (text) => h('div', { class: 'mono one-line' }, visible(text));

/** @param {Message} message */
export function preview(message) {
  const body = message.amqp10_body;
  const known = body ? contentOf(body) : payloadOf(message);
  const data = known.subarray(0, PREVIEW_BYTES);
  const truncated = body?.truncated ?? data.length < (body ? known.length : message.payload_bytes);
  if (data.length === 0 && !truncated) return h('span', { class: 'muted' }, 'Empty');
  const decoded = decodeText(data, truncated);
  if (isBinary(decoded))
    return h('div', { class: 'mono one-line' }, badge('Binary'), ' ', hexBytes(data));
  return oneLine(truncated ? `${decoded.text}…` : decoded.text);
}

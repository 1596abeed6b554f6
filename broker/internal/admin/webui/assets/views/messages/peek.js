// Reads messages without changing them.

/** @import { Query } from '../../lib/types.js' */
/** @import { DecodedBody, Filter, Message, Peeked } from './types.js' */
import { ApiError, get } from '../../lib/api.js';
import { path } from '../../lib/url.js';

const PAGE_SIZE = 50;
/** Bounds the search for one page. A request scans up to 100,000 messages or 64 MiB. */
const MAX_REQUESTS = 10;

/** @typedef {{vhost: string, queue: string, stream?: boolean, trash?: number}} Source trash: an entry's ID */
/** @typedef {Peeked & {gaveUp: boolean}} Found gaveUp: the search ended before the page was full */

/**
 * Returns how users know a message's place: "#3" in a queue, and "offset 2" in a stream.
 * @type {(source: Source, sequence: number) => string}
 */
export const placeOf = ({ stream }, sequence) =>
  stream ? `offset ${sequence - 1}` : `#${sequence}`;

/**
 * Reports whether the source's messages can be ready, unacknowledged and so on.
 * @param {Source} source
 */
export const hasStates = ({ stream, trash }) => !stream && !trash;

/**
 * Returns what follows the word "message" to name one.
 * @type {(source: Source, sequence: number) => string}
 */
export const nameOf = (source, sequence) =>
  (source.stream ? 'at ' : '') + placeOf(source, sequence);

/**
 * @param {Source} source
 * @param {Query} query
 * @param {AbortSignal} signal
 * @returns {Promise<Peeked>}
 */
function peek({ vhost, queue, trash }, query, signal) {
  const owner = trash ? path`api/trash/${vhost}/${trash}` : path`api/queues/${vhost}/${queue}`;
  return get(`${owner}/messages`, { query, signal, exact: true });
}

/**
 * Collects one page of matching messages.
 * @param {Source} source
 * @param {Filter} filter
 * @param {number} from the first sequence to consider
 * @param {AbortSignal} signal
 * @param {(soFar: Peeked) => boolean} proceed is asked before each further request
 * @returns {Promise<Found>}
 */
export async function findMessages(source, { key, headers, body }, from, signal, proceed) {
  /** @type {Message[]} */
  const messages = [];
  for (let requests = 1, next = from; ; requests++) {
    const query = { key, header: headers, body, from: next, limit: PAGE_SIZE - messages.length };
    const batch = await peek(source, query, signal);
    if (body && !batch.body) throw new ApiError(400, 'Upgrade the leader to search bodies.');
    messages.push(...batch.messages);
    next = batch.next > batch.last ? 0 : batch.next;
    const found = { messages, next, last: batch.last };
    if (next === 0 || messages.length >= PAGE_SIZE) return { ...found, gaveUp: false };
    if (requests === MAX_REQUESTS || !proceed(found)) return { ...found, gaveUp: true };
  }
}

/**
 * @param {Source} source
 * @param {number} sequence
 * @param {AbortSignal} signal
 * @param {Query} [part] selects a part of the body
 * @returns {Promise<Message | undefined>} undefined if the message has left the queue
 */
export async function findMessage(source, sequence, signal, part) {
  const { messages } = await peek(source, { ...part, from: sequence, limit: 1 }, signal);
  return messages.find((message) => message.sequence === sequence);
}

/**
 * Returns the part of a body that a response holds.
 * @param {Pick<Message, 'payload' | 'payload_encoding'>} message
 */
export function payloadOf({ payload, payload_encoding }) {
  if (payload_encoding === 'string') return new TextEncoder().encode(payload);
  const binary = atob(payload);
  return new Uint8Array(binary.length).map((_, i) => binary.charCodeAt(i));
}

/** @param {DecodedBody} body */
export const contentOf = ({ format, content }) =>
  payloadOf({ payload: content, payload_encoding: format === 'base64' ? format : 'string' });

/**
 * Reads another part of a message's body.
 * @param {Source} source
 * @param {Message} message
 * @param {Query} part
 * @param {AbortSignal} signal
 */
export async function readAgain(source, message, part, signal) {
  const again = await findMessage(source, message.sequence, signal, part);
  if (again?.id !== message.id)
    throw new Error(`The message has left the ${source.trash ? 'trash' : 'queue'}.`);
  return again;
}

/**
 * Extends the beginning of a body to the given size, or to the whole body if that is smaller.
 * @param {Source} source
 * @param {Message} message
 * @param {Uint8Array} known
 * @param {number} size in bytes
 * @param {AbortSignal} signal
 */
export async function readBody(source, message, known, size, signal) {
  const body = new Uint8Array(Math.min(size, message.payload_bytes));
  body.set(known);
  for (let offset = known.length; offset < body.length;) {
    const query = { body_offset: offset, truncate: body.length - offset };
    const part = payloadOf(await readAgain(source, message, query, signal));
    body.set(part, offset);
    offset += part.length;
  }
  return body;
}

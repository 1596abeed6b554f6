// The client of Warren's HTTP API. Paths are relative, as in api/queues, so the console also works
// behind a proxy that adds a prefix.

/** @import { Json, Query } from './types.js' */
import { parseExact } from './json.js';
import { withQuery } from './url.js';

/** The console's path. Each cluster behind one proxy has its own, and so its own session. */
export const BASE_PATH = new URL('.', location.href).pathname;

/** The key in localStorage of the sealed login, which is useless without the session's cookie. */
export const SESSION_KEY = `warren.session:${BASE_PATH}`;

const READ_TIMEOUT_MS = 20_000;
export const RETRY_MS = 2000;

/**
 * Dispatches "session" if the session may have changed, as after a response with status 401, and
 * "refusal" if the identity provider will not renew it.
 */
export const apiEvents = new EventTarget();

let prepare = async () => {};

/** @param {() => Promise<void>} wait runs before each request, except those that log in or out */
export function prepareRequests(wait) {
  prepare = wait;
}

export class ApiError extends Error {
  /**
   * @param {number} status the HTTP status, or 0 if there was no response
   * @param {string} message
   */
  constructor(status, message) {
    super(message);
    this.status = status;
  }
}

/** @param {unknown} error */
export const isTemporary = (error) =>
  error instanceof ApiError && (error.status === 0 || error.status >= 429);

/**
 * Calls load again after each temporary failure, as long as its result is wanted.
 * @template T
 * @param {(again: boolean) => Promise<T>} load
 * @param {(error: unknown) => void} onFailure
 * @param {() => boolean} wanted
 * @returns {Promise<T | undefined>} undefined if it has failed for good
 */
export async function retrying(load, onFailure, wanted) {
  for (let again = false; !again || wanted(); again = true) {
    try {
      return await load(again);
    } catch (error) {
      if (!wanted()) break;
      onFailure(error);
      if (!isTemporary(error)) break;
    }
    await new Promise((resolve) => setTimeout(resolve, RETRY_MS));
  }
  return undefined;
}

/**
 * @typedef {object} Options
 * @property {Query} [query]
 * @property {Json | Blob} [body] a Blob is sent unchanged
 * @property {Record<string, string>} [headers]
 * @property {AbortSignal} [signal]
 * @property {boolean} [slow] lifts the time limit of a GET
 * @property {boolean} [exact] parse the response with parseExact
 */

/**
 * Sends a request, and throws an ApiError unless it succeeds.
 * @param {string} method
 * @param {string} target
 * @param {Options} [options]
 */
export async function request(method, target, { query, body, headers, signal, slow } = {}) {
  // A browser would resolve these segments, even if escaped, and so address another object.
  if (target.split('/').some((segment) => segment === '.' || segment === '..')) {
    throw new ApiError(
      400,
      'A browser cannot address the names "." and "..". Use the warren command.',
    );
  }
  if (method === 'GET' || !target.startsWith('v1/session')) await prepare();
  const limits = [signal, method === 'GET' && !slow && AbortSignal.timeout(READ_TIMEOUT_MS)];
  const response = await fetch(withQuery(target, query), {
    method,
    headers: {
      'Warren-Session': localStorage.getItem(SESSION_KEY) ?? 'none',
      ...(body !== undefined && { 'Content-Type': 'application/json' }),
      ...headers,
    },
    body: body instanceof Blob ? body : JSON.stringify(body),
    cache: 'no-store',
    signal: AbortSignal.any(limits.filter((limit) => limit instanceof AbortSignal)),
  }).catch(() => failUnanswered(method));
  if (response.ok) return response;
  if (response.status === 401) apiEvents.dispatchEvent(new Event('session'));
  throw new ApiError(response.status, await reason(response));
}

/**
 * @param {string} method
 * @returns {never}
 */
function failUnanswered(method) {
  const doubt = method === 'GET' ? '' : ' The request may or may not have taken effect.';
  throw new ApiError(0, `This node does not answer.${doubt}`);
}

/** @param {Response} response */
async function reason(response) {
  /** @type {{reason?: string, message?: string, detail?: string} | null} */
  const body = await response.json().catch(() => null);
  const text =
    body?.reason ?? body?.message ?? `The server answered with status ${response.status}.`;
  return body?.detail ? `${text}: ${body.detail}` : text;
}

/**
 * @template T
 * @param {string} method
 * @param {string} target
 * @param {Options} [options]
 * @returns {Promise<T>} the response's JSON, or null if it has no body
 */
async function call(method, target, options) {
  const response = await request(method, target, options);
  const text = (await response.text().catch(() => failUnanswered(method))) || 'null';
  return /** @type {T} */ (options?.exact ? parseExact(text) : JSON.parse(text));
}

/** @type {<T>(target: string, options?: Options) => Promise<T>} */
export const get = (target, options) => call('GET', target, options);

/** @type {<T = null>(target: string, body?: Json | Blob, options?: Options) => Promise<T>} */
export const post = (target, body, options) => call('POST', target, { ...options, body });

/** @type {<T = null>(target: string, body?: Json, options?: Options) => Promise<T>} */
export const put = (target, body, options) => call('PUT', target, { ...options, body });

/** @type {<T = null>(target: string, options?: Options) => Promise<T>} */
export const del = (target, options) => call('DELETE', target, options);

// Logs in at the identity provider, and renews that session. The page holds the provider's tokens
// only in sealed form.

import { ApiError, BASE_PATH, SESSION_KEY, apiEvents, del, post, prepareRequests } from './api.js';
import { errorText } from './format.js';

/** @typedef {{token: string, renewal?: string, expires_in?: number}} Grant */
/**
 * Its times are like Date.now(). After a refusal, the session lasts until its token expires.
 * @typedef {{sealed: string, due: number, expires: number, refusal?: string}} Renewal
 */

const RENEWAL_KEY = `warren.renewal:${BASE_PATH}`;
const LOGIN_KEY = `warren.login:${BASE_PATH}`;
const PROMPT_KEY = `warren.prompt:${BASE_PATH}`;
const ANSWER_PREFIX = '#oauth?';

const RENEW_TIMEOUT_MS = 25_000; // above the node's limit for the provider
const RENEW_RETRY_MS = 3000;
const RENEW_WAIT_MS = 4000;

/**
 * @template T
 * @param {'start' | 'finish' | 'renew'} step
 * @param {Record<string, string | boolean>} body
 * @returns {Promise<T>}
 */
function send(step, body) {
  const signal = AbortSignal.timeout(RENEW_TIMEOUT_MS);
  return post(`v1/session/oauth/${step}`, body, { query: { path: BASE_PATH }, signal });
}

/** Leaves for the provider's login page. */
export async function startLogin() {
  /** @type {{url: string, state: string}} */
  const { url, state } = await send('start', { reauthenticate: PROMPT_KEY in localStorage });
  sessionStorage.setItem(`${LOGIN_KEY}:${state}`, location.hash);
  location.assign(url);
}

/**
 * Completes a login if the provider has sent the browser here, and restores the view's address.
 * @param {(token: string) => Promise<void>} keep stores the session's token
 */
export async function finishLogin(keep) {
  if (!location.hash.startsWith(ANSWER_PREFIX)) return;
  const answer = Object.fromEntries(new URLSearchParams(location.hash.slice(ANSWER_PREFIX.length)));
  const key = `${LOGIN_KEY}:${answer.state}`;
  const view = sessionStorage.getItem(key);
  sessionStorage.removeItem(key);
  history.replaceState(null, '', view?.startsWith('#/') ? view : '#/');
  if (view === null) throw new Error('This login was already used, or did not begin in this tab.');
  // After a refusal, the user may want another account.
  localStorage.setItem(PROMPT_KEY, '');
  /** @type {Grant} */
  const grant = await send('finish', answer);
  await keep(grant.token);
  localStorage.removeItem(PROMPT_KEY);
  schedule(grant);
}

/** @param {Grant} grant */
function schedule({ renewal = '', expires_in = 0 }) {
  const [now, left] = [Date.now(), expires_in * 1000];
  const due = now + Math.max(left * 0.75, 1000);
  localStorage.setItem(RENEWAL_KEY, JSON.stringify({ sealed: renewal, due, expires: now + left }));
}

/** @returns {Renewal | null} null unless the session is from the provider */
const stored = () => JSON.parse(localStorage.getItem(RENEWAL_KEY) ?? 'null');

export const isFromProvider = () => stored() !== null;

/** Reports whether the session awaits its renewal. */
export function isRenewalDue() {
  const renewal = stored();
  if (renewal === null || renewal.refusal) return false;
  return renewal.sealed !== '' && Date.now() >= renewal.due;
}

/** Returns why the session will not be renewed, or '' unless its renewal was refused. */
export const renewalRefusal = () => stored()?.refusal ?? '';

/**
 * Stops renewing the session, and returns its sealed refresh token, if it has one.
 * @param {boolean} [prompt] makes the provider ask for credentials at the next login
 */
export function dropRenewal(prompt) {
  const renewal = stored();
  localStorage.removeItem(RENEWAL_KEY);
  if (renewal && prompt) localStorage.setItem(PROMPT_KEY, '');
  return renewal?.sealed;
}

/**
 * Reserves a refresh token for this tab, because a provider may end a session whose token is used
 * twice. Unlike localStorage, IndexedDB is atomic among tabs. Web Locks would need HTTPS.
 * @param {string} sealed
 * @param {number} duration in milliseconds
 * @param {boolean} [own] changes this tab's reservation
 * @returns {Promise<boolean>} false if another attempt has reserved it
 */
function reserve(sealed, duration, own) {
  return new Promise((resolve) => {
    const id = sealed.slice(0, 16); // the random nonce
    const opening = indexedDB.open(RENEWAL_KEY);
    opening.onupgradeneeded = () => opening.result.createObjectStore('attempt');
    opening.onerror = () => resolve(true);
    opening.onsuccess = () => {
      const store = opening.result.transaction('attempt', 'readwrite').objectStore('attempt');
      const reading = store.get(0);
      reading.onerror = () => resolve(true);
      reading.onsuccess = () => {
        const free = own || reading.result?.id !== id || reading.result.until <= Date.now();
        if (free) store.put({ id, until: Date.now() + duration }, 0);
        resolve(free);
      };
      opening.result.close();
    };
  });
}

let renewing = false;

async function renewIfDue() {
  const sealed = stored()?.sealed ?? '';
  if (renewing || !isRenewalDue()) return;
  const isCurrent = () => stored()?.sealed === sealed; // the user may log out or in meanwhile
  renewing = true;
  try {
    if (!(await reserve(sealed, RENEW_TIMEOUT_MS)) || !isCurrent()) return;
    /** @type {Grant} */
    const grant = await send('renew', { renewal: sealed });
    if (!(SESSION_KEY in localStorage)) {
      // The logout has revoked only the old refresh token.
      await del('v1/session', {
        query: { path: BASE_PATH },
        body: { renewal: grant.renewal ?? '' },
      });
    }
    if (!isCurrent()) return;
    localStorage.setItem(SESSION_KEY, grant.token);
    schedule(grant);
    apiEvents.dispatchEvent(new Event('session'));
  } catch (error) {
    if (!isCurrent()) return;
    if (error instanceof ApiError && error.status === 401) {
      localStorage.setItem(RENEWAL_KEY, JSON.stringify({ ...stored(), refusal: errorText(error) }));
      apiEvents.dispatchEvent(new Event('refusal'));
    } else {
      await reserve(sealed, RENEW_RETRY_MS, true);
    }
  } finally {
    renewing = false;
  }
}

let waiting = { sealed: '', until: 0 };

/** Waits briefly for some tab to replace an expired token, as after the computer has slept. */
async function awaitRenewal() {
  const { sealed, expires } = stored() ?? { sealed: '', expires: 0 };
  if (!sealed || renewalRefusal() || Date.now() < expires) return;
  if (waiting.sealed !== sealed) waiting = { sealed, until: Date.now() + RENEW_WAIT_MS };
  void renewIfDue();
  while (stored()?.sealed === sealed && !renewalRefusal() && Date.now() < waiting.until) {
    await new Promise((resolve) => setTimeout(resolve, 50));
  }
}

export function keepRenewing() {
  prepareRequests(awaitRenewal);
  setInterval(renewIfDue, 500);
}

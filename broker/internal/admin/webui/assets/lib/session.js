/** @import { Rights, Role, Session, User } from './types.js' */
import { BASE_PATH, SESSION_KEY, del, get, post } from './api.js';
import { errorText } from './format.js';
import { dropRenewal } from './provider.js';
import { path } from './url.js';

const SESSION_PATH = 'v1/session';
const COOKIE_SCOPE = { path: BASE_PATH };
const LOGOUT_TIMEOUT_MS = 4000;

/** @type {User | null} */
let currentUser = null;

export async function currentSession() {
  /** @type {Session} */
  const session = await get(SESSION_PATH);
  currentUser = session.user;
  return session;
}

/**
 * @param {string} user
 * @param {string} secret a password or an OAuth 2 token
 */
export async function logIn(user, secret) {
  const bytes = new TextEncoder().encode(`${user}:${secret}`);
  const headers = {
    Authorization: `Basic ${btoa(Array.from(bytes, (byte) => String.fromCodePoint(byte)).join(''))}`,
  };
  /** @type {{token: string}} */
  const { token } = await post(SESSION_PATH, undefined, { headers, query: COOKIE_SCOPE });
  await keepToken(token);
}

/**
 * Stores a token only if it works. One that is too large for a header would fail every request.
 * @param {string} token
 */
export async function keepToken(token) {
  dropRenewal();
  /** @type {Session} */
  const session = await get(SESSION_PATH, { headers: { 'Warren-Session': token } });
  if (!session.user) throw new Error('The console needs a cookie to log you in.');
  localStorage.setItem(SESSION_KEY, token);
}

/**
 * Ends the session in all tabs. The browser forgets it even if the node is down.
 * @returns {Promise<string | undefined>} why a copy of the session may still be valid
 */
export async function logOut() {
  const headers = { 'Warren-Session': localStorage.getItem(SESSION_KEY) ?? 'none' };
  const renewal = dropRenewal(true);
  const body = renewal ? { renewal } : undefined;
  localStorage.removeItem(SESSION_KEY);
  const signal = AbortSignal.timeout(LOGOUT_TIMEOUT_MS);
  try {
    /** @type {{message: string} | null} */
    const doubt = await del(SESSION_PATH, { query: COOKIE_SCOPE, headers, body, signal });
    return doubt?.message;
  } catch (error) {
    return errorText(error);
  }
}

/**
 * Reports whether the user's tags include a role. The server enforces roles; this only hides what
 * it would refuse.
 * @param {User} user
 * @param {Role | Role[]} role of several, any one suffices
 */
export function hasRole(user, role) {
  if (role === 'management' || user.tags.includes('administrator')) return true;
  return [role].flat().some((tag) => user.tags.includes(tag));
}

/**
 * @param {'queues' | 'exchanges'} kind
 * @param {string} vhost
 * @param {string} name
 * @returns {Promise<Rights>}
 */
export function rightsOn(kind, vhost, name) {
  return get(path`api/whoami/${kind}/${vhost}/${name}`);
}

/**
 * Returns the names of the vhosts whose queues and exchanges the user can see.
 * @param {boolean} [every] adds those that the monitoring tag shows without their contents
 */
export async function vhostNames(every) {
  const user = currentUser;
  if (!every && user && hasRole(user, 'monitoring') && !hasRole(user, 'administrator')) {
    // Every vhost has this exchange.
    const query = { columns: 'vhost', search: 'amq.direct', disable_stats: true };
    /** @type {{vhost: string}[]} */
    const exchanges = await get('api/exchanges', { query });
    return [...new Set(exchanges.map(({ vhost }) => vhost))];
  }
  /** @type {{name: string}[]} */
  const vhosts = await get('api/vhosts', { query: { columns: 'name', disable_stats: true } });
  return vhosts.map((vhost) => vhost.name);
}

// What the views of connections, channels and consumers share.

/** @import { Page } from '../../lib/page.js' */
/** @import { Tone } from '../../lib/types.js' */
/** @import { Connection, Wait } from './types.js' */
import { h } from '../../lib/dom.js';
import { MISSING, bytes } from '../../lib/format.js';
import { badge, notice } from '../../ui/layout.js';
import { channelLink, connectionLink } from '../../ui/links.js';

const MAX_LABEL = 80;

/**
 * The states other than "running".
 * @type {Map<string, {label: string, tone: Tone, cause: string}>}
 */
const STATES = new Map([
  [
    'flow',
    {
      label: 'Throttled',
      tone: 'warning',
      cause: 'Publishes wait. The connection’s page says why.',
    },
  ],
  [
    'blocking',
    {
      label: 'Will block',
      tone: 'warning',
      cause: 'A resource alarm is active, and would block the next publish.',
    },
  ],
  [
    'blocked',
    {
      label: 'Blocked',
      tone: 'danger',
      cause: 'A publish is waiting for a resource alarm to end.',
    },
  ],
  ['closing', { label: 'Closing', tone: 'neutral', cause: 'The connection is being closed.' }],
]);

/** @param {string} state of a connection or a channel */
export function stateBadge(state) {
  if (state === 'running') return badge('Running', 'good');
  const known = STATES.get(state);
  return badge(known?.label ?? state, known?.tone, known?.cause);
}

/**
 * Returns the client's address in a connection's name, which has the form "client -> node".
 * @param {string} name
 */
const clientAddress = (name) => name.split(' -> ')[0];

/**
 * Returns the name that a client provided, shortened since it has no length limit, or else the
 * client's address.
 * @param {string} name of a connection or a channel
 * @param {string} [provided]
 */
export function clientLabel(name, provided = clientAddress(name)) {
  const characters = [...provided];
  return characters.length > MAX_LABEL ? `${characters.slice(0, MAX_LABEL).join('')}…` : provided;
}

/**
 * @param {Node} main
 * @param {string | false | undefined} note
 */
const withNote = (main, note) => [main, note && h('div', { class: 'muted' }, h('small', {}, note))];

/**
 * Links to a connection by the name that its client provided, or else by the client's address.
 * @param {{name: string, user_provided_name?: string}} connection
 */
export function connectionCell({ name, user_provided_name: provided }) {
  const link = connectionLink(name, clientLabel(name, provided));
  return withNote(link, provided && clientAddress(name));
}

/** @param {Pick<Connection, 'state' | 'wait'>} connection */
export const stateCell = ({ state, wait }) => withNote(stateBadge(state), wait?.description);

/**
 * Is like connectionCell for a channel.
 * @param {{name: string, number: number}} channel
 * @param {string} [provided] the name that the client gave the connection
 */
export function channelCell({ name, number }, provided) {
  const link = channelLink(name, `${clientLabel(name, provided)} (${number})`);
  return withNote(link, provided && clientAddress(name));
}

/**
 * Returns a note for a user who sees only their own clients.
 * @param {Page} page
 */
export function scopeNote(page) {
  return !page.is('monitoring') && 'Only your own are listed. Seeing all needs the monitoring tag.';
}

/** @param {number | null | undefined} perSecond */
export const byteRate = (perSecond) => (perSecond == null ? MISSING : `${bytes(perSecond)}/s`);

/**
 * Explains a state other than "running".
 * @param {string} state
 * @param {Wait} [wait]
 */
export function stateNotice(state, wait) {
  const known = STATES.get(state);
  const cause = wait ? `Publishes wait because ${wait.description}. ${wait.advice}` : known?.cause;
  return known && notice(known.tone, h('strong', {}, `${known.label}. `), cause);
}

// The loading, empty and error states that all views share.

/** @import { Child } from '../lib/types.js' */
import { ApiError } from '../lib/api.js';
import { h } from '../lib/dom.js';
import { dateTime, errorText } from '../lib/format.js';
import { button, notice } from './layout.js';

const ERROR_TITLES = new Map([
  [0, 'No connection'],
  [401, 'You do not have access to this'],
  [404, 'Not found'],
  [503, 'The cluster is unavailable'],
]);

export function loadingState() {
  return h('p', { class: 'state loading', role: 'status', 'data-key': 'loading' }, 'Loading…');
}

/**
 * @param {string} title
 * @param {...Child} advice what the user can do next
 */
export function emptyState(title, ...advice) {
  return h(
    'div',
    { class: 'state empty', 'data-key': 'empty' },
    h('strong', {}, title),
    advice.length > 0 && h('div', {}, advice),
  );
}

/** Returns the state for a user without a vhost. The style sheet then hides the view's actions. */
export function noVhostState() {
  const advice = 'Queues and exchanges belong to a vhost. An administrator can give you access.';
  return h('div', { class: 'no-vhost' }, emptyState('You have no access to any vhost', advice));
}

/**
 * @param {unknown} error
 * @param {() => void} retry
 * @param {string} [diagnosis] the URL of the page that tells why the cluster is unavailable
 */
export function errorState(error, retry, diagnosis = '#/') {
  // Any other error is a defect of the console, which belongs in the browser's log.
  if (!(error instanceof ApiError)) reportError(error);
  const status = error instanceof ApiError ? error.status : -1;
  return h(
    'div',
    { class: 'state error', role: 'alert', 'data-key': 'error' },
    h('strong', {}, ERROR_TITLES.get(status) ?? 'Cannot load this'),
    h('div', {}, status === 404 ? 'It does not exist, or it was deleted.' : errorText(error)),
    h(
      'div',
      { class: 'actions' },
      button('Try again', retry),
      status === 503 && h('a', { class: 'button', href: diagnosis }, 'See what is wrong'),
    ),
  );
}

/**
 * @param {unknown} error
 * @param {number} loadedAt Unix milliseconds
 * @param {Child} [advice]
 */
export function staleNotice(error, loadedAt, advice) {
  return notice(
    'warning',
    h('strong', {}, `Showing data from ${dateTime(loadedAt)}. `),
    errorText(error),
    advice,
  );
}

/** @import { View } from '../../lib/page.js' */
/** @import { Child } from '../../lib/types.js' */
/** @import { Trace } from './types.js' */
import { ApiError, post } from '../../lib/api.js';
import { h } from '../../lib/dom.js';
import { path } from '../../lib/url.js';
import { heading, notice, section } from '../../ui/layout.js';
import { emptyState } from '../../ui/states.js';
import { diagram } from './diagram.js';
import { messageOf, traceForm } from './form.js';
import { outline, summary } from './outline.js';
import { buildTree } from './tree.js';

const LEGEND =
  'The message follows the solid arrows, and not the dashed lines. Exchanges are rounded, and queues are square.';

/** @type {View} */
export default function routing(page) {
  return [
    heading('Routing', { subtitle: 'See where a message would go. Nothing is published.' }),
    traceForm(page),
    page.live(
      (signal) => result(page.query, signal),
      (content) => content,
      { poll: false },
    ),
  ];
}

/**
 * @param {URLSearchParams} query
 * @param {AbortSignal} signal
 * @returns {Promise<Child>}
 */
async function result(query, signal) {
  const [vhost, exchange, message] = [
    query.get('vhost') || '/',
    query.get('exchange'),
    messageOf(query),
  ];
  if (!exchange) return emptyState('Choose an exchange', 'The default exchange is amq.default.');
  if (!message)
    return notice('danger', 'The headers in this address are not a JSON object. Enter them above.');
  try {
    return route(
      await post(path`api/exchanges/${vhost}/${exchange}/route`, message, { signal, exact: true }),
      vhost,
    );
  } catch (error) {
    if (!(error instanceof ApiError) || error.status !== 404) throw error;
    return emptyState('No such exchange', `The vhost “${vhost}” has no exchange “${exchange}”.`);
  }
}

/**
 * @param {Trace} trace
 * @param {string} vhost
 */
function route(trace, vhost) {
  if (trace.outcome === 'direct_reply') return summary(trace);
  const root = buildTree(trace, vhost);
  return [
    summary(trace),
    section('Route', [
      diagram(root),
      h('small', { class: 'muted' }, LEGEND, trace.truncated && ' Not every binding is shown.'),
      h('details', {}, h('summary', {}, 'The route as text'), outline([root])),
    ]),
  ];
}

/** @import { Page, View } from '../../lib/page.js' */
/** @import { Exchange } from './types.js' */
import { del, get } from '../../lib/api.js';
import { h } from '../../lib/dom.js';
import { count, plural, rate } from '../../lib/format.js';
import { rightsOn } from '../../lib/session.js';
import { path, withQuery } from '../../lib/url.js';
import { chart, historyQuery, ratePoints } from '../../ui/chart.js';
import { confirmDialog } from '../../ui/dialog.js';
import { badge, button, facts, grid, keyValues, section } from '../../ui/layout.js';
import { exchangeLink, policyLink } from '../../ui/links.js';
import { bindingsSection } from '../bindings/section.js';
import { publishDialog } from '../messages/publish.js';
import { previewRemoval, removalNotice } from '../trash/preview.js';
import { delayedSection } from './delayed.js';
import { exchangeHeading } from './heading.js';
import { alternateOf, describeType, features } from './kinds.js';

/** @type {View} */
export default async function exchangeView(page) {
  const [vhost, shownName] = page.params;
  const target = path`api/exchanges/${vhost}/${shownName}`;
  /** @type {(signal: AbortSignal) => Promise<Exchange>} */
  const load = (signal) => get(target, { query: historyQuery('msg_rates'), signal, exact: true });
  const [first, rights] = await Promise.all([
    load(page.signal),
    rightsOn('exchanges', vhost, shownName),
  ]);
  const { name } = first;
  let latest = first;

  const publish = () => publishDialog({ vhost, exchange: name, onDone: () => page.refresh() });
  const actions = [
    rights.write && !first.internal && button('Publish message', publish, { kind: 'primary' }),
    h(
      'a',
      { class: 'button', href: withQuery('#/routing', { vhost, exchange: shownName }) },
      'Preview routing',
    ),
    rights.configure &&
      !shownName.startsWith('amq.') &&
      button('Delete exchange', () => deleteDialog(page, latest), { kind: 'danger' }),
  ];
  return [
    exchangeHeading(vhost, shownName, 'Overview', actions),
    page.live(
      async (signal) => (latest = await load(signal)),
      (x) => grid(section('Details', details(x)), rates(x)),
    ),
    first.messages_delayed > 0 &&
      rights.read &&
      (name !== '' || page.is('administrator')) &&
      delayedSection(page, vhost, shownName),
    bindingsSection(page, { vhost, name, kind: 'source', rights }),
    name !== '' && bindingsSection(page, { vhost, name, kind: 'destination', rights }),
  ];
}

/** @param {Exchange} x */
function rates({ message_stats: stats }) {
  return chart({
    title: 'Message rates',
    series: [
      { name: 'In', points: ratePoints(stats?.publish_in_details) },
      { name: 'Out', points: ratePoints(stats?.publish_out_details) },
    ],
    format: rate,
    empty: 'No messages have passed this exchange.',
  });
}

/** @param {Exchange} x */
function details(x) {
  const description =
    x.name === ''
      ? 'Routes to the queue that is named like the routing key.'
      : describeType(x.type);
  const alternate = alternateOf(x);
  const stats = x.message_stats;
  return facts([
    ['Type', [x.type, h('div', { class: 'muted' }, description)]],
    ['Features', [x.durable && badge('durable'), features(x)]],
    ['Alternate exchange', alternate && exchangeLink(x.vhost, alternate)],
    ['Arguments', Object.keys(x.arguments).length > 0 && keyValues(x.arguments)],
    ['Policy', policyLink(x.vhost, x.policy)],
    ['Operator policy', policyLink(x.vhost, x.operator_policy, 'operator.')],
    [
      'Effective policy',
      Object.keys(x.effective_policy_definition).length > 0 &&
        keyValues(x.effective_policy_definition),
    ],
    [
      'Messages',
      stats && `${count(stats.publish_in ?? 0)} in, ${count(stats.publish_out ?? 0)} out`,
    ],
    ['Delayed messages', x.messages_delayed > 0 && count(x.messages_delayed)],
  ]);
}

/**
 * @param {Page} page
 * @param {Exchange} x
 */
async function deleteDialog(page, { vhost, name }) {
  const preview = await previewRemoval(vhost, 'delete_exchanges', { names: [name] });
  if (page.signal.aborted || document.querySelector('dialog')) return;
  const delayed = preview.messages;
  confirmDialog({
    title: `Delete exchange ${name}?`,
    content: [
      h(
        'p',
        {},
        'This also removes all bindings from and to it. Publishing to it will fail. Queues and their messages stay.',
        delayed > 0 && ` It holds ${plural(delayed, 'delayed message')}.`,
      ),
      removalNotice(preview),
    ],
    typeName: delayed + preview.losses.length > 0 ? name : undefined,
    submit: 'Delete',
    action: async () => {
      await del(path`api/exchanges/${vhost}/${name}`);
      if (!page.signal.aborted) location.hash = '#/exchanges';
      return `Deleted exchange ${name}.`;
    },
  });
}

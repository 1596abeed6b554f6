// The cards of a queue's page.

/** @import { Queue } from './types.js' */
import { h } from '../../lib/dom.js';
import { bytes, count, dateTime, duration, plural, rate } from '../../lib/format.js';
import { withQuery } from '../../lib/url.js';
import { facts, keyValues, section, tiles } from '../../ui/layout.js';
import { connectionLink, link, policyLink } from '../../ui/links.js';
import { emptyState } from '../../ui/states.js';
import { table } from '../../ui/table.js';
import { consumerColumns, consumerKey } from '../clients/consumer-columns.js';
import { featureBadges, userPolicies } from './features.js';

const MAX_CONSUMERS = 20;

/** @param {Queue} queue */
export function totals(queue) {
  const stats = queue.message_stats;
  const oldest = queue.drain?.oldest_unacknowledged_ms;
  const age = queue.oldest_ready_age_seconds;
  return tiles([
    {
      label: 'Ready',
      value: count(queue.messages_ready),
      note: age ? `Oldest: ${duration(age * 1000)}` : bytes(queue.message_bytes_ready),
    },
    {
      label: 'Unacked',
      value: count(queue.messages_unacknowledged),
      note: oldest !== undefined && `Oldest: ${duration(oldest)}`,
    },
    ...(queue.messages_scheduled
      ? [{ label: 'Scheduled', value: count(queue.messages_scheduled) }]
      : []),
    { label: 'Consumers', value: count(queue.consumers) },
    { label: 'Published', value: rate(stats?.publish_details?.rate ?? 0) },
    { label: 'Delivered', value: rate(stats?.deliver_get_details?.rate ?? 0) },
    { label: 'Acked', value: rate(stats?.ack_details?.rate ?? 0) },
  ]);
}

/**
 * @param {string} vhost
 * @param {string[]} names
 */
function policyLinks(vhost, names) {
  return names.length > 0 && names.map((name, i) => [i > 0 && ', ', policyLink(vhost, name)]);
}

/** @param {Queue} queue */
export function settings(queue) {
  const { vhost, owner_pid_details: owner, effective_policy_definition: definition } = queue;
  const features = featureBadges(queue);
  const policies = userPolicies(queue);
  const limit = queue.delivery_limit;
  return section(
    'Settings',
    facts([
      ['Features', features.length > 0 && features],
      ['Durable', queue.durable ? 'Yes' : 'No'],
      ['Owner', owner && connectionLink(owner.name, owner.user_provided_name)],
      ['Arguments', keyValues(queue.arguments)],
      [policies.length > 1 ? 'Policies' : 'Policy', policyLinks(vhost, policies) || 'None'],
      ['Operator policy', policyLink(vhost, queue.operator_policy, 'operator.')],
      ['Effective policy', Object.keys(definition).length > 0 && keyValues(definition)],
      ['Ignored keys', queue.ignored_policy_keys && keyValues(queue.ignored_policy_keys)],
      ['Matching but displaced', policyLinks(vhost, queue.displaced_policies ?? [])],
      ['Delivery limit', limit === 'unlimited' ? 'Unlimited' : limit !== undefined && count(limit)],
    ]),
  );
}

/** @param {Queue} queue */
export function storage(queue) {
  const timestamp = queue.head_message_timestamp;
  return section(
    'Contents',
    facts([
      ['Messages', `${count(queue.messages)} (${bytes(queue.message_bytes)})`],
      ['Persistent', count(queue.messages_persistent)],
      ['Only on disk', count(queue.messages_paged_out)],
      ['Awaiting dead-lettering', queue.messages_dlx > 0 && count(queue.messages_dlx)],
      ['Memory', bytes(queue.memory)],
      ['Timestamp of the oldest', typeof timestamp === 'number' && dateTime(timestamp * 1000)],
      ['Idle since', queue.idle_since && dateTime(queue.idle_since)],
      ['Replicas online', `${queue.online.length} of ${queue.members.length}`],
    ]),
  );
}

/** @param {Queue} queue */
export function consumers({ name, vhost, consumers: total, consumer_details: visible }) {
  const hidden = total - visible.length;
  const all = withQuery('#/consumers', { vhost, search: name });
  return section('Consumers', [
    total + visible.length === 0 && emptyState('No consumers'),
    visible.length > 0 &&
      table({
        label: 'consumers',
        columns: consumerColumns('queue'),
        rows: visible.slice(0, MAX_CONSUMERS),
        key: consumerKey,
      }),
    visible.length > MAX_CONSUMERS &&
      h('p', {}, link(all, `Show all ${count(visible.length)} consumers`)),
    hidden > 0 &&
      h('p', { class: 'muted' }, `Not shown: ${plural(hidden, 'consumer')} of other users.`),
  ]);
}

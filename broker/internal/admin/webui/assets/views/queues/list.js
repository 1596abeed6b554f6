/** @import { View } from '../../lib/page.js' */
/** @import { Column } from '../../lib/types.js' */
/** @import { QueueRow } from './types.js' */
import { h } from '../../lib/dom.js';
import { MISSING, count, duration, rate } from '../../lib/format.js';
import { path } from '../../lib/url.js';
import { button, heading, vhostOnPhone } from '../../ui/layout.js';
import { queueLink } from '../../ui/links.js';
import { pagedList } from '../../ui/list.js';
import { declareDialog } from './declare.js';
import { drainBadge } from './drain.js';
import { featureBadges, userPolicies } from './features.js';
import { matchingButton } from './matching.js';

/**
 * @param {string} label
 * @param {'messages_ready' | 'messages_unacknowledged' | 'consumers'} field
 * @returns {Column<QueueRow>}
 */
const countColumn = (label, field) => ({
  label,
  sort: field,
  numeric: true,
  optional: field !== 'messages_ready',
  cell: (q) =>
    q.type === 'stream' && field === 'messages_ready'
      ? h('span', { class: 'muted' }, `${count(q[field])} retained`)
      : figure(q[field], count),
});

/**
 * @param {string} label
 * @param {'publish' | 'deliver_get' | 'ack'} counter
 * @returns {Column<QueueRow>}
 */
const rateColumn = (label, counter) => ({
  label,
  sort: `message_stats.${counter}_details.rate`,
  numeric: true,
  optional: true,
  cell: (q) => figure(q.message_stats?.[`${counter}_details`]?.rate ?? 0, rate),
});

/**
 * Mutes zeros, so that the queues with messages or traffic stand out.
 * @type {(value: number, format: (value: number) => string) => HTMLElement}
 */
const figure = (value, format) => h('span', { class: value === 0 && 'muted' }, format(value));

/** @param {QueueRow} queue */
function nameCell(queue) {
  const policies = [...userPolicies(queue), queue.operator_policy].filter((name) => name !== null);
  return h(
    'div',
    { class: 'queue-name' },
    queueLink(queue.vhost, queue.name),
    h(
      'span',
      { class: 'optional' },
      featureBadges(queue),
      policies.map((name) => h('small', { class: 'muted' }, ` Policy: ${name}`)),
    ),
  );
}

/** @type {Column<QueueRow>[]} */
const columns = [
  { label: 'Name', sort: 'name', cell: (q) => [nameCell(q), vhostOnPhone(q.vhost)] },
  { label: 'Vhost', sort: 'vhost', optional: true, cell: (q) => q.vhost },
  { label: 'State', sort: 'drain.severity', descending: true, cell: (q) => drainBadge(q) },
  countColumn('Ready', 'messages_ready'),
  {
    label: 'Oldest',
    sort: 'oldest_ready_age_seconds',
    numeric: true,
    optional: true,
    cell: (q) => figure(q.oldest_ready_age_seconds ?? 0, (s) => (s ? duration(s * 1000) : MISSING)),
  },
  countColumn('Unacked', 'messages_unacknowledged'),
  countColumn('Consumers', 'consumers'),
  rateColumn('Published', 'publish'),
  rateColumn('Delivered', 'deliver_get'),
  rateColumn('Acked', 'ack'),
];

const FIELDS = [
  ...[
    'name',
    'vhost',
    'type',
    'state',
    'durable',
    'auto_delete',
    'exclusive',
    'arguments',
    'drain',
  ],
  ...['policy', 'policies', 'operator_policy', 'effective_policy_definition', 'holds_dead_letters'],
  ...columns.flatMap((column) => (column.numeric && column.sort) || []),
];

/** @type {View} */
export default function queuesView(page) {
  const declare = () => declareDialog(page.query.get('vhost'));
  return [
    heading('Queues', {
      actions: [matchingButton(page), button('Declare queue', declare, { kind: 'primary' })],
    }),
    pagedList(page, {
      noun: 'queues',
      path: 'api/queues',
      vhostPath: (vhost) => path`api/queues/${vhost}`,
      columns,
      key: (q) => path`${q.vhost}/${q.name}`,
      sort: 'name',
      query: { columns: FIELDS.join() },
      advice: 'Declare one here, or let an application declare its own.',
    }),
  ];
}

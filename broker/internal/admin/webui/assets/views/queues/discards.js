// What a queue discards, and why. The reasons are those of docs/operate/discards.md.

/** @import { Page } from '../../lib/page.js' */
/** @import { Discarded, Queue } from './types.js' */
import { h } from '../../lib/dom.js';
import { ago, count } from '../../lib/format.js';
import { onPhone, section } from '../../ui/layout.js';
import { table } from '../../ui/table.js';
import { trashLink } from '../trash/links.js';

/** @type {Record<string, [label: string, meaning?: string] | undefined>} */
// prettier-ignore
const REASONS = {
  purged: ['Purged', 'The queue was purged.'],
  deleted: ['Queue deleted'],
  auto_deleted: ['Queue auto-deleted'],
  delivery_limit: ['Over the delivery limit', 'They exceeded the delivery limit.'],
  rejected: ['Rejected', 'Consumers rejected them, and the queue has no dead-letter exchange.'],
  expired: ['Expired', 'Their TTL ended, and the queue has no dead-letter exchange.'],
  maxlen: ['Queue full', 'The queue was full, and has no dead-letter exchange.'],
  retention: ['Past retention', 'The stream’s retention removed them.'],
  duplicate: ['Duplicate', 'An earlier message had the same deduplication header.'],
  dead_letter_unroutable: ['Unroutable dead letter', 'No queue accepted them as dead letters.'],
  over_limit: ['Over a new limit', 'A shorter retention or a lower length limit evicted them.'],
  delayed_unroutable: ['Unroutable after a delay'],
  exchange_deleted: ['Exchange deleted'],
  session_expired: ['Session expired'],
  session_deleted: ['Session deleted'],
  shovel_unroutable: ['Dropped by a shovel', 'A shovel dropped them, because no queue accepted them.'],
  undeliverable: ['Undeliverable', 'Their MQTT client could not receive them.'],
  selected: ['Selected for deletion', 'An operator deleted them.'],
  erased: ['Deleted by an operator', 'An operator deleted them.'],
  corrupt: ['Corrupt', 'An operator deleted them because they were corrupt.'],
  replaced: ['Replaced', 'A job with the same x-delay-id replaced them.'],
  cancelled: ['Cancelled', 'A message with x-delay-cancel cancelled them.'],
  transient: ['Transient', 'They were transient, and the whole cluster restarted.'],
};

/** The reasons of a remaining queue for which the trash can keep messages. */
const RESTORABLE = [
  'purged',
  'delivery_limit',
  'over_limit',
  'dead_letter_unroutable',
  'shovel_unroutable',
  'undeliverable',
  'selected',
  'transient',
];

export const COUNTED_SINCE =
  'The counts began when the leader last started or installed a snapshot.';

/** @param {string} reason */
export const reasonLabel = (reason) => REASONS[reason]?.[0] ?? reason;

/**
 * @param {Page} page
 * @param {Queue} queue
 */
export function discardsSection(page, { vhost, name, durable, exclusive, discarded = [] }) {
  const mayRestore = page.is('administrator') && durable && !exclusive;
  /** @param {Discarded} row */
  const meaning = ({ reason }) => [
    REASONS[reason]?.[1],
    mayRestore &&
      RESTORABLE.includes(reason) && [' ', trashLink('Look in the trash', { vhost, queue: name })],
  ];
  const label = 'Discarded messages';
  return (
    discarded.length > 0 &&
    section(label, [
      table({
        label,
        rows: discarded,
        key: (d) => d.reason,
        columns: [
          { label: 'Reason', cell: (d) => [reasonLabel(d.reason), onPhone(meaning(d))] },
          { label: 'Meaning', optional: true, cell: meaning },
          { label: 'Messages', numeric: true, cell: (d) => count(d.messages) },
          { label: 'First', numeric: true, optional: true, cell: (d) => ago(d.first) },
          { label: 'Last', numeric: true, cell: (d) => ago(d.last) },
        ],
      }),
      h('small', { class: 'muted' }, COUNTED_SINCE),
    ])
  );
}

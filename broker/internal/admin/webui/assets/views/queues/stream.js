// The cards of a stream's page.

/** @import { Queue, Stream } from './types.js' */
import { bytes, count, dateTime, duration, plural, rate } from '../../lib/format.js';
import { facts, section, tiles } from '../../ui/layout.js';

/**
 * @param {Queue} queue
 * @param {Stream} stream
 */
export function streamTotals(queue, stream) {
  const stats = queue.message_stats;
  return tiles([
    { label: 'Retained', value: count(queue.messages), note: bytes(stream.stored_bytes) },
    {
      label: 'Cursors',
      value: count(stream.cursors),
      note: stream.cursors > 0 && `Largest lag: ${count(stream.max_cursor_lag)}`,
    },
    { label: 'Consumers', value: count(queue.consumers) },
    { label: 'Published', value: rate(stats?.publish_details?.rate ?? 0) },
    { label: 'Delivered', value: rate(stats?.deliver_get_details?.rate ?? 0) },
    { label: 'Acked', value: rate(stats?.ack_details?.rate ?? 0) },
  ]);
}

/** @param {Stream} stream */
function retention({ max_age_ms: age, max_bytes: size }) {
  const limits = [age !== null && duration(age), size !== null && bytes(size)].filter(Boolean);
  return limits.length > 0 ? `At most ${limits.join(' and ')}` : 'No limit';
}

/**
 * @param {Queue} queue
 * @param {Stream} stream
 */
export function streamContents(queue, stream) {
  const { first_offset: first, next_offset: next, missed } = stream;
  return section(
    'Contents',
    facts([
      ['Retention', retention(stream)],
      ['Offsets', first < next ? `${first} to ${next - 1}` : 'None'],
      ['Next offset', String(next)],
      ['Oldest arrived', stream.first_timestamp !== null && dateTime(stream.first_timestamp)],
      ['Newest arrived', stream.last_timestamp !== null && dateTime(stream.last_timestamp)],
      ['Size', bytes(stream.stored_bytes)],
      ['Missed by consumers', missed > 0 && `${plural(missed, 'message')} under this leader`],
      ['Memory', bytes(queue.memory)],
      ['Replicas online', `${queue.online.length} of ${queue.members.length}`],
    ]),
  );
}

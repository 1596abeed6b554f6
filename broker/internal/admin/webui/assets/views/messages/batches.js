// Runs a move, or its dry run, as a series of bounded requests.

/** @import { MoveRequest, Tally } from './types.js' */
import { post } from '../../lib/api.js';
import { path } from '../../lib/url.js';

/** @type {Tally} */
export const NOTHING_MOVED = { matched: 0, moved: 0, held: 0, kept: 0, next: 0, upto: 0 };

/**
 * Reports whether messages stayed because a destination is full.
 * @param {{reason?: string}} tally
 */
export function isFull({ reason = '' }) {
  return reason.startsWith('QUEUE_FULL');
}

/**
 * Yields the totals after each batch. A caller that leaves its loop sends no further batch. The
 * batch in flight is never aborted, since its count would be lost.
 * @param {string} vhost
 * @param {string} queue
 * @param {MoveRequest} request
 * @returns {AsyncGenerator<Tally>}
 */
export async function* batches(vhost, queue, request) {
  let total = { ...NOTHING_MOVED, next: request.next, upto: request.upto };
  do {
    /** @type {Tally} */
    const batch = await post(path`api/queues/${vhost}/${queue}/move`, {
      ...request,
      limit: request.limit && request.limit - total.moved,
      next: total.next,
      upto: total.upto,
    });
    total = {
      ...batch,
      matched: total.matched + batch.matched,
      moved: total.moved + batch.moved,
      held: total.held + batch.held,
      kept: total.kept + batch.kept,
      reason: isFull(batch) ? batch.reason : (total.reason ?? batch.reason),
    };
    yield total;
  } while (total.next !== 0);
}

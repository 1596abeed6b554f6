// Runs a restore as a series of bounded requests.

/** @import { Batch, Entry } from './types.js' */
import { ApiError, RETRY_MS, get, isTemporary, post } from '../../lib/api.js';
import { entryPath } from './links.js';

/** How many batches may fail without progress, although the entry can be read. */
const MAX_FAILED_BATCHES = 5;

/**
 * @typedef {object} Progress
 * @property {Entry} entry as it was last read
 * @property {number} wanted
 * @property {number} restored by this restore
 * @property {number} others restored by other restores meanwhile
 * @property {number} guessed the part of restored that no response has confirmed
 * @property {string} [reason] why the queue refused a message
 * @property {unknown} [error] the last failure, unless a batch has succeeded since
 * @property {boolean} [uncertain] a failed batch may have restored more
 * @property {'entry' | 'queue'} [missing]
 * @property {boolean} [stopped]
 */

/** @param {unknown} error */
const isNotFound = (error) => error instanceof ApiError && error.status === 404;

/**
 * Restores messages, and continues after a change of leader. It counts its own batches, and uses
 * the entry's total for those whose responses were lost.
 * @param {Entry} entry as it is now
 * @param {{to: string, limit?: number}} request
 * @param {AbortSignal} signal stops it after the current batch
 * @param {(progress: Progress) => void} onProgress
 */
export async function restore(entry, { to, limit = Infinity }, signal, onProgress) {
  /** @type {Progress} */
  const progress = {
    entry,
    wanted: Math.min(entry.messages, limit),
    restored: 0,
    others: 0,
    guessed: 0,
  };
  let [next, upto, failures] = [1, 0, 0];

  /** A batch since the last response has failed, and may have restored messages. */
  let unanswered = false;

  /**
   * @param {Entry} now
   * @param {number} answered the count of the batch that returned the entry
   */
  const record = (now, answered) => {
    const rest = Math.max(now.restored - progress.entry.restored - answered, 0);
    const guessed = unanswered ? rest : 0;
    if (answered + guessed > 0) failures = 0;
    progress.restored += answered + guessed;
    progress.guessed += guessed;
    progress.others += rest - guessed;
    Object.assign(progress, { entry: now, uncertain: false });
  };

  const sendBatch = async () => {
    const body = { to, limit: progress.wanted - progress.restored, next, upto };
    /** @type {Batch} */
    const batch = await post(`${entryPath(entry)}/restore`, body);
    ({ next, upto } = batch);
    Object.assign(progress, { reason: batch.reason ?? progress.reason, error: undefined });
    record(batch.entry, batch.restored);
    unanswered = false;
  };

  /** Reads the entry after a failed batch, and reports whether the restore can go on. */
  const recount = async () => {
    for (; !signal.aborted; onProgress(progress)) {
      if (isTemporary(progress.error)) await new Promise((done) => setTimeout(done, RETRY_MS));
      try {
        record(await get(entryPath(entry), { exact: true }), 0);
        if (isNotFound(progress.error)) progress.missing = 'queue';
        return isTemporary(progress.error) && ++failures < MAX_FAILED_BATCHES;
      } catch (error) {
        progress.error = error;
        if (isNotFound(error)) progress.missing = 'entry';
        if (!isTemporary(error)) break;
      }
    }
    return false;
  };

  while (next !== 0 && progress.restored < progress.wanted && !signal.aborted) {
    onProgress(progress);
    try {
      await sendBatch();
    } catch (error) {
      unanswered = true;
      Object.assign(progress, { error, uncertain: true });
      onProgress(progress);
      if (!(await recount())) break;
    }
  }
  return { ...progress, stopped: signal.aborted };
}

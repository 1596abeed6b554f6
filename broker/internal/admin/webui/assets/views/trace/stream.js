// Reads a trace, and reconnects when it ends.

/** @import { Query } from '../../lib/types.js' */
/** @import { Step } from './types.js' */
import { ApiError, request, retrying } from '../../lib/api.js';
import { parseExact } from '../../lib/json.js';
import { path } from '../../lib/url.js';
import { interruptsAll } from './recording.js';

/** The server sends a heartbeat after 5 s without a line. */
const SILENCE_MS = 15_000;
const MAX_LINE_LENGTH = 16 << 20;

/**
 * Reports each line until signal aborts or an error is permanent. Every lost connection ends with
 * a gap.
 * @param {string} vhost
 * @param {Query} query
 * @param {AbortSignal} signal
 * @param {(step: Step) => void} onStep
 * @param {(error: unknown) => void} onFailure
 */
export async function follow(vhost, query, signal, onStep, onFailure) {
  const connect = async () => {
    const connection = new AbortController();
    const close = () => connection.abort();
    let timer = setTimeout(close, SILENCE_MS);
    /** @type {Step | undefined} */
    let last;
    try {
      const options = { query, slow: true, signal: AbortSignal.any([signal, connection.signal]) };
      for await (const lines of readLines(
        await request('GET', path`api/trace/${vhost}`, options),
      )) {
        signal.throwIfAborted();
        clearTimeout(timer);
        timer = setTimeout(close, SILENCE_MS);
        for (const line of lines) onStep((last = parse(line)));
      }
      throw new ApiError(0, 'The trace was interrupted.');
    } finally {
      clearTimeout(timer);
      close();
      if (last && !interruptsAll(last) && !signal.aborted) {
        onStep({ time: last.time, event: 'gap', reason: 'the connection to the node was lost' });
      }
    }
  };
  await retrying(connect, onFailure, () => !signal.aborted);
}

/**
 * Uses the slower parseExact only if the line may hold an integer beyond 2^53.
 * @type {(line: string) => Step}
 */
const parse = (line) => (/[:,[-]\d{16}/.test(line) ? parseExact(line) : JSON.parse(line));

/**
 * Yields batches of whole lines until the response ends or fails.
 * @param {Response} response
 */
async function* readLines(response) {
  const reader = response.body?.getReader();
  const decoder = new TextDecoder();
  for (let rest = ''; rest.length < MAX_LINE_LENGTH;) {
    const chunk = await reader?.read().catch(() => undefined);
    if (!chunk || chunk.done) return;
    const lines = (rest + decoder.decode(chunk.value, { stream: true })).split('\n');
    rest = lines.pop() ?? '';
    yield lines;
  }
}

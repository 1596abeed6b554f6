// What the page keeps of a trace. It keeps the first messages, not the latest, so that rows stay in
// place under a flood and each message is followed to its end.

/** @import { Lane, Phase, Step, Traced } from './types.js' */

export const MAX_MESSAGES = 100;
/** Further messages that are kept from their first failure on. */
export const MAX_FAILED = 50;
const MAX_STEPS = 100;
/** Of gaps, and again of steps without a message. */
const MAX_NOTES = 5;
/** In characters. The server limits the body. */
const MAX_PROPERTIES_LENGTH = 16 << 10;
const MAX_TEXT_LENGTH = 300;
const MAX_DESTINATIONS = 8;

const FAILURES = ['unroutable', 'refused', 'rejected', 'expired', 'dropped', 'dead-lettered'];

/** @param {Step} step */
export const isFailure = (step) => FAILURES.includes(step.event);

/**
 * Reports whether any message may have had steps during a gap. A gap that names a queue or an
 * exchange, but no message, is about messages that the trace does not follow.
 * @param {Step} step
 */
export const interruptsAll = ({ event, message, queue, exchange }) =>
  event === 'gap' && !message && !queue && !exchange;

export class Recording {
  /** @type {Map<string, Traced>} */
  messages = new Map();
  /** @type {Set<Traced>} the messages that have changed since they were drawn */
  changed = new Set();
  /** @type {Map<string, Step>} the latest gaps and steps without a message; equal ones are summed */
  notes = new Map();
  /** @type {Map<string, number>} the number of discarded steps by event */
  discarded = new Map();

  /** @param {Step} step */
  add(step) {
    if (step.event === 'gap') this.#interrupt(step);
    if (step.event === 'gap' || !step.message) return this.#note(clip(step));
    let message = this.messages.get(step.message);
    if (!message) {
      const { size } = this.messages;
      if (size >= MAX_MESSAGES + (isFailure(step) ? MAX_FAILED : 0)) return this.#discard(step);
      message = { first: clip(step), steps: [], partial: size >= MAX_MESSAGES && !step.content };
      this.messages.set(step.message, message);
    }
    if (step.content && !message.content) {
      const { properties = {}, ...body } = step.content;
      message.propertiesDiscarded =
        'properties_bytes' in body || JSON.stringify(properties).length > MAX_PROPERTIES_LENGTH;
      message.content = message.propertiesDiscarded ? body : step.content;
    }
    return this.#append(message, step);
  }

  /** @param {Step} gap */
  #interrupt(gap) {
    for (const [label, message] of this.messages) {
      const affected = interruptsAll(gap) ? expectsSteps(message) : gap.message === label;
      if (affected) this.#append(message, gap);
    }
  }

  /** Returns the last step of each copy that is known to be queued, delayed or unacknowledged. */
  waiting() {
    return [...this.messages.values()]
      .flatMap(({ steps }) => lanesOf(steps).flatMap(({ marks }) => marks.slice(-1)))
      .filter(({ step, phase }) => phase && phase !== 'unknown' && !step.untracked)
      .map(({ step }) => step);
  }

  /**
   * @param {Traced} message
   * @param {Step} step
   */
  #append(message, step) {
    if (message.steps.push(clip(step)) > MAX_STEPS) {
      this.#discard(message.steps.splice(0, 1)[0]);
      message.partial = true;
    }
    this.changed.add(message);
  }

  /** @param {Step} step */
  #note(step) {
    const key = JSON.stringify([step.event, step.queue, step.to, step.reason, step.client]);
    const added = step.event === 'gap' ? 1 : (step.count ?? 1);
    this.notes.set(key, { ...step, count: (this.notes.get(key)?.count ?? 0) + added });
    const alike = [...this.notes].filter(
      ([, { event }]) => (event === 'gap') === (step.event === 'gap'),
    );
    if (alike.length <= MAX_NOTES) return;
    const [[oldest, note]] = alike;
    this.notes.delete(oldest);
    this.#discard(note);
  }

  /** @param {Step} step */
  #discard({ event, count = 1 }) {
    this.discarded.set(event, (this.discarded.get(event) ?? 0) + count);
  }
}

/**
 * Returns a copy of bounded size, without the content.
 * @param {Step} step
 * @returns {Step}
 */
function clip(step) {
  /** @type {(key: string, value: unknown) => unknown} */
  const shorten = (key, value) => {
    if (typeof value === 'string' && value.length > MAX_TEXT_LENGTH) {
      return `${value.slice(0, MAX_TEXT_LENGTH)}…`;
    }
    if (Array.isArray(value) && value.length > MAX_DESTINATIONS) {
      return [...value.slice(0, MAX_DESTINATIONS), `and ${value.length - MAX_DESTINATIONS} more`];
    }
    return key === 'content' ? undefined : value;
  };
  return JSON.parse(JSON.stringify(step, shorten));
}

/** @param {Traced} message */
function expectsSteps({ steps }) {
  const { event, to } = steps[steps.length - 1];
  if (event === 'gap') return false;
  if (to || event === 'published') return true;
  return lanesOf(steps).some(({ marks }) => marks.some(({ phase, until }) => phase && !until));
}

/**
 * @param {Step} step
 * @returns {Phase | undefined}
 */
function phaseAfter({ event, queue, to, untracked }) {
  if (event === 'delayed') return 'delay';
  if (event === 'delivered') return untracked ? undefined : 'delivery';
  const waits =
    event === 'stored' || event === 'requeued' || (event === 'released' && queue && !to);
  return waits ? 'waiting' : undefined;
}

/**
 * Groups steps by their queue or exchange. A gap is reported some time after the loss, so a bar
 * that it interrupts is unknown from its start.
 * @param {Step[]} steps
 */
export function lanesOf(steps) {
  /** @type {Map<string, Lane>} */
  const lanes = new Map();
  for (const step of steps) {
    if (step.event === 'gap') {
      for (const { marks } of lanes.values()) {
        const last = marks[marks.length - 1];
        if (last.phase) last.phase = 'unknown';
      }
      continue;
    }
    const [name, isQueue] = [step.queue ?? step.exchange ?? '', step.queue !== undefined];
    const lane = lanes.get(`${isQueue} ${name}`) ?? { name, isQueue, marks: [] };
    lanes.set(`${isQueue} ${name}`, lane);
    const last = lane.marks.at(-1);
    if (last) last.until = step;
    lane.marks.push({ step, phase: phaseAfter(step) });
  }
  return [...lanes.values()];
}

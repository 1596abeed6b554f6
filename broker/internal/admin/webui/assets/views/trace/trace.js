// The Trace tab of a queue or an exchange.

/** @import { Page, View } from '../../lib/page.js' */
/** @import { Query } from '../../lib/types.js' */
/** @import { Step, Traced } from './types.js' */
import { get, isTemporary } from '../../lib/api.js';
import { h, replace, update } from '../../lib/dom.js';
import { errorText } from '../../lib/format.js';
import { rightsOn } from '../../lib/session.js';
import { path } from '../../lib/url.js';
import { numberField, textField } from '../../ui/fields.js';
import { notice } from '../../ui/layout.js';
import { emptyState } from '../../ui/states.js';
import { exchangeHeading } from '../exchanges/heading.js';
import { filterField } from '../messages/filter.js';
import { visible } from '../messages/visible.js';
import { queueHeading } from '../queues/heading.js';
import { Recording } from './recording.js';
import { messageRow, remarks, stillWaiting } from './rows.js';
import { follow } from './stream.js';

const DURATION_MINUTES = 10;
const MAX_BODY_BYTES = 4096;
const DRAW_INTERVAL_MS = 200;
/** Rows that are not drawn within this time wait for the next interval. */
const DRAW_BUDGET_MS = 25;

/** @type {View} */
export default async function traceView(page) {
  const [vhost, name] = page.params;
  const kind = /^#\/?queues/.test(location.hash) ? 'queue' : 'exchange';
  const query = { columns: 'type', disable_stats: true };
  /** @type {[{type: string}, {read: boolean}]} */
  const [{ type }, { read }] = await Promise.all([
    get(path`api/${kind}s/${vhost}/${name}`, { query, signal: page.signal }),
    rightsOn(`${kind}s`, vhost, name),
  ]);
  const advice = 'Start a trace to see each step of the matching messages as it happens.';
  const output = h('div', { class: 'stack trace' }, emptyState('No trace is running', advice));
  return [
    kind === 'queue' ? queueHeading(type, vhost, name) : exchangeHeading(vhost, name, 'Trace'),
    !read &&
      notice(
        'warning',
        `You lack the read permission on this ${kind}, so a trace omits its steps.`,
      ),
    traceForm(page, { [kind]: name }, output),
    output,
  ];
}

/**
 * @param {Page} page
 * @param {Query} source the queue or the exchange
 * @param {HTMLElement} output
 */
function traceForm(page, source, output) {
  const [vhost] = page.params;
  /** @param {string} name */
  const param = (name) => page.query.get(name) ?? '';
  const match = filterField(
    { key: param('key'), headers: page.query.getAll('header') },
    { withBody: false },
  );
  const messageId = textField('Message ID', { value: param('message_id'), placeholder: 'Any' });
  const correlationId = textField('Correlation ID', {
    value: param('correlation_id'),
    placeholder: 'Any',
  });
  const traceId = textField('Trace ID', {
    value: param('trace_id'),
    placeholder: 'Any, or 32 hex digits',
  });
  const body = numberField('Body bytes', {
    value: parseInt(param('body')) || undefined,
    min: 0,
    max: MAX_BODY_BYTES,
    placeholder: `0 to ${MAX_BODY_BYTES}`,
  });
  const filter = () => ({
    key: match.value().key,
    header: match.value().headers,
    message_id: messageId.value(),
    correlation_id: correlationId.value(),
    trace_id: traceId.value().trim(),
    body: body.value(),
  });
  const inputs = h(
    'fieldset',
    { class: 'field trace-filter' },
    match.element,
    h(
      'div',
      { class: 'form-row' },
      messageId.element,
      correlationId.element,
      traceId.element,
      body.element,
    ),
  );
  const toggle = h('button', { type: 'submit', class: 'primary' }, 'Start trace');
  const command = h('code', { class: 'muted', title: 'The same trace on the command line' });
  const oninput = () =>
    update(
      command,
      visible(commandLine({ vhost: vhost !== '/' && vhost, ...source, ...filter() })),
    );
  oninput();

  /** @type {AbortController | undefined} */
  let running;
  /** @param {AbortController} [trace] */
  const setRunning = (trace) => {
    running = trace;
    inputs.disabled = Boolean(trace);
    update(toggle, trace ? 'Stop trace' : 'Start trace');
  };
  /** @param {SubmitEvent} event */
  const onsubmit = (event) => {
    event.preventDefault();
    if (running) return running.abort();
    const trace = new AbortController();
    trace.signal.addEventListener('abort', () => setRunning());
    toggle.focus();
    setRunning(trace);
    page.setQuery(filter());
    return replace(output, run(vhost, { ...source, ...filter() }, trace));
  };
  page.signal.addEventListener('abort', () => running?.abort());
  addEventListener('pagehide', () => running?.abort(), { signal: page.signal });
  return h(
    'form',
    { class: 'card stack', 'aria-label': 'Messages to trace', onsubmit, oninput },
    inputs,
    h('div', { class: 'actions' }, toggle, command),
  );
}

/**
 * Returns the equivalent command, quoted for a POSIX shell.
 * @param {Query} query
 */
function commandLine(query) {
  /** @type {(name: string, value: string) => string} */
  const flag = (name, value) => {
    const quoted = /^\w[\w./:=-]*$/.test(value) ? value : `'${value.replaceAll("'", "'\\''")}'`;
    return `--${name.replace('_', '-')}${value.startsWith('-') ? '=' : ' '}${quoted}`;
  };
  const flags = Object.entries(query).flatMap(([name, values]) =>
    [values].flat().flatMap((value) => (value ? flag(name, String(value)) : [])),
  );
  return `warren trace ${flags.join(' ')}`;
}

/**
 * Starts a trace, and returns the elements that show it.
 * @param {string} vhost
 * @param {Query} query
 * @param {AbortController} trace stops it, and is aborted when it ends by itself
 */
function run(vhost, query, trace) {
  const recording = new Recording();
  const top = h('div', { class: 'stack tight' }, notice('neutral', 'Connecting…'));
  const list = h('div', { class: 'stack tight' });
  /** @type {Map<Traced, HTMLElement>} */
  const rows = new Map();
  /** @type {unknown} */
  let failure;
  let expired = false;
  let drawTimer = 0;

  const status = () => {
    const empty = recording.messages.size + recording.notes.size === 0;
    if (failure && !isTemporary(failure)) {
      const text = errorText(failure);
      return notice(
        'danger',
        text === 'Not Found' ? 'The leader runs a release that cannot trace.' : text,
      );
    }
    if (trace.signal.aborted) {
      const title = expired ? `Stopped after ${DURATION_MINUTES} minutes. ` : 'Stopped. ';
      return notice('neutral', h('strong', {}, title), 'Later steps are not shown.');
    }
    if (failure) return notice('warning', h('strong', {}, 'Reconnecting. '), errorText(failure));
    return notice(
      'good',
      h('strong', {}, 'Listening. '),
      empty && 'No message has matched yet. ',
      `The trace stops after ${DURATION_MINUTES} minutes, or when you leave this page.`,
    );
  };
  /** @param {Traced} message */
  const drawRow = (message) => {
    const row = rows.get(message) ?? list.appendChild(h('article', { class: 'card stack tight' }));
    rows.set(message, row);
    recording.changed.delete(message);
    update(
      row,
      messageRow(message, row.matches(':has(> [open])'), () => drawRow(message)),
    );
  };
  const draw = () => {
    drawTimer = 0;
    if (!list.isConnected) return;
    update(top, status(), trace.signal.aborted && stillWaiting(recording), remarks(recording));
    const deadline = performance.now() + DRAW_BUDGET_MS;
    for (const message of recording.changed) {
      drawRow(message);
      if (performance.now() > deadline) break;
    }
    if (recording.changed.size > 0) drawSoon();
  };
  const drawSoon = () => {
    drawTimer ||= setTimeout(draw, DRAW_INTERVAL_MS);
  };

  /** @param {Step} step */
  const onStep = (step) => {
    if (step.event === 'start') failure = undefined;
    else if (step.event !== 'heartbeat') recording.add(step);
    drawSoon();
  };
  /** @param {unknown} error */
  const onFailure = (error) => {
    failure = error;
    drawSoon();
  };
  const limit = setTimeout(() => {
    expired = true;
    trace.abort();
  }, DURATION_MINUTES * 60_000);
  trace.signal.addEventListener('abort', () => {
    clearTimeout(limit);
    drawSoon();
  });
  void follow(vhost, query, trace.signal, onStep, onFailure).finally(() => trace.abort());
  return [top, list];
}

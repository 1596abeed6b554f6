// The rows of traced messages, and the notices above them.

/** @import { Child } from '../../lib/types.js' */
/** @import { Recording } from './recording.js' */
/** @import { Content, Lane, Step, Traced } from './types.js' */
import { h } from '../../lib/dom.js';
import { bytes, count, duration, plural } from '../../lib/format.js';
import { badge, grid, onPhone } from '../../ui/layout.js';
import { table } from '../../ui/table.js';
import { headerFacts, part, propertyFacts } from '../messages/detail.js';
import { decodeText, hexDump, isBinary } from '../messages/formats.js';
import { payloadOf } from '../messages/peek.js';
import { PROPERTY_LABELS } from '../messages/properties.js';
import { visible } from '../messages/visible.js';
import { MAX_FAILED, MAX_MESSAGES, isFailure, lanesOf } from './recording.js';
import { clock, legend, timeline } from './timeline.js';

const MAX_WAITING_LISTED = 20;

/** @param {Child} content */
const muted = (content) => h('span', { class: 'muted' }, content);

/** @param {Step} step */
function eventBadge(step) {
  const { event } = step;
  if (isFailure(step)) return badge(`× ${event[0].toUpperCase()}${event.slice(1)}`, 'danger');
  return badge(event, event === 'gap' ? 'warning' : event === 'acknowledged' ? 'good' : 'neutral');
}

/** @type {(step: Step) => Child} */
const place = ({ queue, exchange, to }) => [
  queue ? visible(queue) : exchange && [muted('exchange '), visible(exchange)],
  to && [' → ', visible(to.join(', '))],
];

/** @type {(step: Step) => Child} */
const summary = (step) => [
  eventBadge(step),
  ' ',
  place(step),
  step.reason && [': ', visible(step.reason)],
];

/** @type {(step: Step) => Child} */
const identifiers = ({ message, message_id, correlation_id }) => [
  ` · ${message}`,
  message_id && [' · ID ', visible(message_id)],
  correlation_id && [' · Correlation ID ', visible(correlation_id)],
];

/** @param {Step} step */
function clientOf({ client = {}, consumer }) {
  const rest = [client.user, client.peer, client.protocol, consumer && `consumer ${consumer}`];
  return [
    client.name && h('div', {}, visible(client.name)),
    h('small', { class: 'muted' }, visible(rest.filter(Boolean).join(', '))),
  ];
}

/** @type {(step: Step) => Child} */
const reasonOf = ({ reason, delivery_count: n }) =>
  reason ? visible(reason) : n && `after ${plural(n, 'failed delivery', 'failed deliveries')}`;

/**
 * Returns the latest failure, which a later step would otherwise hide, and the latest step.
 * @param {Step[]} steps
 * @param {Lane[]} lanes
 */
function outcome(steps, lanes) {
  const shown = new Set([steps.findLast(isFailure), steps.findLast((s) => s.event !== 'gap')]);
  const unknown =
    steps.at(-1)?.event === 'gap' || lanes.some(({ marks }) => marks.at(-1)?.phase === 'unknown');
  return [
    [...shown].map((step) => step && h('span', {}, summary(step))),
    unknown && badge('unknown after a gap', 'warning'),
  ];
}

/**
 * @param {Traced} message
 * @param {boolean} open whether to build the details
 * @param {() => void} ontoggle
 */
export function messageRow(message, open, ontoggle) {
  const { first, steps, partial } = message;
  const lanes = lanesOf(steps);
  return [
    h(
      'header',
      {},
      h('h2', {}, first.routing_key ? visible(first.routing_key) : muted('Empty routing key')),
      muted([clock(first), identifiers(steps.findLast((step) => step.correlation_id) ?? first)]),
      h(
        'div',
        { class: 'actions' },
        partial && badge('earlier steps discarded', 'warning'),
        outcome(steps, lanes),
      ),
    ),
    timeline(lanes),
    h(
      'details',
      { ontoggle },
      h('summary', { class: 'muted' }, 'Steps and content'),
      open && h('div', { class: 'stack' }, stepTable(steps), contentOf(message)),
    ),
  ];
}

/** @param {Step[]} rows */
function stepTable(rows) {
  /** @type {(step: Step) => Child} */
  const hidden = (step) => [clock, place, reasonOf, clientOf].map((cell) => onPhone(cell(step)));
  return table({
    label: 'Steps',
    rows,
    columns: [
      { label: 'Time', cell: clock, optional: true },
      { label: 'Step', cell: (step) => [eventBadge(step), hidden(step)] },
      { label: 'Queue', cell: place, optional: true },
      { label: 'Client', cell: clientOf, optional: true },
      { label: 'Elapsed', cell: (step) => duration(step.elapsed_ms), numeric: true },
      { label: 'Reason', cell: reasonOf, optional: true },
    ],
  });
}

/** @param {Traced} message */
function contentOf({ content, propertiesDiscarded }) {
  if (!content) return muted('None of these steps came with the content.');
  const { headers = {}, ...properties } = content.properties ?? {};
  return [
    propertiesDiscarded
      ? muted('The properties and headers were discarded for their size.')
      : grid(
          part('Properties', propertyFacts(properties, PROPERTY_LABELS)),
          part('Headers', headerFacts(Object.entries(headers))),
        ),
    part('Body', bodyOf(content)),
  ];
}

/** @param {Content} content */
function bodyOf({ payload, payload_encoding = 'string', payload_bytes: size }) {
  if (size === 0) return muted('The body is empty.');
  if (!payload) return muted([size && `${bytes(size)}. `, 'The trace does not include the body.']);
  const data = payloadOf({ payload, payload_encoding });
  const truncated = data.length < (size ?? 0);
  const decoded = decodeText(data, truncated);
  const props = { class: 'message-body', tabindex: 0, role: 'group', 'aria-label': 'Body' };
  return [
    h('pre', props, isBinary(decoded) ? hexDump(data) : visible(decoded.text)),
    truncated && muted(`Truncated: showing the first ${bytes(data.length)} of ${bytes(size)}.`),
  ];
}

/** @type {(tone: string, title: string, lines: Child[]) => Child} */
const box = (tone, title, lines) =>
  lines.length > 0 &&
  h(
    'div',
    { class: `notice ${tone}` },
    h('strong', {}, title),
    lines.map((line) => h('div', {}, line)),
  );

/**
 * Lists the page's messages that had not left their queues when the trace ended.
 * @param {Recording} recording
 */
export function stillWaiting(recording) {
  const steps = recording.waiting();
  const lines = steps
    .slice(0, MAX_WAITING_LISTED)
    .map((step) => [muted(clock(step)), ' ', summary(step), muted(identifiers(step))]);
  const more = steps.length - lines.length;
  const title = `Still waiting or unacknowledged: ${count(steps.length)} on this page`;
  return box('info', title, more > 0 ? [...lines, `and ${count(more)} more`] : lines);
}

/**
 * Says what the rows do not show. The figures change too often for a live region.
 * @param {Recording} recording
 */
export function remarks({ notes, discarded, messages }) {
  const gaps = [...notes.values()].filter((step) => step.event === 'gap');
  const older = [...notes.values()].filter((step) => step.event !== 'gap');
  const totals = [...discarded].map(([event, n]) => `${count(n)} ${event}`).join(', ');
  const advice = `It keeps the latest steps of the first ${MAX_MESSAGES} messages, and of ${MAX_FAILED} more that fail. Narrow the filter and start again, or use the command.`;
  return [
    box(
      'warning',
      'Gaps: steps may be missing',
      gaps.map((gap) => [
        muted(clock(gap)),
        ' ',
        visible(gap.reason ?? ''),
        gap.count !== 1 && ` (${count(gap.count)} times)`,
      ]),
    ),
    box(
      'info',
      'Messages from before the trace or a gap',
      older.map((step) => [
        muted(clock(step)),
        ` ${plural(step.count ?? 1, 'message')} `,
        summary(step),
        step.client && [' by ', visible(step.client.name ?? step.client.user ?? '')],
      ]),
    ),
    totals && box('warning', 'This page discarded steps', [totals, advice]),
    messages.size > 0 && legend(),
  ];
}

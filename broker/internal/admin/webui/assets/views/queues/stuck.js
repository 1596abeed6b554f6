// The consumers that keep a queue from draining.

/** @import { Page } from '../../lib/page.js' */
/** @import { Drain, StuckConsumer } from './types.js' */
import { h } from '../../lib/dom.js';
import { duration } from '../../lib/format.js';
import { path } from '../../lib/url.js';
import { button } from '../../ui/layout.js';
import { connectionLink } from '../../ui/links.js';
import { clientLabel } from '../clients/cells.js';
import { closeDialog } from '../clients/close-dialog.js';

/**
 * Returns a line for each stuck consumer. Several reasons may name the same one.
 * @param {Page} page
 * @param {Drain} drain
 */
export function stuckConsumers(page, { reasons }) {
  const all = reasons.flatMap((r) => r.stuck_consumers ?? []);
  const unique = new Map(all.map((c) => [path`${c.connection_name}/${c.consumer_tag}`, c]));
  return [...unique].map(([key, c]) =>
    h('div', { class: 'stuck-consumer', 'data-key': key }, describe(c), closeButton(page, c)),
  );
}

/** @param {StuckConsumer} consumer */
function describe(consumer) {
  const {
    connection_name: name,
    user_provided_name: provided,
    oldest_unacknowledged_ms: age,
  } = consumer;
  return h(
    'p',
    {},
    'Stuck: ',
    h('bdi', {}, connectionLink(name, clientLabel(name, provided))),
    provided && ` at ${clientLabel(name)}`,
    age !== undefined && [' has held a message for ', h('strong', {}, duration(age))],
    h('small', { class: 'muted' }, ' (consumer ', h('bdi', {}, consumer.consumer_tag), ')'),
  );
}

/**
 * @param {Page} page
 * @param {StuckConsumer} consumer
 */
function closeButton(page, { connection_name: name, user, user_provided_name }) {
  if (!user || !(page.is('administrator') || user === page.session.user.name)) return null;
  const close = () => closeDialog({ name, user, user_provided_name }, () => page.refresh());
  return button('Close connection', close, {
    kind: 'danger',
    name: `Close connection ${clientLabel(name, user_provided_name)}`,
  });
}

// The inputs that say where moved messages go.

/** @import { Field } from '../../lib/types.js' */
/** @import { Destination, MoveMode } from './types.js' */
import { h } from '../../lib/dom.js';
import { path } from '../../lib/url.js';
import { checkField, selectField, textField } from '../../ui/fields.js';
import { suggestNames } from '../../ui/names.js';

/**
 * @param {MoveMode} mode
 * @param {string} vhost
 * @returns {Field<Destination>}
 */
export function destinationField(mode, vhost) {
  if (mode === 'redrive') return originField();
  if (mode === 'move') return namedField(vhost);
  const element = h('p', {}, 'Deleted messages are not dead-lettered.');
  return { element, value: () => ({ target: 'nowhere', trash: true }) };
}

/** @returns {Field<Destination>} */
function originField() {
  const target = selectField(
    'Send dead letters back to',
    [
      ['first_queue', 'The queue that first dead-lettered them'],
      ['first_exchange', 'Their original exchange (other queues may get them again)'],
    ],
    { hint: 'They get their original exchange and routing key back, and keep their history.' },
  );
  return { element: target.element, value: () => ({ target: target.value(), restore: true }) };
}

/**
 * @param {string} vhost
 * @returns {Field<Destination>}
 */
function namedField(vhost) {
  const kind = selectField('Move to', [
    ['queue', 'A queue'],
    ['exchange', 'An exchange'],
  ]);
  const queue = textField('Destination queue', {
    suggest: (text) => suggestNames(path`api/queues/${vhost}`, text),
  });
  const restore = checkField('Restore the original exchange and routing key of dead letters');
  const exchange = textField('Destination exchange', {
    suggest: (text) => suggestNames(path`api/exchanges/${vhost}`, text),
  });
  const key = textField('New routing key', {
    hint: 'Replaces the key of every message. If it is blank, they get the empty key.',
  });

  const showChosen = () => {
    const toQueue = kind.value() === 'queue';
    queue.element.hidden = restore.element.hidden = !toQueue;
    exchange.element.hidden = key.element.hidden = toQueue;
    queue.control.required = toQueue;
    exchange.control.required = !toQueue;
  };
  kind.control.addEventListener('change', showChosen);
  showChosen();

  const row = h('div', { class: 'form-row' }, kind.element, queue.element, exchange.element);
  return {
    element: h('div', { class: 'stack tight' }, row, restore.element, key.element),
    value: () =>
      kind.value() === 'queue'
        ? { target: 'queue', to: queue.value(), restore: restore.value() }
        : { target: 'exchange', to: exchange.value(), to_key: key.value() },
  };
}

// The columns that all lists of bindings share.

/** @import { Page } from '../../lib/page.js' */
/** @import { Child, Column } from '../../lib/types.js' */
/** @import { Binding } from './types.js' */
import { h } from '../../lib/dom.js';
import { MISSING } from '../../lib/format.js';
import { badge, button, keyValues } from '../../ui/layout.js';
import { exchangeLink, queueLink } from '../../ui/links.js';
import { unbindDialog } from './dialogs.js';

const IMPLICIT = 'The default exchange routes to every queue by its name.';

/** @param {Binding} b */
export const bindingKey = (b) =>
  JSON.stringify([b.vhost, b.source, b.destination_type, b.destination, b.properties_key]);

/** @type {(title: string, content: Child) => Child} */
const clamped = (title, content) => h('div', { class: 'binding-cell', title }, content);

/** @param {Binding} b */
export const keyCell = ({ routing_key: key }) => key && clamped(key, h('code', {}, key));

/** @type {Column<Binding>} */
export const sourceColumn = {
  label: 'From',
  sort: 'source',
  cell: (b) => clamped(b.source, exchangeLink(b.vhost, b.source)),
};

/** @type {Column<Binding>} */
export const destinationColumn = {
  label: 'To',
  sort: 'destination',
  cell: (b) =>
    clamped(
      b.destination,
      b.destination_type === 'queue'
        ? queueLink(b.vhost, b.destination)
        : [exchangeLink(b.vhost, b.destination), ' ', badge('exchange')],
    ),
};

/**
 * Returns the columns that follow the ends of a binding.
 * @param {Page} page
 * @param {boolean} changeable
 * @param {boolean} [optionalKey] hides the routing key at phone width
 * @returns {Column<Binding>[]}
 */
export function detailColumns(page, changeable, optionalKey) {
  /** @param {Binding} b */
  const action = (b) => {
    if (b.source === '') return badge('implicit', 'neutral', IMPLICIT);
    const name = `Unbind ${b.destination} from ${b.source}`;
    return (
      changeable && button('Unbind', () => unbindDialog(page, b), { kind: 'quiet danger', name })
    );
  };
  return [
    {
      label: 'Routing key',
      sort: 'routing_key',
      optional: optionalKey,
      cell: (b) => keyCell(b) || MISSING,
    },
    { label: 'Arguments', optional: true, cell: (b) => keyValues(b.arguments) },
    { label: '', cell: (b) => h('div', { class: 'actions' }, action(b)) },
  ];
}

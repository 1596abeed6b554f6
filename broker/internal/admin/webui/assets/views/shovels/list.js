/** @import { Page, View } from '../../lib/page.js' */
/** @import { Column } from '../../lib/types.js' */
/** @import { Shovel, Transfer } from '../admin/types.js' */
/** @import { Side } from './end-field.js' */
/** @import { Parameter } from './edit.js' */
import { del, get } from '../../lib/api.js';
import { h } from '../../lib/dom.js';
import { count } from '../../lib/format.js';
import { path } from '../../lib/url.js';
import { badge, button, heading } from '../../ui/layout.js';
import { exchangeName } from '../../ui/links.js';
import { pagedList } from '../../ui/list.js';
import { actionsColumn, askDialog, openWith, vhostAndName, vhostLink } from '../admin/parts.js';
import { editShovel } from './edit.js';

/** @type {View} */
export default function shovelsView(page) {
  const mayChange = page.is('policymaker');
  /** @type {Column<Shovel>[]} */
  const columns = [
    {
      label: 'Name',
      sort: 'name',
      cell: (s) => [s.name, h('div', { class: 'muted' }, 'in ', vhostLink(s.vhost))],
    },
    { label: 'State', sort: 'state', cell: stateCell },
    { label: 'Source', optional: true, cell: (s) => endCell(s, 'src') },
    { label: 'Destination', optional: true, cell: (s) => endCell(s, 'dest') },
    { label: 'Moved', sort: 'forwarded', numeric: true, optional: true, cell: movedCell },
  ];
  if (mayChange) {
    const actions = actionsColumn(
      (/** @type {Shovel} */ shovel) => `shovel ${shovel.name} in ${shovel.vhost}`,
      [
        ['Edit', (shovel) => openWith(page, loadDefinition(shovel), (p) => editShovel(page, p))],
        ['Restart', (shovel) => interrupt(page, shovel, 'Restart')],
        ['Delete', (shovel) => interrupt(page, shovel, 'Delete')],
      ],
    );
    columns.push({ ...actions, cell: (shovel) => !shovel.read_only && actions.cell(shovel) });
  }
  return [
    heading('Shovels', {
      actions: mayChange && button('Add shovel', () => editShovel(page), { kind: 'primary' }),
    }),
    pagedList(page, {
      noun: 'shovels',
      path: 'api/shovels',
      vhostPath: (vhost) => path`api/shovels/${vhost}`,
      columns,
      key: vhostAndName,
      sort: 'name',
      advice: 'A shovel moves messages between queues, vhosts or brokers.',
    }),
  ];
}

/** @type {(shovel: Shovel) => Promise<Parameter>} */
const loadDefinition = ({ vhost, name }) =>
  get(path`api/parameters/shovel/${vhost}/${name}?hide_passwords=true`, { exact: true });

/** @param {Transfer} transfer */
export const movedCell = ({ forwarded, dropped, pending }) => [
  count(forwarded),
  dropped > 0 && h('div', {}, badge(`${count(dropped)} dropped`, 'warning')),
  pending > 0 && h('div', { class: 'muted' }, `${count(pending)} in flight`),
];

/** @param {Transfer & {state: string}} transfer */
export function stateCell({ state, blocked_status: flow, warning, reason = warning }) {
  const held = state === 'running' && ['flow', 'blocked'].includes(flow);
  const failed = state === 'terminated' || state === 'error';
  const tone = failed ? 'danger' : state === 'running' && !held ? 'good' : 'warning';
  return [badge(held ? flow : state, tone), reason && h('div', {}, h('small', {}, reason))];
}

/**
 * @param {Shovel} shovel
 * @param {Side} side
 */
function endCell(shovel, side) {
  const queue = shovel[`${side}_queue`];
  const exchange = shovel[`${side}_exchange`];
  const key = shovel[`${side}_exchange_key`];
  const uri = shovel[`${side}_uri`];
  if (!uri) return undefined; // the shovel has not started yet
  /** @type {(label: string, name: string) => HTMLElement} */
  const line = (label, name) =>
    h('div', {}, h('span', { class: 'muted' }, label), ' ', h('bdi', {}, name));
  return h(
    'div',
    { class: 'admin-end' },
    queue
      ? line('queue', queue)
      : exchange === undefined
        ? line('original exchange', '')
        : line('exchange', exchangeName(exchange)),
    key && line('key', key),
    h('small', { class: 'muted' }, uri),
  );
}

/**
 * @param {Page} page
 * @param {Shovel} shovel
 * @param {'Restart' | 'Delete'} verb
 */
function interrupt(page, { vhost, name, src_exchange }, verb) {
  const restart = verb === 'Restart';
  askDialog(page, {
    title: `${verb} the shovel ${name} in ${vhost}?`,
    content:
      (restart
        ? 'It reconnects to its source and destination. '
        : 'It stops, and its definition is deleted. ') +
      (src_exchange
        ? 'Messages that it has not moved stay in its queue at the source.'
        : 'Messages that it has not moved stay in the source queue.'),
    submit: verb,
    action: async () => {
      await del(path`api/shovels/vhost/${vhost}/${name}` + (restart ? '/restart' : ''));
      return `${restart ? 'Restarted' : 'Deleted'} the shovel ${name}.`;
    },
  });
}

/** @import { Page, View } from '../../lib/page.js' */
/** @import { Child, Column, JsonObject } from '../../lib/types.js' */
/** @import { FederationLink as Link } from '../admin/types.js' */
/** @import { Parameter } from '../shovels/edit.js' */
import { del, get } from '../../lib/api.js';
import { h } from '../../lib/dom.js';
import { path } from '../../lib/url.js';
import { badge, button, heading, keyValues, section } from '../../ui/layout.js';
import { exchangeLink, queueLink } from '../../ui/links.js';
import { pagedList } from '../../ui/list.js';
import { actionsColumn, askDialog, vhostAndName, vhostLink } from '../admin/parts.js';
import { movedCell, stateCell } from '../shovels/list.js';
import { editUpstream } from './edit.js';

/** @typedef {{vhost: string, name: string}} Named */
/** @typedef {Parameter & {unused?: boolean}} Upstream */
/** @typedef {Named & {value: JsonObject[]}} UpstreamSet */

/** @type {View} */
export default function federationView(page) {
  if (!page.is('policymaker')) return [heading('Federation'), linkList(page)];
  const add = button('Add upstream', () => editUpstream(page), { kind: 'primary' });
  return [
    heading('Federation', { actions: add }),
    linkList(page),
    section('Upstreams', upstreamList(page)),
    section('Upstream sets', setList(page)),
  ];
}

/** @type {(...content: Child[]) => HTMLElement} */
const detail = (...content) => h('div', { class: 'muted' }, content);

/** @param {Link} l */
const describeLink = (l) => `link of ${l.type} ${l[l.type] ?? ''} to ${l.upstream} in ${l.vhost}`;

/** @param {Page} page */
function linkList(page) {
  /** @type {Column<Link>[]} */
  const columns = [
    {
      label: 'Link',
      cell: (l) => [
        (l.type === 'queue' ? queueLink : exchangeLink)(l.vhost, l[l.type] ?? ''),
        detail(`${l.type} in `, vhostLink(l.vhost)),
      ],
    },
    { label: 'State', sort: 'status', cell: (l) => stateCell({ ...l, state: l.status }) },
    {
      label: 'Upstream',
      sort: 'upstream',
      optional: true,
      cell: (l) => [l.upstream, detail(h('bdi', {}, l[`upstream_${l.type}`]), ' at ', l.uri)],
    },
    { label: 'Forwarded', sort: 'forwarded', numeric: true, optional: true, cell: movedCell },
  ];
  if (page.is('policymaker')) {
    const actions = actionsColumn(describeLink, [['Restart', (l) => restart(page, l)]]);
    columns.push({ ...actions, cell: (l) => !l.read_only && actions.cell(l) });
  }
  return pagedList(page, {
    noun: 'links',
    path: 'api/federation-links',
    vhostPath: (vhost) => path`api/federation-links/${vhost}`,
    columns,
    key: (l) => vhostAndName({ vhost: l.vhost, name: l.id }),
    advice: 'A link starts when a policy applies an upstream to an exchange or a queue.',
  });
}

/** @type {(page: Page, link: Link) => void} */
const restart = (page, link) =>
  askDialog(page, {
    title: `Restart the ${describeLink(link)}?`,
    content: 'It reconnects to its upstream. Messages in flight can arrive twice.',
    submit: 'Restart',
    action: async () => {
      await del(path`api/federation-links/vhost/${link.vhost}/${link.id}/${link.node}/restart`);
      return 'Restarted the link.';
    },
  });

/** @param {Page} page */
function upstreamList(page) {
  const hint = 'No policy applies it to an exchange or a queue.';
  /** @param {Upstream} u */
  const definition = (u) => [
    keyValues(u.value),
    u.unused && h('div', {}, badge('unused', 'warning'), ' ', h('small', {}, hint)),
  ];
  return pagedList(page, {
    ...parameters(page, 'upstream', definition, [['Edit', (u) => editUpstream(page, u)]]),
    extend: markUnused,
    advice: 'An upstream is a broker or a vhost that messages come from.',
  });
}

/** @type {(upstreams: Upstream[], signal: AbortSignal) => Promise<Upstream[]>} */
async function markUnused(upstreams, signal) {
  /** @type {Pick<Link, 'vhost' | 'upstream'>[]} */
  const links = await get('api/federation-links', { query: { columns: 'vhost,upstream' }, signal });
  const used = new Set(links.map((l) => vhostAndName({ vhost: l.vhost, name: l.upstream })));
  return upstreams.map((u) => ({ ...u, unused: !used.has(vhostAndName(u)) }));
}

/** @param {Page} page */
function setList(page) {
  /** @param {UpstreamSet} set */
  const members = (set) => set.value.map(keyValues);
  return pagedList(page, {
    ...parameters(page, 'upstream set', members, []),
    advice:
      'The built-in set “all” has every upstream. Add others with warren federation sets set.',
  });
}

/**
 * Returns the options for a list of upstreams or sets.
 * @template {Named} T
 * @param {Page} page
 * @param {'upstream' | 'upstream set'} noun
 * @param {(row: T) => Child} definition
 * @param {[verb: string, run: (row: T) => unknown][]} actions besides Delete
 */
function parameters(page, noun, definition, actions) {
  const kind = noun.replace(' ', '-');
  const list = `api/parameters/federation-${kind}`;
  /** @param {T} row */
  const describe = (row) => `${noun} ${row.name} in ${row.vhost}`;
  /** @param {T} row */
  const remove = (row) =>
    askDialog(page, {
      title: `Delete the ${describe(row)}?`,
      content: 'Its links stop. Messages that they have not taken stay on the upstream.',
      submit: 'Delete',
      action: async () => {
        await del(list + path`/${row.vhost}/${row.name}`);
        return `Deleted the ${noun} ${row.name}.`;
      },
    });
  /** @type {Column<T>[]} */
  const columns = [
    { label: 'Name', sort: 'name', cell: (row) => [row.name, detail('in ', vhostLink(row.vhost))] },
    { label: 'Definition', cell: definition },
    actionsColumn(describe, [...actions, ['Delete', remove]]),
  ];
  return {
    noun: `${noun}s`,
    path: list,
    prefix: `${kind}.`,
    query: { hide_passwords: true },
    exact: true,
    columns,
    key: vhostAndName,
    sort: 'name',
  };
}

// A table that the server searches, sorts and pages. Its state is kept in the URL.

/** @import { Page } from '../lib/page.js' */
/** @import { Child, Column, Paged, Query } from '../lib/types.js' */
import { get } from '../lib/api.js';
import { h, replace } from '../lib/dom.js';
import { count } from '../lib/format.js';
import { vhostNames } from '../lib/session.js';
import { button } from './layout.js';
import { emptyState, noVhostState } from './states.js';
import { table } from './table.js';

const PAGE_SIZE = 50;
const TYPING_PAUSE_MS = 200;

/**
 * @template T
 * @typedef {object} ListOptions
 * @property {string} noun in the plural, such as "queues"
 * @property {string} path the API's list
 * @property {(vhost: string) => string} [vhostPath] the list of one vhost; adds a vhost filter
 * @property {boolean} [everyVhost] see vhostNames
 * @property {[label: string, parameter: string]} [toggle] adds a switch for a flag of the API
 * @property {Column<T>[]} columns
 * @property {(row: T) => string} key
 * @property {string} [sort] the field that sorts the list at first
 * @property {Query} [query] further parameters, such as columns
 * @property {Child} [advice] shown if the list is empty
 * @property {string} [prefix] of the URL's parameters, if a view has several lists
 * @property {(rows: T[], signal: AbortSignal) => Promise<T[]>} [extend] adds data from elsewhere
 * @property {number} [pageSize]
 * @property {boolean} [exact] see the API client's option
 */

/**
 * @template T
 * @param {Page} page
 * @param {ListOptions<T>} options
 */
export function pagedList(page, options) {
  const {
    noun,
    columns,
    key,
    vhostPath,
    toggle,
    exact,
    prefix = '',
    pageSize = PAGE_SIZE,
  } = options;
  /** @param {string} name */
  const param = (name) => page.query.get(prefix + name) ?? '';
  /** @param {Query} changes */
  const change = (changes) => {
    const entries = Object.entries({ page: '', ...changes });
    page.setQuery(Object.fromEntries(entries.map(([name, value]) => [prefix + name, value])));
    page.refresh();
  };
  const order = () => ({
    field: param('sort') || (options.sort ?? ''),
    descending: !!param('desc'),
  });

  const filter =
    vhostPath && vhostFilter(param('vhost'), options.everyVhost, (vhost) => change({ vhost }));

  /**
   * @param {AbortSignal} signal
   * @returns {Promise<Paged<T> | undefined>} undefined if the user has no vhost
   */
  const load = async (signal) => {
    const target = vhostPath && param('vhost') ? vhostPath(param('vhost')) : options.path;
    const query = {
      ...options.query,
      ...(toggle && { [toggle[1]]: !!param(toggle[1]) }),
      page: /^[1-9]\d{0,8}$/.test(param('page')) ? param('page') : 1,
      page_size: pageSize,
      search: param('search'),
      use_regex: !!param('regex'),
      sort: order().field,
      sort_reverse: order().descending,
    };
    /** @type {Paged<T>} */
    let result = await get(target, { query, signal, exact });
    const vhosts = filter?.fill();
    if (result.total_count === 0 && (await vhosts)?.length === 0) return undefined;
    if (result.page > result.page_count) {
      result = await get(target, { query: { ...query, page: result.page_count }, signal, exact });
    }
    return { ...result, items: (await options.extend?.(result.items, signal)) ?? result.items };
  };

  /** @param {Paged<T> | undefined} result */
  const render = (result) => {
    if (!result) return noVhostState();
    if (result.total_count === 0) return emptyState(`No ${noun}`, options.advice);
    if (result.items.length === 0) return emptyState(`No ${noun} match “${param('search')}”`);
    return [
      table({
        label: noun,
        columns,
        rows: result.items,
        key,
        order: order(),
        onSort: ({ field, descending }) => change({ sort: field, desc: descending }),
      }),
      pager(result, noun, (number) => change({ page: number })),
    ];
  };

  const filters = h(
    'div',
    { class: 'toolbar', role: 'search' },
    searchBox(noun, param('search'), (search) => change({ search })),
    checkbox('Regex', !!param('regex'), (regex) => change({ regex })),
    filter?.select,
    toggle && checkbox(toggle[0], !!param(toggle[1]), (on) => change({ [toggle[1]]: on })),
  );
  return h('div', { class: 'list stack' }, filters, page.live(load, render));
}

/**
 * @param {string} noun
 * @param {string} value
 * @param {(text: string) => void} onChange
 */
function searchBox(noun, value, onChange) {
  let timer = 0;
  const label = `Search ${noun}`;
  const input = h('input', { type: 'search', value, placeholder: label, 'aria-label': label });
  input.addEventListener('input', () => {
    clearTimeout(timer);
    timer = setTimeout(() => onChange(input.value), TYPING_PAUSE_MS);
  });
  return input;
}

/**
 * @param {string} label
 * @param {boolean} checked
 * @param {(checked: boolean) => void} onChange
 */
function checkbox(label, checked, onChange) {
  const input = h('input', { type: 'checkbox', checked });
  input.addEventListener('change', () => onChange(input.checked));
  return h('label', { class: 'check' }, input, label);
}

/**
 * Returns the choice of a vhost, and a function that loads the choices unless it has some.
 * @param {string} current
 * @param {boolean | undefined} every
 * @param {(vhost: string) => void} onChange
 */
function vhostFilter(current, every, onChange) {
  /** @param {string} name */
  const option = (name) =>
    h('option', { value: name, selected: name === current }, name || 'All vhosts');
  const select = h(
    'select',
    { 'aria-label': 'Filter by vhost' },
    option(''),
    current && option(current),
  );
  select.addEventListener('change', () => onChange(select.value));
  /** @type {string[] | undefined} */
  let names;
  const fill = async () => {
    if (names?.length) return names;
    names = await vhostNames(every).catch(() => undefined); // the list's next poll tries again
    current = select.value;
    if (names) replace(select, [...new Set(['', ...names, current])].map(option));
    return names;
  };
  return { select, fill };
}

/**
 * @param {Paged<unknown>} result
 * @param {string} noun
 * @param {(page: number) => void} go
 */
function pager({ page, page_count, page_size, items, filtered_count, total_count }, noun, go) {
  const first = (page - 1) * page_size + 1;
  const range = `${count(first)}–${count(first + items.length - 1)} of ${count(filtered_count)}`;
  const all = filtered_count < total_count && ` (${count(total_count)} in all)`;
  return h(
    'nav',
    { class: 'pager', 'aria-label': `Pages of ${noun}` },
    h('span', { class: 'muted' }, range, all),
    page_count > 1 &&
      h(
        'div',
        { class: 'actions' },
        button('First', () => go(1), { disabled: page === 1 }),
        button('Previous', () => go(page - 1), { disabled: page === 1 }),
        button('Next', () => go(page + 1), { disabled: page === page_count }),
        button('Last', () => go(page_count), { disabled: page === page_count }),
      ),
  );
}

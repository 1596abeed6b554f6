// Building blocks of a view.

/** @import { Child, Json, JsonObject, Tone } from '../lib/types.js' */
import { h } from '../lib/dom.js';
import { MISSING, visibleEnds } from '../lib/format.js';
import { asText } from '../lib/json.js';

/**
 * Returns the view's heading. Its title also becomes the title of the browser's tab.
 * @param {string} title
 * @param {{parent?: [label: string, href: string], subtitle?: Child, actions?: Child}} [options]
 */
export function heading(title, { parent, subtitle, actions } = {}) {
  return h(
    'header',
    { class: 'heading' },
    h(
      'div',
      {},
      parent && h('a', { class: 'parent', href: parent[1] }, parent[0]),
      h('h1', {}, visibleEnds(title)),
      subtitle && h('div', { class: 'muted' }, subtitle),
    ),
    actions && h('div', { class: 'actions' }, actions),
  );
}

/**
 * Returns a card with a title.
 * @param {string} title
 * @param {Child} content
 * @param {{actions?: Child}} [options]
 */
export function section(title, content, { actions } = {}) {
  return h(
    'section',
    { class: 'card stack', 'aria-label': title, 'data-key': title },
    h('header', {}, h('h2', {}, title), actions && h('div', { class: 'actions' }, actions)),
    content,
  );
}

/**
 * Places its children side by side as far as they fit.
 * @param {...Child} children
 */
export function grid(...children) {
  return h('div', { class: 'grid' }, children);
}

/**
 * Returns links to the sibling views of one object.
 * @param {[label: string, href: string][]} links
 * @param {string} current the label of this view
 */
export function tabs(links, current) {
  return h(
    'nav',
    { class: 'tabs', 'aria-label': 'Sections' },
    links.map(([label, href]) =>
      h('a', { href, 'aria-current': label === current && 'page' }, label),
    ),
  );
}

/**
 * Returns a list of labelled values, without those that are null, undefined, false or empty.
 * @param {[label: string, value: Child][]} pairs
 */
export function facts(pairs) {
  const shown = pairs.filter(([, value]) => value || value === 0);
  return h(
    'dl',
    { class: 'facts' },
    shown.map(([label, value]) => [h('dt', {}, label), h('dd', {}, value)]),
  );
}

/**
 * Returns a row of large figures.
 * @param {{label: string, value: Child, note?: Child, href?: string}[]} figures
 */
export function tiles(figures) {
  return h(
    'div',
    { class: 'tiles' },
    figures.map(({ label, value, note, href }) =>
      h(
        href ? 'a' : 'div',
        { class: 'card tile', href },
        h('span', { class: 'muted' }, label),
        h('strong', {}, value),
        note && h('small', { class: 'muted' }, note),
      ),
    ),
  );
}

/**
 * Returns a summary of a table's optional columns, which only shows while they are hidden.
 * @param {...Child} content
 */
export const onPhone = (...content) => h('div', { class: 'on-phone' }, content);

/**
 * Tells objects of the same name apart while the vhost column is hidden.
 * @param {string} vhost
 */
export const vhostOnPhone = (vhost) => vhost !== '/' && onPhone('in ', vhost);

/**
 * @param {string} text is shown with a capital first letter
 * @param {Tone} [tone]
 * @param {string} [title] a longer explanation
 */
export function badge(text, tone = 'neutral', title) {
  return h(
    'span',
    { class: `badge ${tone}`, title },
    text.replace(/^./, (c) => c.toUpperCase()),
  );
}

/**
 * @param {Tone} tone
 * @param {...Child} content
 */
export function notice(tone, ...content) {
  return h(
    'div',
    { class: `notice ${tone}`, role: tone === 'danger' ? 'alert' : 'status' },
    content,
  );
}

/**
 * @param {Child} label
 * @param {(event: MouseEvent) => unknown} onclick
 * @param {{kind?: 'primary' | 'danger' | 'quiet' | 'quiet danger', disabled?: boolean, name?: string}} [options]
 *   name replaces the label for screen readers, as in "Delete user alice"
 */
export function button(label, onclick, { kind, disabled, name } = {}) {
  return h('button', { type: 'button', class: kind, disabled, 'aria-label': name, onclick }, label);
}

/**
 * Shows arguments, headers or a policy's definition.
 * @param {JsonObject | null | undefined} table
 */
export function keyValues(table) {
  /** @param {[string, Json]} entry */
  const item = ([key, value]) =>
    h('li', {}, h('bdi', { class: 'muted' }, key), ': ', h('bdi', {}, asText(value)));
  const entries = Object.entries(table ?? {});
  return entries.length === 0 ? MISSING : h('ul', { class: 'key-values' }, entries.map(item));
}

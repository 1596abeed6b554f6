// The frame around every view: the menu, the user and keyboard shortcuts.

/** @import { Session, User } from './lib/types.js' */
import { h } from './lib/dom.js';
import { hasRole } from './lib/session.js';
import { routes } from './routes.js';
import { button } from './ui/layout.js';
import { themeChoice } from './ui/theme.js';

/**
 * @param {Session & {user: User}} session
 * @param {() => void} onLogOut
 */
export function createShell({ user, node_id, version }, onLogOut) {
  const main = h('main', { class: 'stack', tabindex: -1 });
  const { nav, links } = createMenu(user);
  const toggle = button('Menu', () => expand(toggle.ariaExpanded !== 'true'));
  toggle.classList.add('menu-toggle');
  /** @param {boolean} open */
  const expand = (open) => (toggle.ariaExpanded = String(open));

  const sidebar = h(
    'aside',
    { class: 'sidebar' },
    h('div', { class: 'brand' }, h('a', { href: '#/' }, logo(), 'Warren'), toggle),
    nav,
    h(
      'footer',
      { class: 'stack tight' },
      h('div', { class: 'account' }, h('bdi', {}, user.name), button('Log out', onLogOut)),
      themeChoice(),
      h('small', { class: 'muted' }, `Node ${node_id}, version ${version}`),
    ),
  );
  const skip = h('button', { class: 'skip', onclick: () => main.focus() }, 'Skip to content');

  return {
    element: h('div', { class: 'shell' }, skip, sidebar, main),
    main,
    /** @param {string} pattern the current route's */
    select(pattern) {
      expand(false);
      for (const [own, link] of links)
        link.ariaCurrent = own === pattern.split('/')[0] ? 'page' : null;
    },
  };
}

export function logo() {
  return h('img', { src: 'console/icon.svg', alt: '', width: 26, height: 26 });
}

/** @param {User} user */
function createMenu(user) {
  const nav = h('nav', { 'aria-label': 'Main' });
  /** @type {Map<string, HTMLAnchorElement>} */
  const links = new Map();
  let lastGroup = '';
  for (const { pattern, role, menu } of routes) {
    if (!menu || (role && !hasRole(user, role))) continue;
    const [group, label] = menu;
    if (group !== lastGroup) nav.append(h('span', { class: 'muted' }, group));
    lastGroup = group;
    links.set(pattern, nav.appendChild(h('a', { href: `#/${pattern}` }, label)));
  }
  return { nav, links };
}

/**
 * Makes the slash key focus the view's search box.
 * @param {KeyboardEvent} event
 */
export function handleShortcut(event) {
  const typing =
    event.target instanceof Element && event.target.closest('input, textarea, select, dialog');
  if (event.key !== '/' || event.ctrlKey || event.metaKey || typing) return;
  const search = document.querySelector('main input[type=search]');
  if (search instanceof HTMLElement) {
    event.preventDefault();
    search.focus();
  }
}

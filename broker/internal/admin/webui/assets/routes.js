// The URL of each view, and the menu. A view's module is loaded on first use.

/** @import { View } from './lib/page.js' */
/** @import { Role } from './lib/types.js' */

/**
 * @typedef {object} Route
 * @property {string} pattern follows "#/"; each * matches one name
 * @property {() => Promise<{default: View}>} load
 * @property {Role | Role[]} [role] what the user needs beyond the management tag
 * @property {[group: string, label: string]} [menu]
 */

/** @type {Route[]} */
// prettier-ignore
export const routes = [
  { pattern: '', menu: ['', 'Overview'], load: () => import('./views/overview/overview.js') },
  { pattern: 'nodes/*', role: 'monitoring', load: () => import('./views/overview/node.js') },

  { pattern: 'queues', menu: ['Messaging', 'Queues'], load: () => import('./views/queues/list.js') },
  { pattern: 'queues/*/*', load: () => import('./views/queues/queue.js') },
  { pattern: 'queues/*/*/messages', load: () => import('./views/messages/browser.js') },
  { pattern: 'queues/*/*/trace', role: 'monitoring', load: () => import('./views/trace/trace.js') },
  { pattern: 'exchanges', menu: ['Messaging', 'Exchanges'], load: () => import('./views/exchanges/list.js') },
  { pattern: 'exchanges/*/*', load: () => import('./views/exchanges/exchange.js') },
  { pattern: 'exchanges/*/*/trace', role: 'monitoring', load: () => import('./views/trace/trace.js') },
  { pattern: 'bindings', menu: ['Messaging', 'Bindings'], load: () => import('./views/bindings/list.js') },
  { pattern: 'routing', menu: ['Messaging', 'Routing'], load: () => import('./views/routing/routing.js') },
  { pattern: 'trash', role: 'administrator', menu: ['Messaging', 'Trash'], load: () => import('./views/trash/list.js') },
  { pattern: 'trash/*/*', role: 'administrator', load: () => import('./views/trash/entry.js') },

  { pattern: 'connections', menu: ['Clients', 'Connections'], load: () => import('./views/clients/connections.js') },
  { pattern: 'connections/*', load: () => import('./views/clients/connection.js') },
  { pattern: 'channels', menu: ['Clients', 'Channels'], load: () => import('./views/clients/channels.js') },
  { pattern: 'channels/*', load: () => import('./views/clients/channel.js') },
  { pattern: 'consumers', menu: ['Clients', 'Consumers'], load: () => import('./views/clients/consumers.js') },
  { pattern: 'mqtt', menu: ['Clients', 'MQTT'], load: () => import('./views/mqtt/list.js') },

  { pattern: 'users', role: 'administrator', menu: ['Administration', 'Users'], load: () => import('./views/users/list.js') },
  { pattern: 'users/*', role: 'administrator', load: () => import('./views/users/user.js') },
  { pattern: 'vhosts', menu: ['Administration', 'Vhosts'], load: () => import('./views/vhosts/list.js') },
  { pattern: 'vhosts/*', load: () => import('./views/vhosts/vhost.js') },
  { pattern: 'policies', menu: ['Administration', 'Policies'], load: () => import('./views/policies/list.js') },
  { pattern: 'limits', menu: ['Administration', 'Limits'], load: () => import('./views/limits/list.js') },
  { pattern: 'shovels', role: ['policymaker', 'monitoring'], menu: ['Administration', 'Shovels'], load: () => import('./views/shovels/list.js') },
  { pattern: 'federation', role: ['policymaker', 'monitoring'], menu: ['Administration', 'Federation'], load: () => import('./views/federation/list.js') },
  { pattern: 'definitions', role: 'administrator', menu: ['Administration', 'Definitions'], load: () => import('./views/definitions/definitions.js') },
];

/**
 * Returns the route for a URL's fragment without its query, and the names that it holds.
 * @param {string} path such as #/queues/%2F/orders
 * @returns {{route: Route, params: string[]} | undefined}
 */
export function findRoute(path) {
  const segments = path.replace(/^#?\/?|\/$/g, '').split('/');
  for (const route of routes) {
    const parts = route.pattern.split('/');
    const matches = parts.every((part, i) => (part === '*' ? segments[i] : part === segments[i]));
    if (!matches || parts.length !== segments.length) continue;
    try {
      return { route, params: segments.filter((_, i) => parts[i] === '*').map(decodeURIComponent) };
    } catch {
      return undefined; // an invalid escape sequence
    }
  }
  return undefined;
}

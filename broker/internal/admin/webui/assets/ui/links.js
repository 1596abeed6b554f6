// Links to the views of named objects.

import { h } from '../lib/dom.js';
import { visibleEnds } from '../lib/format.js';
import { path, withQuery } from '../lib/url.js';

/**
 * Returns an exchange's name in URLs and on screen, where the default exchange is amq.default.
 * @param {string} name
 */
export const exchangeName = (name) => name || 'amq.default';

/** @type {(href: string, text: string) => HTMLAnchorElement} */
export const link = (href, text) => h('a', { href }, visibleEnds(text));

/** @type {(vhost: string, name: string) => HTMLAnchorElement} */
export const queueLink = (vhost, name) => link(path`#/queues/${vhost}/${name}`, name);

/** @type {(vhost: string, name: string) => HTMLAnchorElement} */
export const exchangeLink = (vhost, name) =>
  link(path`#/exchanges/${vhost}/${exchangeName(name)}`, exchangeName(name));

/** @type {(name: string, text?: string) => HTMLAnchorElement} */
export const connectionLink = (name, text = name) => link(path`#/connections/${name}`, text);

/** @type {(name: string, text?: string) => HTMLAnchorElement} */
export const channelLink = (name, text = name) => link(path`#/channels/${name}`, text);

/**
 * Links to a policy in its list, if there is one.
 * @param {string} vhost
 * @param {string | null} name
 * @param {'' | 'operator.'} [prefix] of that list's URL parameters
 */
export const policyLink = (vhost, name, prefix = '') =>
  name &&
  link(withQuery('#/policies', { [`${prefix}vhost`]: vhost, [`${prefix}search`]: name }), name);

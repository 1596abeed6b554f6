// Links to the views of named objects.

import { h } from '../lib/dom.js';
import { path } from '../lib/url.js';

/**
 * Returns an exchange's name in URLs and on screen, where the default exchange is amq.default.
 * @param {string} name
 */
export const exchangeName = (name) => name || 'amq.default';

/** @type {(href: string, text: string) => HTMLAnchorElement} */
export const link = (href, text) => h('a', { href }, text);

/** @type {(vhost: string, name: string) => HTMLAnchorElement} */
export const queueLink = (vhost, name) => link(path`#/queues/${vhost}/${name}`, name);

/** @type {(vhost: string, name: string) => HTMLAnchorElement} */
export const exchangeLink = (vhost, name) =>
  link(path`#/exchanges/${vhost}/${exchangeName(name)}`, exchangeName(name));

/** @type {(name: string, text?: string) => HTMLAnchorElement} */
export const connectionLink = (name, text = name) => link(path`#/connections/${name}`, text);

/** @type {(name: string, text?: string) => HTMLAnchorElement} */
export const channelLink = (name, text = name) => link(path`#/channels/${name}`, text);

/** @import { Entry } from './types.js' */
import { path, withQuery } from '../../lib/url.js';
import { link } from '../../ui/links.js';

/** @type {(entry: Pick<Entry, 'vhost' | 'id'>) => string} */
export const entryPath = ({ vhost, id }) => path`api/trash/${vhost}/${id}`;

/** @type {(text: string, only?: {vhost: string, queue: string}) => HTMLAnchorElement} */
export const trashLink = (text, only) => link(withQuery('#/trash', only), text);

/** @type {(entry: Pick<Entry, 'source'>) => string} */
export const sourceOf = ({ source = 'queue' }) => (source === 'session' ? 'MQTT session' : source);

/** @type {(entry: Pick<Entry, 'queue'>) => string} only the default exchange has no name */
export const nameOf = ({ queue }) => queue || '(default)';

/** @import { Page } from '../../lib/page.js' */
/** @import { Entry } from './types.js' */
import { path, withQuery } from '../../lib/url.js';
import { link } from '../../ui/links.js';

/** @type {(entry: Pick<Entry, 'vhost' | 'id'>) => string} */
export const entryPath = ({ vhost, id }) => path`api/trash/${vhost}/${id}`;

/** @type {(text: string, only?: {vhost: string, queue: string}) => HTMLAnchorElement} */
export const trashLink = (text, only) => link(withQuery('#/trash', only), text);

/**
 * Returns the sentence that follows a purge or a deletion. The trash may have kept nothing.
 * @param {Page} page
 * @param {{vhost: string, queue: string}} [only]
 */
export const undoHint = (page, only) =>
  page.is('administrator') && [
    ' You may be able to undo this; ',
    trashLink('see the trash', only),
    '.',
  ];

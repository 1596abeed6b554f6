import { get } from '../../lib/api.js';
import { path } from '../../lib/url.js';
import { exchangeName } from '../../ui/links.js';

const MAX_SUGGESTIONS = 20;

/**
 * Returns some names of queues or exchanges that contain text.
 * @param {'queues' | 'exchanges'} kind
 * @param {string} vhost
 * @param {string} text
 */
export async function suggestNames(kind, vhost, text) {
  const query = {
    name: text,
    page: 1,
    page_size: MAX_SUGGESTIONS,
    columns: 'name',
    disable_stats: true,
  };
  /** @type {import('../../lib/types.js').Paged<{name: string}>} */
  const { items } = await get(path`api/${kind}/${vhost}`, { query });
  return items.map((item) => exchangeName(item.name));
}

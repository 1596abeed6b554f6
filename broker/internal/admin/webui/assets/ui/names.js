/** @import { Paged } from '../lib/types.js' */
import { get } from '../lib/api.js';
import { exchangeName } from './links.js';

const QUERY = { page: 1, page_size: 20, columns: 'name', disable_stats: true };

/**
 * Returns some names that contain text, to complete an input.
 * @param {string} list the API's path
 * @param {string} text
 */
export async function suggestNames(list, text) {
  /** @type {Paged<{name: string}>} */
  const { items } = await get(list, { query: { ...QUERY, name: text } });
  return items.map((item) => exchangeName(item.name)); // only the default exchange has no name
}

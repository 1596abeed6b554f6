// Finds objects through lists, which answer without status 404 if the object is missing.

/** @import { Paged, Query } from '../../lib/types.js' */
import { ApiError, get } from '../../lib/api.js';

/**
 * Returns the query for the items that have exactly this text, ignoring case, in a searched field.
 * @param {string} text
 */
export function exactSearch(text) {
  return { search: `^${text.replace(/[\\^$.*+?()[\]{}|]/g, '\\$&')}$`, use_regex: true };
}

/**
 * @template {{name: string}} T
 * @param {string} list
 * @param {string} name
 * @param {{query?: Query, signal?: AbortSignal}} [options]
 * @returns {Promise<T | undefined>}
 */
async function findNamed(list, name, { query, signal } = {}) {
  /** @type {T[]} */
  const items = await get(list, { query: { ...query, ...exactSearch(name) }, signal });
  return items.find((item) => item.name === name);
}

/**
 * Returns the item with a name, and fails with status 404 if the list has none.
 * @template {{name: string}} T
 * @param {string} list
 * @param {string} noun
 * @param {string} name
 * @param {{query?: Query, signal?: AbortSignal}} [options]
 * @returns {Promise<T>}
 */
export async function requireNamed(list, noun, name, options) {
  /** @type {T | undefined} */
  const item = await findNamed(list, name, options);
  if (!item) throw new ApiError(404, `There is no ${noun} “${name}”.`);
  return item;
}

/**
 * Fails if the list has an item with this name, which a PUT would replace.
 * @param {string} list
 * @param {string} noun
 * @param {string} name
 */
export async function refuseExisting(list, noun, name) {
  if (await findNamed(list, name, { query: { columns: 'name' } })) {
    throw new Error(`The ${noun} “${name}” already exists. Edit it, or choose another name.`);
  }
}

/**
 * Returns the number of items in a list.
 * @param {string} list
 * @param {AbortSignal} [signal]
 */
export async function countOf(list, signal) {
  /** @type {Paged<unknown>} */
  const result = await get(list, { query: { page: 1, page_size: 1, columns: 'name' }, signal });
  return result.total_count;
}

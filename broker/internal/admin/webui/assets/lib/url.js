/** @import { Query } from './types.js' */

/**
 * A template tag that escapes each value as one path segment: path`#/queues/${vhost}/${name}`.
 * @param {TemplateStringsArray} parts
 * @param {...(string | number)} names
 */
export function path(parts, ...names) {
  return String.raw({ raw: parts }, ...names.map(encodeURIComponent));
}

/**
 * Appends a query to a path, leaving out values that are empty, null, undefined or false.
 * @param {string} base
 * @param {Query} [query]
 */
export function withQuery(base, query = {}) {
  const search = new URLSearchParams();
  for (const [name, value] of Object.entries(query)) {
    for (const item of [value].flat()) {
      if (item != null && item !== '' && item !== false) search.append(name, String(item));
    }
  }
  return search.size > 0 ? `${base}?${search}` : base;
}

import { h } from '../lib/dom.js';

/** How long the browser has to start reading the file. */
const AVAILABLE_MS = 60_000;

/**
 * Hands a file to the browser's downloads.
 * @param {Blob} file
 * @param {string} name
 */
export function saveFile(file, name) {
  const href = URL.createObjectURL(file);
  h('a', { href, download: name }).click();
  setTimeout(() => URL.revokeObjectURL(href), AVAILABLE_MS);
}

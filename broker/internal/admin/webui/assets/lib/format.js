// Formats figures for display. A missing value is shown as a dash.

/** @typedef {(value: number | null | undefined) => string} Format */

export const MISSING = '–';

const integer = new Intl.NumberFormat('en', { maximumFractionDigits: 0 });
const tenths = new Intl.NumberFormat('en', { maximumFractionDigits: 1 });

/** @param {number} value */
const short = (value) => (Math.abs(value) < 100 ? tenths : integer).format(value);

/** @type {Format} */
export const count = (value) => (value == null ? MISSING : integer.format(value));

/** @type {Format} */
export const rate = (perSecond) => (perSecond == null ? MISSING : `${short(perSecond)}/s`);

/** @type {Format} */
export const bytes = (value) => {
  if (value == null) return MISSING;
  const units = ['B', 'KiB', 'MiB', 'GiB', 'TiB', 'PiB', 'EiB'];
  const power = Math.floor(Math.log2(Math.max(1, Math.abs(value))) / 10);
  return `${short(value / 1024 ** power)} ${units[power]}`;
};

/** @type {Format} */
export const duration = (milliseconds) => {
  if (milliseconds == null) return MISSING;
  /** @type {[number, string][]} */
  const units = [
    [86_400_000, 'd'],
    [3_600_000, 'h'],
    [60_000, 'min'],
    [1000, 's'],
  ];
  const [size, unit] = units.find(([size]) => milliseconds >= size) ?? [1, 'ms'];
  return `${short(milliseconds / size)} ${unit}`;
};

/**
 * Formats a time in the browser's time zone, as 2026-01-31 17:05:09.
 * @param {number | string | null | undefined} when Unix milliseconds, or RFC 3339
 */
export function dateTime(when) {
  if (when == null) return MISSING;
  const date = new Date(when);
  return Number.isNaN(date.getTime()) ? String(when) : date.toLocaleString('sv-SE');
}

/**
 * Returns whole seconds, and at least one, since the browser's clock may differ from the cluster's.
 * @param {number} milliseconds
 */
const roughly = (milliseconds) => duration(Math.max(1, Math.round(milliseconds / 1000)) * 1000);

/** @param {number | string} when Unix milliseconds, or RFC 3339 */
export const ago = (when) => `${roughly(Date.now() - new Date(when).getTime())} ago`;

/** @param {string} when in RFC 3339 */
export const timeLeft = (when) => roughly(Date.parse(when) - Date.now());

/**
 * Returns "1 queue" or "2 queues".
 * @param {number} n
 * @param {string} noun
 * @param {string} [nouns]
 */
export function plural(n, noun, nouns = `${noun}s`) {
  return `${count(n)} ${n === 1 ? noun : nouns}`;
}

/**
 * Returns an error's message, starting with a capital letter.
 * @param {unknown} error
 */
export function errorText(error) {
  const text = error instanceof Error ? error.message : String(error);
  return text.replace(/^[a-z]+ /, (word) => word[0].toUpperCase() + word.slice(1));
}

/**
 * Shows white space at either end of a name, which would otherwise look like another name.
 * @param {string} name
 */
export const visibleEnds = (name) => name.replace(/^\s+|\s+$/g, (s) => '␣'.repeat(s.length));

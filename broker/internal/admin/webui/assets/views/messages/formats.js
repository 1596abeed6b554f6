// Turns the bytes of a body, or of its beginning, into text. Each function takes linear time.

const HEX_ROW_BYTES = 16;
const HEX = Array.from({ length: 256 }, (_, byte) => byte.toString(16).padStart(2, '0'));

/** Deeper JSON stays on one line, or its indentation would grow quadratically. */
const MAX_INDENT_LEVELS = 12;
const JSON_TOKEN =
  /[ \t\r\n]*([{}[\],:]|"[^"\\]*(?:\\.[^"\\]*)*"|-?\d[\d.eE+-]*|true|false|null)/gy;
/** What may follow the last whole token of truncated JSON. */
const JSON_TAIL = /^[ \t\r\n]*(?:"|[-a-z]{0,4}$)/;

/**
 * Decodes UTF-8. Invalid sequences become U+FFFD.
 * @param {Uint8Array} data
 * @param {boolean} truncated drops a character that is cut off at the end
 * @returns {{text: string, valid: boolean}}
 */
export function decodeText(data, truncated) {
  /** @param {boolean} fatal */
  const decode = (fatal) =>
    new TextDecoder('utf-8', { fatal, ignoreBOM: true }).decode(data, { stream: truncated });
  try {
    return { text: decode(true), valid: true };
  } catch {
    return { text: decode(false), valid: false };
  }
}

/** @param {{text: string, valid: boolean}} decoded */
export const isBinary = ({ text, valid }) => !valid || text.includes('\0');

/** @param {Uint8Array} data */
export const hexBytes = (data) => Array.from(data, (byte) => HEX[byte]).join(' ');

/**
 * Returns rows of an offset, 16 bytes in hexadecimal, and the same bytes as ASCII.
 * @param {Uint8Array} data
 */
export function hexDump(data) {
  const rows = [];
  for (let offset = 0; offset < data.length; offset += HEX_ROW_BYTES) {
    const row = data.subarray(offset, offset + HEX_ROW_BYTES);
    const hex = `${hexBytes(row.subarray(0, 8))}  ${hexBytes(row.subarray(8))}`;
    const ascii = String.fromCharCode(...row).replace(/[^ -~]/g, '.');
    rows.push(`${offset.toString(16).padStart(8, '0')}  ${hex.padEnd(48)}  |${ascii}|`);
  }
  return rows.join('\n');
}

/**
 * Indents a JSON object or array. It changes only the white space between tokens, so numbers,
 * escapes, the order of keys and duplicate keys stay as they were published.
 * @param {string} text
 * @param {boolean} truncated accepts a beginning that consists of JSON tokens
 * @returns {string | undefined} undefined if the text is something else
 */
export function indentJSON(text, truncated) {
  const source = text.replace(/^\uFEFF/, '');
  if (!/^\s*[{[]/.test(source) || !(truncated || isJSON(source))) return undefined;
  const parts = [];
  let [depth, end, previous] = [0, 0, ','];
  for (const { 0: match, 1: token } of source.matchAll(JSON_TOKEN)) {
    const [opened, closes] = ['{['.includes(previous), '}]'.includes(token)];
    // Joining two adjacent values would show one that does not exist.
    if (!'{[,:'.includes(previous) && !'}],:'.includes(token)) return undefined;
    const breaks = end > 0 && depth <= MAX_INDENT_LEVELS && (opened !== closes || previous === ',');
    if (closes && --depth < 0) return undefined;
    if (breaks) parts.push(`\n${'  '.repeat(depth)}`);
    parts.push(token === ':' ? ': ' : token);
    if ('{['.includes(token)) depth++;
    [end, previous] = [end + match.length, token];
  }
  const tail = source.slice(end);
  return JSON_TAIL.test(tail) ? parts.join('') + (truncated ? tail : '') : undefined;
}

/** @param {string} text */
function isJSON(text) {
  try {
    JSON.parse(text);
    return true;
  } catch {
    return false;
  }
}

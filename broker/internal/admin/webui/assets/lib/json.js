/** @import { Json, JsonObject } from './types.js' */

/**
 * Parses JSON, and keeps integers beyond 2^53 exact where the browser supports that.
 * @param {string} text
 * @returns {Json}
 */
export function parseExact(text) {
  /** @type {(key: string, value: Json, context?: {source?: string}) => Json} */
  const keepDigits = (_, value, context) => {
    const inexact = typeof value === 'number' && Math.abs(value) > Number.MAX_SAFE_INTEGER;
    return inexact && context?.source && JSON.rawJSON ? JSON.rawJSON(context.source) : value;
  };
  return JSON.parse(text, keepDigits);
}

/**
 * @param {Json | undefined} value
 * @returns {value is JsonObject}
 */
export function isObject(value) {
  return (
    typeof value === 'object' && value !== null && !Array.isArray(value) && !JSON.isRawJSON?.(value)
  );
}

/**
 * Returns a string as it is, and any other value as JSON.
 * @param {Json} value
 */
export function asText(value) {
  return typeof value === 'string' ? value : JSON.stringify(value);
}

// Shows the characters that would otherwise be invisible or reorder the text around them.

/** @import { Child } from '../../lib/types.js' */
import { h } from '../../lib/dom.js';

/** Tabs, line feeds, and the selectors and joiners within an emoji are displayed as usual. */
const HIDDEN =
  /(?![\t\n]|(?<=[\p{Extended_Pictographic}\p{Emoji_Modifier}]\uFE0F?)(?:\u200D|\uFE0F))[\p{Cc}\p{Cf}\p{Zl}\p{Zp}\p{Default_Ignorable_Code_Point}]/gu;

/** Bounds the elements for one text. Further escapes are not highlighted. */
const MAX_HIGHLIGHTS = 200;

/** @param {string} character */
function escape(character) {
  const code = character.codePointAt(0) ?? 0;
  const hex = code.toString(16).toUpperCase();
  if (character === '\r') return '\\r';
  return code < 0x100 ? `\\x${hex.padStart(2, '0')}` : `\\u{${hex}}`;
}

/**
 * Returns the text with each control, direction or zero-width character as a highlighted escape.
 * @param {string} text
 */
export function visible(text) {
  /** @type {Child[]} */
  const parts = [];
  let done = 0;
  for (const { 0: character, index } of text.matchAll(HIDDEN)) {
    if (parts.length >= 2 * MAX_HIGHLIGHTS) break;
    parts.push(text.slice(done, index), h('mark', {}, escape(character)));
    done = index + character.length;
  }
  return h(
    'bdi',
    { class: 'verbatim', dir: 'ltr' },
    parts,
    text.slice(done).replace(HIDDEN, escape),
  );
}

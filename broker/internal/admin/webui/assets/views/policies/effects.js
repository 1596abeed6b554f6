// What the last change of a policy did to queues and exchanges.

/** @import { Json } from '../../lib/types.js' */
import { request } from '../../lib/api.js';
import { h, update } from '../../lib/dom.js';
import { notice } from '../../ui/layout.js';

const area = h('div', { class: 'live-status' });

/** Returns the element that shows the effects, without those of an earlier visit. */
export function effectsArea() {
  update(area);
  return area;
}

/**
 * Sets or deletes a policy, and shows the warnings of the response until the next change.
 * @param {'PUT' | 'DELETE'} method
 * @param {string} target
 * @param {Json} [body]
 */
export async function changePolicy(method, target, body) {
  const response = await request(method, target, { body });
  const header = response.headers.get('Warning') ?? '';
  const quoted = header.matchAll(/299 warren "((?:[^"\\]|\\.)*)"/g);
  const items = [...quoted].map(([, text]) => h('li', {}, unescapeGo(text ?? '')));
  const title = h('strong', {}, 'The change was applied, with these effects:');
  update(area, items.length > 0 && notice('warning', title, h('ul', {}, items)));
  if (items.length > 0) area.scrollIntoView({ block: 'nearest' });
}

/**
 * Decodes the escapes of a Go string. Those of invisible characters stay as they are.
 * @param {string} text
 */
function unescapeGo(text) {
  return text.replace(/\\(["\\]|u[0-9a-f]{4}|U[0-9a-f]{8})/g, (escape, code) => {
    if (code.length === 1) return code;
    const character = String.fromCodePoint(parseInt(code.slice(1), 16));
    return /\p{C}/u.test(character) ? escape : character;
  });
}

/** @import { Child, Tone } from '../lib/types.js' */
import { h } from '../lib/dom.js';

const SHOWN_MS = 6000;
const MAX_SHOWN = 3;

const area = h('div', { class: 'toasts', role: 'status' });
document.body.append(area);

/**
 * Shows the outcome of an action for a few seconds.
 * @param {Child} content
 * @param {Tone} [tone]
 */
export function toast(content, tone = 'good') {
  const item = h('div', { class: `notice ${tone}` }, content);
  area.append(item);
  if (area.childElementCount > MAX_SHOWN) area.firstElementChild?.remove();
  setTimeout(() => item.remove(), SHOWN_MS);
}

// Builds and updates elements. Strings always become text nodes or attribute values, never markup.

/** @import { Child, Handler, Props } from './types.js' */

/** @type {WeakMap<EventTarget, Map<string, Handler>>} */
const handlers = new WeakMap();

/**
 * Returns a new HTML element.
 * @template {keyof HTMLElementTagNameMap} K
 * @param {K} tag
 * @param {Props} [props]
 * @param {...Child} children
 * @returns {HTMLElementTagNameMap[K]}
 */
export function h(tag, props = {}, ...children) {
  return fill(document.createElement(tag), props, children);
}

/**
 * Returns a new SVG element.
 * @template {keyof SVGElementTagNameMap} K
 * @param {K} tag
 * @param {Props} [props]
 * @param {...Child} children
 * @returns {SVGElementTagNameMap[K]}
 */
export function svg(tag, props = {}, ...children) {
  return fill(document.createElementNS('http://www.w3.org/2000/svg', tag), props, children);
}

/**
 * @template {Element} E
 * @param {E} element
 * @param {Props} props
 * @param {Child[]} children
 */
function fill(element, props, children) {
  /** @type {Map<string, Handler>} */
  const own = new Map();
  for (const [name, value] of Object.entries(props)) {
    if (typeof value === 'function') own.set(name.slice('on'.length), value);
    else if (value != null && value !== false) {
      element.setAttribute(name, value === true ? '' : String(value));
    }
  }
  setHandlers(element, own);
  for (const node of nodes(children)) element.append(node);
  return element;
}

/**
 * @param {Element} element
 * @param {Map<string, Handler>} own
 */
function setHandlers(element, own) {
  handlers.set(element, own);
  for (const type of own.keys()) element.addEventListener(type, dispatch);
}

/**
 * @this {EventTarget}
 * @param {Event} event
 */
function dispatch(event) {
  handlers.get(this)?.get(event.type)?.(/** @type {never} */ (event));
}

/**
 * @param {Child} child
 * @returns {Node[]}
 */
function nodes(child) {
  if (child == null || child === false || child === '') return [];
  if (child instanceof Node) return [child];
  if (typeof child === 'object') return child.flatMap(nodes);
  return [document.createTextNode(String(child))];
}

/**
 * Is like replaceChildren, but takes a list of any length.
 * @param {Element} parent
 * @param {Child} children
 */
export function replace(parent, children) {
  parent.replaceChildren();
  for (const node of nodes(children)) parent.append(node);
}

/**
 * Makes parent show children. It changes existing elements instead of replacing them, so focus,
 * selection, scroll positions and open details survive. Siblings are matched by data-key, or else
 * by position. Since a new element may be discarded, its handlers must use event.currentTarget.
 * @param {Element} parent
 * @param {...Child} children
 */
export function update(parent, ...children) {
  const focused = document.activeElement;
  const wanted = nodes(children);
  const reusable = new Map(identify([...parent.childNodes]));
  const kept = identify(wanted).map(([id, node]) => {
    const old = reusable.get(id);
    reusable.delete(id);
    return old ? patch(old, node) : node;
  });
  const keep = new Set(kept);
  for (const node of [...parent.childNodes]) if (!keep.has(node)) node.remove();

  /** @type {Node | null} */
  let next = parent.firstChild;
  for (const node of kept) {
    if (node === next) next = node.nextSibling;
    else parent.insertBefore(node, next);
  }
  // Moving an element takes its focus away. The focus of a removed one goes to its region.
  if (focused !== document.activeElement && focused instanceof HTMLElement) {
    const heir = focused.isConnected ? focused : parent.closest('.live, dialog, main');
    if (heir instanceof HTMLElement) heir.focus({ preventScroll: true });
  }
}

/**
 * Pairs each node with an ID made of its tag and its key or its position among its kind.
 * @param {Node[]} siblings
 * @returns {[string, Node][]}
 */
function identify(siblings) {
  /** @type {Map<string, number>} */
  const counts = new Map();
  return siblings.map((node) => {
    const kind = `${node.nodeName} ${node instanceof Element && node.getAttribute('data-key')}`;
    const position = counts.get(kind) ?? 0;
    counts.set(kind, position + 1);
    return [`${position} ${kind}`, node];
  });
}

/**
 * @param {Node} old
 * @param {Node} fresh
 */
function patch(old, fresh) {
  if (old === fresh) return old;
  if (!(old instanceof Element && fresh instanceof Element)) {
    if (old.nodeValue !== fresh.nodeValue) old.nodeValue = fresh.nodeValue;
    return old;
  }
  for (const name of old.getAttributeNames()) {
    if (name !== 'open' && !fresh.hasAttribute(name)) old.removeAttribute(name);
  }
  for (const { name, value } of fresh.attributes) {
    if (name !== 'open' && old.getAttribute(name) !== value) old.setAttribute(name, value);
  }
  setHandlers(old, handlers.get(fresh) ?? new Map());
  update(old, [...fresh.childNodes]);
  return old;
}

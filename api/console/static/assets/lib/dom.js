// Builds and updates elements. Strings only ever become text nodes and attribute values, so nothing
// that a client has sent to the broker can become markup.

/** @typedef {Record<string, string | number | boolean | null | undefined | ((event: any) => unknown)>} Props */

/** The event handlers of each element, which morph moves along. @type {WeakMap<Element, string[]>} */
const handlers = new WeakMap();

/**
 * Makes an HTML element. A prop that is a function is an event handler, and the others are attributes.
 * @template {keyof HTMLElementTagNameMap} Tag
 * @param {Tag} tag
 * @param {Props} [props]
 * @param {Child[]} children
 */
export function h(tag, props = {}, ...children) {
  return fill(document.createElement(tag), props, children);
}

/**
 * Makes an SVG element.
 * @param {keyof SVGElementTagNameMap} tag
 * @param {Props} props
 * @param {Child[]} children
 */
export function svg(tag, props, ...children) {
  return fill(document.createElementNS('http://www.w3.org/2000/svg', tag), props, children);
}

/**
 * @template {Element} E
 * @param {E} element
 * @param {Props} props
 * @param {Child[]} children
 */
function fill(element, props, children) {
  for (const [name, value] of Object.entries(props)) {
    if (typeof value === 'function') {
      Reflect.set(element, name, value);
      handlers.set(element, [...(handlers.get(element) ?? []), name]);
    } else if (value !== false && value != null) {
      element.setAttribute(name, value === true ? '' : String(value));
    }
  }
  element.append(...nodesOf(children));
  return element;
}

/**
 * @param {Child} child
 * @returns {Node[]}
 */
function nodesOf(child) {
  if (Array.isArray(child)) return child.flatMap(nodesOf);
  if (child === false || child == null) return [];
  return [child instanceof Node ? child : document.createTextNode(String(child))];
}

/**
 * Replaces the children of an element.
 * @param {Element} parent
 * @param {Child} content
 */
export function show(parent, content) {
  parent.replaceChildren(...nodesOf(content));
}

/**
 * Gives an element new children, but keeps the nodes that are alike. A refresh therefore loses
 * neither the focus nor a selection. An element with a data-key is kept untouched for as long as
 * that key stays the same. One whose data-id changes is replaced, so that a focused or pressed
 * control never comes to stand for something else.
 * @param {Element} parent
 * @param {Child} content
 */
export function morph(parent, content) {
  const fresh = nodesOf(content);
  fresh.forEach((node, i) => {
    const old = parent.childNodes[i];
    if (!old) {
      parent.append(node);
    } else if (old instanceof Text && node instanceof Text) {
      if (old.data !== node.data) old.data = node.data;
    } else if (old instanceof Element && node instanceof Element && alike(old, node)) {
      if (!node.hasAttribute('data-key')) morphElement(old, node);
    } else {
      old.replaceWith(node);
    }
  });
  while (parent.childNodes.length > fresh.length) parent.lastChild?.remove();
}

/**
 * @param {Element} a
 * @param {Element} b
 */
function alike(a, b) {
  return a.tagName === b.tagName && ['data-key', 'data-id'].every((name) => a.getAttribute(name) === b.getAttribute(name));
}

/**
 * @param {Element} old
 * @param {Element} fresh
 */
function morphElement(old, fresh) {
  for (const name of old.getAttributeNames()) {
    if (!fresh.hasAttribute(name)) old.removeAttribute(name);
  }
  for (const { name, value } of fresh.attributes) {
    if (old.getAttribute(name) !== value) old.setAttribute(name, value);
  }
  for (const name of handlers.get(old) ?? []) Reflect.set(old, name, null);
  for (const name of handlers.get(fresh) ?? []) Reflect.set(old, name, Reflect.get(fresh, name));
  handlers.set(old, handlers.get(fresh) ?? []);
  if (old instanceof HTMLInputElement) old.checked = fresh.hasAttribute('checked');
  morph(old, [...fresh.childNodes]);
}

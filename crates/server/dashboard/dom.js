// Builds and updates elements. A string always becomes a text node, never markup.

const SVG_TAGS = new Set(['svg', 'g', 'path', 'line', 'circle', 'rect', 'text', 'title']);
const HANDLERS = ['onclick', 'onkeydown', 'onpointermove', 'onpointerleave'];

/** @param {string} id */
export const byId = (id) => /** @type {HTMLElement} */ (document.getElementById(id));

/** @param {string} id */
export const field = (id) => /** @type {HTMLInputElement} */ (byId(id));

/** @param {Child} child @returns {Node[]} */
function nodesOf(child) {
  if (Array.isArray(child)) return child.flatMap(nodesOf);
  if (child instanceof Node) return [child];
  return child || child === 0 ? [document.createTextNode(String(child))] : [];
}

/**
 * Creates an element, such as `h('p.note', { id: 'a' }, 'text')`. The attributes are optional.
 * @param {string} selector @param {Attributes | Child} [first] @param {Child[]} children
 */
export function h(selector, first, ...children) {
  const [tag, ...classes] = selector.split('.');
  const element = SVG_TAGS.has(tag)
    ? document.createElementNS('http://www.w3.org/2000/svg', tag)
    : document.createElement(tag);
  element.classList.add(...classes.filter(Boolean));
  if (first?.constructor === Object) {
    for (const [name, value] of Object.entries(first)) {
      if (typeof value === 'function') Reflect.set(element, name, value);
      else if (value !== false && value != null) element.setAttribute(name, String(value));
    }
  } else {
    children.unshift(/** @type {Child} */ (first));
  }
  element.append(...nodesOf(children));
  return element;
}

/**
 * Gives `parent` these children by editing its current ones, so that focus, selection and scroll
 * positions survive a poll.
 * @param {Element} parent @param {Child[]} children
 */
export function render(parent, ...children) {
  const wanted = nodesOf(children);
  const current = [...parent.childNodes];
  wanted.forEach((node, index) => {
    const old = current[index];
    if (!old) parent.append(node);
    else if (old.nodeName !== node.nodeName) old.replaceWith(node);
    else if (old instanceof Element && node instanceof Element) update(old, node);
    else if (old.nodeValue !== node.nodeValue) old.nodeValue = node.nodeValue;
  });
  for (const old of current.slice(wanted.length)) old.remove();
}

/** @param {Element} old @param {Element} wanted */
function update(old, wanted) {
  for (const name of old.getAttributeNames()) if (!wanted.hasAttribute(name)) old.removeAttribute(name);
  for (const { name, value } of wanted.attributes) {
    if (old.getAttribute(name) !== value) old.setAttribute(name, value);
  }
  for (const name of HANDLERS) Reflect.set(old, name, Reflect.get(wanted, name));
  render(old, [...wanted.childNodes]);
}

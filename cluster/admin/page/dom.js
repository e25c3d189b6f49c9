// Building and updating elements. Text reaches the document only as text nodes and attribute
// values, so names that users typed can never become markup.

/** @param {string} id */
export const $ = (id) => document.getElementById(id);

const handlers = ["onclick", "oninput", "onsubmit"];
/** @param {unknown} x */
const present = (x) => x !== null && x !== undefined && x !== false;
/** @param {unknown[]} children */
const nodes = (children) =>
  children
    .flat(Infinity)
    .filter(present)
    .map((c) => (c instanceof Node ? c : document.createTextNode(String(c))));

/**
 * el creates an element. Attributes and children that are null, undefined or false are left out.
 * @template {keyof HTMLElementTagNameMap} Tag
 * @param {Tag} tag
 * @param {Record<string, any>} attributes
 * @param {...Content} children
 */
export function el(tag, attributes, ...children) {
  const e = document.createElement(tag);
  for (const [name, value] of Object.entries(attributes ?? {})) {
    if (!present(value)) continue;
    if (handlers.includes(name)) Object.assign(e, { [name]: value });
    else e.setAttribute(name, value === true ? "" : value);
  }
  e.append(...nodes(children));
  return e;
}

/**
 * update makes parent show children, and keeps the elements that are already there where it can.
 * Focus, selection, scroll positions and half-typed input therefore survive each refresh.
 * Elements are matched by data-key if they have one, and otherwise by position. The content of an
 * element with data-own belongs to other code, and is left alone.
 * @param {Element} parent
 * @param {...Content} children
 */
export function update(parent, ...children) {
  const wanted = nodes(children);
  /** @param {any} node */
  const keyOf = (node) => node?.dataset?.key;
  const keyed = new Map([...parent.children].filter(keyOf).map((e) => [keyOf(e), e]));
  let here = parent.firstChild;
  for (const next of wanted) {
    const old = keyOf(next) ? keyed.get(keyOf(next)) : !keyOf(here) && here;
    keyed.delete(keyOf(next));
    const node = old && old.nodeName === next.nodeName ? copyInto(old, next) : next;
    if (node === here) here = here.nextSibling;
    else parent.insertBefore(node, here);
  }
  while (here) {
    const extra = here;
    here = here.nextSibling;
    extra.remove();
  }
}

/** @param {any} old @param {any} next */
function copyInto(old, next) {
  if (old.nodeType === Node.TEXT_NODE) {
    if (old.data !== next.data) old.data = next.data;
    return old;
  }
  if (old.nodeName === "DETAILS") next.open = old.open;
  for (const name of old.getAttributeNames()) if (!next.hasAttribute(name)) old.removeAttribute(name);
  for (const { name, value } of next.attributes) if (old.getAttribute(name) !== value) old.setAttribute(name, value);
  for (const name of handlers) old[name] = next[name];
  if (!old.hasAttribute("data-own")) update(old, [...next.childNodes]);
  return old;
}

/** redraw asks for the current page to be drawn again; refresh also fetches the status first. */
export const redraw = () => document.dispatchEvent(new Event("redraw"));
export const refresh = () => document.dispatchEvent(new Event("refresh"));

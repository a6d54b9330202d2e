// Builds elements. Strings always become text, never HTML.

import { words } from "./format.js";

/** @typedef {Node | string | false | null | undefined} Child */

/** An element of index.html. @param {string} id */
export const byId = (id) => /** @type {HTMLElement} */ (document.getElementById(id));

/** An input or a list of index.html. @param {string} id */
export const field = (id) => /** @type {HTMLInputElement} */ (byId(id));

/** The colour of a variable in style.css. @param {string} name */
export const colour = (name) => getComputedStyle(document.body).getPropertyValue(`--${name}`);

/** The font of the page, for a canvas. @param {number} pixels */
export const font = (pixels) => `${pixels}px ${getComputedStyle(document.body).fontFamily}`;

/** A new element, such as `p.notice.bad`. @param {string} selector @param {Child[]} children */
export function element(selector, ...children) {
  const [tag, ...classes] = selector.split(".");
  const made = document.createElement(tag);
  made.classList.add(...classes);
  for (const child of children) if (child) made.append(child);
  return made;
}

/**
 * Gives an element these children. It touches only what differs, so selection and focus stay.
 * @param {string} id
 * @param {Child[]} children
 */
export function show(id, ...children) {
  patch(byId(id), element("div", ...children));
}

/** @param {Node} shown @param {Node} wanted */
function patch(shown, wanted) {
  const old = [...shown.childNodes];
  for (const child of [...wanted.childNodes]) {
    const before = old.shift();
    if (!before) shown.appendChild(child);
    else if (before.cloneNode().isEqualNode(child.cloneNode())) patch(before, child);
    else before.replaceWith(child);
  }
  for (const rest of old) rest.remove();
}

/** A link within the page. @param {string} text @param {string} address */
export function link(text, address) {
  const made = element("a", text);
  made.setAttribute("href", address);
  return made;
}

/** A message of a node, with its commands set apart. @param {string} text */
export const message = (text) =>
  text.split(/`([^`]+)`/).map((part, at) => (at % 2 ? element("code", part) : part));

/** A state in a colour. @param {string} state @param {string} tone */
export const badge = (state, tone) => element(`span.badge.${tone}`, words(state));

/**
 * Sets how much of an element its style fills.
 * @param {HTMLElement} bar @param {number} part @param {number} whole
 */
export function filled(bar, part, whole) {
  bar.style.setProperty("--share", `${Math.ceil((100 * part) / (whole || 1))}%`);
  return bar;
}

/**
 * A table. A column has a heading, a function for its cells, and perhaps a class.
 * @template Row
 * @param {Row[]} rows
 * @param {[string, (row: Row) => Child | Child[], string?][]} columns
 */
export function table(rows, columns) {
  const head = columns.map(([heading, , style = ""]) => element(`th${style}`, heading));
  const body = rows.map((row) =>
    element(
      "tr",
      ...columns.map(([, cell, style = ""]) => element(`td${style}`, ...[cell(row)].flat())),
    ),
  );
  return element("table", element("thead", element("tr", ...head)), element("tbody", ...body));
}

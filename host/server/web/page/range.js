// Moves the range of time, and points the download at it.

import { choices, choose } from "./choices.js";
import { byId } from "./dom.js";
import { timeText } from "./format.js";

/** What the chart covers, in milliseconds. @type {{from: number, to: number} | null} */
let shown = null;

/** @param {number} ms */
const text = (ms) => timeText(new Date(Math.max(0, ms)).toISOString()).replace(".000", "");

/** Shows a range with the interval that fits it. @param {number} fromMs @param {number} toMs */
export function zoomTo(fromMs, toMs) {
  choose({ from: text(fromMs), to: text(Math.max(toMs, fromMs + 1, 1)), interval: "" });
}

/** Follows the chart; `undefined` if there is none. @param {ChartWindow} [window] */
export function setRange(window) {
  shown = window ? { from: Date.parse(window.from), to: Date.parse(window.to) } : null;
  for (const id of ["earlier", "later", "wider"]) byId(id).toggleAttribute("disabled", !window);
  const query = choices();
  // A chart may end before its range does.
  if (window && !query.has("from")) query.set("from", window.from);
  byId("download").hidden = !query.has("from");
  byId("download").setAttribute("href", `page/csv?${query}`);
}

/** @param {number} widths */
function move(widths) {
  if (!shown) return;
  const width = Math.max(1, shown.to - shown.from);
  const from = Math.max(0, shown.from + widths * width);
  choose({ from: text(from), to: text(from + width) });
}

function widen() {
  if (!shown) return;
  const width = Math.max(1, shown.to - shown.from);
  zoomTo(shown.from - width, shown.to + width);
}

const BUTTONS = {
  earlier: () => move(-1),
  later: () => move(1),
  wider: widen,
  all: () => choose({ from: "1970-01-01", to: "", interval: "" }),
  latest: () => choose({ from: "", to: "" }),
};
for (const [id, act] of Object.entries(BUTTONS)) byId(id).addEventListener("click", act);

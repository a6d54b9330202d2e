// Moves the range of time, and points the download at it.

import { choices, choose } from "./choices.js";
import { byId } from "./dom.js";
import { timeText } from "./format.js";

/** What the chart covers, and the address for which it was drawn. @type {{window: ChartWindow, hash: string} | null} */
let drawn = null;

/** @param {number} ms */
const text = (ms) => timeText(new Date(Math.max(0, ms)).toISOString()).replace(".000", "");

/** Shows a range with the interval that fits it. @param {number} fromMs @param {number} toMs */
export function zoomTo(fromMs, toMs) {
  choose({ from: text(fromMs), to: text(Math.max(toMs, fromMs + 1, 1)), interval: "" });
}

/**
 * The choices with the range that the page shows. A field that was just left has changed the
 * address, but not the chart, so the chart only fills in what the same address leaves open.
 */
function shownChoices() {
  const query = choices();
  const window = drawn?.hash === location.hash ? drawn.window : undefined;
  if (window && !query.has("from")) query.set("from", window.from);
  // A chart may end before its range does.
  if (window && !query.has("to") && !window.is_cut) query.set("to", window.to);
  return query;
}

/** Points the download at the range. Returns whether there is one. */
function pointDownload() {
  const query = shownChoices();
  const [from, to] = [query.get("from"), query.get("to")];
  byId("download").setAttribute("href", `page/csv?${query}`);
  byId("download").title = `From ${from} to ${to ?? "the last tick"}`;
  return from !== null;
}

/** Follows the chart; `undefined` if there is none. @param {ChartWindow} [window] */
export function setRange(window) {
  drawn = window ? { window, hash: location.hash } : null;
  for (const id of ["earlier", "later", "wider"]) byId(id).toggleAttribute("disabled", !window);
  byId("download").hidden = !pointDownload();
}

/** The range in milliseconds: that of the chart, or the one that was typed since it was drawn. */
function shownRange() {
  if (!drawn) return null;
  const typed = drawn.hash === location.hash ? new URLSearchParams() : choices();
  const [from, to] = /** @type {const} */ (["from", "to"]).map((end) => {
    const time = typed.get(end)?.replace(" ", "T") ?? "";
    // The page's times are in UTC.
    const ms = Date.parse(/T[\d:.]+$/.test(time) ? `${time}Z` : time);
    return Number.isNaN(ms) ? Date.parse(drawn?.window[end] ?? "") : ms;
  });
  return { from, to, width: Math.max(1, to - from) };
}

/** @param {number} widths */
function move(widths) {
  const shown = shownRange();
  if (!shown) return;
  const from = Math.max(0, shown.from + widths * shown.width);
  choose({ from: text(from), to: text(from + shown.width) });
}

function widen() {
  const shown = shownRange();
  if (shown) zoomTo(shown.from - shown.width, shown.to + shown.width);
}

byId("download").addEventListener("click", (event) => {
  if (!pointDownload()) event.preventDefault();
});

const BUTTONS = {
  earlier: () => move(-1),
  later: () => move(1),
  wider: widen,
  all: () => choose({ from: "1970-01-01", to: "", interval: "" }),
  latest: () => choose({ from: "", to: "" }),
};
for (const [id, act] of Object.entries(BUTTONS)) byId(id).addEventListener("click", act);

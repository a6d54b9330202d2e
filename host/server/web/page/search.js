// The search for symbols, which stays beside the catalogue and every symbol.

import { addressWith, choices } from "./choices.js";
import { byId, element, field, show } from "./dom.js";
import { poll } from "./poll.js";

/** A search waits this long for the next key. */
const TYPING_MS = 120;

const links = () => [...byId("symbols").querySelectorAll("a")];

/** It outlasts the choice of a symbol, so that the focus stays. @type {AbortController | null} */
let searching = null;
let typing = 0;

/** Searches until the view of ticks is left. @param {AbortSignal} signal */
export function openSearch(signal) {
  if (!searching) search();
  signal.addEventListener("abort", () => location.hash.startsWith("#ticks") || endSearch());
  for (const link of links()) aim(link);
}

/** Points a link at the symbol that is its text. @param {HTMLElement} link */
function aim(link) {
  link.setAttribute("href", addressWith({ symbol: link.textContent, table: "" }));
  link.ariaCurrent = String(link.textContent === choices().get("symbol"));
  return link;
}

function endSearch() {
  clearTimeout(typing);
  searching?.abort();
  searching = null;
}

function search(opensFirst = false) {
  endSearch();
  searching = new AbortController();
  const url = `page/symbols?${new URLSearchParams({ text: field("search").value })}`;
  let opens = opensFirst;
  poll(
    { id: "symbols", url, everyMs: 10000, signal: searching.signal },
    (/** @type {Symbols} */ { names, has_more }) => {
      const remark =
        names.length === 0 ? "No symbol matches." : has_more && "There are more. Keep typing.";
      show(
        "symbols",
        ...names.map((name) => aim(element("a", name))),
        remark && element("p.muted", remark),
      );
      if (opens) links()[0]?.click();
      opens = false;
    },
  );
}

field("search").addEventListener("input", () => {
  clearTimeout(typing);
  typing = setTimeout(() => {
    search();
    dispatchEvent(new Event("searched"));
  }, TYPING_MS);
});
field("search").parentElement?.addEventListener("keydown", (event) => {
  if (event.key === "Enter" && event.target === field("search")) search(true);
  const step = { ArrowDown: 1, ArrowUp: -1 }[event.key];
  if (!step) return;
  event.preventDefault();
  const stops = [byId("search"), ...links()];
  stops[stops.indexOf(/** @type {HTMLElement} */ (event.target)) + step]?.focus();
});

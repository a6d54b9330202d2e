// The catalogue of tables and symbols.

import { addressWith, choices } from "./choices.js";
import { element, field, link, message, show, table } from "./dom.js";
import { age, count, counted, timeText } from "./format.js";
import { poll } from "./poll.js";

/** Shows the symbols that match the search, until the signal. @param {AbortSignal} signal */
export function openCatalogue(signal) {
  const searched = new AbortController();
  const again = () => {
    searched.abort();
    openCatalogue(signal);
  };
  addEventListener("searched", again, { once: true, signal });
  const query = new URLSearchParams({ text: field("search").value });
  const chosen = choices().get("table");
  if (chosen) query.set("table", chosen);
  const url = `page/catalogue?${query}`;
  const either = AbortSignal.any([signal, searched.signal]);
  poll({ id: "catalogue", url, everyMs: 5000, isCostly: true, signal: either }, draw);
}

/** @param {string | undefined} time */
const second = (time) => (time ? timeText(time).slice(0, 19) : "–");

/** @type {[string, (row: Holding) => string, string?][]} */
const SIZE_AND_DATES = [
  ["Count", (it) => counted(it.count, it.unit), ".number"],
  ["Last tick", ({ dates }) => (dates ? age(dates.age_s) : "–"), ".number"],
  ["First", ({ dates }) => second(dates?.first)],
  ["Last", ({ dates }) => second(dates?.last)],
];

/** @param {Catalogue} catalogue */
function draw({ tables, symbols, has_more, warning }) {
  show("catalogue-gaps", ...message(warning ?? ""));
  const chosen = choices().get("table");
  show(
    "tables",
    tables.length === 0
      ? element("p.muted", "No ticks are stored that you may see.")
      : table(tables, [
          ["Table", (it) => link(it.table, addressWith({ table: it.table }))],
          ["Symbols", (it) => count(it.symbols), ".number"],
          ...SIZE_AND_DATES,
          ["Fields", (it) => it.fields.join(", ") || "–", ".wrap"],
        ]),
    tables.some((it) => it.fields.length > 0 && it.unit === "tick") &&
      element("p.muted", "A row of a table with more than five fields counts as several ticks."),
  );
  show("held-title", chosen ? `Symbols of table ${chosen}` : "Symbols");
  show(
    "held",
    symbols.length === 0
      ? element("p.muted", "No symbol with ticks matches.")
      : table(symbols, [
          ["Symbol", (it) => link(it.name, addressWith({ symbol: it.name, table: it.table }))],
          ["Table", (it) => it.table],
          ...SIZE_AND_DATES,
        ]),
    has_more && element("p.muted", "There are more. Search for a part of their names."),
  );
}

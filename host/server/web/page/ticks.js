// The view of ticks: the catalogue, or one symbol.

import { drawBook, TONES } from "./book.js";
import { drawBars, drawSpread } from "./candles.js";
import { openCatalogue } from "./catalogue.js";
import { addressWith, choices, choose } from "./choices.js";
import { byId, element, field, message, show, table } from "./dom.js";
import { age, aligned, timeText } from "./format.js";
import { poll } from "./poll.js";
import { setRange } from "./range.js";
import { openSearch } from "./search.js";

/** The fields of the view, by id. */
const FIELDS = ["table", "interval", "book", "from", "to"];
/** The least width of a bar, and that of the chart's axis and margins. */
const BAR_PIXELS = 6;
const MARGIN_PIXELS = 100;

/** What the address last had for each field. @type {Map<string, string>} */
const filled = new Map();
/** The table of the last symbol. */
let preferred = "0";

/** Shows the view until the signal. @param {AbortSignal} signal */
export function openTicks(signal) {
  openSearch(signal);
  byId("ticks-link").setAttribute("href", location.hash);
  const query = choices();
  const symbol = query.get("symbol");
  byId("symbol").hidden = !symbol;
  byId("no-symbol").hidden = Boolean(symbol);
  if (!symbol) return openCatalogue(signal);
  if (!query.has("table")) return findTable(symbol, signal);
  preferred = query.get("table") ?? "0";
  for (const id of FIELDS) {
    const chosen = query.get(id) ?? "";
    // The visitor may be typing into the next field already.
    if (document.activeElement !== field(id) || chosen !== filled.get(id)) field(id).value = chosen;
    filled.set(id, chosen);
  }
  const hasEnd = query.has("to");
  show("name", symbol);
  show("age");
  show("gaps");
  show("book-title", hasEnd ? "Book at the end" : "Book");
  setRange();
  const room = (byId("symbol").clientWidth - MARGIN_PIXELS) / BAR_PIXELS;
  query.set("points", String(Math.max(20, Math.floor(room))));
  // The past rarely changes.
  const often = { everyMs: hasEnd ? 30000 : 1000, isCostly: true, signal };
  const rarely = { ...often, everyMs: Math.max(often.everyMs, 3000) };
  poll({ ...often, id: "newest", url: `page/ticks?${query}`, isCostly: false }, drawNewest);
  poll({ ...often, id: "bars", url: `page/bars?${query}` }, drawBars);
  poll({ ...often, id: "levels", url: `page/book?${query}` }, drawBook);
  poll({ ...rarely, id: "spreads", url: `page/spread?${query}` }, drawSpread);
}

/** Adds a table to the address in which the symbol has ticks. @param {string} symbol @param {AbortSignal} signal */
function findTable(symbol, signal) {
  const url = `page/home?${new URLSearchParams({ symbol, preferred })}`;
  poll({ id: "symbol", url, everyMs: 2000, signal }, (/** @type {{table: string}} */ found) => {
    location.replace(addressWith(found));
  });
}

/** @param {Newest} answer */
function drawNewest(answer) {
  show("gaps", ...message(answer.warning ?? ""));
  const isNewest = answer.age_s !== null && !choices().has("to");
  show("age", isNewest && `last tick ${age(answer.age_s ?? 0)}`);
  show("newest-title", "rows" in answer ? "Last rows" : "Last ticks");
  const all = "rows" in answer ? answer.rows : answer.ticks;
  if (all.length === 0)
    return show("newest", element("p.muted", "It has no ticks in this table and range."));
  const day = all[0].time.slice(0, 10);
  /** @type {[string, (it: {time: string}) => string]} */
  const time = [`Time on ${day}`, (it) => timeText(it.time).replace(`${day} `, "")];
  if ("rows" in answer) {
    /** @type {[string, (row: FieldRow) => string, string][]} */
    const columns = answer.fields.map((name, at) => [
      name,
      (it) => it.values[at] ?? "–",
      ".number",
    ]);
    return show("newest", table(answer.rows, [time, ...columns]));
  }
  const { ticks } = answer;
  const price = aligned(ticks.map((it) => it.price));
  const size = aligned(ticks.map((it) => it.size));
  show(
    "newest",
    table(ticks, [
      time,
      ["Kind", ({ kind, side }) => (side ? `${kind}, ${side}` : kind)],
      [
        "Price",
        (it) => element(`span.toned.${TONES[it.side ?? it.kind] ?? "plain"}`, price(it.price)),
        ".number",
      ],
      ["Size", (it) => size(it.size), ".number"],
    ]),
  );
}

for (const id of FIELDS)
  field(id).addEventListener("change", () => choose({ [id]: field(id).value.trim() }));

// The view of ticks. The address holds its choices, so that it can be bookmarked.

import { drawBars } from "./charts.js";
import { byId, element, filled, message, show, table } from "./dom.js";
import { aligned, count } from "./format.js";
import { poll } from "./poll.js";

/** The fields of the view, by id. */
const DEFAULTS = { table: "0", interval: "1m", book: "" };
/** A search waits this long for the next key. */
const TYPING_MS = 120;
/** @type {Record<string, string>} */
const TONES = { bid: "good", buy: "good", ask: "bad", sell: "bad" };

const field = (/** @type {string} */ id) => /** @type {HTMLInputElement} */ (byId(id));
const choices = () => new URLSearchParams(location.hash.slice("#ticks".length));
const links = () => [...byId("symbols").querySelectorAll("a")];

/** It outlasts the choice of a symbol, so that the focus stays. @type {AbortController | null} */
let searching = null;
let typing = 0;

/** Shows the view until the signal. @param {AbortSignal} signal */
export function openTicks(signal) {
  if (!searching) search();
  signal.addEventListener("abort", () => location.hash.startsWith("#ticks") || endSearch());
  byId("ticks-link").setAttribute("href", location.hash);
  const query = choices();
  const symbol = query.get("symbol");
  for (const link of links()) aim(link);
  byId("symbol").hidden = !symbol;
  byId("no-symbol").hidden = Boolean(symbol);
  if (!symbol) return;
  for (const [id, value] of Object.entries(DEFAULTS)) field(id).value = query.get(id) ?? value;
  show("name", symbol);
  show("gaps");
  const live = { everyMs: 1000, signal };
  poll({ ...live, id: "bars", isCostly: true, url: `page/bars?${query}` }, drawBars);
  poll({ ...live, id: "levels", isCostly: true, url: `page/book?${query}` }, drawBook);
  poll({ ...live, id: "newest", url: `page/ticks?${query}` }, drawNewest);
}

/** The address with one other choice. @param {string} name @param {string} value */
function addressWith(name, value) {
  const query = choices();
  if (value) query.set(name, value);
  else query.delete(name);
  return `#ticks?${query}`;
}

/** Points a link at the symbol that is its text. @param {HTMLElement} link */
function aim(link) {
  link.setAttribute("href", addressWith("symbol", link.textContent));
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

/** @param {Book} book */
function drawBook(book) {
  if ("note" in book) return show("levels", element("p.muted", book.note));
  if (book.changed === null)
    return show("levels", element("p.muted", "It has no quotes or orders."));
  const rows = [
    ...book.asks.map((level) => ({ ...level, side: "ask" })).reverse(),
    ...book.bids.map((level) => ({ ...level, side: "bid" })),
  ];
  const price = aligned(rows.map((it) => it.price));
  const size = aligned(rows.map((it) => it.size));
  const largest = Math.max(...rows.map((it) => Number(it.size)));
  const hasOrders = rows.some((it) => it.orders !== null);
  const lack =
    "The stored ticks lack the beginning of this book, or a deleted part of it. Prices may be missing or outdated.";
  show(
    "levels",
    element("p.notice.warn", !book.has_beginning && lack),
    table(rows, [
      ["Side", (it) => it.side],
      ["Price", (it) => element(`span.toned.${TONES[it.side]}`, price(it.price)), ".number"],
      [
        hasOrders ? "Size (orders)" : "Size",
        (it) =>
          filled(
            element(
              `div.depth.${TONES[it.side]}`,
              size(it.size),
              hasOrders && element("small", ` (${count(it.orders)})`),
            ),
            Number(it.size),
            largest,
          ),
        ".number",
      ],
    ]),
    element("p.muted", `Last change: ${timeText(book.changed)}`),
  );
}

const timeText = (/** @type {string} */ time) => time.replace("T", " ").replace("Z", "");

/** @param {Ticks} answer */
function drawNewest({ ticks, warning }) {
  show("gaps", ...message(warning ?? ""));
  if (ticks.length === 0)
    return show("newest", element("p.muted", "It has no ticks in this table."));
  const price = aligned(ticks.map((it) => it.price));
  const size = aligned(ticks.map((it) => it.size));
  const day = ticks[0].time.slice(0, 10);
  show(
    "newest",
    table(ticks, [
      [`Time on ${day}`, (it) => timeText(it.time).replace(`${day} `, "")],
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

for (const id of Object.keys(DEFAULTS)) {
  field(id).addEventListener("change", () => {
    if (field(id).reportValidity()) location.hash = addressWith(id, field(id).value);
  });
}
field("search").addEventListener("input", () => {
  clearTimeout(typing);
  typing = setTimeout(search, TYPING_MS);
});
field("search").parentElement?.addEventListener("keydown", (event) => {
  if (event.key === "Enter" && event.target === field("search")) search(true);
  const step = { ArrowDown: 1, ArrowUp: -1 }[event.key];
  if (!step) return;
  event.preventDefault();
  const stops = [byId("search"), ...links()];
  stops[stops.indexOf(/** @type {HTMLElement} */ (event.target)) + step]?.focus();
});

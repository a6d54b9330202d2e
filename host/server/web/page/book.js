// The best levels of a book, and what is wrong with it.

import { badge, element, filled, show, table } from "./dom.js";
import { aligned, count, sentence, timeText } from "./format.js";

/** The colours of sides. @type {Record<string, string>} */
export const TONES = { bid: "good", buy: "good", ask: "bad", sell: "bad" };

/** Draws a book, or says why there is none. @param {Book} book */
export function drawBook(book) {
  if ("note" in book) return show("levels", element("p.muted", book.note));
  if (book.changed === null)
    return show("levels", element("p.muted", "It has no quotes or orders."));
  const { asks, bids } = book;
  const [bestAsk, bestBid] = [asks, bids].map((side) => Number(side[0]?.price));
  const rows = [
    ...asks.map((it) => ({ ...it, side: "ask", crosses: Number(it.price) < bestBid })).reverse(),
    ...bids.map((it) => ({ ...it, side: "bid", crosses: Number(it.price) > bestAsk })),
  ];
  const price = aligned(rows.map((it) => it.price));
  const size = aligned(rows.map((it) => it.size));
  const largest = Math.max(...rows.map((it) => Number(it.size)));
  const hasOrders = rows.some((it) => it.orders !== null);
  show(
    "levels",
    element(
      "p.legend",
      element("span", "spread ", element("b", book.spread ?? "–")),
      book.is_crossed && badge("crossed", "bad"),
      !book.has_beginning && badge("incomplete", "warn"),
    ),
    table(rows, [
      ["Side", (it) => [it.side, it.crosses && element("b.toned.bad", " crosses")]],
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
    element("p.notice.warn", book.flaws.map(sentence).join(" ")),
  );
}

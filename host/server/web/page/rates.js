// The chart of the cluster's rates.

import { COMPACT, chart, figure } from "./charts.js";
import { colour, show } from "./dom.js";
import { clock, count } from "./format.js";

/** @typedef {import("uplot")} Plot */

/** @type {Plot | undefined} */
let rates;

/** Draws the stored and refused ticks a second. @param {Rates} columns */
export function drawRates({ time, stored, refused }) {
  const line = { width: 1.5, points: { show: false } };
  rates ??= chart(
    "rates",
    {
      series: [
        {},
        { ...line, stroke: () => colour("accent"), fill: () => `${colour("accent")}1f` },
        { ...line, stroke: () => colour("bad") },
      ],
      scales: { y: { range: (_, _low, high) => [0, Math.max(high * 1.1, 4)] } },
      hooks: { setCursor: [ratesLegend], draw: [ratesLegend] },
    },
    { values: (_, all) => all.map(COMPACT.format) },
  );
  // A red line along zero would look like trouble.
  const near = refused.map((rate, at) =>
    rate || refused[at - 1] || refused[at + 1] ? rate : null,
  );
  rates.setData([time, stored, near]);
}

/** @param {Plot} plot */
function ratesLegend({ cursor, data: [time, stored, refused] }) {
  const at = cursor.idx ?? time.length - 1;
  show(
    "rates-legend",
    clock(time[at] * 1000),
    figure("stored", count(stored[at]), ".key.accent"),
    figure("refused", count(refused[at] ?? (stored[at] === null ? null : 0)), ".key.bad"),
  );
}

// The chart of rates and that of bars, on uPlot.

import { byId, colour, element, font, show } from "./dom.js";
import { aligned, clock, count, dateTime } from "./format.js";

/** @typedef {import("uplot")} Plot */

const COMPACT = new Intl.NumberFormat("en-US", { notation: "compact", maximumFractionDigits: 2 });
const DAY_S = 86400;

/**
 * A chart over time that follows the size of its element and the theme.
 * @param {string} id
 * @param {Omit<import("uplot").Options, "width" | "height">} options
 * @param {(value: number) => string} label of the vertical axis
 */
function chart(id, options, label) {
  const box = byId(id);
  const axis = { stroke: () => colour("muted"), font: font(11), ticks: { show: false } };
  const plot = new uPlot(
    {
      width: 300,
      height: 100,
      padding: [8, 16, 0, 0],
      legend: { show: false },
      cursor: { y: false, drag: { x: false }, points: { show: false } },
      tzDate: (seconds) => uPlot.tzDate(new Date(seconds * 1000), "UTC"),
      axes: [
        {
          ...axis,
          size: 24,
          space: 70,
          grid: { show: false },
          values: (_, times, _axis, _space, step) => times.map((time) => timeLabel(time, step)),
        },
        {
          ...axis,
          grid: { stroke: () => colour("line"), width: 1 },
          values: (_, values) => values.map(label),
          size: (_, labels) => 12 + 7 * Math.max(2, ...(labels ?? []).map((text) => text.length)),
        },
      ],
      ...options,
    },
    undefined,
    box,
  );
  new ResizeObserver(() => {
    if (box.clientWidth > 0) plot.setSize({ width: box.clientWidth, height: box.clientHeight });
  }).observe(box);
  addEventListener("theme", () => plot.redraw(false));
  return plot;
}

/** @param {number} seconds @param {number} step */
function timeLabel(seconds, step) {
  if (step >= DAY_S || seconds % DAY_S === 0) return dateTime(seconds * 1000).slice(0, 10);
  return clock(seconds * 1000).slice(0, step < 60 ? 8 : 5);
}

/** @param {string} name @param {string} value */
const figure = (name, value, style = "") =>
  element(`span${style}`, `${name} `, element("b", value));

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
    COMPACT.format,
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

/** @type {Plot | undefined} */
let candles;
let shown = { bars: /** @type {Bar[]} */ ([]), seconds: 1, is_of_quotes: false };

/** Draws bars as candles, or says why there are none. @param {Bars} answer */
export function drawBars(answer) {
  const isEmpty = "note" in answer || answer.bars.length === 0;
  byId("candles").hidden = isEmpty;
  if (isEmpty) {
    shown.bars = [];
    show("bars-title", "No bars");
    show("bars-legend", "note" in answer && answer.note);
    return;
  }
  shown = answer;
  show("bars-title", answer.is_of_quotes ? "Mid price" : "Trades");
  const unseen = { paths: () => null, points: { show: false } };
  candles ??= chart(
    "candles",
    {
      series: [{}, unseen, unseen],
      scales: {
        x: { range: timeRange },
        y: {
          range: (_, low, high) => {
            const margin = (high - low) / 10 || Math.abs(high) / 1000 || 1;
            return [low - margin, high + margin];
          },
        },
      },
      hooks: { setCursor: [barLegend], draw: [paintCandles, barLegend] },
    },
    (price) => price.toLocaleString("en-US", { maximumFractionDigits: 9 }),
  );
  const { bars } = answer;
  candles.setData([
    bars.map((bar) => bar.time),
    bars.map((bar) => Number(bar.low)),
    bars.map((bar) => Number(bar.high)),
  ]);
}

/** Room for at least 30 bars, so that a few do not get wide. @returns {[number, number]} */
function timeRange() {
  const { bars, seconds } = shown;
  const last = bars.at(-1)?.time ?? 0;
  return [Math.min(bars[0]?.time ?? 0, last - 30 * seconds) - seconds, last + seconds];
}

/** @param {Plot} plot */
function paintCandles(plot) {
  const { ctx } = plot;
  const [rising, falling] = ["good", "bad"].map(colour);
  const wick = Math.max(1, Math.round(devicePixelRatio));
  const wing = Math.floor(
    0.33 * (plot.valToPos(shown.seconds, "x", true) - plot.valToPos(0, "x", true)),
  );
  ctx.save();
  for (const bar of shown.bars) {
    const x = Math.round(plot.valToPos(bar.time, "x", true));
    const [open, high, low, close] = [bar.open, bar.high, bar.low, bar.close].map((price) =>
      Math.round(plot.valToPos(Number(price), "y", true)),
    );
    ctx.fillStyle = Number(bar.close) < Number(bar.open) ? falling : rising;
    ctx.fillRect(x, high, wick, low - high);
    ctx.fillRect(x - wing, Math.min(open, close), 2 * wing + wick, Math.abs(open - close) || wick);
  }
  ctx.restore();
}

/** @param {Plot} plot */
function barLegend({ cursor }) {
  const bar = shown.bars.at(cursor.idx ?? -1);
  if (!bar) return;
  const names = /** @type {const} */ (["open", "high", "low", "close"]);
  const price = aligned(names.map((name) => bar[name]));
  show(
    "bars-legend",
    dateTime(bar.time * 1000),
    ...names.map((name) => figure(name, price(bar[name]))),
    !shown.is_of_quotes && figure("volume", bar.volume),
  );
}

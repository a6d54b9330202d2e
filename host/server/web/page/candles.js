// The chart of a symbol: candles, and below them the volume and the spread of the same times.

import { COMPACT, chart, figure } from "./charts.js";
import { byId, colour, element, message, show } from "./dom.js";
import { aligned, dateTime, sentence, timeText } from "./format.js";
import { setRange, zoomTo } from "./range.js";

/** @typedef {import("uplot")} Plot */

/** A few bars get the width that so many would have. */
const INTERVALS_MIN = 12;
/** Multiples of the price step between two lines of the grid. */
const GRID_STEPS = Array.from({ length: 19 }, (_, power) =>
  [1, 2, 4, 5].map((it) => it * 10 ** power),
).flat();
const UNSEEN = { paths: () => null, points: { show: false } };
const PRICES = /** @type {const} */ (["open", "high", "low", "close"]);

/** What the three panes show. */
const shown = {
  bars: /** @type {Bar[]} */ ([]),
  samples: /** @type {SpreadSample[]} */ ([]),
  times: /** @type {[number, number]} */ ([0, 1]),
  seconds: 1,
  hasVolume: false,
  priceStep: 1,
  axisPixels: 50,
};
/** By id. @type {Record<string, Plot>} */
const panes = {};

/** @param {number} price */
const priceLabel = (price) => price.toLocaleString("en-US", { maximumFractionDigits: 9 });

/**
 * A pane with the times, the cursor and the axis width of the others. Dragging in it zooms.
 * @param {string} id
 * @param {Pick<import("uplot").Options, "series" | "hooks">} options
 * @param {import("uplot").Range.Function} range of its values
 * @param {import("uplot").Axis} vertical
 */
function pane(id, { series, hooks }, range, vertical) {
  /** @param {Plot} plot */
  const zoom = (plot) => {
    const { left, width } = plot.select;
    const [from, to] = [left, left + width].map((x) => Math.round(plot.posToVal(x, "x") * 1000));
    plot.setSelect({ left: 0, top: 0, width: 0, height: 0 }, false);
    if (width > 4) zoomTo(from, to);
  };
  const cursor = { y: false, points: { show: false }, drag: { setScale: false } };
  const sync = {
    key: "symbol",
    filters: { pub: (/** @type {string} */ type) => type.match(/move|leave/) !== null },
  };
  panes[id] ??= chart(
    id,
    {
      series,
      cursor: { ...cursor, sync },
      scales: { x: { range: () => shown.times }, y: { range } },
      hooks: { ...hooks, setSelect: [zoom] },
    },
    { size: () => shown.axisPixels, ...vertical },
    id === "candles" ? {} : { size: 6, values: () => [] },
  );
  return panes[id];
}

/** @type {import("uplot").Range.Function} */
const withZero = (_, low, high) => [
  Math.min(0, low * 1.1),
  Math.max(0, high * 1.1) || (low < 0 ? 0 : 1),
];

/** The largest step of which all prices are multiples. @param {string[]} prices */
function stepOf(prices) {
  let step = 0n;
  for (const price of prices) {
    const [whole, part = ""] = price.replace("-", "").split(".");
    let other = BigInt(whole + part.padEnd(9, "0"));
    while (other > 0n) [step, other] = [other, step % other];
  }
  return Number(step) / 1e9 || 1;
}

/** Draws bars as candles with their volume, or says why there are none. @param {Bars} answer */
export function drawBars(answer) {
  const { window } = answer;
  setRange(window);
  shown.bars = "bars" in answer ? answer.bars : [];
  const { bars } = shown;
  shown.hasVolume =
    "bars" in answer && !answer.is_of_quotes && bars.some((it) => it.volume !== "0");
  byId("candles").hidden = bars.length === 0;
  byId("volumes").hidden = !shown.hasVolume;
  const source = "bars" in answer && answer.is_of_quotes ? "Mid price" : "Bars";
  show("bars-title", bars.length === 0 ? "No bars" : `${source} of ${window?.interval}`);
  show(
    "window",
    window && `${timeText(window.from).slice(0, 19)} to ${timeText(window.to).slice(0, 19)}`,
    window?.is_cut &&
      element("b.toned.warn", " The range has more bars; choose a longer interval."),
  );
  if (window) {
    const { seconds } = window;
    const [from, to] = [window.from, window.to].map((time) => Date.parse(time) / 1000);
    shown.seconds = seconds;
    shown.times = [
      Math.min(bars[0]?.time ?? from, from, to - INTERVALS_MIN * seconds) - seconds,
      to + seconds,
    ];
  }
  if (bars.length === 0) {
    const why = "note" in answer ? sentence(answer.note) : "This range has no trades with a size.";
    show("bars-legend", ...message(why));
  } else {
    drawCandles();
    if (shown.hasVolume) drawVolumes();
  }
  panes.spread?.setData(panes.spread.data);
}

function drawCandles() {
  const { bars } = shown;
  const prices = bars.flatMap((bar) => PRICES.map((name) => bar[name]));
  shown.priceStep = stepOf(prices);
  shown.axisPixels = 12 + 6.5 * Math.max(5, ...prices.map((it) => priceLabel(Number(it)).length));
  pane(
    "candles",
    {
      series: [{}, UNSEEN, UNSEEN],
      hooks: { setCursor: [barLegend], draw: [paintCandles, barLegend] },
    },
    (_, low, high) => {
      const margin =
        Math.max((high - low) / 10, Math.min(shown.priceStep, Math.abs(high) / 1000)) || 1;
      // A float cannot tell prices apart that are closer than this.
      const least = Math.abs(high) * 1e-13;
      return [low - margin - least, high + margin + least];
    },
    priceAxis(7, () => shown.priceStep),
  ).setData([
    bars.map((bar) => bar.time),
    bars.map((bar) => Number(bar.low)),
    bars.map((bar) => Number(bar.high)),
  ]);
}

/**
 * An axis with at most so many lines, each at a price that can occur.
 * @param {number} lines @param {() => number} priceStep @returns {import("uplot").Axis}
 */
const priceAxis = (lines, priceStep) => ({
  values: (_, all) => all.map(priceLabel),
  splits(_plot, _axis, low, high) {
    const steps = GRID_STEPS.map((it) => it * priceStep());
    const step = steps.find((it) => (high - low) / it < lines) ?? high - low;
    const first = Math.ceil(low / step);
    return Array.from(
      { length: Math.floor(high / step) - first + 1 },
      (_, at) => (first + at) * step,
    );
  },
});

function drawVolumes() {
  const { bars } = shown;
  pane("volumes", { series: [{}, UNSEEN], hooks: { draw: [paintVolumes] } }, withZero, {
    values: (_, all) => all.map((it) => (it < 1 ? priceLabel(it) : COMPACT.format(it))),
    space: 22,
  }).setData([bars.map((bar) => bar.time), bars.map((bar) => Number(bar.volume))]);
}

/** Draws the spread, unless the symbol has none. @param {Spread} answer */
export function drawSpread(answer) {
  shown.samples = "samples" in answer ? answer.samples : [];
  const { samples } = shown;
  const hasSpread = samples.some((it) => it.spread !== null);
  const isCut = "samples" in answer && !answer.is_whole;
  byId("spread").hidden = !hasSpread;
  byId("spread-head").hidden = !hasSpread && !isCut;
  show(
    "spread-note",
    isCut && "The book has too many changes to show all; choose a shorter range.",
  );
  if (!hasSpread) return show("spread-legend");
  const line = { stroke: () => colour("accent"), width: 1.5, points: { show: true, size: 3 } };
  pane(
    "spread",
    { series: [{}, line], hooks: { setCursor: [spreadLegend], draw: [spreadLegend] } },
    withZero,
    priceAxis(3, () => stepOf(shown.samples.flatMap((it) => it.spread ?? []))),
  ).setData([
    samples.map((it) => it.time),
    samples.map((it) => (it.spread === null ? null : Number(it.spread))),
  ]);
}

/**
 * Calls `paint` for each bar, with its left edge and its width in pixels, and its colour set.
 * @param {Plot} plot @param {(bar: Bar, left: number, width: number) => void} paint
 */
function eachBar(plot, paint) {
  const [rising, falling] = ["good", "bad"].map(colour);
  const interval = plot.valToPos(shown.seconds, "x", true) - plot.valToPos(0, "x", true);
  const wing = Math.floor(0.35 * interval);
  plot.ctx.save();
  for (const bar of shown.bars) {
    plot.ctx.fillStyle = Number(bar.close) < Number(bar.open) ? falling : rising;
    paint(bar, Math.round(plot.valToPos(bar.time, "x", true)) - wing, 2 * wing + wick());
  }
  plot.ctx.restore();
}

const wick = () => Math.max(1, Math.round(devicePixelRatio));

/** @param {Plot} plot @param {string} value */
const heightOf = (plot, value) => Math.round(plot.valToPos(Number(value), "y", true));

/** @param {Plot} plot */
function paintCandles(plot) {
  eachBar(plot, (bar, left, width) => {
    const [open, high, low, close] = PRICES.map((name) => heightOf(plot, bar[name]));
    plot.ctx.fillRect(left + (width - wick()) / 2, high, wick(), low - high);
    plot.ctx.fillRect(left, Math.min(open, close), width, Math.abs(open - close) || 2 * wick());
  });
}

/** @param {Plot} plot */
function paintVolumes(plot) {
  eachBar(plot, (bar, left, width) => {
    const height = Math.max(heightOf(plot, "0") - heightOf(plot, bar.volume), 1);
    plot.ctx.globalAlpha = 0.55;
    plot.ctx.fillRect(left, heightOf(plot, "0") - height, width, height);
  });
}

/** @param {Plot} plot */
function barLegend({ cursor }) {
  const bar = shown.bars.at(cursor.idx ?? -1);
  if (!bar) return;
  const price = aligned(PRICES.map((name) => bar[name]));
  show(
    "bars-legend",
    dateTime(bar.time * 1000),
    ...PRICES.map((name) => figure(name, price(bar[name]))),
    shown.hasVolume && figure("volume", bar.volume),
  );
}

/** @param {Plot} plot */
function spreadLegend({ cursor }) {
  const sample = shown.samples.at(cursor.idx ?? -1);
  if (sample)
    show("spread-legend", dateTime(sample.time * 1000), figure("spread", sample.spread ?? "–"));
}

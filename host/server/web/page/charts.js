// What all charts have in common, on uPlot.

import { byId, colour, element, font } from "./dom.js";
import { clock, dateTime } from "./format.js";

/** Large numbers in a few characters. */
export const COMPACT = new Intl.NumberFormat("en-US", {
  notation: "compact",
  maximumFractionDigits: 2,
});
const DAY_S = 86400;

/**
 * A chart over time that follows the size of its element and the theme.
 * @param {string} id
 * @param {Omit<import("uplot").Options, "width" | "height">} options
 * @param {import("uplot").Axis} vertical
 * @param {import("uplot").Axis} [horizontal]
 */
export function chart(id, options, vertical, horizontal) {
  const box = byId(id);
  const axis = { stroke: () => colour("muted"), font: font(11), ticks: { show: false } };
  const plot = new uPlot(
    {
      width: 300,
      height: 100,
      padding: [8, 22, 0, 0],
      legend: { show: false },
      cursor: { y: false, drag: { x: false }, points: { show: false } },
      tzDate: (seconds) => uPlot.tzDate(new Date(seconds * 1000), "UTC"),
      axes: [
        {
          ...axis,
          size: 24,
          space: 76,
          grid: { show: false },
          values: (_, times, _axis, _space, step) => times.map((time) => timeLabel(time, step)),
          ...horizontal,
        },
        {
          ...axis,
          grid: { stroke: () => colour("line"), width: 1 },
          size: (_, labels) => 12 + 7 * Math.max(2, ...(labels ?? []).map((text) => text.length)),
          ...vertical,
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
  if (step >= DAY_S) return dateTime(seconds * 1000).slice(0, 10);
  if (seconds % DAY_S === 0) return dateTime(seconds * 1000).slice(5, 10);
  if (step < 1) return new Date(Math.round(seconds * 1000)).toISOString().slice(14, 23);
  return clock(seconds * 1000).slice(0, step < 60 ? 8 : 5);
}

/** A part of a legend. @param {string} name @param {string} value */
export const figure = (name, value, style = "") =>
  element(`span${style}`, `${name} `, element("b", value));

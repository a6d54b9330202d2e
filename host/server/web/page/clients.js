// The view of producers, transforms and subscribers, and of the ends of certificates.

import { badge, element, show, table } from "./dom.js";
import { count, dateTime, duration, someOf, words } from "./format.js";
import { poll } from "./poll.js";

/** @typedef {[string, (row: ClientRow) => import("./dom.js").Child | import("./dom.js").Child[], string?]} Column */

/** Shows the view until the signal. @param {AbortSignal} signal */
export function openClients(signal) {
  poll({ id: "clients", url: "page/clients", everyMs: 1000, signal }, draw);
}

/** @type {Column} */
const PROGRAM = [
  "Program",
  ({ program, input, output }) => {
    const same = (input ?? output)?.count ?? 1;
    return [element("b", program), same > 1 && element("small", ` × ${same}`)];
  },
];
/** @type {Column[]} */
const ORIGIN = [
  ["Identity", (it) => it.identity ?? "–"],
  ["Machine", (it) => it.machine],
];
/** @type {Column} */
const LAG = [
  "Lag in ticks",
  ({ input }) => (input?.lag ? badge(count(input.lag), "warn") : input ? "small" : "–"),
  ".number",
];
/** @type {Column} */
const UNACKNOWLEDGED = ["Unacknowledged", (it) => count(it.output?.lag ?? 0), ".number"];

/** @param {string} id @param {ClientRow[]} rows @param {Column[]} columns */
function list(id, rows, columns) {
  const lag = (/** @type {ClientRow} */ it) => Number(Boolean(it.input?.lag));
  const sorted = rows.toSorted((a, b) => lag(b) - lag(a));
  show(id, rows.length === 0 ? element("p.muted", "None is connected.") : table(sorted, columns));
}

/** @param {Clients} clients */
function draw({ rows, idle, ends, unknown, has_more }) {
  show(
    "clients-lack",
    unknown.length > 0 && `The clients of ${someOf(unknown)} are missing: no answer. `,
    has_more && "There are more clients; these have the most lag, or are the busiest.",
  );
  list("producers", rows.producers, [
    PROGRAM,
    ["Ticks/s", (it) => count(it.output?.rate), ".number"],
    UNACKNOWLEDGED,
    ["Name", (it) => it.name ?? "–"],
    ...ORIGIN,
  ]);
  const names = idle?.map(({ name, identity }) => (identity ? `${name} (${identity})` : name));
  show(
    "idle",
    Boolean(names?.length) &&
      `Names of producers and transforms that send nothing: ${names?.join(", ")}`,
  );
  list("transforms", rows.transforms, [
    ["Name", (it) => element("b", it.name)],
    ["Ticks/s in", (it) => count(it.input?.rate), ".number"],
    ["Ticks/s out", (it) => count(it.output?.rate ?? 0), ".number"],
    LAG,
    UNACKNOWLEDGED,
    ["Reads table", (it) => it.table ?? "–"],
    ...ORIGIN,
  ]);
  list("subscribers", rows.subscribers, [
    PROGRAM,
    ["Ticks/s", (it) => count(it.input?.rate), ".number"],
    LAG,
    ["Table", (it) => it.table],
    ...ORIGIN,
  ]);
  show(
    "ends",
    ends.length === 0
      ? element("p.muted", "No certificate or identity has an end.")
      : table(ends, [
          ["Name", (it) => element("b", it.name)],
          ["Left", timeLeft],
          ["What", (it) => words(it.kind)],
          ["Ends", (it) => dateTime(it.at_s * 1000)],
        ]),
  );
}

/** @param {AccessEnd} end */
const timeLeft = ({ left_s, is_soon }) =>
  left_s <= 0 ? badge("expired", "bad") : badge(duration(left_s), is_soon ? "warn" : "good");

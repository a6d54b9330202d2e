// The lists of long work: moves, snapshots and uploads.

import { badge, element, filled, message, show } from "./dom.js";
import { bytes, count, counted, dateTime, duration, someOf } from "./format.js";

/** Other states are those of work in progress. @type {Record<string, string>} */
const TONES = {
  DONE: "good",
  COMPLETE: "good",
  STOP: "good",
  PAUSED: "warn",
  NO_ROOM: "warn",
  CANCELLED: "plain",
  DELETED: "plain",
  FAILED: "bad",
  ABORTED: "bad",
};

/**
 * @param {{title: string, state: string, detail: string, error: string | null,
 *   progress?: [number, number] | false}} work
 */
function row({ title, state, detail, error, progress }) {
  const tone = TONES[state] ?? "moving";
  return element(
    "li",
    element("header", element("div", title, element("p.muted", detail)), badge(state, tone)),
    progress && filled(element(`div.meter.${tone}`), ...progress),
    error && element("small.toned.bad", ...message(error)),
  );
}

/** @param {string} text */
const remark = (text) => element("li.muted", ...message(text));

/** Draws the jobs, and below them their busiest moves. @param {Cluster} cluster */
export function drawMoves({ jobs: all }) {
  if ("error" in all) return show("moves", remark(`Unknown: ${all.error}`));
  const jobs = all.jobs.map((job) => {
    const runs = job.state === "RUNNING" || job.state === "PAUSED";
    const when = runs
      ? job.left_s && `${duration(job.left_s)} left`
      : job.ended_ms && dateTime(job.ended_ms);
    const detail = [`${count(job.done)} of ${count(job.total)}`, when].filter(Boolean).join(" · ");
    return row({
      ...job,
      title: job.purpose + (job.reason && `: ${job.reason}`),
      detail,
      progress: runs && [job.done, job.total],
    });
  });
  const moves = all.moves.map(({ partition, from, to, stage, ticks, of, error }) =>
    row({
      title: `partition ${partition}: ${from} → ${to}`,
      state: stage,
      detail: `${count(ticks)} of ${counted(of, "tick")}`,
      error,
      progress: of > 0 && [ticks, of],
    }),
  );
  show(
    "moves",
    all.paused && remark("Balancing is paused until `zepto-host rebalance resume`."),
    ...jobs,
    ...moves,
    jobs.length + moves.length === 0 && remark("No partition moves."),
  );
}

/** Draws the uploads that wait, and the newest snapshots. @param {Cluster} cluster */
export function drawSnapshots({ snapshots: list, uploads }) {
  const rows = uploads.waiting.map(({ node, plugin, snapshots, error }) =>
    row({
      title: `upload by ${plugin} on ${node}`,
      state: error ? "FAILED" : "UPLOADING",
      detail: `${counted(snapshots, "snapshot")} left`,
      error,
    }),
  );
  if (uploads.unknown.length > 0)
    rows.push(remark(`Uploads are unknown on ${someOf(uploads.unknown)}.`));
  if ("error" in list) return show("snapshots", ...rows, remark(`Unknown: ${list.error}`));
  const restores = list.restores.map(({ node, snapshot, partitions, error }) =>
    row({
      title: node ? `${snapshot} on ${node}` : "empty partitions",
      state: "RESTORING",
      detail: counted(partitions, "partition"),
      error,
    }),
  );
  const snapshots = list.snapshots.map(({ name, state, ticks, of, error, stored, bytes: size }) => {
    const nodes = someOf(stored.map(([node]) => node));
    const detail = `${counted(ticks, "tick")} · ${bytes(size)}${nodes && ` · on ${nodes}`}`;
    return row({
      title: name,
      state,
      detail,
      error,
      progress: of !== null && [ticks, of],
    });
  });
  show(
    "snapshots",
    ...rows,
    ...restores,
    ...snapshots,
    snapshots.length === 0 &&
      remark("There is no snapshot. `zepto-host snapshot create` makes one."),
  );
}

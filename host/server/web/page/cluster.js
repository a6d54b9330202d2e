// The view of the cluster.

import { badge, element, filled, message, show, table } from "./dom.js";
import { bytes, count, counted, duration, someOf, sum, words } from "./format.js";
import { drawMap, partitionsOf, stateOf } from "./map.js";
import { poll } from "./poll.js";
import { drawRates } from "./rates.js";
import { drawMoves, drawSnapshots } from "./work.js";

/** Of nodes and plugins; other states are warnings. @type {Record<string, string>} */
const TONES = {
  active: "good",
  running: "good",
  joining: "accent",
  dead: "bad",
  failed: "bad",
  failing: "bad",
};

/** Shows the view until the signal. @param {AbortSignal} signal */
export function openCluster(signal) {
  poll({ id: "overview", url: "page/cluster", everyMs: 2000, signal }, draw);
}

/** @param {Cluster} cluster */
function draw(cluster) {
  document.title = `${cluster.node} · zepto`;
  show("source", `Seen from ${cluster.node}`);
  for (const part of [
    drawProblems,
    drawTotals,
    drawNodes,
    drawRefusals,
    drawMoves,
    drawSnapshots,
    drawPlugins,
    drawMap,
  ])
    part(cluster);
  drawRates(cluster.rates);
}

/** @param {Cluster} cluster */
function drawProblems({ problems, nodes, node: own }) {
  const at = nodes.find(({ member }) => member.name === own)?.member.address;
  const all = problems.map(({ nodes: names, summary, steps, is_severe }) =>
    element(
      `div.notice.${is_severe ? "bad" : "warn"}`,
      element("b", `${someOf(names) || "Problem"}: `),
      ...message(summary),
      steps.length > 0 && element("ol", ...steps.map((step) => element("li", ...message(step)))),
    ),
  );
  show(
    "problems",
    ...all,
    all.length > 0 &&
      element("p.muted", ...message(`Commands reach this cluster with \`--at ${at}\`.`)),
    all.length === 0 &&
      element("p.notice.good", element("b", "Healthy. "), "Every partition has all its copies."),
  );
}

/** @param {Cluster} cluster */
function drawTotals({ nodes, rates, symbols, groups, copies }) {
  const answering = nodes.flatMap(({ figures }) => figures ?? []);
  const disks = answering.flatMap(({ disk }) => disk?.[0] ?? []);
  const rated = answering.filter(({ rate }) => rate !== null);
  // A node has no rate before its second answer, and no disk without a journal.
  const partly = (/** @type {unknown[]} */ { length }) =>
    length > 0 && length < answering.length && `on ${counted(length, "node")}`;
  const totals = [
    ["Nodes that answer", count(answering.length), `of ${nodes.length}`],
    ["Ticks a second", count(rates.stored.at(-1)), partly(rated)],
    ["Symbols", count(symbols)],
    ["Partitions", count(partitionsOf(groups)), `× ${copies} ${copies === 1 ? "copy" : "copies"}`],
    ["Memory for ticks", bytes(sum(answering.map(({ memory }) => memory[0])))],
    ["Journals on disk", disks.length > 0 ? bytes(sum(disks)) : "–", partly(disks)],
  ];
  show(
    "totals",
    ...totals.map(([name, value, more]) =>
      element("div", element("dt.muted", name), element("dd", value, " ", element("small", more))),
    ),
  );
}

/** @param {string} state */
const stateBadge = (state) => badge(state, TONES[state] ?? "warn");

/** @param {Usage | null | undefined} both */
function usage(both) {
  if (!both) return "–";
  const [used, limit] = both;
  const meter = element(`div.meter.${used > 0.9 * limit ? "warn" : "accent"}`);
  return [bytes(used), element("small", ` of ${bytes(limit)}`), filled(meter, used, limit)];
}

/** Nodes that need attention come first. @param {Cluster} cluster */
function drawNodes({ nodes }) {
  const isActive = (/** @type {ClusterNode} */ node) => Number(stateOf(node) === "active");
  show(
    "nodes",
    table(
      nodes.toSorted((a, b) => isActive(a) - isActive(b)),
      [
        [
          "Node",
          ({ member, figures }) => [
            element("b", member.name),
            element("small", ` ${member.zone}`, figures?.leader && " leader"),
          ],
        ],
        ["State", (node) => stateBadge(stateOf(node))],
        ["Ticks/s", ({ figures }) => count(figures?.rate), ".number"],
        ["Memory", ({ figures }) => usage(figures?.memory)],
        ["Disk", ({ figures }) => usage(figures?.disk)],
        ["Owns", ({ member }) => count(member.partitions), ".number"],
        [
          "Copies",
          ({ member }) => [
            count(member.copies),
            member.filling > 0 && element("small", ` +${count(member.filling)}`),
          ],
          ".number",
        ],
        ["Address", ({ member }) => member.address],
        [
          "Version",
          ({ figures }) => [figures?.version ?? "–", " ", element("small", figures?.commit)],
        ],
        ["Up", ({ figures }) => (figures ? duration(figures.uptime_ms / 1000) : "–"), ".number"],
      ],
    ),
  );
}

/** @param {Cluster} cluster */
function drawRefusals({ nodes }) {
  const all = nodes.flatMap(({ figures }) => Object.entries(figures?.refusals ?? {}));
  const reasons = [...Map.groupBy(all, ([reason]) => reason)].map(
    ([reason, counts]) => `${count(sum(counts.map(([, ticks]) => ticks)))} × ${words(reason)}`,
  );
  const unknown = nodes
    .filter(({ figures }) => !figures?.refusals)
    .map(({ member }) => member.name);
  show(
    "refusals",
    `Refusals in five minutes, with retries: ${reasons.join(" · ") || "none"}.`,
    unknown.length > 0 && ` No counts from ${someOf(unknown)}.`,
  );
}

/** Nodes on which a plugin is the same share a row. @param {Cluster} cluster */
function drawPlugins({ nodes }) {
  const all = nodes.flatMap(({ member, figures }) =>
    (figures?.plugins ?? []).map((plugin) => ({ plugin, node: member.name })),
  );
  if (all.length === 0) return show("plugins", element("p.muted", "No plugin is loaded."));
  const rows = [...Map.groupBy(all, ({ plugin }) => JSON.stringify(plugin)).values()].map(
    (same) => ({ ...same[0].plugin, nodes: same.map(({ node }) => node) }),
  );
  show(
    "plugins",
    table(rows, [
      [
        "Plugin",
        (it) => [
          element("b", it.name),
          element("small", ` ${it.version.replace(`${it.name} `, "")}, ${it.target}`),
        ],
      ],
      ["State", (it) => stateBadge(it.state)],
      ["Purpose", (it) => it.kinds.map(words).join(", ")],
      ["Nodes", (it) => someOf(it.nodes), ".wrap"],
      [
        "Grants",
        ({ grants }) =>
          grants?.length === 0
            ? "none"
            : (grants?.flatMap((grant) => [element("code", grant), " "]) ?? "unknown"),
        ".wrap",
      ],
      ["Last error", (it) => it.last_error || "none", ".wrap"],
    ]),
  );
}

// The map: partitions from left to right, a row for each node, and one for their state.

import { byId, colour, element, font, show } from "./dom.js";
import { count, counted, sum, words } from "./format.js";

const STATES = {
  complete: { tone: "good", text: "with all copies" },
  moving: { tone: "moving", text: "moving" },
  short: { tone: "warn", text: "short of copies" },
  silent: { tone: "bad", text: "with a copy that does not answer" },
  offline: { tone: "bad", text: "offline" },
};
/** Pixels of the names at the left, and of the row of states. */
const NAMES_WIDTH = 72;
const STATE_HEIGHT = 20;

const canvas = /** @type {HTMLCanvasElement} */ (byId("map"));
/** @type {Pick<Cluster, "nodes" | "groups">} */
let shown = { nodes: [], groups: [] };

/** The partitions in some groups. @param {Cluster["groups"]} groups */
export const partitionsOf = (groups) => sum(groups.map(([, partitions]) => partitions));

/** The state of a node in a word or two. @param {ClusterNode} node */
export function stateOf({ member, figures }) {
  const state = words(member.state);
  if (state === "dead" || state === "joining") return state;
  if (member.suspect) return "suspect";
  return figures ? state : "no answer";
}

/** Whether a node has failed, or seems to have. @param {ClusterNode} node */
const isAbsent = (node) => ["dead", "suspect", "no answer"].includes(stateOf(node));

/** Draws the map and its legend. @param {Cluster} cluster */
export function drawMap(cluster) {
  shown = cluster;
  const keys = Object.entries(STATES).map(([state, { tone, text }]) => {
    const partitions = partitionsOf(cluster.groups.filter(([group]) => group.state === state));
    return partitions > 0 && element(`span.key.${tone}`, `${count(partitions)} ${text}`);
  });
  const absent = cluster.nodes
    .filter(isAbsent)
    .map((node) => element("b.toned.bad", `${node.member.name}: ${stateOf(node)}`));
  show("map-legend", ...keys, ...absent);
  paint();
}

const partitionWidth = () => (canvas.clientWidth - NAMES_WIDTH) / partitionsOf(shown.groups);

function paint() {
  const { clientWidth: width, clientHeight: height } = canvas;
  const pen = canvas.getContext("2d");
  if (!pen || width === 0) return;
  canvas.width = width * devicePixelRatio;
  canvas.height = height * devicePixelRatio;
  pen.scale(devicePixelRatio, devicePixelRatio);
  const tones = Object.fromEntries(
    ["ground", "muted", "accent", "soft", "moving", "good", "warn", "bad"].map((it) => [
      it,
      colour(it),
    ]),
  );
  /** @type {(tone: string, x: number, y: number, across: number, down: number) => void} */
  const box = (tone, x, y, across, down) => {
    pen.fillStyle = tones[tone];
    pen.fillRect(Math.round(x), y, Math.round(x + across) - Math.round(x) || 1, down);
  };
  /** @type {(name: string, y: number) => void} */
  const label = (name, y) => {
    pen.fillStyle = tones.muted;
    pen.fillText(name.length > 10 ? `…${name.slice(-9)}` : name, 0, y, NAMES_WIDTH - 6);
  };
  pen.font = font(12);
  pen.textBaseline = "middle";

  const step = (height - STATE_HEIGHT) / shown.nodes.length;
  const row = step > 8 ? step * 0.85 : step;
  const labelEvery = Math.ceil(14 / step);
  const tops = new Map(shown.nodes.map(({ member }, at) => [member.node, at * step]));
  shown.nodes.forEach(({ member }, at) => {
    box("ground", NAMES_WIDTH, at * step, width, row);
    if (at % labelEvery === labelEvery >> 1) label(member.name, at * step + row / 2);
  });
  label("state", height - 10);

  const unit = partitionWidth();
  let x = NAMES_WIDTH;
  const placed = shown.groups.map(([group, partitions]) => {
    x += partitions * unit;
    return { ...group, left: x - partitions * unit, across: partitions * unit };
  });
  // Groups may share a pixel, so the worst state is painted last.
  for (const [name, { tone }] of Object.entries(STATES)) {
    for (const { owner, replicas, filling, left, across } of placed.filter(
      (it) => it.state === name,
    )) {
      for (const [role, nodes] of Object.entries({
        soft: replicas,
        accent: [owner],
        moving: filling,
      })) {
        for (const node of nodes) {
          const top = tops.get(node ?? 0);
          if (top !== undefined) box(role, left, top, across, row);
        }
      }
      box(tone, left, height - 13, across, 6);
    }
  }
  // The copies of an absent node serve nobody, so only their outline shows through.
  pen.textAlign = "center";
  for (const node of shown.nodes.filter(isAbsent)) {
    const top = tops.get(node.member.node) ?? 0;
    pen.globalAlpha = 0.88;
    box("bad", NAMES_WIDTH, top, width, row);
    pen.globalAlpha = 1;
    pen.fillStyle = tones.ground;
    if (row > 12) pen.fillText(stateOf(node), (NAMES_WIDTH + width) / 2, top + row / 2);
  }
}

/** @param {MouseEvent} event */
function describe({ offsetX }) {
  let before = (offsetX - NAMES_WIDTH) / partitionWidth();
  canvas.title = "";
  for (const [{ owner, replicas, filling, state }, partitions] of shown.groups) {
    if (before >= 0 && before < partitions) {
      const roles = Object.entries({
        owner: [owner],
        replica: replicas,
        "being copied to": filling,
      });
      const lines = roles.flatMap(([role, ids]) =>
        shown.nodes
          .filter(({ member }) => ids.includes(member.node))
          .map(({ member }) => `${role}: ${member.name}`),
      );
      canvas.title = [`${counted(partitions, "partition")} ${STATES[state].text}`, ...lines].join(
        "\n",
      );
    }
    before -= partitions;
  }
}

canvas.addEventListener("mousemove", describe);
addEventListener("theme", paint);
addEventListener("resize", paint);

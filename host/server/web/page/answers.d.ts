// The JSON that the crate zepto-web gives the page.

interface Cluster {
  node: string;
  copies: number;
  symbols: number;
  problems: { nodes: string[]; summary: string; steps: string[]; is_severe: boolean }[];
  nodes: ClusterNode[];
  rates: Rates;
  /** Each with its number of partitions. */
  groups: [Group, number][];
  jobs: { paused: boolean; jobs: Job[]; moves: Move[] } | { error: string };
  snapshots: { snapshots: Snapshot[]; restores: Restore[] } | { error: string };
  uploads: { waiting: Upload[]; unknown: string[] };
}

interface ClusterNode {
  member: {
    name: string;
    node: number;
    address: string;
    state: string;
    suspect: boolean;
    zone: string;
    partitions: number;
    copies: number;
    filling: number;
  };
  /** Null if the node does not answer. */
  figures: Figures | null;
}

/** Bytes in use, and their limit. */
type Usage = [number, number];

interface Figures {
  version: string;
  commit: string | null;
  leader: boolean;
  uptime_ms: number;
  memory: Usage;
  disk: Usage | null;
  rate: number | null;
  refusals: Record<string, number> | null;
  plugins: NodePlugin[];
}

interface NodePlugin {
  name: string;
  version: string;
  target: string;
  state: string;
  kinds: string[];
  grants: string[] | null;
  last_error: string;
}

interface Rates {
  time: number[];
  stored: (number | null)[];
  refused: (number | null)[];
}

interface Group {
  owner: number | null;
  replicas: number[];
  filling: number[];
  state: "complete" | "moving" | "short" | "silent" | "offline";
}

interface Job {
  purpose: string;
  reason: string;
  state: string;
  done: number;
  total: number;
  error: string;
  left_s: number | null;
  ended_ms: number | null;
}

interface Move {
  partition: number;
  from: string;
  to: string;
  stage: string;
  ticks: number;
  of: number;
  error: string;
}

interface Snapshot {
  name: string;
  state: string;
  ticks: number;
  of: number | null;
  bytes: number;
  /** The nodes that have it, each with its directory. */
  stored: [string, string][];
  error: string;
}

interface Restore {
  node: string;
  snapshot: string;
  partitions: number;
  error: string;
}

interface Upload {
  node: string;
  plugin: string;
  snapshots: number;
  error: string | null;
}

interface Symbols {
  names: string[];
  has_more: boolean;
}

interface Holding {
  /** Its name, or else its number. */
  table: string;
  symbols: number;
  count: number;
  unit: "tick" | "row";
  dates: { first: string; last: string; age_s: number } | null;
}

interface Catalogue {
  tables: (Holding & { fields: string[] })[];
  symbols: (Holding & { name: string })[];
  warning: string | null;
  has_more: boolean;
}

interface Tick {
  time: string;
  kind: string;
  side: string | null;
  price: string | null;
  size: string;
}

interface FieldRow {
  time: string;
  values: (string | null)[];
}

type Newest = { age_s: number | null; warning: string | null } & (
  | { ticks: Tick[] }
  | { fields: string[]; rows: FieldRow[] }
);

interface ChartWindow {
  from: string;
  to: string;
  interval: string;
  seconds: number;
  /** Whether it ends before the chosen range. */
  is_cut: boolean;
}

type Bar = { time: number } & Record<"open" | "high" | "low" | "close" | "volume", string>;

type Bars = { window?: ChartWindow } & ({ bars: Bar[]; is_of_quotes: boolean } | { note: string });

interface SpreadSample {
  time: number;
  spread: string | null;
}

type Spread = { samples: SpreadSample[]; is_whole: boolean } | { note: string };

interface Level {
  price: string;
  size: string;
  orders: number | null;
}

type Book =
  | {
      bids: Level[];
      asks: Level[];
      changed: string | null;
      spread: string | null;
      is_crossed: boolean;
      has_beginning: boolean;
      flaws: string[];
    }
  | { note: string };

interface Flow {
  /** The clients that share the row. */
  count: number;
  rate: number;
  lag: number;
}

interface ClientRow {
  program: string;
  identity: string | null;
  machine: string;
  name: string | null;
  table: string | null;
  input: Flow | null;
  output: Flow | null;
}

interface AccessEnd {
  kind: string;
  name: string;
  at_s: number;
  left_s: number;
  is_soon: boolean;
}

interface Clients {
  rows: Record<"producers" | "transforms" | "subscribers", ClientRow[]>;
  /** The names of producers without lanes; null if the control log does not answer. */
  idle: { name: string; identity: string | null }[] | null;
  ends: AccessEnd[];
  /** The nodes that have not told their clients. */
  unknown: string[];
  has_more: boolean;
}

//! `zepto-host plugin try`: shows what a migration strategy answers.

use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use clap::Args;
use serde::{Deserialize, Serialize};
use serde_json::json;
use zepto_abi::plugin::{
    EV_MIG_PLAN, KIND_MIGRATION, NODE_ACTIVE, NODE_DEAD, NODE_JOINING, NODE_LEAVING,
    PARTITION_COPYING, PARTITION_PINNED, REASON_ASKED, REASON_JOINED, REASON_LEAVING, REASON_LOAD,
};
use zepto_client::real::Real;
use zepto_message::{
    Copy, Details, NodeLoad, Partition, PartitionDetails, PlanRequest, SymbolLoad,
};
use zepto_plugin::config::Limits;
use zepto_plugin::context::{Effect, Setting};
use zepto_plugin::file::PluginFile;
use zepto_plugin::grant::{Grant, Grants};
use zepto_plugin::kv::Kv;
use zepto_plugin::loader::Loader;
use zepto_plugin::runner::{Delivery, Opening, Runner};
use zepto_plugin::stock;
use zepto_plugin::vet::{Question, vet_plan};

use zepto_console::failure::Failure;
use zepto_console::format;
use zepto_console::table::Table;

/// Ask a migration strategy for a plan, without a cluster
#[derive(Args, Clone, Debug)]
#[command(after_help = r#"Example:
  zepto-host plugin try migrate-load.wasm --event plan.json

plan.json describes a cluster; all but names, states and owners may be left out:
  {"reason": "joined", "max_moves": 100,
   "nodes": [{"id": "a", "state": "active", "weight": 100, "zone": "r1", "capacity_bytes": 1000000},
             {"id": "b", "state": "active"}],
   "partitions": [{"id": 0, "owner": "a", "ticks_per_s": 500, "bytes": 9000, "copies": ["a", "b"],
                   "symbols": [{"name": "ES", "ticks_per_s": 400}], "pinned": false}]}

The plugin gets this as ZP_EV_MIG_PLAN, and its plan is checked as in a cluster. Timers, requests
and other effects are not carried out. Exit code 0 means that a node would accept the plan, 1 that
it would not."#)]
pub struct TrialArgs {
    /// The plugin, .wasm or .so
    pub file: PathBuf,
    /// The cluster, in JSON
    #[arg(long, value_name = "FILE")]
    pub event: PathBuf,
    /// Configuration of the plugin, in JSON
    #[arg(long, value_name = "JSON", default_value = "", hide_default_value = true)]
    pub config: String,
    /// What the plugin may do, as for a node; may be repeated
    #[arg(long, value_name = "GRANT")]
    pub grant: Vec<Grant>,
    /// Limits of the plugin [default: mem=8MiB,event=50ms,msg=4MiB,nodes=10000]
    #[arg(long, value_name = "LIMITS", default_value_t, hide_default_value = true)]
    pub limit: Limits,
    /// Run native code, which is not limited
    #[arg(long)]
    pub allow_native: bool,
    /// Print one JSON object
    #[arg(long)]
    pub json: bool,
}

/// A cluster, as an author describes it.
#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct Cluster {
    #[serde(default)]
    reason: Reason,
    #[serde(default = "many")]
    max_moves: u32,
    nodes: Vec<Node>,
    partitions: Vec<Part>,
}

#[derive(Clone, Copy, Default, Deserialize)]
#[serde(rename_all = "lowercase")]
enum Reason {
    Asked,
    #[default]
    Joined,
    Leaving,
    Load,
}

#[derive(Clone, Copy, Default, Deserialize)]
#[serde(rename_all = "lowercase")]
enum State {
    Joining,
    #[default]
    Active,
    Leaving,
    Dead,
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct Node {
    id: String,
    #[serde(default)]
    zone: String,
    #[serde(default)]
    state: State,
    #[serde(default = "ordinary")]
    weight: u32,
    #[serde(default)]
    used_bytes: u64,
    #[serde(default = "unlimited")]
    capacity_bytes: u64,
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct Part {
    id: u64,
    owner: String,
    #[serde(default)]
    bytes: u64,
    #[serde(default)]
    ticks_per_s: u64,
    #[serde(default)]
    pinned: bool,
    #[serde(default)]
    moving: bool,
    #[serde(default)]
    copies: Vec<String>,
    #[serde(default)]
    symbols: Vec<Busy>,
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct Busy {
    name: String,
    #[serde(default)]
    ticks_per_s: u64,
}

fn many() -> u32 {
    1000
}

fn ordinary() -> u32 {
    100
}

fn unlimited() -> u64 {
    u64::MAX
}

/// What the plugin wants, with the names of the nodes.
#[derive(Serialize)]
struct Wanted {
    moves: Vec<MoveRow>,
    why: String,
    parallel: u32,
    ask_again_s: u64,
    micros: u64,
}

#[derive(Serialize)]
struct MoveRow {
    partition: u64,
    from: String,
    to: String,
    priority: u32,
    role: u32,
    group: u32,
    not_before_ns: u64,
}

/// Runs the command.
///
/// # Errors
/// The plugin gives no plan, or one that a node would refuse.
pub async fn try_plugin(args: TrialArgs) -> Result<(), Failure> {
    let is_json = args.json;
    let doing = format!("plugin try {}", args.file.display());
    let failed = |error: String| Failure::failed(&doing, error);
    let cluster = read(&args.event).map_err(failed)?;
    let directory = tempfile::tempdir().map_err(|error| failed(error.to_string()))?;
    let loader = Loader::new(directory.path(), args.allow_native, true);
    let loader = loader.map_err(|error| failed(error.to_string()))?;
    let (ticker, stop) = (Arc::clone(loader.engines().ticker()), Arc::new(AtomicBool::new(false)));
    let (running, stopped) = (Arc::clone(&ticker), Arc::clone(&stop));
    let ticking = tokio::task::spawn_blocking(move || running.run(&stopped));
    let asked = tokio::task::spawn_blocking(move || ask(&loader, &args, &cluster)).await;
    stop.store(true, Ordering::Release);
    ticker.wake();
    ticking.await.map_err(|error| failed(error.to_string()))?;
    let wanted = asked.map_err(|error| failed(error.to_string()))?.map_err(failed)?;
    format::print(&if is_json { format!("{}\n", json!(wanted)) } else { text(&wanted) })
}

fn read(path: &Path) -> Result<Cluster, String> {
    let text = std::fs::read_to_string(path);
    let text = text.map_err(|error| format!("{}: {error}", path.display()))?;
    serde_json::from_str(&text)
        .map_err(|error| format!("{}: {error}; `plugin try --help` has an example", path.display()))
}

fn ask(loader: &Loader, args: &TrialArgs, cluster: &Cluster) -> Result<Wanted, String> {
    let text = |error: &dyn ToString| error.to_string();
    let setting = Setting {
        name: PluginFile::stem(&args.file),
        node_id: "try".into(),
        grants: Arc::new(Grants::of(&args.grant)),
        limits: args.limit,
        env: Arc::new(Real::new()),
        waker: Arc::new(|| {}),
    };
    let file = stock::open(&args.file).map_err(|error| text(&error))?;
    let loaded = loader.load(&file, &setting).map_err(|error| text(&error))?;
    if loaded.info.kinds & (1 << KIND_MIGRATION) == 0 {
        return Err("it is not a migration strategy, and only these can be tried".into());
    }
    let runner = Runner::new(&loaded, setting, 1, Kv::default());
    let mut runner = runner.map_err(|error| text(&error))?;
    let opening = Opening { config: args.config.clone(), ..Opening::default() };
    runner.open(&opening).map_err(|error| text(&error))?;
    runner.deliver(&Delivery::start()).map_err(|error| text(&error))?;
    let (request, details) = request(cluster)?;
    let event = Delivery::question(EV_MIG_PLAN, request.write_with(&details));
    let done = runner.deliver(&event).map_err(|error| text(&error))?;
    let reply = done.effects.iter().find_map(|effect| match effect {
        Effect::Reply { status, bytes, .. } => Some((*status, bytes)),
        _ => None,
    });
    let answer = match reply {
        Some((0.., bytes)) => bytes,
        Some(_) => return Err(format!("it refuses to plan: {}", done.error)),
        None if done.error.is_empty() => {
            return Err("it does not reply at once; in a cluster, it has 2 s for that".into());
        }
        None => return Err(format!("it gives no plan: {}", done.error)),
    };
    let schedule = vet_plan(&Question::of(&request), answer);
    let schedule = schedule.map_err(|error| format!("a node would refuse the plan: {error}"))?;
    let name = |node: u32| cluster.nodes[node as usize].id.clone();
    let row = |one: &zepto_message::ScheduledMove| MoveRow {
        partition: one.partition,
        from: name(one.from),
        to: name(one.to),
        priority: one.priority,
        role: one.role,
        group: one.group,
        not_before_ns: one.not_before_ns,
    };
    Ok(Wanted {
        moves: schedule.moves.iter().map(row).collect(),
        why: schedule.why,
        parallel: schedule.parallel,
        ask_again_s: schedule.ask_again_ns / 1_000_000_000,
        micros: done.took_ns / 1000,
    })
}

/// The request that the plugin gets.
fn request(cluster: &Cluster) -> Result<(PlanRequest<'_>, Details<'_>), String> {
    let index = |name: &String| {
        let at = cluster.nodes.iter().position(|node| node.id == *name);
        at.map(|at| at as u32).ok_or_else(|| format!("there is no node {name:?} in the event"))
    };
    let (mut partitions, mut more) = (Vec::new(), Vec::new());
    for part in &cluster.partitions {
        let pinned = if part.pinned { PARTITION_PINNED } else { 0 };
        let moving = if part.moving { PARTITION_COPYING } else { 0 };
        let owner = index(&part.owner)?;
        partitions.push(Partition {
            id: part.id,
            bytes: part.bytes,
            ticks_per_s: part.ticks_per_s,
            owner,
            flags: pinned | moving,
        });
        let copies = part.copies.iter().map(|name| Ok(Copy { node: index(name)?, flags: 0 }));
        let symbols = part.symbols.iter();
        more.push(PartitionDetails {
            copies: copies.collect::<Result<_, String>>()?,
            symbols: symbols
                .map(|busy| SymbolLoad {
                    name: &busy.name,
                    ticks_per_s: busy.ticks_per_s,
                    table: 0,
                })
                .collect(),
            pinned_to: part.pinned.then_some(owner),
        });
    }
    let nodes = cluster.nodes.iter();
    let request = PlanRequest {
        index: 1,
        reason: match cluster.reason {
            Reason::Asked => REASON_ASKED,
            Reason::Joined => REASON_JOINED,
            Reason::Leaving => REASON_LEAVING,
            Reason::Load => REASON_LOAD,
        },
        max_moves: cluster.max_moves,
        nodes: nodes.map(load_of).collect(),
        partitions,
    };
    Ok((request, Details { partitions: more, window_ms: 1000, ..Details::default() }))
}

fn load_of(node: &Node) -> NodeLoad<'_> {
    NodeLoad {
        id: &node.id,
        zone: &node.zone,
        used_bytes: node.used_bytes,
        capacity_bytes: node.capacity_bytes,
        cpu_micro: 0,
        state: match node.state {
            State::Joining => NODE_JOINING,
            State::Active => NODE_ACTIVE,
            State::Leaving => NODE_LEAVING,
            State::Dead => NODE_DEAD,
        },
        weight: node.weight,
    }
}

fn text(wanted: &Wanted) -> String {
    let table = Table::of(&wanted.moves)
        .right("PARTITION", |one| one.partition)
        .left("FROM", |one| &*one.from)
        .left("TO", |one| &*one.to)
        .right("PRIORITY", |one| one.priority)
        .left("GETS", |one| if one.role == 0 { "the partition" } else { "a copy" })
        .right("GROUP", |one| one.group);
    let moves = format::counted(wanted.moves.len() as u64, "move");
    let why = if wanted.why.is_empty() { String::new() } else { format!(": {}", wanted.why) };
    let table = if wanted.moves.is_empty() { String::new() } else { table.text() };
    format!("{table}{moves} in {} us{why}; a node would accept the plan\n", wanted.micros)
}

//! `rebalance plan` and `rebalance apply`.

use std::collections::BTreeMap;
use std::io::Read as _;
use std::path::PathBuf;

use clap::Args;
use serde_json::{Value, json};
use zepto_client::admin::{Cost, Goal, Loads, Operation, Plan};
use zepto_client::message::NamedPlan;
use zepto_cluster::forecast::{Forecast, Transfer};
use zepto_cluster::room::Sizes;
use zepto_cluster::topology::{Balancing, Placement};
use zepto_core::NodeId;

use super::super::{ClusterArgs, check_room, operator};
use zepto_console::failure::Failure;
use zepto_console::format;
use zepto_console::table::{Table, or_dash};

/// What to plan.
#[derive(Args, Clone, Debug)]
#[command(after_help = "\
Examples:
  zepto-host rebalance plan --at localhost:9000
  zepto-host rebalance plan --drain c --at localhost:9000
  zepto-host rebalance plan --zone rack-2 --at localhost:9000 --json >plan.json
  zepto-host rebalance plan --strategy migrate-load --at localhost:9000 --json >plan.json

`rebalance apply` carries the plan out. The time is an estimate for 200 MiB/s from each node.")]
pub struct PlanArgs {
    /// Plan for the drain of this node; may be repeated
    #[arg(long, value_name = "NODE")]
    pub drain: Vec<String>,
    /// Plan for the drain of all nodes in this zone
    #[arg(long, value_name = "ZONE", conflicts_with = "drain")]
    pub zone: Option<String>,
    /// Ask the migration strategy with this name, a plugin of the node at --at
    #[arg(long, value_name = "NAME", conflicts_with_all = ["drain", "zone"])]
    pub strategy: Option<String>,
    /// The cluster
    #[command(flatten)]
    pub cluster: ClusterArgs,
}

/// The plan to carry out.
#[derive(Args, Clone, Debug)]
#[command(after_help = "\
Example:
  zepto-host rebalance apply plan.json --at localhost:9000

The plan is refused if nodes or partitions have changed since it was made. What it has moved stays
where it is until nodes, weights, zones or pins change; `zepto-host pin` holds a partition for good.")]
pub struct ApplyArgs {
    /// A file that `rebalance plan --json` has written, or - for standard input
    pub plan: PathBuf,
    /// Begin even if the ticks will not fit the nodes
    #[arg(long)]
    pub force: bool,
    /// The cluster
    #[command(flatten)]
    pub cluster: ClusterArgs,
}

pub(super) async fn plan(args: &PlanArgs) -> Result<(), Failure> {
    let cluster = &args.cluster;
    let goal = match (args.strategy.clone(), args.zone.clone()) {
        (Some(name), _) => Goal::Strategy(name),
        (_, Some(zone)) => Goal::DrainZone(zone),
        _ if args.drain.is_empty() => Goal::Balance,
        _ => Goal::Drain(args.drain.clone()),
    };
    let plan = cluster.explain("rebalance plan", cluster.client()?.plan(goal).await)?;
    let Plan { named, forecast, loads, cost, sizes, shortage, .. } = plan;
    if cluster.json {
        let mut object = forecast_json(&forecast, cost);
        object["plan"] = json!(named);
        object["seconds"] = json!(cost.map(|cost| cost.seconds));
        object["fits"] = json!(shortage.as_ref().is_none_or(|shortage| !shortage.is_final));
        object["shortage"] = json!(shortage.map(|shortage| shortage.text));
        object["memory"] = memory_json(&forecast, &sizes);
        object["on_disk"] = sizes.are_on_disk.into();
        return format::print(&format!("{object}\n"));
    }
    let owners = forecast.owners().count() as u64;
    let copies = forecast.copies().count() as u64;
    let mut text = format!("{}\n", shares(&forecast, loads.as_ref(), &sizes));
    text += &match owners + copies {
        0 => "nothing moves\n".to_owned(),
        _ => format!(
            "{} {} another owner, and {} {} sent{}\n",
            format::counted(owners, "partition"),
            if owners == 1 { "gets" } else { "get" },
            format::counted(copies, "copy"),
            if copies == 1 { "is" } else { "are" },
            cost.map_or_else(String::new, |cost| format!(
                ": {}, {}, about {} s",
                format::counted(cost.ticks, "tick"),
                format::bytes(cost.bytes),
                cost.seconds
            )),
        ),
    };
    text.extend(shortage.map(|shortage| shortage.text + "\n"));
    format::print(&text)
}

/// The memory of every node that has told it, now and in the end.
fn memory_json(forecast: &Forecast, sizes: &Sizes) -> Value {
    let nodes = sizes.members.iter().map(|(node, memory)| {
        json!({
            "name": name(&forecast.before, *node),
            "bytes": memory.used,
            "bytes_then": sizes.used_after(forecast, *node),
            "limit_bytes": memory.limit,
        })
    });
    nodes.collect()
}

pub(super) async fn apply(ApplyArgs { plan, force, cluster }: &ApplyArgs) -> Result<(), Failure> {
    let failed = |error: String| {
        Failure::Failed(format!(
            "rebalance apply {}: {error}; `rebalance plan --json` writes such a file",
            plan.display()
        ))
    };
    let mut text = String::new();
    let read = match plan.to_str() {
        Some("-") => std::io::stdin().read_to_string(&mut text),
        _ => std::fs::File::open(plan).and_then(|mut file| file.read_to_string(&mut text)),
    };
    read.map_err(|error| failed(error.to_string()))?;
    let mut object: Value =
        serde_json::from_str(&text).map_err(|error| failed(error.to_string()))?;
    let mut named: NamedPlan =
        serde_json::from_value(object["plan"].take()).map_err(|error| failed(error.to_string()))?;
    if named.asked_by.is_empty() {
        named.asked_by = operator();
    }
    let moves = named.moves.len();
    let leave = named.leave.clone();
    if !force {
        check_room(cluster, "rebalance apply", &leave, None).await?;
    }
    let index = cluster.operate("rebalance apply", Operation::Apply(Box::new(named))).await?;
    let is_paused = matches!(cluster.client()?.balancing().await, Ok((Balancing::Paused, _)));
    let sentence = match (leave.is_empty(), is_paused) {
        (false, _) if leave.len() == 1 => format!("{} hands over its partitions", leave[0]),
        (false, _) => format!("{} hand over their partitions", leave.join(", ")),
        (true, true) => {
            format!("job {index} has {moves} moves, which begin with `zepto-host rebalance resume`")
        }
        (true, false) => {
            format!("job {index} has {moves} moves; `zepto-host rebalance status` shows them")
        }
    };
    cluster.print_result(index, json!({"job": index, "moves": moves, "leave": leave}), &sentence)
}

fn held(placement: &Placement, node: NodeId) -> u64 {
    placement.assignments.iter().filter(|assignment| assignment.holds(node)).count() as u64
}

fn name(placement: &Placement, node: NodeId) -> &str {
    placement.member(node).map_or("-", |member| &member.name)
}

/// Ticks per second of the partitions that a node owns.
fn rate(placement: &Placement, node: NodeId, loads: &Loads) -> u64 {
    let owned = placement.owned_by(node);
    owned.filter_map(|partition| Some(loads.get(&partition)?.ticks_per_s)).sum()
}

/// Partitions, copies, load and memory of every node, now and in the end.
fn shares(forecast: &Forecast, loads: Option<&Loads>, sizes: &Sizes) -> String {
    let Forecast { before, after } = forecast;
    let rate =
        |placement, node| or_dash(loads.map(|all| format::count(rate(placement, node, all))));
    let bytes = |bytes: Option<u64>| or_dash(bytes.map(format::bytes));
    Table::of(before.members.iter().filter(|member| member.takes_part()))
        .left("NODE", |node| &*node.name)
        .count("PARTITIONS", |node| before.owned_by(node.id).count() as u64)
        .count("THEN", |node| after.owned_by(node.id).count() as u64)
        .count("COPIES", |node| held(before, node.id))
        .count("THEN", |node| held(after, node.id))
        .right("TICKS/S", |node| rate(before, node.id))
        .right("THEN", |node| rate(after, node.id))
        .right(if sizes.are_on_disk { "DISK" } else { "MEMORY" }, |node| {
            bytes(sizes.members.get(&node.id).map(|memory| memory.used))
        })
        .right("THEN", |node| bytes(sizes.used_after(forecast, node.id)))
        .right("LIMIT", |node| bytes(sizes.members.get(&node.id).map(|memory| memory.limit)))
        .text()
}

/// What still has to go from which node to which.
pub(super) fn transfers(forecast: &Forecast) -> String {
    let mut sums: BTreeMap<(NodeId, NodeId), [u64; 2]> = BTreeMap::new();
    let mut add = |Transfer { from, to, .. }: Transfer, column: usize| {
        sums.entry((from, to)).or_default()[column] += 1;
    };
    forecast.owners().for_each(|transfer| add(transfer, 0));
    forecast.copies().for_each(|transfer| add(transfer, 1));
    if sums.is_empty() {
        return String::new();
    }
    Table::of(sums)
        .left("FROM", |((from, _), _)| name(&forecast.before, *from))
        .left("TO", |((_, to), _)| name(&forecast.before, *to))
        .count("PARTITIONS", |(_, [partitions, _])| *partitions)
        .count("COPIES", |(_, [_, copies])| *copies)
        .text()
}

pub(super) fn forecast_json(forecast: &Forecast, cost: Option<Cost>) -> Value {
    let Forecast { before, after } = forecast;
    let members = before.members.iter().filter(|member| member.takes_part());
    let nodes = members.map(|member| {
        json!({
            "name": member.name,
            "partitions": before.owned_by(member.id).count(),
            "partitions_then": after.owned_by(member.id).count(),
            "copies": held(before, member.id),
            "copies_then": held(after, member.id),
        })
    });
    let list = |transfers: &mut dyn Iterator<Item = Transfer>| {
        let objects = transfers.map(|Transfer { partition, from, to }| {
            let [from, to] = [from, to].map(|node| name(before, node));
            json!({"partition": partition.0, "from": from, "to": to})
        });
        objects.collect::<Vec<_>>()
    };
    json!({
        "nodes": nodes.collect::<Vec<_>>(),
        "owners": list(&mut forecast.owners()),
        "ticks": cost.map(|cost| cost.ticks),
        "bytes": cost.map(|cost| cost.bytes),
        "copies": list(&mut forecast.copies()),
    })
}

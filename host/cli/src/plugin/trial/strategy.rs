//! The trial of a migration strategy: its plan, checked as in a cluster.

use std::time::Duration;

use serde::Serialize;
use serde_json::json;
use zepto_abi::plugin::EV_MIG_PLAN;
use zepto_message::{Rest, ScheduledMove};
use zepto_plugin::manager::NoReply;
use zepto_plugin::runner::Delivery;
use zepto_plugin::vet::{Question, vet_plan};

use super::Shown;
use super::cluster::Cluster;
use super::error::TrialError;
use super::running::Running;
use zepto_console::format;
use zepto_console::table::Table;

/// What the plugin wants, with the names of the nodes.
#[derive(Serialize)]
struct Wanted {
    moves: Vec<MoveRow>,
    /// Partitions that the built-in policy must leave where they are.
    stays: Vec<u64>,
    rest: &'static str,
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

pub(super) async fn run(
    running: &Running,
    cluster: &Cluster,
    wait: Option<Duration>,
) -> Result<Shown, TrialError> {
    let (request, details) = cluster.request()?;
    running.within(wait.unwrap_or_default(), |_| false).await?;
    let before_ns = running.report().event_ns;
    let event = Delivery::question(EV_MIG_PLAN, request.write_with(&details));
    let answer = running.handle.ask(event).await;
    running.settled().await?;
    let answer = answer.map_err(|error| match error {
        NoReply::Refused { .. } => TrialError::RefusesToPlan(error),
        _ => TrialError::NoPlan(error),
    })?;
    let schedule = vet_plan(&Question::of(&request), &answer)
        .map_err(|error| TrialError::InvalidPlan(error.into()))?;
    let rest = Rest::read(&answer).map_err(|error| TrialError::InvalidPlan(error.into()))?;
    let (rest, of_rest) = match rest.beside(&schedule.moves) {
        Rest::Stays | Rest::Unspecified => ("stays", ""),
        Rest::Copies => ("copies", "the built-in policy evens out the copies\n"),
        Rest::Balanced => ("balanced", "the built-in policy places all other partitions\n"),
    };
    let name = |node: u32| request.nodes[node as usize].id.to_owned();
    let row = |one: &ScheduledMove| MoveRow {
        partition: one.partition,
        from: name(one.from),
        to: name(one.to),
        priority: one.priority,
        role: one.role,
        group: one.group,
        not_before_ns: one.not_before_ns,
    };
    let (stays, moves): (Vec<_>, Vec<_>) =
        schedule.moves.iter().partition(|one| one.from == one.to);
    let wanted = Wanted {
        moves: moves.into_iter().map(row).collect(),
        stays: stays.into_iter().map(|one| one.partition).collect(),
        rest,
        why: schedule.why,
        parallel: schedule.parallel,
        ask_again_s: schedule.ask_again_ns / 1_000_000_000,
        micros: (running.report().event_ns - before_ns) / 1000,
    };
    Ok(Shown { text: text(&wanted, of_rest), json: json!(wanted) })
}

fn text(wanted: &Wanted, of_rest: &str) -> String {
    let table = Table::of(&wanted.moves)
        .right("PARTITION", |one| one.partition)
        .left("FROM", |one| &*one.from)
        .left("TO", |one| &*one.to)
        .right("PRIORITY", |one| one.priority)
        .left("GETS", |one| if one.role == 0 { "the partition" } else { "a copy" })
        .right("GROUP", |one| one.group);
    let table = if wanted.moves.iter().any(|one| one.not_before_ns > 0) {
        table.left("NOT BEFORE", |one| {
            crate::operate::time(Some(one.not_before_ns / 1_000_000).filter(|ms| *ms > 0))
        })
    } else {
        table
    };
    let moves = format::counted(wanted.moves.len() as u64, "move");
    let why = if wanted.why.is_empty() { String::new() } else { format!(": {}", wanted.why) };
    let table = if wanted.moves.is_empty() { String::new() } else { table.text() };
    let stays: Vec<String> = wanted.stays.iter().map(u64::to_string).collect();
    let stays = if stays.is_empty() {
        String::new()
    } else {
        format!("partitions that stay: {}\n", stays.join(", "))
    };
    format!(
        "{table}{stays}{of_rest}{moves} in {} us{why}; a node would accept the plan\n",
        wanted.micros
    )
}

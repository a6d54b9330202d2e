//! `zepto-host history status`: a row for each node.

use super::OFF;
use super::keep::Age;
use crate::cluster::ClusterArgs;
use core::time::Duration;
use serde_json::json;
use zepto_client::admin::{MemberHistory, Problem};
use zepto_client::message::{HistoryStatus, Keep};
use zepto_console::argument::show_time;
use zepto_console::failure::Failure;
use zepto_console::format::{age, bytes, count, counted};
use zepto_console::table::{Table, or_dash};

const ONLY_EVICTS: &str = "[retention] drops no ticks: `bytes` only evicts them from memory";
const TIGHT: &str = "its disk takes no more copies, and gives some away if other nodes have room";

pub(super) async fn run(cluster: &ClusterArgs) -> Result<(), Failure> {
    let all = cluster.explain("history status", cluster.client()?.histories(true).await)?;
    let nodes = all.iter().map(|MemberHistory { member, history, space, .. }| {
        let error = history.as_ref().err().map(ToString::to_string);
        let history = history.as_ref().ok();
        json!({"name": member.name, "history": history, "space": space, "error": error})
    });
    cluster.print(&json!({"nodes": Vec::from_iter(nodes)}), text(&all).trim_end())
}

/// The line of `zepto-host status` about the history of a node.
pub(crate) fn history_line(history: &HistoryStatus) -> String {
    if !history.is_on {
        return format!("history    {OFF}\n");
    }
    let note = if history.has_retention { format!("; {ONLY_EVICTS}") } else { String::new() };
    format!(
        "history    on: {} only on disk, {} free; kept {}{note}\n",
        counted(history.disk_ticks, "tick"),
        bytes(history.free_bytes),
        kept(&history.keep)
    )
}

/// How long ticks are kept.
pub(super) fn kept(keep: &Keep) -> String {
    let age = |age_ns: Option<u64>| Age(age_ns.map(Duration::from_nanos));
    let tables = keep.tables.iter().map(|(table, own)| format!(", in table {table} {}", age(*own)));
    [age(keep.age_ns).to_string()].into_iter().chain(tables).collect()
}

fn text(all: &[MemberHistory]) -> String {
    let cell = |of: fn(&HistoryStatus) -> Option<String>| {
        move |one: &&MemberHistory| or_dash(one.history.as_ref().ok().and_then(of))
    };
    let mut text = match all.iter().find_map(|one| one.history.as_ref().ok()) {
        Some(history) if history.is_on => {
            format!("history is on; ticks are kept {}\n", kept(&history.keep))
        }
        Some(_) => format!("history is {OFF}\n"),
        None => String::new(),
    };
    text += &Table::of(all)
        .left("NODE", |one| &*one.member.name)
        .right("TICKS IN MEMORY", cell(|it| Some(count(it.memory_ticks))))
        .right("MEMORY", cell(|it| Some(bytes(it.memory_bytes))))
        .right("ONLY ON DISK", cell(|it| Some(count(it.disk_ticks))))
        .right("DISK", cell(|it| Some(bytes(it.disk_bytes))))
        .right("DEAD", |one| or_dash(one.space.as_ref().map(|it| bytes(it.dead_bytes))))
        .right("FREE", cell(|it| Some(bytes(it.free_bytes))))
        .right("A DAY", cell(|it| it.bytes_per_day.map(bytes)))
        .right("FULL IN", cell(|it| Some(counted(it.days_until_full?, "day"))))
        .right("VERIFIED", cell(|it| Some(age(Duration::from_secs(it.verified_s?)) + " ago")))
        .left("OLDEST", cell(|it| it.oldest_ns.map(show_time)))
        .text();
    for one in all {
        let mut notes = one.history.as_ref().map_or_else(|why| vec![why.to_string()], notes);
        notes.extend(one.space.as_ref().filter(|it| it.is_tight).map(|_| TIGHT.to_owned()));
        text.extend(notes.iter().map(|note| format!("node {}: {note}\n", one.member.name)));
    }
    let problem = all.iter().find_map(|one| Problem::of_space(one.space.as_ref()?));
    text.extend(problem.map(|problem| problem.lines("problem: ")));
    text
}

fn notes(history: &HistoryStatus) -> Vec<String> {
    let notes = [
        (!history.has_begun, "it evicts no ticks before its next checkpoint"),
        (
            history.has_begun && history.free_bytes == 0,
            "its disk is full or nearly so; see `zepto-host journal status`",
        ),
        (history.has_retention, ONLY_EVICTS),
    ];
    let notes = notes.into_iter().filter(|it| it.0 && history.is_on).map(|it| it.1.into());
    notes.chain(Problem::of_history(history).map(|problem| problem.text)).collect()
}

//! `snapshot list` and `snapshot show`.

use serde_json::json;
use zepto_client::message::{RestoreReport, SnapshotList, SnapshotReport};

use super::super::time;
use super::{ClusterArgs, NameArgs, snapshots};
use zepto_console::failure::Failure;
use zepto_console::format;
use zepto_console::table::{Table, or_dash};

pub(super) async fn list(cluster: &ClusterArgs) -> Result<(), Failure> {
    let all = snapshots(cluster, "snapshot list").await?.with_shown_states();
    if cluster.json {
        return format::print(&format!("{}\n", json!(all)));
    }
    let SnapshotList { snapshots: all, restores } = all;
    if all.is_empty() && restores.is_empty() {
        return format::print("there are no snapshots\n");
    }
    let nodes = |one: &SnapshotReport| {
        let mut nodes: Vec<&str> = one.stored.iter().map(|(node, _)| node.as_str()).collect();
        nodes.sort_unstable();
        nodes.join(",")
    };
    let mut text = Table::of(&all)
        .left("NAME", |one| &*one.name)
        .left("STATE", |one| &*one.state)
        .left("TIME", |one| time(one.cut_ms.or(one.begun_ms)))
        .count("TICKS", |one| one.ticks)
        .right("BYTES", |one| format::bytes(one.bytes))
        .left("NODES", |one| or_dash(Some(nodes(one))))
        .left("ASKED BY", |one| or_dash(Some(&one.asked_by)))
        .text();
    for report in all.iter().filter(|report| !report.error.is_empty()) {
        text += &format!("{}: {}\n", report.name, report.error);
    }
    if !restores.is_empty() {
        text += &format!("\n{}", restore_table(&restores));
    }
    format::print(&text)
}

/// The table of automatic restores.
fn restore_table(restores: &[RestoreReport]) -> String {
    let missing = |one: &RestoreReport| match one.is_whole {
        true if one.error.is_empty() => "nothing".to_owned(),
        true => one.error.clone(),
        false => format!("ticks after {} {}", time(Some(one.cut_ms)), one.error),
    };
    Table::of(restores)
        .left("RETURNED FROM", |one| or_dash(Some(&one.snapshot)))
        .left("NODE", |one| or_dash(Some(&one.node)))
        .left("STATE", |one| &*one.state)
        .left("BEGUN", |one| time(Some(one.begun_ms)))
        .count("PARTITIONS", |one| one.partitions.into())
        .count("TICKS", |one| one.ticks)
        .left("MAY BE MISSING", |one| missing(one).trim_end().to_owned())
        .text()
}

pub(super) async fn show(NameArgs { name, cluster }: &NameArgs) -> Result<(), Failure> {
    let all = snapshots(cluster, "snapshot show").await?.with_shown_states().snapshots;
    let Some(report) = all.iter().rev().find(|report| report.name == *name) else {
        let text = format!("there is no snapshot {name}; `zepto-host snapshot list` shows them");
        return Err(Failure::failed(&cluster.doing("snapshot show"), text));
    };
    if cluster.json {
        return format::print(&format!("{}\n", json!(report)));
    }
    format::print(&text(report))
}

fn text(report: &SnapshotReport) -> String {
    let mut text = format!(
        "{}: {}, {} in {}\nbegun {}, cut {}, ended {}\n",
        report.name,
        report.state,
        format::counted(report.ticks, "tick"),
        format::bytes(report.bytes),
        time(report.begun_ms),
        time(report.cut_ms),
        time(report.ended_ms),
    );
    if !report.error.is_empty() {
        text += &format!("{}\n", report.error);
    }
    for (node, path) in &report.stored {
        text += &format!("on {node}: {path}\n");
    }
    text
}

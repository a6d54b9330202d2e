//! `snapshot list` and `snapshot show`.

use serde_json::json;
use zepto_client::message::{RestoreReport, SnapshotList, SnapshotReport};

use super::super::time;
use super::{ClusterArgs, NameArgs, snapshots};
use zepto_console::failure::Failure;
use zepto_console::format::{self, Align, Table};

pub(super) async fn list(cluster: &ClusterArgs) -> Result<(), Failure> {
    let all = snapshots(cluster, "snapshot list").await?;
    if cluster.json {
        return format::print(&format!("{}\n", json!(all)));
    }
    let SnapshotList { snapshots: all, restores } = all;
    if all.is_empty() && restores.is_empty() {
        return format::print("there are no snapshots\n");
    }
    use Align::{Left, Right};
    let columns = [
        ("NAME", Left),
        ("STATE", Left),
        ("TIME", Left),
        ("TICKS", Right),
        ("BYTES", Right),
        ("NODES", Left),
        ("ASKED BY", Left),
    ];
    let mut table = Table::new(&columns);
    for report in &all {
        let mut nodes: Vec<&str> = report.stored.iter().map(|(node, _)| node.as_str()).collect();
        nodes.sort_unstable();
        let is_gone = report.is_complete() && nodes.is_empty();
        table.row([
            report.name.clone(),
            if is_gone { "DELETED".to_owned() } else { report.state.clone() },
            time(report.cut_ms.or(report.begun_ms)),
            format::count(report.ticks),
            format::bytes(report.bytes),
            if nodes.is_empty() { "-".to_owned() } else { nodes.join(",") },
            if report.asked_by.is_empty() { "-".to_owned() } else { report.asked_by.clone() },
        ]);
    }
    let mut text = table.take_text();
    for report in all.iter().filter(|report| !report.error.is_empty()) {
        text += &format!("{}: {}\n", report.name, report.error);
    }
    if !restores.is_empty() {
        text += &format!("\n{}", returned(&restores));
    }
    format::print(&text)
}

/// The ticks that have returned by themselves.
fn returned(restores: &[RestoreReport]) -> String {
    use Align::{Left, Right};
    let columns = [
        ("RETURNED FROM", Left),
        ("NODE", Left),
        ("STATE", Left),
        ("BEGUN", Left),
        ("PARTITIONS", Right),
        ("TICKS", Right),
        ("MAY BE MISSING", Left),
    ];
    let mut table = Table::new(&columns);
    let or_dash = |text: &str| if text.is_empty() { "-".to_owned() } else { text.to_owned() };
    for one in restores {
        let missing = match one.is_whole {
            true if one.error.is_empty() => "nothing".to_owned(),
            true => one.error.clone(),
            false => format!("ticks after {} {}", time(Some(one.cut_ms)), one.error),
        };
        table.row([
            or_dash(&one.snapshot),
            or_dash(&one.node),
            one.state.clone(),
            time(Some(one.begun_ms)),
            format::count(one.partitions.into()),
            format::count(one.ticks),
            missing.trim_end().to_owned(),
        ]);
    }
    table.take_text()
}

pub(super) async fn show(NameArgs { name, cluster }: &NameArgs) -> Result<(), Failure> {
    let all = snapshots(cluster, "snapshot show").await?.snapshots;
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

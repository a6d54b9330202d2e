//! `zepto-host journal verify`: has all nodes read their files, and shows what is damaged.

use super::journal::OFF;
use crate::cluster::ClusterArgs;
use crate::progress;
use futures_util::future::join_all;
use serde_json::json;
use thiserror::Error;
use zepto_client::message::{MemberStatus, MissingTicks, Verification};
use zepto_client::{Client, ClientError};
use zepto_cluster::topology::MemberState;
use zepto_console::argument::show_time;
use zepto_console::failure::Failure;
use zepto_console::format::{bytes, counted};
use zepto_console::remark;

const WHAT: &str = "journal verify";

/// What a node has found, or why that is unknown.
type Found = Result<Verification, NotChecked>;

/// Why the files of a member were not checked.
#[derive(Debug, Error)]
enum NotChecked {
    #[error("it does not run; start it, or remove it from the cluster")]
    Dead,
    #[error(transparent)]
    Request(#[from] ClientError),
}

/// Runs the command.
pub(super) async fn run(cluster: &ClusterArgs) -> Result<(), Failure> {
    let client = cluster.client()?;
    let members = cluster.status(WHAT).await?.members;
    if !cluster.explain(WHAT, client.has_journal().await)? {
        return Err(Failure::failed(&cluster.doing(WHAT), format!("the journal is {OFF}")));
    }
    let all = verify_all(client, &members).await;
    let mut nodes = Vec::new();
    let mut text = Vec::new();
    let mut unsound = Vec::new();
    for (MemberStatus { name, .. }, found) in members.iter().zip(&all) {
        let journal = found.as_ref().ok();
        let error = found.as_ref().err().map(ToString::to_string);
        nodes.push(json!({"name": name, "journal": journal, "error": error}));
        text.extend(lines(found).iter().map(|line| format!("node {name}: {line}")));
        unsound.extend((!journal.is_some_and(is_sound)).then_some(name.as_str()));
    }
    cluster.print(&json!({ "nodes": nodes }), &text.join("\n"))?;
    if unsound.is_empty() {
        if !cluster.explain(WHAT, client.recovery().await)?.losses.is_empty() {
            remark!(
                "zepto-host: warning: the files are sound now, but ticks may have been lost \
                 earlier; `zepto-host losses` names their symbols"
            );
        }
        return Ok(());
    }
    let why = format!("the journal is damaged or was not checked on {}", unsound.join(", "));
    Err(Failure::failed(&cluster.doing(WHAT), why))
}

/// Before a cluster with history drops copies, its running members verify their files and repair
/// them from each other. Otherwise the only undamaged copy might be dropped.
pub(super) async fn before_fewer_copies(cluster: &ClusterArgs, copies: u8) -> Result<(), Failure> {
    let client = cluster.client()?;
    let mut status = cluster.status("copies").await?;
    if copies >= status.copies || !cluster.explain("copies", client.has_history().await)? {
        return Ok(());
    }
    status.members.retain(|member| member.state != MemberState::Dead && !member.suspect);
    for (member, found) in status.members.iter().zip(verify_all(client, &status.members).await) {
        if !found.is_ok_and(|found| found.errors.is_empty()) {
            let why = format!(
                "the history of node {} is damaged or was not checked, so the only sound copy \
                 might go; see `zepto-host journal verify`, or add --force",
                member.name
            );
            return Err(Failure::failed(&cluster.doing("copies"), why));
        }
    }
    Ok(())
}

async fn verify_all(client: &Client, members: &[MemberStatus]) -> Vec<Found> {
    let bar = progress::bar(Some(0), progress::BYTES);
    let verify = async |member: &MemberStatus| -> Found {
        if member.state == MemberState::Dead {
            return Err(NotChecked::Dead);
        }
        // All members share the bar, so each adds what has changed since its last report.
        let mut shown_done = 0;
        let mut shown_total = 0;
        let found = client.verify_journal(&member.address, |now| {
            bar.set_length(bar.length().unwrap_or(shown_total) + now.bytes - shown_total);
            bar.set_position(bar.position() + now.done_bytes - shown_done);
            shown_done = now.done_bytes;
            shown_total = now.bytes;
        });
        Ok(found.await?)
    };
    let all = join_all(members.iter().map(verify)).await;
    bar.finish_and_clear();
    all
}

fn is_sound(found: &Verification) -> bool {
    found.errors.is_empty() && found.missing.is_empty()
}

fn lines(found: &Found) -> Vec<String> {
    let found = match found {
        Ok(found) => found,
        Err(why) => return vec![format!("not checked: {why}")],
    };
    let verdict = if is_sound(found) && found.repaired.is_empty() { ", no damage" } else { "" };
    let mut lines = vec![format!("{} read{verdict}", bytes(found.done_bytes))];
    lines.extend(found.repaired.iter().map(|name| format!("repaired {name}; check the disk")));
    lines.extend(found.errors.iter().cloned().chain(found.missing.iter().map(missing)));
    let listed = found.missing.iter().map(|one| one.ticks).fold(0, u64::saturating_add);
    if let more @ 1.. = found.missing_ticks.saturating_sub(listed) {
        lines.push(format!("lacks up to {} of other symbols", counted(more, "tick")));
    }
    lines
}

fn missing(one: &MissingTicks) -> String {
    let advice = if one.is_lost {
        "no running copy had them; try `zepto-host journal restore` with the data directory of \
             each node, or load these times with `zepto-host feed --overlap skip`"
    } else {
        "another copy may have them; start all nodes"
    };
    format!("lacks up to {}: {advice}", describe_ticks(one))
}

/// The number, the symbols and the times of some ticks.
pub(super) fn describe_ticks(one: &MissingTicks) -> String {
    let symbols = one.symbols.iter().map(|(table, name)| match table {
        0 => name.clone(),
        _ => format!("{name} in table {table}"),
    });
    let symbols = Vec::from_iter(symbols.chain(one.has_more_symbols.then(|| "others".into())));
    format!(
        "{} of {} from {} to {}",
        counted(one.ticks, "tick"),
        symbols.join(", "),
        show_time(one.first_ns),
        show_time(one.last_ns)
    )
}

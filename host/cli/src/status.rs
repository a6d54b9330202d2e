//! `zepto-host status`: shows the state of a node, and the cluster as the node sees it.

use core::time::Duration;

use clap::Args;
use jiff::Timestamp;
use zepto_client::admin::{Report, Uploads};
use zepto_client::message::{Emptied, Expiring, Expiry, MemberStatus, SnapshotList, Status};
use zepto_core::limits::WEIGHT_DEFAULT;

use crate::cluster::ClusterArgs;
use crate::operate::{history_line, journal_lines, time};
use crate::{loads, plugin};
use zepto_console::failure::Failure;
use zepto_console::format::{self, show_state};
use zepto_console::table::{Table, or_dash};

/// Show what is wrong, and the state of a node and its cluster
#[derive(Args, Clone, Debug)]
#[command(after_help = "\
Examples:
  zepto-host status --at localhost:9000
  zepto-host status --at localhost:9000 --json | jq '.members[].state'
  zepto-host status --at localhost:9000 --hot

JOINING, ACTIVE, LEAVING and DEAD are decisions of the whole cluster; SUSPECT is the opinion of the
node that answers.")]
pub struct StatusArgs {
    /// Show the busiest partitions of the cluster instead, measured for a second
    #[arg(long)]
    pub hot: bool,
    /// The cluster
    #[command(flatten)]
    pub cluster: ClusterArgs,
}

/// Runs the command.
///
/// # Errors
/// The node does not answer.
pub async fn run(StatusArgs { hot, cluster }: StatusArgs) -> Result<(), Failure> {
    let client = cluster.client()?;
    let doing = cluster.doing("status");
    let failed = |error| Failure::of_client(&doing, &error);
    if hot {
        return format::print(&loads::busiest(client, cluster.json).await.map_err(failed)?);
    }
    if cluster.json {
        let report = client.report().await.map_err(failed)?;
        let object = serde_json::to_string(&report).map_err(|e| Failure::failed(&doing, e))?;
        return format::print(&format!("{object}\n"));
    }
    let (report, snapshots) = client.report_with_snapshots().await.map_err(failed)?;
    let lines = emptied_lines(&report) + &snapshots_line(&snapshots, Timestamp::now());
    format::print(&text(&report, &lines))
}

/// The first lines of `status` and of `member list`, if something is wrong.
pub(crate) fn problem_lines(report: &Report) -> String {
    report.problems.iter().map(|problem| problem.lines("problem    ")).collect()
}

/// Which partitions have lost their ticks, or may lack the last ones.
fn emptied_lines(report: &Report) -> String {
    let line = |one: &Emptied| {
        let partitions = format::counted(one.partitions.into(), "partition");
        let at = time(Some(one.at_ms));
        if report.journal.as_ref().is_some_and(|journal| journal.shortened.contains(one)) {
            return format!("shortened  {partitions} at {at}: the last ticks may be missing\n");
        }
        let ticks = match one.ticks {
            Some(ticks) => format!("their {}", format::counted(ticks, "tick")),
            None => "their ticks, which this node had not counted".to_owned(),
        };
        format!("emptied    {partitions} at {at}: only {} had {ticks}\n", one.node)
    };
    report.emptied.iter().map(line).collect()
}

/// The lines about the age of the newest snapshot, and about the last automatic restore.
fn snapshots_line(list: &SnapshotList, now: Timestamp) -> String {
    // The newest is chosen by id: the list is sorted by time, and clocks may have jumped.
    let complete = list.snapshots.iter().filter(|it| it.has_all_parts());
    let newest = complete.max_by_key(|it| it.id);
    let mut text = match newest.and_then(|newest| Some((newest, newest.cut_ms?))) {
        Some((newest, cut_ms)) => {
            let age_s = now.as_second().saturating_sub((cut_ms / 1000) as i64).max(0);
            let age = format::age(Duration::from_secs(age_s as u64));
            let ticks = format::counted(newest.ticks, "tick");
            format!("snapshots  the newest is {age} old: {}, {ticks}\n", newest.name)
        }
        None => "snapshots  there is no complete one\n".to_owned(),
    };
    let Some(begun_ms) = list.restores.last().map(|last| last.begun_ms) else { return text };
    for one in list.restores.iter().filter(|one| one.begun_ms == begun_ms) {
        let name = &one.snapshot;
        match one {
            _ if one.is_running() && name.is_empty() => {}
            _ if one.is_running() => {
                text += &format!("returning  ticks of {name} on {}\n", one.node)
            }
            _ if one.has_failed() => {
                text += &format!("failed     ticks of {name} on {}: {}\n", one.node, one.error)
            }
            _ if !one.is_whole => {
                text +=
                    &format!("missing    ticks after {name}, from which {} returned\n", one.node);
            }
            _ => {
                let ticks = format::counted(one.ticks, "tick");
                text += &format!("returned   {ticks} of {name} on {}\n", one.node);
            }
        }
    }
    text
}

/// The lines about snapshots that wait for their upload on any member.
fn upload_lines(Uploads { waiting, unknown, .. }: &Uploads) -> String {
    let unknown =
        (!unknown.is_empty()).then(|| format!("unknown on {}: no answer", unknown.join(", ")));
    let lines = waiting.iter().map(ToString::to_string).chain(unknown);
    lines.map(|line| format!("uploads    {line}\n")).collect()
}

fn expiry_line(Expiry { at_s, kind, name }: &Expiry, now: Timestamp) -> String {
    let what = match kind {
        Expiring::NodeCertificate => format!("the certificate of node {name}"),
        Expiring::ClientCertificate => format!("the certificate of the identity {name}"),
        Expiring::Identity => format!("the identity {name}"),
    };
    let at = Timestamp::from_second(*at_s).unwrap_or(Timestamp::MAX);
    match u64::try_from(at_s.saturating_sub(now.as_second())).map(Duration::from_secs) {
        Ok(left) => format!("expiry     {what} expires in {}, at {at}\n", format::age(left)),
        Err(_) => format!("expiry     {what} has expired at {at}\n"),
    }
}

fn text(report: &Report, snapshots: &str) -> String {
    let version = report.cluster_version;
    let status = &report.status;
    let log = if status.leader { ", leads the control log" } else { "" };
    let store = &status.store;
    let log_counters = &status.log;
    let commit = report.commit.as_ref().map(|commit| format!(" ({commit})")).unwrap_or_default();
    let mut text = problem_lines(report);
    text += &format!(
        "node       {} (id {}, incarnation {}){log}\n\
         cluster    {}, version {version}, {}, copies {}, {}\n\
         partitions {} offline, {} short of copies, {} moving\n\
         topology   index {}, hash {:016x}\n\
         log        term {}, {}, {}\n\
         program    {}{commit} over {}, up {}\n\
         store      {}, {}, {} series in {}; {} appended, {} expired, {} refused\n",
        status.name,
        status.node,
        status.incarnation,
        status.cluster,
        format::counted(status.partitions.into(), "partition"),
        status.copies,
        format::counted(status.symbols.into(), "symbol"),
        format::count(status.offline.into()),
        format::count(status.short_of_copies.into()),
        format::count(status.moving.into()),
        status.topology_index,
        status.topology_hash,
        log_counters.term,
        format::counted(log_counters.voters.into(), "voter"),
        leader(status),
        status.version,
        status.transport,
        format::seconds(Duration::from_millis(status.uptime_ms)),
        format::counted(store.rows, "tick"),
        format::bytes(store.bytes),
        format::count(store.series),
        format::counted(store.partitions, "partition"),
        format::count(store.appended),
        format::count(expired(status)),
        format::count(store.refused_full),
    );
    text.extend(report.journal.iter().map(journal_lines));
    text.extend(report.history.iter().map(history_line));
    text.push_str(snapshots);
    text.extend(report.expiries.iter().map(|it| expiry_line(it, Timestamp::now())));
    text.push_str(&upload_lines(&report.uploads));
    for note in &status.transport_notes {
        text.push_str(&format!("{:<10} {note}\n", status.transport));
    }
    text.push('\n');
    text.push_str(&members(status));
    text.push('\n');
    text.push_str(&shards(status));
    if !status.plugins.is_empty() {
        text.push('\n');
        text.push_str(&plugin::table(&status.plugins));
    }
    if !status.peers.is_empty() {
        text.push('\n');
        text.push_str(&peers(status));
    }
    text.push('\n');
    text.push_str(&server(status));
    text
}

/// The leader of the control log, as text: this node, another node, or none.
fn leader(status: &Status) -> &'static str {
    match (status.leader, status.log.has_leader) {
        (true, true) => "this node leads",
        (true, false) => "this node led, but no majority answers, so nothing can be decided",
        (false, true) => "another node leads",
        (false, false) => "no leader is known, so nothing can be decided",
    }
}

/// The connections on which the node sends requests.
fn peers(status: &Status) -> String {
    let rtt = |ns: u64| or_dash((ns > 0).then(|| format!("{} us", ns / 1000)));
    Table::of(&status.peers)
        .left("PEER", |peer| &*peer.address)
        .left("LINK", |peer| if peer.connected { "up" } else { "down" })
        .count("SENT", |peer| peer.sent)
        .count("ANSWERED", |peer| peer.answered)
        .count("REFUSED", |peer| peer.refused)
        .count("TIMED OUT", |peer| peer.timed_out)
        .count("UNKNOWN", |peer| peer.unknown)
        .count("NOT SENT", |peer| peer.not_sent)
        .count("RECONNECTS", |peer| peer.reconnects)
        .count("STALE", |peer| peer.stale_connections)
        .right("OUT", |peer| format::bytes(peer.sent_bytes))
        .right("IN", |peer| format::bytes(peer.received_bytes))
        .right("RTT", |peer| rtt(peer.rtt_smoothed_ns))
        .text()
}

/// The requests and heartbeats that the node receives.
fn server(status: &Status) -> String {
    let server = &status.server;
    let beats = &status.heartbeats;
    let turned_away: u64 = server.turned_away.iter().map(|(_, count)| count).sum();
    let ignored = beats.malformed
        + beats.unauthenticated
        + beats.stranger
        + beats.other_incarnation
        + beats.replayed;
    format!(
        "server     {}, {} accepted, {} turned away; {} in, {} out\n\
         requests   {} received, {} answered, {} refused, {} unknown, {} in flight\n\
         heartbeats {} sent, {} heard, {} ignored\n\
         ready      {}\n",
        format::counted(server.connections, "connection"),
        format::count(server.accepted),
        format::count(turned_away),
        format::bytes(server.received_bytes),
        format::bytes(server.sent_bytes),
        format::count(server.requests),
        format::count(server.answered),
        format::count(server.refused.total()),
        format::count(server.unknown),
        format::count(server.in_flight),
        format::count(beats.sent),
        format::count(beats.heard),
        format::count(ignored),
        status.not_ready.as_deref().map_or_else(|| "yes".to_owned(), |why| format!("no: {why}")),
    )
}

fn expired(status: &Status) -> u64 {
    let store = &status.store;
    store.expired_by_count + store.expired_by_bytes + store.expired_by_age
}

fn members(status: &Status) -> String {
    Table::of(&status.members)
        .left("MEMBER", |member| &*member.name)
        .right("ID", |member| member.node)
        .right("INCARNATION", |member| member.incarnation)
        .left("STATE", |member| show_state(member.state, member.suspect))
        .right("SILENT", |member| or_dash(member.silent_ms.map(|ms| format!("{ms} ms"))))
        .right("PARTITIONS", |member| member.partitions)
        .right("COPIES", |member| member.copies)
        .right("FILLING", |member| member.filling)
        .left("ADDRESS", |member| &*member.address)
        .left("", |member| notes(member))
        .text()
}

/// Whether a member votes, and its weight and zone if they are not the defaults.
fn notes(member: &MemberStatus) -> String {
    let mut notes = Vec::new();
    if member.votes {
        notes.push("votes".to_owned());
    }
    if member.weight != WEIGHT_DEFAULT {
        notes.push(format!("weight {}", member.weight));
    }
    if !member.zone.is_empty() {
        notes.push(format!("zone {}", member.zone));
    }
    notes.join(", ")
}

fn shards(status: &Status) -> String {
    Table::of((0..).zip(&status.shards))
        .count("SHARD", |(number, _)| *number)
        .count("LANES", |(_, shard)| shard.lanes)
        .count("APPENDED", |(_, shard)| shard.appended)
        .count("DUPLICATES", |(_, shard)| shard.duplicates)
        .count("REFUSED", |(_, shard)| shard.refused)
        .count("REPLICATED", |(_, shard)| shard.replicated)
        .count("CORRUPT LANES", |(_, shard)| shard.corrupt_lanes)
        .count("REFUSED LANES", |(_, shard)| shard.refused_lanes)
        .count("BROKEN LANES", |(_, shard)| shard.broken_lanes)
        .count("FILLS", |(_, shard)| shard.fills_begun)
        .count("ROWS FILLED", |(_, shard)| shard.rows_filled)
        .count("ROWS COPIED", |(_, shard)| shard.rows_copied)
        .text()
}

#[cfg(test)]
pub(crate) mod tests {
    use zepto_client::message::{
        Gaps, HeartbeatCounters, LogCounters, PeerCounters, ServerCounters, ShardCounters,
    };
    use zepto_core::{Incarnation, NodeId};
    use zepto_store::StoreCounters;

    use super::*;
    use zepto_cluster::topology::MemberState;

    /// The status of one of three nodes.
    pub(crate) fn status() -> Status {
        let member = |name: &str, node, state, suspect, silent_ms| MemberStatus {
            name: name.into(),
            node: NodeId(node),
            incarnation: Incarnation(7),
            state,
            suspect,
            silent_ms,
            address: format!("127.0.0.1:900{node}"),
            partitions: 2048,
            copies: 2731,
            filling: 0,
            weight: if name == "b" { 200 } else { 100 },
            zone: if name == "b" { "rack-2".into() } else { String::new() },
            votes: name != "c",
        };
        Status {
            plugins: Vec::new(),
            name: "a".into(),
            node: NodeId(1),
            incarnation: Incarnation(7),
            cluster: "c0ffee".into(),
            version: "0.1.0".into(),
            leader: true,
            topology_index: 9,
            topology_hash: 255,
            copies: 1,
            partitions: 4096,
            offline: 5,
            short_of_copies: 1365,
            moving: 12,
            symbols: 1000,
            transport: "shm".into(),
            transport_notes: Vec::new(),
            members: vec![
                member("a", 1, MemberState::Active, false, None),
                member("b", 2, MemberState::Active, true, Some(900)),
                member("c", 3, MemberState::Dead, true, Some(9000)),
            ],
            store: StoreCounters { rows: 1_000_000, bytes: 3 << 20, ..Default::default() },
            shards: vec![ShardCounters {
                appended: 1234,
                broken_lanes: 6,
                fills_begun: 8,
                ..Default::default()
            }],
            store_limit_bytes: 1 << 30,
            heartbeats: HeartbeatCounters { sent: 77, stranger: 3, ..Default::default() },
            log: LogCounters {
                applied_index: 9,
                transactions: 8,
                term: 3,
                voters: 3,
                has_leader: true,
                calls_failed: 0,
            },
            peers: vec![PeerCounters {
                address: "127.0.0.1:9002".into(),
                connected: true,
                sent: 1500,
                stale_connections: 2,
                rtt_smoothed_ns: 43_000,
                ..Default::default()
            }],
            server: ServerCounters {
                requests: 4321,
                turned_away: vec![("full".into(), 4), ("late".into(), 1)],
                ..Default::default()
            },
            not_ready: Some("this node is stopping".into()),
            uptime_ms: 1500,
        }
    }

    fn text(status: Status) -> String {
        super::text(&Report::new(status, Vec::new(), Gaps::default(), &[]), "")
    }

    #[test]
    fn text_shows_members_and_shards() {
        let text = text(status());
        assert!(text.starts_with("problem    no majority of the 3 voters is there (b missing)"));
        assert!(text.contains("\nnode       a (id 1, incarnation 7), leads the control log\n"));
        assert!(text.contains("1,000,000 ticks, 3.0 MiB"), "{text}");
        let line = |name: &str| text.lines().find(|line| line.starts_with(name)).unwrap();
        let b: Vec<&str> = line("b ").split_whitespace().collect();
        let seen = ["b", "2", "7", "SUSPECT", "900", "ms", "2048", "2731", "0", "127.0.0.1:9002"];
        assert_eq!(b[..10], seen);
        assert!(line("b ").ends_with("  votes, weight 200, zone rack-2"), "{text}");
        assert!(line("a ").ends_with("  votes"), "{text}");
        assert!(line("c ").contains("DEAD"), "a decision outweighs an opinion");
        assert!(line("c ").ends_with("127.0.0.1:9003"), "{text}");
        assert!(text.contains("partitions 5 offline, 1,365 short of copies, 12 moving"), "{text}");
        assert!(text.contains("term 3, 3 voters, this node leads"), "{text}");
        let shard: Vec<&str> = line("    0 ").split_whitespace().collect();
        assert_eq!(shard, ["0", "0", "1,234", "0", "0", "0", "0", "0", "6", "8", "0", "0"]);
    }

    #[test]
    fn first_lines_name_the_problems_and_their_steps() {
        let first = |change: &dyn Fn(&mut Status)| {
            let mut status = Status { short_of_copies: 0, not_ready: None, ..status() };
            status.members[1].suspect = false;
            change(&mut status);
            let text = text(status);
            let is_problem = |line: &&str| line.starts_with("problem") || line.starts_with(' ');
            Vec::from_iter(text.lines().take_while(is_problem)).join("\n")
        };
        assert_eq!(first(&|status| status.offline = 0), "");
        assert!(first(&|_| ()).contains("5 partitions are offline"));
        let line = first(&|status| {
            status.members[1].state = MemberState::Leaving;
            (status.copies, status.short_of_copies, status.offline) = (2, 9, 0);
        });
        assert!(line.contains("9 partitions are short of copies"), "{line}");
        let last = "\n           3. or lower the number with `zepto-host copies 1`";
        assert!(line.ends_with(last), "{line}");
        let line =
            first(&|status| (status.copies, status.short_of_copies, status.offline) = (2, 9, 0));
        assert!(line.contains("short of copies") && line.contains("rebalance status"), "{line}");
        let line = first(&|status| (status.offline, status.symbols) = (0, 9_000_000));
        assert!(line.contains("9,000,000 of its 16,777,216 names"), "{line}");
        let line = first(&|status| (status.offline, status.store.refused_full) = (0, 7));
        assert!(line.contains("at least 7 ticks") && line.contains("--memory"), "{line}");
        let line = first(&|status| (status.offline, status.not_ready) = (0, Some("why".into())));
        assert_eq!(line, "problem    not ready: why");
        let line = first(&|status| {
            (status.offline, status.members[2].state) = (0, MemberState::Active);
            status.members[2].suspect = true;
        });
        assert!(line.contains("node c is silent") && line.contains("2,731 partitions"), "{line}");
    }

    #[test]
    fn text_shows_traffic_with_peers() {
        let text = text(status());
        let peer = text.lines().find(|line| line.starts_with("127.0.0.1:9002")).unwrap();
        let peer: Vec<&str> = peer.split_whitespace().collect();
        assert_eq!(peer[..4], ["127.0.0.1:9002", "up", "1,500", "0"]);
        assert!(peer.ends_with(&["43", "us"]), "{text}");
        assert!(text.contains("4,321 received") && text.contains("5 turned away"), "{text}");
        assert!(text.contains("77 sent, 0 heard, 3 ignored"), "{text}");
        assert!(text.ends_with("ready      no: this node is stopping\n"), "{text}");
    }

    #[test]
    fn json_shows_states_as_words() {
        let json = serde_json::to_value(status()).unwrap();
        assert_eq!(json["members"][2]["state"], "DEAD");
        assert_eq!(json["members"][1]["suspect"], true);
        assert_eq!(json["members"][0]["silent_ms"], serde_json::Value::Null);
        assert_eq!(json["store"]["rows"], 1_000_000);
        assert_eq!(json["peers"][0]["stale_connections"], 2);
        assert_eq!(json["server"]["refused"], serde_json::json!({}));
    }
}

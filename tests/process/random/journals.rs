//! Operations for clusters with journals. No kill loses a tick, and a power cut only those of a
//! feed that has not ended.

use super::operations::{Operation, always, has_peers, row, start_feed};
use super::operator::{Feed, Operator};
use super::surroundings;
use rustix::io::Errno;
use rustix::process::Signal;
use std::collections::BTreeSet;
use zepto_chunk::Chunk;
use zepto_tests::harness::LONG;
use zepto_tests::harness::disk::Unsynced;
use zepto_tests::harness::faults::Fault;

/// The operations that only these clusters have.
pub const ALL: &[Operation] = &[
    row("crash-under-feed", 5, always, crash_under_feed),
    row("kills-in-turn", 4, has_peers, kills_in_turn),
    row("power-cut", 6, always, power_cut),
    row("one-power-cut", 4, |o| o.copies > 1, one_power_cut),
    row("delete", 6, always, delete),
];

/// Each of these comes once in such a cluster, between the other operations.
pub const SLIPS: &[Operation] = &[
    row("clean-up-job", 1, always, clean_up_job),
    row("old-journal", 1, |o| o.copies > 1, old_journal),
    row("lost-control-log", 1, |o| o.site.nodes.len() > 2, lost_control_log),
    row("bad-disk", 1, |o| o.copies > 1, bad_disk),
    row("rot", 1, always, rot),
    row("rot-at-night", 1, |o| o.copies > 1, rot_at_night),
    row("correct", 1, always, super::corrections::correct),
    row("clock-jump", 1, |o| o.site.has_history, surroundings::clock_jump),
    row("narrowed-key", 1, |o| o.has_roles, surroundings::narrowed_key),
    row("producers", 1, always, super::producers::come_and_go),
    row("tight-disk", 1, super::space::has_spare_node, super::space::tight_disk),
    row("cut-off", 1, surroundings::can_cut_off, surroundings::cut_off),
    row("rows", 1, |o| o.settings.program.is_none(), super::rows::killed_feed),
    row("transform", 1, |o| o.settings.program.is_none(), super::transforms::killed_runner),
    row("gateway", 1, |o| o.settings.program.is_none(), super::gateway::killed_gateways),
];

/// Starts a feed, and waits for any moment of it. The disks are slow, so that much is not synced.
/// Perhaps partitions are moving, because a node is drained.
fn begin_feed(o: &mut Operator) -> Feed {
    for node in &o.site.nodes {
        node.disk().faults.set(Fault::JournalSyncMillis, o.rng.below(100).cast_signed());
    }
    let feed = start_feed(o);
    let drain = (o.site.nodes.len() > o.copies && o.one_in(3)).then(|| {
        let node = o.any_node();
        let name = o.site.nodes[node].name.clone();
        let address = o.site.nodes[node].address.clone();
        o.note(format!("drain {name}"));
        o.site.spawn(&["drain", &name, "--at", &address])
    });
    o.dawdle(if drain.is_some() { 1_000 } else { 250 });
    feed
}

/// Starts all nodes, and perhaps kills some of them again while they return. The feed is killed, or
/// goes on. A drain has lasted, and is cancelled.
fn come_back(o: &mut Operator, feed: Feed) {
    o.site.nodes.iter().for_each(|node| node.disk().faults.clear());
    let feed = o.one_in(2).then_some(feed);
    for _ in 0..o.rng.below(3) {
        let nodes = o.all_nodes();
        o.start(&nodes);
        o.dawdle(2_500);
        let killed = 1 + o.any_node();
        o.kill(&nodes[..killed]);
    }
    let nodes = o.all_nodes();
    o.start(&nodes);
    for node in nodes {
        if o.site.own_state(node) == "LEAVING" {
            o.note("cancel the drain");
            o.site.run(node, &["drain", &o.site.nodes[node].name, "--cancel"]).code(0);
        }
    }
    if let Some(Feed { file, process }) = feed
        && process.wait(LONG).status.success()
    {
        o.note("the feed has succeeded");
        o.account.fed(file);
    }
}

fn cut_power(o: &mut Operator, node: usize) {
    let unsynced = if o.one_in(3) { Unsynced::Lost } else { Unsynced::Torn(o.rng.split()) };
    o.note(format!("{} loses power", o.site.nodes[node].name));
    o.site.nodes[node].disk().cut_power(unsynced);
}

fn crash_under_feed(o: &mut Operator) {
    let nodes = o.all_nodes();
    let feed = begin_feed(o);
    o.kill(&nodes);
    come_back(o, feed);
}

fn kills_in_turn(o: &mut Operator) {
    let nodes = o.all_nodes();
    let feed = begin_feed(o);
    for node in nodes {
        o.kill(&[node]);
        o.dawdle(1_500);
    }
    come_back(o, feed);
}

fn power_cut(o: &mut Operator) {
    let nodes = o.all_nodes();
    let feed = begin_feed(o);
    o.kill(&nodes);
    o.may_report_loss = true;
    nodes.into_iter().for_each(|node| cut_power(o, node));
    come_back(o, feed);
}

/// One node loses power, and the others are killed. Their copies are whole.
fn one_power_cut(o: &mut Operator) {
    let nodes = o.all_nodes();
    let feed = begin_feed(o);
    o.kill(&nodes);
    cut_power(o, nodes[0]);
    come_back(o, feed);
}

/// The nodes that can lose any checkpoints: with history, no memory has their ticks.
fn dispensable<'a>(o: &Operator, nodes: &'a [usize]) -> &'a [usize] {
    if o.site.has_history { &nodes[..o.copies - 1] } else { nodes }
}

/// A job removes files of all journals under a feed, and all nodes are stopped soon after.
fn clean_up_job(o: &mut Operator) {
    let nodes = o.all_nodes();
    let feed = start_feed(o);
    let ending =
        *o.rng.pick(&[".blocks", ".blocks", ".ticks", ".manifest", ".position", "journal"]);
    o.dawdle(250);
    o.note(format!("remove *{ending}"));
    o.may_log_errors = true;
    let harmed = if ending == ".ticks" { dispensable(o, &nodes) } else { &nodes };
    harmed.iter().for_each(|node| o.site.nodes[*node].disk().remove_files(ending));
    if ending == ".ticks" && o.site.has_history {
        finish_during_repair(o, feed);
    } else {
        o.finish(feed);
    }
    o.dawdle(3_000);
    o.stop(&nodes);
    o.start(&nodes);
}

/// Waits for a feed while evicted ticks are fetched from other copies. If the feed compares its
/// rows with them, it waits only a few seconds. Then the repair must end, and a second feed pass.
fn finish_during_repair(o: &mut Operator, Feed { file, process }: Feed) {
    let ended = process.wait(LONG);
    if ended.status.success() {
        o.accept(file, ended);
        return;
    }
    ended.code(1).reports(&["cannot compare with the stored ticks", "are damaged; try again"]);
    o.note("the repair has outlasted the feed");
    o.site.run(0, &["journal", "verify"]).code(0);
    let feed = o.feed(file);
    o.finish(feed);
}

/// Bits flip in any files of all nodes, under a feed. They are verified, and then killed.
fn rot(o: &mut Operator) {
    let nodes = o.all_nodes();
    let feed = start_feed(o);
    o.may_log_errors = true;
    for &node in nodes.iter().cycle().take(3 * nodes.len()) {
        let ending = *o.rng.pick(&[".ticks", ".ticks", ".blocks", ".manifest"]);
        let mut files = o.site.nodes[node].disk().files(ending);
        files.retain(|(bytes, _)| *bytes > 0);
        if !files.is_empty() && (ending != ".ticks" || dispensable(o, &nodes).contains(&node)) {
            let (_, file) = o.rng.pick(&files);
            o.note(format!("a bit flips in {}", file.display()));
            o.site.nodes[node].disk().flip_bit(file, |length| o.rng.below(length));
            o.rotten.extend(
                file.file_name().filter(|_| o.site.has_history).map(|it| it.display().to_string()),
            );
        }
    }
    o.site.run(nodes[0], &["journal", "verify"]).code(0);
    o.kill(&nodes);
    come_back(o, feed);
}

/// While no node runs, a bit flips in the first chunk of several files of each. No tick is in two
/// of these chunks, so none may be lost.
fn rot_at_night(o: &mut Operator) {
    /// The bytes before the first chunk of a file.
    const MAGIC_BYTES: u64 = 8;
    let nodes = o.all_nodes();
    let mut spoiled = BTreeSet::new();
    let mut chunk = Chunk::default();
    if o.one_in(2) {
        o.kill(&nodes)
    } else {
        o.stop(&nodes)
    }
    o.may_log_errors = true;
    for &node in &nodes {
        for (_, file) in o.site.nodes[node].disk().files(".ticks") {
            let bytes = std::fs::read(&file).expect("a file");
            let mut first = bytes.get(MAGIC_BYTES as usize..).unwrap_or_default();
            let is_sound = chunk.decode(&mut first).is_ok();
            let ticks = BTreeSet::from_iter(chunk.ticks().map(|it| (it.symbol, it.sequence)));
            if is_sound && ticks.is_disjoint(&spoiled) && o.one_in(2) {
                o.note(format!("a bit flips in {}", file.display()));
                o.site.nodes[node].disk().flip_bit(&file, |_| MAGIC_BYTES + o.rng.below(50));
                spoiled.extend(ticks);
                o.rotten.extend(file.file_name().map(|name| name.display().to_string()));
            }
        }
    }
    let nodes = o.all_nodes();
    o.start(&nodes);
    if o.site.has_history {
        // No start finds this damage, and the next operation may take the other copy away.
        o.settle();
        o.site.run(nodes[0], &["journal", "verify"]).code(0);
    }
}

/// All nodes are killed, and one returns with a copy of its journal from before the last feed.
fn old_journal(o: &mut Operator) {
    let nodes = o.all_nodes();
    o.site.back_up(nodes[0], "journal");
    let feed = start_feed(o);
    o.finish(feed);
    o.kill(&nodes);
    o.note(format!("{} gets its old journal", o.site.nodes[nodes[0]].name));
    o.site.put_back(nodes[0], "journal");
    o.site.nodes[nodes[0]].disk().sync();
    o.start(&nodes);
}

/// Under a feed, one disk is full, fails writes, fails the reads of a start, or is replaced.
fn bad_disk(o: &mut Operator) {
    let node = o.any_node();
    let feed = start_feed(o);
    let fail = |o: &mut Operator, fault, error: Errno| {
        o.note(format!("{} gets {fault:?}: {error}", o.site.nodes[node].name));
        o.site.nodes[node].disk().faults.set(fault, error.raw_os_error().into());
    };
    o.may_log_errors = true;
    o.dawdle(100);
    let kind = o.rng.below(4);
    if kind < 2 {
        fail(o, Fault::JournalWriteError, [Errno::NOSPC, Errno::IO][kind as usize]);
        o.dawdle(4_000);
    }
    o.note("kill it, unless it has ended");
    o.site.signal(node, Signal::KILL);
    o.site.ended(node);
    if kind == 2 {
        fail(o, Fault::JournalReadError, Errno::IO);
        o.start(&[node]);
        o.site.ended(node).expect("a process").code(1).reports(&["Input/output error"]);
    } else if kind == 3 {
        o.note("remove its journal");
        o.site.nodes[node].disk().remove_files("");
    }
    come_back(o, feed);
}

/// A node returns without its control log. What it sets aside is restored, which doubles nothing.
fn lost_control_log(o: &mut Operator) {
    let node = o.any_node();
    let data_dir = o.site.path().join(&o.site.nodes[node].name);
    o.kill(&[node]);
    o.note("remove its control log");
    std::fs::remove_file(data_dir.join("control.redb")).expect("a file");
    o.start(&[node]);
    o.settle();
    let restore = ["journal", "restore", data_dir.to_str().expect("a path"), "--json"];
    let restored = o.site.run(node, &restore);
    let has_damage = o.rotten.iter().any(|name| restored.stderr.contains(name));
    assert_eq!(restored.code(has_damage.into()).json()["ticks"], 0);
}

/// Deletes a range of time, of all symbols or of one. That one may get later ticks meanwhile.
/// In some cases, all nodes are killed at once.
fn delete(o: &mut Operator) {
    let rows = o.account.rows();
    let file = o.rng.below(rows.len() as u64) as usize;
    let from = o.rng.below(rows[file]);
    let to = from + 1 + o.rng.below(rows[file] - from);
    let symbol = o.one_in(2).then_some((file, from));
    let (arguments, ticks) = o.account.delete(symbol, from..to);
    o.note(format!("delete {}", arguments.join(" ")));
    let feed = symbol.is_some().then(|| start_feed(o));
    o.dawdle(100);
    let mut command = vec!["delete", "--yes", "--json"];
    command.extend(arguments.iter().map(String::as_str));
    let at = o.any_node();
    assert_eq!(o.site.run(at, &command).code(0).json()["ticks"], ticks);
    if let Some(feed) = feed {
        o.finish(feed);
    }
    if o.one_in(3) {
        let nodes = o.all_nodes();
        o.kill(&nodes);
        o.start(&nodes);
    }
}

//! What an operator does. To add an operation, write a function and give it a row in [`ALL`].
//!
//! An operation begins with a calm cluster that has every row of every file. It tells the account
//! what it adds, saves or may lose, and ends with all nodes started. Then the cluster is compared
//! with the account, gets the rows that may be missing, and is compared again.

use super::nights;
use super::operator::{AMPLE, Feed, Operator};
use zepto_tests::harness::LONG;

/// A kind of operation.
pub struct Operation {
    pub name: &'static str,
    /// How often it is chosen, compared with the others.
    pub weight: usize,
    pub is_possible: fn(&Operator) -> bool,
    pub run: fn(&mut Operator),
}

/// A row of a table of operations.
pub const fn row(
    name: &'static str,
    weight: usize,
    is_possible: fn(&Operator) -> bool,
    run: fn(&mut Operator),
) -> Operation {
    Operation { name, weight, is_possible, run }
}

/// The operations, except [those for journals](super::journals::ALL).
pub const ALL: &[Operation] = &[
    row("feed", 2, always, feed),
    row("feed-again", 1, always, feed_again),
    row("restart", 2, has_peers, restart),
    row("kill", 2, has_peers, kill),
    row("drain", 2, |o| o.site.nodes.len() > o.copies, drain),
    row("copies", 2, has_peers, copies),
    row("memory", 1, always, memory),
    row("full", 3, |o| rows_beyond(o).1 <= 400_000, full),
    row("snapshot", 3, always, snapshot),
    row("restore", 6, |o| has_no_journal(o) && o.snapshot.is_some(), restore),
    row("crash", 3, has_no_journal, crash),
    row("night", 2, always, nights::calm),
    row("night-under-feed", 2, always, nights::under_feed),
    row("troubled-night", 3, always, nights::troubled),
    row("held-night", 5, has_no_journal, nights::held),
    row("cancelled-return", 1, has_no_journal, nights::cancelled),
    row("damaged-night", 2, |o| has_no_journal(o) && o.copies > 1, nights::damaged),
];

/// For an operation that every cluster can have.
pub fn always(_: &Operator) -> bool {
    true
}

/// With journals, no ticks return from snapshots.
fn has_no_journal(o: &Operator) -> bool {
    !o.has_journal
}

/// Whether the cluster has several nodes.
pub fn has_peers(o: &Operator) -> bool {
    o.site.nodes.len() > 1
}

/// Starts a feed of an ordinary size.
pub fn start_feed(o: &mut Operator) -> Feed {
    let rows = o.rng.within(5_000, 30_000);
    o.feed_new(rows)
}

/// Feeds new rows.
pub fn feed(o: &mut Operator) {
    let feed = start_feed(o);
    o.finish(feed);
}

fn feed_again(o: &mut Operator) {
    let file = o.rng.below(o.account.rows().len() as u64);
    let feed = o.feed(file as usize);
    o.finish(feed);
}

/// Does something that loses nothing, in half of the cases under a feed. With fewer than three
/// nodes, the feed may fail for lack of a majority.
fn perhaps_under_feed(o: &mut Operator, act: impl FnOnce(&mut Operator)) {
    let feed = o.one_in(2).then(|| start_feed(o));
    o.dawdle(300);
    act(o);
    match feed {
        Some(feed) if o.site.nodes.len() >= 3 => drop(o.finish(feed)),
        Some(feed) => drop(feed.process.wait(LONG)),
        None => {}
    }
}

fn restart(o: &mut Operator) {
    let node = o.any_node();
    perhaps_under_feed(o, |o| {
        o.stop(&[node]);
        o.dawdle(1_000);
        o.start(&[node]);
    });
}

/// Kills a node. It comes back at once, or after the others have declared it dead.
fn kill(o: &mut Operator) {
    let node = o.any_node();
    let is_long = o.one_in(4);
    let act = |o: &mut Operator| {
        o.kill(&[node]);
        if is_long && o.site.nodes.len() > o.copies.max(2) {
            o.watch("a death", |_, status| {
                let mut members = status["members"].as_array().expect("members").iter();
                members.any(|member| member["state"] == "DEAD")
            });
        }
        o.start(&[node]);
    };
    if o.copies > 1 {
        perhaps_under_feed(o, act);
    } else {
        o.lose(false);
        act(o);
    }
}

/// Drains a node. Then it is stopped, or returns to service.
fn drain(o: &mut Operator) {
    let node = o.any_node();
    let at = o.any_node();
    let name = o.site.nodes[node].name.clone();
    perhaps_under_feed(o, |o| {
        o.note(format!("drain {name}"));
        o.site.run(at, &["drain", &name]).code(0);
        if o.one_in(2) {
            o.note("cancel the drain");
            o.site.run(at, &["drain", &name, "--cancel"]).code(0);
        } else {
            o.stop(&[node]);
            o.start(&[node]);
        }
    });
}

fn copies(o: &mut Operator) {
    let most = o.site.nodes.len().min(3);
    let others: Vec<usize> = (1..=most).filter(|&copies| copies != o.copies).collect();
    let copies = *o.rng.pick(&others);
    let at = o.any_node();
    perhaps_under_feed(o, |o| {
        o.note(format!("copies {copies}"));
        o.site.run(at, &["copies", &copies.to_string()]).code(0);
        o.copies = copies;
        o.watch("the new copies", |_, status| status["copies"] == copies);
    });
}

fn memory(o: &mut Operator) {
    let mib = o.rng.within(AMPLE, 4 * AMPLE);
    restart_with(o, mib);
}

/// Gives all nodes another memory, one by one or all at once.
fn restart_with(o: &mut Operator, mib: u64) {
    o.set_memory(mib);
    if !has_peers(o) || o.one_in(2) {
        return nights::calm(o);
    }
    restart_all(o);
}

/// Restarts one node after another.
pub fn restart_all(o: &mut Operator) {
    for node in o.all_nodes() {
        o.stop(&[node]);
        o.start(&[node]);
        o.site.until("the node is ready", |site| {
            site.status(node).filter(|status| status["not_ready"].is_null())
        });
    }
}

/// Memory in MiB in which any node can hold all ticks, and more rows than all nodes hold then.
fn rows_beyond(o: &Operator) -> (u64, u64) {
    let mib = 1 + o.account.total().div_ceil(10_000);
    (mib, nights::rows_beyond(o, mib))
}

/// Feeds more than fits. Everything but writing goes on, and more memory lets the feed continue.
/// With history, no tick is refused.
fn full(o: &mut Operator) {
    let (mib, rows) = rows_beyond(o);
    restart_with(o, mib);
    o.settle();
    o.may_log_errors = true;
    let feed = o.feed_new(rows);
    if o.site.has_history {
        o.finish(feed);
    } else {
        feed.process.wait(LONG).code(1).acknowledged();
    }
    o.compare();
    if o.one_in(2) {
        create_snapshot(o);
    }
    // A node whose ticks fit nowhere else saves them.
    o.account.save_some();
    restart_with(o, AMPLE);
}

/// Returns the directories of a new snapshot.
fn create_snapshot(o: &mut Operator) -> Vec<String> {
    o.note("snapshot create");
    let at = o.any_node();
    let done = o.site.run(at, &["snapshot", "create", "--json"]).code(0).json();
    o.account.save();
    let stored = done["stored"].as_array().expect("the nodes that have it").iter();
    stored.map(|one| one[1].as_str().expect("a path").into()).collect()
}

fn snapshot(o: &mut Operator) {
    o.snapshot = Some((create_snapshot(o), o.account.rows()));
}

/// Restores the newest snapshot. A cluster that has its ticks takes none of them again.
fn restore(o: &mut Operator) {
    let (directories, rows) = o.snapshot.clone().expect("a snapshot");
    let is_empty = !o.is_latest() && !o.one_in(4);
    if is_empty {
        crash(o);
        o.settle();
    }
    o.note("snapshot restore");
    let mut command = vec!["snapshot", "restore"];
    command.extend(directories.iter().map(String::as_str));
    let at = o.any_node();
    let ended = o.site.run(at, &command);
    if is_empty {
        ended.code(0);
        o.account.restored(&rows);
    } else if !ended.status.success() {
        ended.code(1).reports(&["--add"]);
    }
}

fn crash(o: &mut Operator) {
    let nodes = o.all_nodes();
    o.kill(&nodes);
    o.lose(true);
    o.start(&nodes);
    if !o.is_latest() {
        o.watch("a report of the loss", |_, status| status["gaps"]["lost"][0].is_object());
    }
}

//! Operations in which all nodes are stopped, and what may happen while their ticks return.
//!
//! So few ticks return in a moment. So an automatic restore is also *held* half-way, by too little
//! memory or a missing folder. Then no stop or kill may lose anything.

use super::folders;
use super::operations::start_feed;
use super::operator::{AMPLE, Operator};
use crate::failover::reports::problems_in;
use rustix::process::Signal;

/// More rows than the cluster takes if each node has so many MiB, at 32 bytes a row. Copies do not
/// lower this: a replica takes the ticks that are on their way even beyond its limit.
pub fn rows_beyond(o: &Operator, mib: u64) -> u64 {
    (mib << 20) / 32 * o.site.nodes.len() as u64
}

/// Stops all nodes, at once or one after another.
fn stop_all(o: &mut Operator) {
    let nodes = o.all_nodes();
    if o.one_in(3) { nodes.iter().for_each(|&node| o.stop(&[node])) } else { o.stop(&nodes) }
}

/// All nodes have saved their ticks and ended, and with them their reports of earlier losses.
fn saved(o: &mut Operator) {
    o.account.save();
    o.check_logs();
    // The control log remembers that a partition went on from a journal that was not whole.
    o.may_report_loss &= o.has_journal;
}

fn evening(o: &mut Operator) {
    stop_all(o);
    saved(o);
}

fn start_all(o: &mut Operator) {
    let nodes = o.all_nodes();
    o.start(&nodes);
}

/// A night without any trouble.
pub fn calm(o: &mut Operator) {
    evening(o);
    start_all(o);
}

/// The nodes are stopped during a feed. A paused node keeps the feed from ending before.
pub fn under_feed(o: &mut Operator) {
    o.may_log_errors = true;
    let nodes = o.all_nodes();
    let feed = start_feed(o);
    o.dawdle(150);
    if o.one_in(2) {
        o.pause(nodes[0], 500);
    }
    o.stop(&nodes);
    drop(feed);
    saved(o);
    start_all(o);
}

/// Does something to nodes whose ticks may be returning, and leaves all of them started. Returns
/// the number of nodes that were killed.
fn trouble(o: &mut Operator) -> usize {
    o.may_log_errors = true;
    let nodes = o.all_nodes();
    let mut killed = 0;
    let some = if o.one_in(2) { &nodes[..] } else { &nodes[..1] };
    match o.rng.below(6) {
        0 | 1 => o.stop(some),
        2 | 3 => {
            o.kill(some);
            killed = some.len();
        }
        4 => {
            o.pause(nodes[0], 2_000);
            o.site.signal(nodes[0], Signal::CONT);
        }
        _ => stop_all(o),
    }
    o.start(&nodes);
    killed
}

/// Starts all nodes, perhaps one of them late: by a moment, or for longer than any node waits.
fn morning(o: &mut Operator) {
    let nodes = o.all_nodes();
    if nodes.len() > 1 && o.one_in(3) {
        o.may_log_errors = true;
        o.start(&nodes[1..]);
        let millis = *o.rng.pick(&[500, 2_000, 4_000, 20_000]);
        o.watch_for(millis);
    }
    o.start(&nodes);
}

/// Trouble at any moment of a morning. The return may be complete by then, so that a kill of all
/// copies loses ticks.
pub fn troubled(o: &mut Operator) {
    evening(o);
    morning(o);
    let mut killed = 0;
    for _ in 0..o.rng.within(1, 4) {
        o.dawdle(4_000);
        killed += trouble(o);
    }
    if killed >= o.copies {
        o.lose(false);
    }
}

/// Why an automatic restore cannot end.
#[derive(Clone, Copy, PartialEq)]
enum Hold {
    Memory,
    Folder,
}

/// A night after which the return cannot end.
fn hold(o: &mut Operator) -> Hold {
    let hold = *o.rng.pick(&[Hold::Memory, Hold::Folder]);
    let missing = rows_beyond(o, 1).saturating_sub(o.account.total());
    if hold == Hold::Memory && missing > 0 {
        let feed = o.feed_new(missing);
        o.finish(feed);
    }
    evening(o);
    o.may_log_errors = true;
    match hold {
        Hold::Memory => o.set_memory(1),
        Hold::Folder => folders::unmount(o),
    }
    morning(o);
    hold
}

/// Waits until the status says what the automatic restore waits for.
fn wait_held(o: &mut Operator, hold: Hold) {
    if !o.settings.has("reports") {
        return o.watch_for(4_000);
    }
    o.watch("returning ticks", |_, status| status["gaps"]["returning"] != 0);
    let node = o.any_node();
    let word = if hold == Hold::Memory { "memory" } else { "folder" };
    o.site.until(&format!("the status begins with \"returning\" and {word:?}"), |site| {
        let status = site.run(node, &["status"]).stdout;
        ["returning", word].iter().all(|it| problems_in(&status).contains(it)).then_some(())
    });
}

/// Trouble while an automatic restore is held. Then it gets what it waits for.
pub fn held(o: &mut Operator) {
    let hold = hold(o);
    for _ in 0..o.rng.below(4) {
        if o.one_in(2) {
            wait_held(o, hold)
        } else {
            o.dawdle(3_000)
        }
        trouble(o);
    }
    wait_held(o, hold);
    if o.one_in(3) && o.settings.has("reports") {
        o.note("snapshot create");
        o.site.run(0, &["snapshot", "create"]).code(1);
    }
    match hold {
        Hold::Memory => add_memory(o),
        Hold::Folder if o.one_in(2) => folders::mount(o),
        Hold::Folder => {
            // A feed waits for the automatic restore, also one of rows that are to return.
            let mut feed = if o.one_in(2) { o.feed(0) } else { start_feed(o) };
            o.watch_for(2_000);
            assert!(
                feed.process.is_running(),
                "the feed has not waited: {}",
                feed.process.stderr()
            );
            folders::mount(o);
            let said = o.finish(feed);
            assert!(said.contains("return"), "the feed has not said why it waits: {said}");
        }
    }
}

/// Restarts the nodes with enough memory, at once or one by one.
fn add_memory(o: &mut Operator) {
    o.set_memory(AMPLE);
    if o.one_in(2) {
        stop_all(o);
        return start_all(o);
    }
    for node in o.all_nodes() {
        o.stop(&[node]);
        o.start(&[node]);
        o.site.until("the node answers", |site| site.status(node));
        o.dawdle(2_000);
    }
}

/// A held return is given up. What is missing counts as lost, and the files stay.
pub fn cancelled(o: &mut Operator) {
    let hold = hold(o);
    wait_held(o, hold);
    // A node that becomes active later begins another return.
    o.watch("all nodes are active", |_, status| {
        let members = status["members"].as_array().expect("members");
        members.iter().all(|member| member["state"] == "ACTIVE")
    });
    let at = o.any_node();
    let stops = folders::stops(o);
    o.note("snapshot cancel-return");
    o.may_report_loss = true;
    o.account.give_up();
    o.site.run(at, &["snapshot", "cancel-return"]).code(0);
    o.watch("a report of the loss", |_, status| {
        status["gaps"]["returning"] == 0 && status["gaps"]["lost"][0].is_object()
    });
    assert!(stops.is_subset(&folders::stops(o)), "files of {stops:?} are gone");
    match hold {
        Hold::Memory => add_memory(o),
        Hold::Folder => folders::mount(o),
    }
}

/// A file of the stop is damaged overnight, if other nodes have saved its ticks as well.
pub fn damaged(o: &mut Operator) {
    let nodes = o.all_nodes();
    let earlier = folders::stops(o);
    o.stop(&nodes);
    saved(o);
    let stops = &folders::stops(o) - &earlier;
    let choice = o.rng.split();
    if folders::ticks(&stops) == o.account.total() * o.copies as u64 {
        o.may_log_errors = true;
        let file = folders::damage(&stops, choice);
        o.note(format!("damage {}", file.display()));
    }
    start_all(o);
}

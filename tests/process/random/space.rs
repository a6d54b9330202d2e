//! A disk that becomes too small for the history of its node.

use super::operations;
use super::operator::Operator;
use std::fs;
use std::path::Path;
use zepto_tests::harness::small_disk::SmallDisk;
use zepto_tests::harness::system;

/// The least `max_bytes` that a node accepts.
const LIMIT: u64 = 1 << 20;
/// The free bytes from which a node with a full disk takes ticks again.
const KEPT_FREE: u64 = 144 << 20;

/// Whether another node can take the excess.
pub fn has_spare_node(o: &Operator) -> bool {
    o.site.has_history && o.site.nodes.len() > o.copies && o.settings.program.is_none()
}

/// A node has a limit or a file system that it has nearly or more than filled. Perhaps all nodes
/// are killed while it gives copies away. A feed must succeed meanwhile.
pub fn tight_disk(o: &mut Operator) {
    let node = o.any_node();
    // The rows do not depend on timing: a tick takes about four bytes.
    let copied = o.account.total() * o.copies as u64 / o.site.nodes.len() as u64;
    let lacking = (LIMIT / 4).saturating_sub(copied) * o.site.nodes.len() as u64 / o.copies as u64;
    let feed = o.feed_new(lacking.max(1_000));
    o.finish(feed);
    let mount_point = o.site.path().join("small");
    match o.one_in(2).then(|| SmallDisk::mount(&mount_point)).flatten() {
        Some(disk) => on_small_disk(o, node, &disk),
        None => with_limit(o, node),
    }
}

fn with_limit(o: &mut Operator, node: usize) {
    o.kill(&[node]);
    let files = o.site.nodes[node].disk().files(".ticks");
    let stored: u64 = files.iter().map(|(bytes, _)| bytes).sum();
    o.note(format!("it has {stored} bytes, and gets a limit of {LIMIT}"));
    let config = o.site.nodes[node].config.clone();
    o.site.nodes[node].config += &format!("[history]\nmax_bytes = {LIMIT}\n");
    o.start(&[node]);
    wait_for_relief(o, node);
    o.settle();
    o.kill(&[node]);
    o.site.nodes[node].config = config;
    o.start(&[node]);
}

/// The journal moves to a file system of its own, which shrinks under a feed.
fn on_small_disk(o: &mut Operator, node: usize, disk: &SmallDisk) {
    let usual = o.site.nodes[node].disk().journal.clone();
    let small = disk.path().join("journal");
    o.stop(&[node]);
    copy(&usual, &small);
    fs::remove_dir_all(&usual).expect("a journal");
    std::os::unix::fs::symlink(&small, &usual).expect("a link");
    o.start(&[node]);
    o.settle();

    let free = if o.one_in(4) { o.rng.within(LIMIT, KEPT_FREE) } else { KEPT_FREE };
    let free = free + o.rng.below(LIMIT / 2);
    let feed = o.feed_new(20_000);
    o.note(format!("its file system has {free} bytes left"));
    o.may_log_errors = true;
    disk.leave_free(free);
    o.finish(feed);
    wait_for_relief(o, node);
    o.note("its file system grows");
    disk.leave_free(8 * KEPT_FREE);
    o.settle();

    o.stop(&[node]);
    fs::remove_file(&usual).expect("a link");
    copy(&small, &usual);
    o.site.nodes[node].disk().sync();
    o.start(&[node]);
}

fn copy(from: &Path, to: &Path) {
    let [from, to] = [from, to].map(|path| path.to_str().expect("a path"));
    assert!(system::works("cp", &["-aT", from, to]));
}

/// Feeds, and waits until a node has given enough away.
fn wait_for_relief(o: &mut Operator, node: usize) {
    if o.one_in(2) {
        o.dawdle(4_000);
        let nodes = o.all_nodes();
        o.kill(&nodes);
        o.start(&nodes);
    }
    o.compare();
    operations::feed(o);
    o.site.until("room on the disk", |site| {
        let status = site.run(node, &["history", "status", "--json"]);
        let space =
            status.status.success().then(|| status.json()["nodes"][node]["space"].take())?;
        // A disk without any capacity is tight even when it is empty.
        let is_empty = site.status(node)?["store"]["partitions"] == 0;
        (space["is_tight"] == false || is_empty).then_some(())
    });
}

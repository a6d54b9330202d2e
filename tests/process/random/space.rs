//! A disk that becomes too small for the history of its node.

use super::operations;
use super::operator::Operator;

/// The least `max_bytes` that a node accepts.
const LIMIT: u64 = 1 << 20;

/// Whether another node can take the excess.
pub fn has_spare_node(o: &Operator) -> bool {
    o.site.has_history && o.site.nodes.len() > o.copies && o.settings.program.is_none()
}

/// A node returns with a limit that it has nearly or more than reached. Perhaps all nodes are
/// killed while it gives copies away. A feed must succeed meanwhile.
pub fn tight_disk(o: &mut Operator) {
    let node = o.any_node();
    let stored = |o: &Operator| -> u64 {
        o.site.nodes[node].disk().files(".ticks").iter().map(|(bytes, _)| bytes).sum()
    };
    // The rows do not depend on timing: a tick takes about four bytes.
    let copied = o.account.total() * o.copies as u64 / o.site.nodes.len() as u64;
    let lacking = (LIMIT / 4).saturating_sub(copied) * o.site.nodes.len() as u64 / o.copies as u64;
    let feed = o.feed_new(lacking.max(1_000));
    o.finish(feed);
    o.kill(&[node]);
    o.note(format!("it has {} bytes, and gets a limit of {LIMIT}", stored(o)));
    let config = o.site.nodes[node].config.clone();
    o.site.nodes[node].config += &format!("[history]\nmax_bytes = {LIMIT}\n");
    o.start(&[node]);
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
        let space = status.status.success().then(|| status.json()["nodes"][node]["space"].take());
        space.filter(|space| space["is_tight"] == false)
    });
    o.settle();
    o.kill(&[node]);
    o.site.nodes[node].config = config;
    o.start(&[node]);
}

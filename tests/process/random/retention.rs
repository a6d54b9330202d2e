//! Retention by bytes that the ticks fit into: whatever is done in order, none of them goes.

use super::nights;
use super::operations::{Operation, has_peers, restart_all, row};
use super::operator::Operator;
use zepto_tests::harness::data::START_NS;

/// A seed with journals ends with this operation, because its limit stays.
pub const LAST: Operation = row("retention", 1, |o| o.has_journal, retention);

/// Restarts the nodes with a limit that they fill to 80 %, and then again.
fn retention(o: &mut Operator) {
    if o.site.has_history {
        return keep(o);
    }
    for node in o.site.all() {
        let status = o.site.until("a status", |site| site.status(node));
        let bytes = status["store"]["bytes"].as_u64().expect("a number") / 4 * 5;
        o.note(format!("{} keeps {bytes} bytes from now on", o.site.nodes[node].name));
        o.site.nodes[node].config += &format!("[retention]\nbytes = {bytes}\n");
    }
    nights::calm(o);
    if has_peers(o) {
        o.settle();
        restart_all(o);
    }
}

/// With history, the cluster deletes the first rows of all files by their age.
fn keep(o: &mut Operator) {
    let at = o.any_node();
    let now_s = jiff::Timestamp::now().as_second() as u64;
    let age = format!("{}s", now_s - START_NS / 1_000_000_000 - o.rng.within(1_000, 20_000));
    o.note(format!("history keep {age}"));
    let done = o.site.run(at, &["history", "keep", &age, "--yes", "--json"]).code(0).json();
    o.site.run(at, &["history", "keep", "forever", "--yes"]).code(0);
    let before_ns = done["tables"][0]["before_ns"].as_u64().unwrap_or(START_NS);
    assert_eq!(
        done["ticks"],
        o.account.delete(None, 0..(before_ns - START_NS).div_ceil(super::account::ROW_NS)).1
    );
    nights::calm(o);
}

//! Retention by bytes that the ticks fit into: whatever is done in order, none of them goes.

use super::nights;
use super::operations::{Operation, has_peers, restart_all, row};
use super::operator::Operator;

/// A seed with journals ends with this operation, because its limit stays.
pub const LAST: Operation = row("retention", 1, |o| o.has_journal, retention);

/// Restarts the nodes with a limit that they fill to 80 %, and then again.
fn retention(o: &mut Operator) {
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

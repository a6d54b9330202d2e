//! What is wrong in a cluster.

use crate::client::{with_client, zepto_client};
use crate::error::{Failure, zepto_error};
use crate::handle::Out;
use crate::status::zepto_status;
use crate::text::{zepto_str, zepto_text};
use core::time::Duration;

/// Nothing is wrong.
pub const ZEPTO_PROBLEM_NONE: u32 = 0;
/// Too many voters are missing, so nothing can be decided.
pub const ZEPTO_PROBLEM_NO_MAJORITY: u32 = 1;
/// The control log has no leader.
pub const ZEPTO_PROBLEM_NO_LEADER: u32 = 2;
/// No running node has a copy of some partitions.
pub const ZEPTO_PROBLEM_OFFLINE: u32 = 3;
/// There are fewer nodes than copies, so ticks are refused.
pub const ZEPTO_PROBLEM_TOO_FEW_NODES: u32 = 4;
/// A node is silent, and has not been replaced yet.
pub const ZEPTO_PROBLEM_SILENT_NODE: u32 = 5;
/// Ticks are still returning from snapshots.
pub const ZEPTO_PROBLEM_RETURNING: u32 = 6;
/// Acknowledged ticks were lost or set aside, or may have been lost.
pub const ZEPTO_PROBLEM_LOST_TICKS: u32 = 7;
/// Some partitions have fewer copies than declared.
pub const ZEPTO_PROBLEM_SHORT_OF_COPIES: u32 = 8;
/// The node is not ready.
pub const ZEPTO_PROBLEM_NOT_READY: u32 = 9;
/// The node has refused ticks, because its memory was full.
pub const ZEPTO_PROBLEM_FULL_MEMORY: u32 = 10;
/// The disk of a node's journal is full, so that node takes no ticks. Since 1.7.
pub const ZEPTO_PROBLEM_FULL_DISK: u32 = 11;
/// The disk of a node's journal has failed, so that node takes no ticks. Since 1.7.
pub const ZEPTO_PROBLEM_FAILED_JOURNAL: u32 = 12;
/// The node found damaged files in its journal when it started. Since 1.7.
pub const ZEPTO_PROBLEM_DAMAGED_JOURNAL: u32 = 13;
/// A member runs in another cluster, or another cluster has this node as a member. Since 1.9.
pub const ZEPTO_PROBLEM_SECOND_CLUSTER: u32 = 14;
/// A hook of a member fails to upload snapshots. Since 1.11.
pub const ZEPTO_PROBLEM_FAILED_UPLOAD: u32 = 15;
/// The cluster has used over half of the names that symbols can have. Since 1.13.
pub const ZEPTO_PROBLEM_MANY_SYMBOLS: u32 = 16;
/// Old ticks are not deleted until an operator has checked the clocks. Since 1.13.
pub const ZEPTO_PROBLEM_PAUSED_RETENTION: u32 = 17;
/// Nodes differ in their identities, or one cannot use a file for access. Since 1.16.
pub const ZEPTO_PROBLEM_ACCESS: u32 = 18;
/// New producers wait, because a shard or their identity has too many. Since 1.17.
pub const ZEPTO_PROBLEM_WAITING_PRODUCERS: u32 = 19;
/// The disks have no room to rebuild the copies of a node, if it is lost. Since 1.17.
pub const ZEPTO_PROBLEM_LITTLE_DISK_ROOM: u32 = 20;
/// The heartbeats of a node arrive, but requests or ticks do not. Since 1.17.
pub const ZEPTO_PROBLEM_CUT_OFF: u32 = 21;

/// Returns the worst problem that a member sees, as `zepto-host status` names it. An empty
/// `address` selects any member. `kind` receives a `ZEPTO_PROBLEM_*`; later versions may add some.
/// `text` receives what is wrong and what helps, or an empty text; free it with `zepto_text_free`.
/// A `timeout_ns` of 0 is 10 seconds. Since 1.5. [any thread] [not callback-safe]
///
/// # Safety
/// `client` must be a valid handle, `address` readable, `kind` and `text` writable, `error` NULL or
/// writable.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn zepto_diagnose(
    client: *const zepto_client,
    address: zepto_str,
    timeout_ns: u64,
    kind: *mut u32,
    text: *mut *mut zepto_text,
    error: *mut *mut zepto_error,
) -> zepto_status {
    let body = |zepto_client { shared, .. }: &zepto_client| {
        // SAFETY: guaranteed by the caller.
        let text = unsafe { Out::clear(text, "text") }?;
        // SAFETY: guaranteed by the caller.
        let kind = unsafe { kind.as_mut() }.ok_or_else(|| Failure::null("kind"))?;
        // SAFETY: guaranteed by the caller.
        let member = shared.member(unsafe { address.read("address") }?);
        let within = Duration::from_nanos(timeout_ns);
        let member = if timeout_ns == 0 { member } else { member.within(within) };
        let report = shared.block_on(member.report())??;
        *kind = report.problem.as_ref().map_or(ZEPTO_PROBLEM_NONE, |problem| problem.kind as u32);
        let words = report.problem.map_or_else(String::new, |problem| problem.text);
        text.put(zepto_text(words))
    };
    // SAFETY: guaranteed by the caller.
    unsafe { with_client(client, error, body) }
}

#[cfg(test)]
mod tests {
    use super::*;
    use ::zepto_client::admin::ProblemKind::*;

    #[test]
    fn kinds_have_the_numbers_of_the_header() {
        let kinds = [
            (NoMajority, ZEPTO_PROBLEM_NO_MAJORITY),
            (NoLeader, ZEPTO_PROBLEM_NO_LEADER),
            (Offline, ZEPTO_PROBLEM_OFFLINE),
            (TooFewNodes, ZEPTO_PROBLEM_TOO_FEW_NODES),
            (SilentNode, ZEPTO_PROBLEM_SILENT_NODE),
            (Returning, ZEPTO_PROBLEM_RETURNING),
            (LostTicks, ZEPTO_PROBLEM_LOST_TICKS),
            (ShortOfCopies, ZEPTO_PROBLEM_SHORT_OF_COPIES),
            (NotReady, ZEPTO_PROBLEM_NOT_READY),
            (FullMemory, ZEPTO_PROBLEM_FULL_MEMORY),
            (FullDisk, ZEPTO_PROBLEM_FULL_DISK),
            (FailedJournal, ZEPTO_PROBLEM_FAILED_JOURNAL),
            (DamagedJournal, ZEPTO_PROBLEM_DAMAGED_JOURNAL),
            (SecondCluster, ZEPTO_PROBLEM_SECOND_CLUSTER),
            (FailedUpload, ZEPTO_PROBLEM_FAILED_UPLOAD),
            (ManySymbols, ZEPTO_PROBLEM_MANY_SYMBOLS),
            (PausedRetention, ZEPTO_PROBLEM_PAUSED_RETENTION),
            (Access, ZEPTO_PROBLEM_ACCESS),
            (WaitingProducers, ZEPTO_PROBLEM_WAITING_PRODUCERS),
            (LittleDiskRoom, ZEPTO_PROBLEM_LITTLE_DISK_ROOM),
            (CutOff, ZEPTO_PROBLEM_CUT_OFF),
        ];
        for (kind, number) in kinds {
            assert_eq!(kind as u32, number, "{kind:?}");
        }
    }
}

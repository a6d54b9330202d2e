//! Automatic restore: fills emptied partitions from snapshots. The leader of the log decides which
//! ticks to restore ([`zepto_cluster::recovery::restore`]), and each node sends those that lie in
//! its folder.
//!
//! * [`lead`]: what the leader does.
//! * [`send`]: when a node sends its parts, and what it tells the log.
//! * [`attempt`]: one attempt to send a part.

mod attempt;
pub(super) mod lead;
pub(super) mod send;

use super::Snapshots;
use super::leader::propose;
use crate::service::refusal::refused;
use core::time::Duration;
use zepto_cluster::topology::Placement;
use zepto_cluster::topology::auto_restores::AutoRestoreStep;
use zepto_control::{Command, ControlLog};
use zepto_core::Refusal;
use zepto_core::hash::mix;
use zepto_protocol::message::SnapshotAnswer;
use zepto_rpc::HandlerError;

/// Longest time between two checks of the log.
const CHECK_EVERY: Duration = Duration::from_secs(1);
/// Attempts to cancel an automatic restore whose parts advance meanwhile.
const CANCEL_ATTEMPTS: usize = 5;

/// Changes whenever a member starts or ends.
fn members_key(placement: &Placement) -> u64 {
    let members = placement.members.iter();
    let words = members.map(|member| mix(member.incarnation.0) ^ u64::from(member.takes_part()));
    words.fold(u64::from(placement.copies), |key, word| mix(key ^ word).wrapping_add(1))
}

/// Proposes a step of an automatic restore. Returns whether it took effect.
async fn propose_step(snapshots: &Snapshots, step: AutoRestoreStep) -> bool {
    propose(snapshots, Command::AutoRestore(Box::new(step))).await
}

impl Snapshots {
    /// Cancels the automatic restore, and gives up the ticks that are not restored yet.
    pub(super) async fn cancel_return(
        &self,
        asked_by: &str,
    ) -> Result<SnapshotAnswer, HandlerError> {
        let state = self.log.state();
        let cancelled_by = if asked_by.is_empty() { "an operator" } else { asked_by };
        let mut has_proposed = false;
        for _ in 0..CANCEL_ATTEMPTS {
            let view = state.view();
            let auto_restores = &view.placement().auto_restores;
            if auto_restores.is_running() {
                let seen = auto_restores.changed;
                let at_ms = self.env.wall_ms();
                let cancelled_by = cancelled_by.to_owned();
                propose_step(self, AutoRestoreStep::End { seen, at_ms, cancelled_by }).await;
            } else if has_proposed {
                return Ok(SnapshotAnswer::Cancelled { index: state.index() });
            } else {
                return Err(refused(Refusal::Malformed, "no ticks are returning"));
            }
            has_proposed = true;
        }
        Err(HandlerError::Unknown(
            "the control log has not ended the return; repeat the command".into(),
        ))
    }
}

//! The fence: the only place that compares the epoch in a message with the epoch of its receiver.
//!
//! The epochs have to be equal, and no value bypasses the comparison. A message never raises the
//! receiver's epoch: if the message has a newer one, the receiver asks the log. The fence protects
//! replication, copies, deletions and reads at the owner.
//!
//! # Example: an owner that is taken for crashed
//!
//! 1. Node a owns a partition in epoch 5, and b is its replica. Both have the ticks up to 99.
//! 2. The machine of a hangs. The log declares a dead, and makes b the owner in epoch 8. Node b
//!    installs that view, and will give the sequence 100 to its next tick.
//! 3. Node a wakes up with its old view. It stores another tick as 100, and sends it to b under
//!    epoch 5. It neither acknowledges the tick nor shows it to readers before b confirms it.
//! 4. Node b holds epoch 8, so [`check`] fails with `StaleEpoch`. Node a in turn refuses the tick
//!    to its producer, which keeps it, and sends it to b once it has the new view.
//! 5. Node a tries to repair the copy of b, which is refused, too. Its partition is *fenced* now:
//!    it takes no ticks until the new view arrives.
//!
//! Without the check, both nodes might acknowledge a tick 100. No step depends on a clock. Only a
//! producer that has chosen not to wait for replicas loses its tick in step 3.

use crate::defect::Defect;
use zepto_abi::{Epoch, Refusal};

/// Accepts only the epoch that the receiver holds.
///
/// # Errors
/// `StaleEpoch` if the message is behind, `AheadEpoch` if the receiver is.
#[inline]
pub fn check(held: Epoch, carried: Epoch) -> Result<(), Refusal> {
    let planted = if carried < held {
        Defect::OldEpochAccepted.planted()
    } else {
        Defect::EpochFromMessage.planted()
    };
    if carried == held || planted {
        Ok(())
    } else if carried < held {
        Err(Refusal::StaleEpoch)
    } else {
        Err(Refusal::AheadEpoch)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_equal_epoch_passes() {
        for held in [0, 1, 7, u64::MAX] {
            for carried in [0, 1, 6, 7, 8, u64::MAX - 1, u64::MAX] {
                let expected = match carried {
                    c if c == held => Ok(()),
                    c if c < held => Err(Refusal::StaleEpoch),
                    _ => Err(Refusal::AheadEpoch),
                };
                assert_eq!(check(Epoch(held), Epoch(carried)), expected);
            }
        }
    }
}

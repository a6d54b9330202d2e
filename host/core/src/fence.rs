//! The fence: the only place that compares the epoch in a message with the epoch of its receiver.
//!
//! The epochs have to be equal, and no value bypasses the comparison. A message never raises the
//! receiver's epoch: if the message has a newer one, the receiver asks the log. The fence protects
//! replication, copies, deletions and reads at the owner.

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

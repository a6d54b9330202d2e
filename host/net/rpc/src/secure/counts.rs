//! Counters for proofs and records. Relaxed atomics, for monitoring only.

use crate::counters::Count;

/// Counters of one [`ClusterSecret`](super::ClusterSecret) and its clones, since it was opened.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct SecretCounts {
    /// Peers accepted with a proof and a valid first record.
    pub accepted: u64,
    /// Peers refused because they sent no proof.
    pub refused_plain: u64,
    /// Peers refused because this side does not know their key.
    pub refused_key: u64,
    /// Peers, on either side, whose proof was wrong.
    pub refused_proof: u64,
    /// Connections, on either side, ended by an invalid record: changed, repeated, dropped, or
    /// replayed from another session.
    pub refused_record: u64,
}

#[derive(Debug, Default)]
pub(crate) struct Counters {
    pub accepted: Count,
    pub refused_plain: Count,
    pub refused_key: Count,
    pub refused_proof: Count,
    pub refused_record: Count,
}

impl Counters {
    pub(crate) fn snapshot(&self) -> SecretCounts {
        SecretCounts {
            accepted: self.accepted.get(),
            refused_plain: self.refused_plain.get(),
            refused_key: self.refused_key.get(),
            refused_proof: self.refused_proof.get(),
            refused_record: self.refused_record.get(),
        }
    }
}

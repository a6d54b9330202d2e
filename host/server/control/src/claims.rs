//! The subjects (C7) and bytes of all proposals in flight.

use crate::outcome::{Reason, Subject};
use std::collections::BTreeSet;
use zepto_core::limits::PROPOSAL_BYTES_MAX;

/// The claims of all proposals without an outcome. Each claim has to be released.
#[derive(Debug, Default)]
pub(crate) struct Claims {
    bytes: usize,
    subjects: BTreeSet<Subject>,
}

impl Claims {
    /// Claims the subjects and bytes of a proposal. `full` means that there are too many proposals.
    ///
    /// # Errors
    /// In flight or overloaded; nothing was claimed.
    pub fn take(&mut self, bytes: usize, subjects: &[Subject], full: bool) -> Result<(), Reason> {
        if let Some(subject) = subjects.iter().find(|subject| self.subjects.contains(subject)) {
            return Err(Reason::InFlight(subject.clone()));
        }
        if full || self.bytes + bytes > PROPOSAL_BYTES_MAX {
            return Err(Reason::Overloaded);
        }
        self.bytes += bytes;
        self.subjects.extend(subjects.iter().cloned());
        Ok(())
    }

    /// Releases what [`Self::take`] claimed.
    pub fn release(&mut self, bytes: usize, subjects: &[Subject]) {
        self.bytes -= bytes;
        for subject in subjects {
            self.subjects.remove(subject);
        }
    }
}

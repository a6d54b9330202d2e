//! Proposals in flight through this leader: limited in number, and one per subject.

use crate::claims::Claims;
use crate::outcome::{Reason, Subject};
use std::sync::{Arc, Mutex};
use zepto_core::limits::PROPOSALS_MAX;
use zepto_core::lock::Lock;

/// All proposals without an outcome.
#[derive(Debug, Default)]
pub(crate) struct Flights {
    inner: Mutex<Inner>,
}

#[derive(Debug, Default)]
struct Inner {
    claims: Claims,
    count: usize,
    /// Why no further proposal is accepted. Set once.
    closed: Option<Reason>,
}

/// A proposal in flight. Dropping it releases its claims. It lives until this node knows the
/// outcome of the entry, however long the proposer waits.
#[derive(Debug)]
pub(crate) struct Flight {
    flights: Arc<Flights>,
    bytes: usize,
    subjects: Vec<Subject>,
}

impl Flights {
    /// Accepts a proposal.
    ///
    /// # Errors
    /// Stopped, failed, in flight or overloaded.
    pub fn take(self: &Arc<Self>, bytes: usize, subjects: Vec<Subject>) -> Result<Flight, Reason> {
        let mut inner = self.inner.locked();
        if let Some(closed) = &inner.closed {
            return Err(closed.clone());
        }
        let full = inner.count >= PROPOSALS_MAX;
        inner.claims.take(bytes, &subjects, full)?;
        inner.count += 1;
        Ok(Flight { flights: Arc::clone(self), bytes, subjects })
    }

    /// Refuses all further proposals. The first reason stays.
    pub fn close(&self, reason: Reason) {
        self.inner.locked().closed.get_or_insert(reason);
    }

    /// Why proposals are refused, after [`Self::close`].
    pub fn closed(&self) -> Option<Reason> {
        self.inner.locked().closed.clone()
    }
}

impl Drop for Flight {
    fn drop(&mut self) {
        let mut inner = self.flights.inner.locked();
        inner.claims.release(self.bytes, &self.subjects);
        inner.count -= 1;
    }
}

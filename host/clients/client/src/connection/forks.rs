//! Ends a client that knows what a [fork](zepto_cluster::recovery::fork) has undone.

use crate::ClientError;
use crate::client::Inner;
use crate::message::Forks;
use std::sync::Mutex;
use std::sync::atomic::{AtomicBool, Ordering};
use zepto_core::lock::Lock;

const UNDONE: &str = "`zepto-host recover --without` has undone decisions that this client knows; \
                      connect again, and get new symbol ids";

/// What a client knows about the forks of its cluster.
#[derive(Default)]
pub(crate) struct KnownForks {
    /// The number of forks that are known to leave the client's view and symbol ids valid.
    passed: Mutex<usize>,
    is_undone: AtomicBool,
}

impl KnownForks {
    pub fn passed(&self) -> u32 {
        *self.passed.locked() as u32
    }

    #[inline]
    pub fn is_undone(&self) -> bool {
        self.is_undone.load(Ordering::Acquire)
    }

    /// Fails once the client has ended.
    pub fn check(&self) -> Result<(), ClientError> {
        if self.is_undone() { Err(ClientError::Failed(UNDONE.into())) } else { Ok(()) }
    }
}

impl Inner {
    /// Checks the forks that are new to the client. If one undoes its view or symbol ids, the
    /// client fails from now on.
    pub(super) fn pass_forks(&self, forks: &Forks) -> Result<(), ClientError> {
        let mut passed = self.forks.passed.locked();
        let index = self.views.load().index();
        let symbols = self.symbols.load(Ordering::Acquire);
        if !forks.all.iter().skip(*passed).any(|fork| fork.undoes(index, symbols)) {
            *passed = forks.all.len().max(*passed);
        } else if !self.forks.is_undone.swap(true, Ordering::AcqRel) {
            tracing::error!("{UNDONE}");
        }
        self.forks.check()
    }
}

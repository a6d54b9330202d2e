//! The ids of the symbols that a client has read, which lead it to their owners.

use crate::Client;
use std::collections::BTreeMap;
use std::sync::Mutex;
use std::sync::atomic::Ordering;
use zepto_core::lock::Lock;

/// The most ids that a client caches. With more, the cache is cleared.
const IDS_MAX: usize = 1 << 18;

/// The cluster's ids, by name. A name keeps its id for as long as the cluster exists.
#[derive(Default)]
pub(crate) struct SymbolIds(Mutex<BTreeMap<Box<str>, u32>>);

impl Client {
    /// Whether what it has learned about names still holds. Given addresses may lead to any
    /// cluster, so that needs a client that follows one.
    pub(crate) fn knows_its_cluster(&self) -> bool {
        self.given.is_none()
            && !self.inner.has_met_other_cluster.load(Ordering::Acquire)
            && !self.inner.forks.is_undone()
    }

    /// The cluster's id of a name that was read before.
    pub(crate) fn cached_id(&self, name: &str) -> Option<u32> {
        self.inner.ids.0.locked().get(name).copied().filter(|_| self.knows_its_cluster())
    }

    pub(crate) fn cache_id(&self, name: &str, id: u32) {
        if self.given.is_some() {
            return;
        }
        self.note_issued([id].into_iter());
        let mut ids = self.inner.ids.0.locked();
        if ids.len() >= IDS_MAX {
            ids.clear();
        }
        ids.insert(name.into(), id);
    }
}

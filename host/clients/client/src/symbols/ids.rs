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
    /// The cluster's id of a name that was read before. Given addresses may lead to any cluster, so
    /// only a client that follows one knows ids.
    pub(crate) fn cached_id(&self, name: &str) -> Option<u32> {
        let inner = &self.inner;
        let is_valid = self.given.is_none()
            && !inner.has_met_other_cluster.load(Ordering::Acquire)
            && !inner.forks.is_undone();
        inner.ids.0.locked().get(name).copied().filter(|_| is_valid)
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

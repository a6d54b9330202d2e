//! How a migration strategy finds the partition of a symbol.

use std::sync::{Arc, OnceLock};

type Find = dyn Fn(u16, &str) -> Option<u32> + Send + Sync;

/// The way from a table and a symbol's name to its partition. Plugins start before the node has
/// joined a cluster, so it is set later; until then no name is known.
#[derive(Clone, Default)]
pub struct Partitions(Arc<OnceLock<Box<Find>>>);

impl Partitions {
    /// Sets the function, which must not block. Only the first call has an effect.
    pub fn set(&self, find: impl Fn(u16, &str) -> Option<u32> + Send + Sync + 'static) {
        self.0.get_or_init(|| Box::new(find));
    }

    pub(super) fn find(&self, table: u16, name: &str) -> Option<u32> {
        self.0.get()?(table, name)
    }
}

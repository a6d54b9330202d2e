//! Reads the ticks of a journal without its node, also from files that were set aside.

use crate::disk::Disk;
use crate::error::Result;
use crate::names::{DAMAGED, Stream};
use crate::reading::Reading;
use crate::recover::{Found, Recovered};
use crate::root::Root;
use crate::symbols::{self, FILE_NAMES};
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use zepto_core::PartitionId;
use zepto_store::Store;

/// A journal that is only read.
pub struct Salvage {
    found: Found,
    /// By number: the files with names that were needed so far.
    symbols: BTreeMap<u32, Vec<String>>,
}

impl Salvage {
    /// Lists the files of a journal.
    ///
    /// # Errors
    /// The folder cannot be read, or belongs to a later release.
    pub fn open(disk: Arc<dyn Disk>) -> Result<Self> {
        let mut found = Found::of_any_node(disk, "")?;
        let aside = found.names.iter().filter_map(|name| name.strip_prefix(DAMAGED));
        let mut aside: BTreeSet<String> = aside.map(Into::into).collect();
        aside.retain(|name| !found.names.contains(name));
        found.names.extend(aside.iter().cloned());
        found.salvaged = Some(aside);
        Ok(Self { found, symbols: BTreeMap::new() })
    }

    /// The cluster and the bits of its partitions, unless the root is lost.
    pub fn cluster(&self) -> Option<(u128, u8)> {
        self.found.root.as_ref().map(|root| (root.cluster, root.bits))
    }

    /// The generation that a start would read. Without a root, it is the newest one.
    pub fn current(&self) -> Option<u64> {
        let of_root = self.found.root.as_ref().filter(|root| root.shards > 0);
        of_root.map(|root| root.generation).or_else(|| self.generations().into_keys().next_back())
    }

    /// The generations, each with its shards.
    pub fn generations(&self) -> BTreeMap<u64, BTreeSet<u16>> {
        let mut all = BTreeMap::<u64, BTreeSet<u16>>::new();
        all.extend(self.found.root.iter().map(|it| (it.generation, (0..it.shards).collect())));
        for (stream, _) in self.found.names.iter().filter_map(|name| Stream::of(name)) {
            all.entry(stream.generation).or_default().insert(stream.shard);
        }
        all
    }

    /// Replays the files of one shard into an empty store with 2^`bits` partitions. Returns the
    /// damage that may have cost ticks, and the index of the control log up to which each copy
    /// has carried out the deletions.
    ///
    /// # Errors
    /// The ticks do not fit, or a later release has written them.
    pub fn replay(
        &self,
        generation: u64,
        shard: u16,
        bits: u8,
        store: &mut Store,
    ) -> Result<(Vec<String>, BTreeMap<PartitionId, u64>)> {
        let (root, stream) = (Root { bits, ..Root::default() }, Stream { generation, shard });
        let mut reading = Reading::new(&self.found, &root, stream, store, (0, 1), 0);
        reading.all(&mut Recovered::default())?;
        let deleted =
            reading.replay.copies.all.iter().map(|(id, copy)| (*id, copy.deleted)).collect();
        Ok((reading.damage, deleted))
    }

    /// The name of a symbol, if the journal has it in a file that can be read.
    pub fn symbol_name(&mut self, id: u32) -> Option<&str> {
        let read = |number: &u32| symbols::read(&*self.found.disk, *number).unwrap_or_default();
        let names = self.symbols.entry(id / FILE_NAMES).or_insert_with_key(read);
        names.get((id % FILE_NAMES) as usize).map(String::as_str).filter(|name| !name.is_empty())
    }
}

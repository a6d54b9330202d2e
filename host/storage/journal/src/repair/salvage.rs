//! Reads the ticks of a journal without its node, also from files that were set aside.

use crate::disk::Disk;
use crate::error::{JournalError, Result};
use crate::format::manifest::{Manifest, SavedCopy};
use crate::format::names::{DAMAGED, Kind, Stream};
use crate::format::root::Root;
use crate::format::symbols::{self, FILE_NAMES};
use crate::read::reading::{Reading, refused};
use crate::read::recover::{Found, Recovered};
use crate::read::replay::Replay;
use crate::slices::catalog::FiledSlice;
use crate::slices::file::Directory;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use zepto_core::{PartitionId, text};
use zepto_store::Store;
use zepto_store::cold::Bounds;

/// A journal that is only read.
pub struct Salvage {
    found: Found,
    /// By number: the files with names that were needed so far.
    symbols: BTreeMap<u32, Vec<String>>,
}

/// Files of one shard.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Source {
    /// Their generation.
    pub generation: u64,
    /// The shard.
    pub shard: u16,
    /// The number of one [loose](Salvage::loose) file; `None` for those that a start would read.
    pub loose: Option<u64>,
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
        let files = self.found.names.iter().filter_map(|name| Stream::of(name));
        // Loose files outlive their generation.
        for (stream, _) in files.filter(|(_, kind)| !matches!(kind, Kind::Rows(_))) {
            all.entry(stream.generation).or_default().insert(stream.shard);
        }
        all
    }

    /// Replays the files of one shard into an empty store with 2^`bits` partitions. Returns the
    /// damage with possible data loss, and the index of the control log up to which each copy
    /// has carried out the deletions.
    ///
    /// # Errors
    /// The ticks do not fit, or a later release has written them.
    pub fn replay(
        &self,
        Source { generation, shard, loose }: Source,
        bits: u8,
        store: &mut Store,
    ) -> Result<(Vec<String>, BTreeMap<PartitionId, u64>)> {
        let root = Root { bits, ..Root::default() };
        let stream = Stream { generation, shard };
        // The only shard takes all partitions, and at time zero no tick is too old.
        let replay = Replay::new(store, bits, 0, 1, 0);
        let mut reading = Reading::new(&self.found, &root, stream, replay);
        let mut recovered = Recovered::default();
        match loose {
            Some(number) => {
                let loaded = self.load_loose(number, &mut reading, &mut recovered);
                reading.note(loaded)?;
            }
            None => drop(reading.read_all(&mut recovered)?),
        }
        let Reading { replay: Replay { copies, .. }, mut damage, .. } = reading;
        let missing =
            copies.holes.values().flatten().map(Bounds::ticks_max).reduce(u64::saturating_add);
        if let Some(missing) = missing {
            damage.extend(recovered.damage);
            damage.push(format!("damaged chunks had {}", text::counted(missing, "tick")));
        }
        Ok((damage, copies.all.iter().map(|(id, copy)| (*id, copy.deleted)).collect()))
    }

    /// The files with slices that are set aside, or whose manifest is lost. Each is a source of its
    /// own: two of them may have one tick under two sequences, if it was restored in between.
    pub fn loose(&self) -> Vec<Source> {
        let found = &self.found;
        let mut has_manifest = BTreeMap::new();
        let mut all = Vec::new();
        for name in BTreeSet::from_iter(&found.names) {
            let Some((stream, Kind::Rows(number))) = Stream::of(name) else {
                continue;
            };
            let Stream { generation, shard } = stream;
            if found.stored(name.clone()) != *name
                || !*has_manifest
                    .entry((generation, shard))
                    .or_insert_with(|| self.manifest(stream).is_some())
            {
                all.push(Source { generation, shard, loose: Some(number) });
            }
        }
        all
    }

    /// Reads a [loose](Self::loose) file by its own directory, unless a manifest tells which of its
    /// ticks count.
    fn load_loose(
        &self,
        number: u64,
        reading: &mut Reading<'_>,
        recovered: &mut Recovered,
    ) -> Result<()> {
        let Reading { found, stream, limit, .. } = &*reading;
        let kind = Kind::Rows(number);
        let name = found.stored(stream.name(kind));
        let limit = *limit;
        let bytes = found.disk.read(&name)?;
        let named = self.manifest(*stream).and_then(|manifest| manifest.file(kind));
        if named.is_some_and(|file| file.matches(&bytes)) {
            return Ok(());
        }
        let Directory { cluster, slices, .. } = Directory::read(&name, &bytes)?;
        if self.cluster().is_some_and(|(own, _)| own != cluster) {
            return Err(JournalError::damaged(&name, format!("it is of cluster {cluster:032x}")));
        }
        let mut manifest = <Manifest>::default();
        for (partition, state, slice) in slices {
            manifest
                .catalog
                .slices
                .entry(partition)
                .or_default()
                .push(FiledSlice::new(number, slice));
            let copy = SavedCopy { state, end: slice.sequences().end, retained: None };
            manifest.copies.insert(partition, copy);
        }
        reading.replay.begin(&manifest).map_err(|error| refused(&name, error, limit))?;
        reading.load(&mut manifest, recovered)?;
        reading.replay.resume(&manifest).map_err(|error| refused(&name, error, limit))
    }

    /// The manifest of a stream, if it can be read.
    fn manifest(&self, stream: Stream) -> Option<Manifest> {
        let name_of = |kind| self.found.stored(stream.name(kind));
        Some(Manifest::read(&*self.found.disk, name_of).ok()?.manifest)
    }

    /// The name of a symbol, if the journal has it in a file that can be read.
    pub fn symbol_name(&mut self, id: u32) -> Option<&str> {
        let read = |number: &u32| symbols::read(&*self.found.disk, *number).unwrap_or_default();
        let names = self.symbols.entry(id / FILE_NAMES).or_insert_with_key(read);
        names.get((id % FILE_NAMES) as usize).map(String::as_str).filter(|name| !name.is_empty())
    }
}

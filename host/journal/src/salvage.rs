//! Reads the ticks of a journal without its node, also from files that were set aside.

use crate::disk::Disk;
use crate::error::Result;
use crate::manifest::{Manifest, SavedCopy, Ticks};
use crate::names::{DAMAGED, Format, Kind, Stream};
use crate::reading::{Reading, refused};
use crate::recover::{Found, Recovered};
use crate::replay::Replay;
use crate::root::Root;
use crate::slices::catalog::Catalog;
use crate::slices::file::Directory;
use crate::symbols::{self, FILE_NAMES};
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use zepto_core::{PartitionId, text};
use zepto_store::Store;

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
    /// Whether they are the checkpoints that are set aside and that its manifest does not name, or
    /// else all others.
    pub is_loose: bool,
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
        Source { generation, shard, is_loose }: Source,
        bits: u8,
        store: &mut Store,
    ) -> Result<(Vec<String>, BTreeMap<PartitionId, u64>)> {
        let (root, stream) = (Root { bits, ..Root::default() }, Stream { generation, shard });
        let mut reading = Reading::new(&self.found, &root, stream, store, (0, 1), 0);
        let mut recovered = Recovered::default();
        if !is_loose {
            reading.all(&mut recovered)?;
        }
        if is_loose == self.manifest(stream).is_some() {
            self.load_loose(&mut reading, &mut recovered)?;
        }
        let Reading { replay: Replay { copies, .. }, mut damage, .. } = reading;
        let missing =
            copies.holes.values().flatten().map(|hole| hole.ticks).reduce(u64::saturating_add);
        if let Some(missing) = missing {
            damage.extend(recovered.damage);
            damage.push(format!("damaged chunks had {}", text::counted(missing, "tick")));
        }
        Ok((damage, copies.all.iter().map(|(id, copy)| (*id, copy.deleted)).collect()))
    }

    fn manifest(&self, stream: Stream) -> Option<Manifest> {
        let name = self.found.stored(stream.manifest());
        Some(Manifest::unseal(&name, &self.found.disk.read(&name).ok()?).ok()?.value)
    }

    /// Reads the files with slices that no manifest names: all of them if it is lost, and else
    /// those that are set aside. Of two slices with the same sequences, the later one counts.
    fn load_loose(&self, reading: &mut Reading<'_>, recovered: &mut Recovered) -> Result<()> {
        let named = self.manifest(reading.stream).map(|manifest| manifest.files());
        let (mut manifest, mut catalog) = (Manifest::empty(Format::Two), Catalog::default());
        let files = reading.stream.files(&self.found.names).map(|(name, kind)| (kind, name));
        for (kind, name) in BTreeMap::from_iter(files).into_iter().rev() {
            let Kind::Rows(number, Format::Two) = kind else { continue };
            let name = self.found.stored(name.into());
            if named.as_ref().is_some_and(|it| it.contains_key(&kind) || !name.starts_with(DAMAGED))
            {
                continue;
            }
            let read = self.found.disk.read(&name).and_then(|file| Directory::read(&name, &file));
            for (partition, state, slice) in reading.note(read)?.unwrap_or_default().slices {
                let (all, new) = (catalog.slices.entry(partition).or_default(), slice.sequences());
                let place = all.partition_point(|(_, it)| it.sequences().end <= new.start);
                if all.get(place).is_none_or(|(_, next)| next.sequences().start >= new.end) {
                    all.insert(place, (number, slice));
                    let copy = SavedCopy { state, end: 1, retained: None };
                    let copy = manifest.copies.entry(partition).or_insert(copy);
                    copy.end = copy.end.max(new.end);
                    copy.state.deleted = copy.state.deleted.min(state.deleted);
                }
            }
        }
        manifest.ticks = Ticks::Slices(catalog);
        let (name, limit) = (reading.stream.manifest(), reading.limit);
        reading.replay.begin(&manifest).map_err(|error| refused(&name, error, limit))?;
        reading.load(&mut manifest, recovered)?;
        reading.replay.resume(&manifest).map_err(|error| refused(&name, error, limit))
    }

    /// The name of a symbol, if the journal has it in a file that can be read.
    pub fn symbol_name(&mut self, id: u32) -> Option<&str> {
        let read = |number: &u32| symbols::read(&*self.found.disk, *number).unwrap_or_default();
        let names = self.symbols.entry(id / FILE_NAMES).or_insert_with_key(read);
        names.get((id % FILE_NAMES) as usize).map(String::as_str).filter(|name| !name.is_empty())
    }
}

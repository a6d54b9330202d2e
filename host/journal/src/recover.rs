//! Reads a journal at the start of a node, and finds out how much of it can be believed.
//!
//! A log ends at its first block that is not intact. That is a *torn end* if the block was never
//! confirmed: it was not synced and the machine has restarted, or its write has not returned.
//! Anything else is damage. Nothing is read behind a damaged block, because ticks get their
//! sequences from their order. A damaged file of a checkpoint costs only its own ticks.

use crate::block::Blocks;
use crate::copies::Copies;
use crate::disk::{Disk, unreadable};
use crate::error::{JournalError, Result};
use crate::manifest::{Layer, Manifest, SavedFile};
use crate::names::{Kind, ROOT, Stream};
use crate::position::{Mark, Positions};
use crate::record::Record;
use crate::replay::Replay;
use crate::root::Root;
use crate::rows::RowsReader;
use crate::sealed::{Unsealed, unseal};
use std::sync::Arc;
use std::sync::atomic::AtomicU64;
use std::sync::atomic::Ordering::Relaxed;
use xxhash_rust::xxh3::xxh3_64;
use zepto_core::dedupe::Producers;
use zepto_core::limits::{PARTITION_BITS_MAX, SHARDS_MAX};
use zepto_store::{Store, StoreError};

/// What is in the folder of a journal. Reading it changes no file.
pub struct Found {
    pub(crate) disk: Arc<dyn Disk>,
    pub(crate) names: Vec<String>,
    /// `None` if there is no journal, or its root is lost.
    pub(crate) root: Option<Root>,
    /// What is wrong with the root.
    pub(crate) damage: Vec<String>,
    /// The boot id of the machine; empty if it is unknown.
    pub(crate) boot: String,
    /// Bytes that were replayed so far.
    done: AtomicU64,
}

/// What a shard has back from the journal, beside the ticks in its store.
#[derive(Default)]
pub struct Recovered {
    pub(crate) producers: Producers,
    pub(crate) copies: Copies,
    /// The manifest and the end of the log, if the shard can go on with them.
    pub(crate) log: Option<(Manifest, u64)>,
    /// See [`Replay::end`].
    pub(crate) records: Vec<Record>,
    /// What is wrong with files.
    pub(crate) damage: Vec<String>,
    /// The shards of the journal whose files have lost ticks.
    pub(crate) damaged: Vec<u16>,
    /// Whether a log may have lost its end.
    pub(crate) is_short: bool,
}

impl Found {
    /// Reads the root of the journal of a node, on a machine with this boot id.
    ///
    /// # Errors
    /// The folder cannot be read, or belongs to another node or to a later release.
    pub fn read(disk: Arc<dyn Disk>, node: &str, boot: &str) -> Result<Self> {
        let names = disk.names()?;
        let exists = names.iter().any(|name| name == ROOT || Stream::of(name).is_some());
        let (root, damage) = match exists.then(|| read_root(&*disk)) {
            None => (None, None),
            Some(Ok(Unsealed { value, flaw })) => (Some(value), flaw),
            Some(Err(error @ JournalError::Damaged { .. })) => (None, Some(error.to_string())),
            Some(Err(error)) => return Err(error),
        };
        if let Some(other) = root.as_ref().filter(|root| root.node != node) {
            return Err(JournalError::Foreign(format!("node {:?}", other.node)));
        }
        let (damage, boot) = (Vec::from_iter(damage), boot.to_owned());
        Ok(Self { disk, names, root, damage, boot, done: AtomicU64::new(0) })
    }

    /// Whether the folder has no trace of a journal.
    pub fn is_empty(&self) -> bool {
        self.root.is_none() && self.damage.is_empty()
    }

    /// The cluster and the bits of its partitions, if there is anything to replay.
    pub fn cluster(&self) -> Option<(u128, u8)> {
        self.root.as_ref().filter(|root| root.shards > 0).map(|root| (root.cluster, root.bits))
    }

    /// Checks that the journal is not that of another cluster.
    ///
    /// # Errors
    /// It is.
    pub fn check_cluster(&self, cluster: u128) -> Result<()> {
        match self.root.as_ref().filter(|root| root.cluster != cluster) {
            Some(root) => Err(JournalError::Foreign(format!("cluster {:032x}", root.cluster))),
            None => Ok(()),
        }
    }

    /// The bytes that a node with this many shards has to replay, as far as files tell their size.
    pub fn bytes(&self, shards: u16) -> u64 {
        let Some(root) = &self.root else { return 0 };
        let is_current = |name: &&String| {
            Stream::of(name).is_some_and(|(stream, _)| stream.generation == root.generation)
        };
        let size = |name: &String| self.disk.open(name).and_then(|file| file.size()).ok();
        let bytes: u64 = self.names.iter().filter(is_current).filter_map(size).sum();
        bytes * u64::from(shards / root.shards.max(1)).max(1)
    }

    /// The bytes that were replayed so far.
    pub fn done(&self) -> u64 {
        self.done.load(Relaxed)
    }

    /// Replays the ticks of one of `shards` shards into its empty store. `wall_ns` is the time for
    /// retention by age. The shards may do so at the same time.
    ///
    /// # Errors
    /// The ticks do not fit, or the system refuses to read. Damage is no error.
    pub fn replay(
        &self,
        (shard, shards): (u16, u16),
        store: &mut Store,
        wall_ns: u64,
    ) -> Result<Recovered> {
        let mut recovered = Recovered::default();
        let Some(root) = &self.root else { return Ok(recovered) };
        let (common, limit) = (shards.min(root.shards), store.bytes().1);
        for old in (0..root.shards).filter(|old| old % common == shard % common) {
            let stream = Stream { generation: root.generation, shard: old };
            let replay = Replay::new(store, root.bits, (shard, shards), wall_ns);
            let mut reading = Reading { found: self, stream, replay, limit, damage: Vec::new() };
            let log = reading.all(root, &mut recovered)?;
            let records = reading.replay.end();
            recovered.records =
                records.map_err(|error| refused(&stream.manifest(), error, limit))?;
            let Reading { replay: Replay { producers, mut copies, .. }, damage, .. } = reading;
            if !damage.is_empty() {
                // There may be holes, so no other copy's ticks go behind these.
                copies.all.values_mut().for_each(|copy| copy.settled = 1);
                recovered.damaged.push(old);
                recovered.damage.extend(damage);
            }
            recovered.log = log.filter(|_| shards == root.shards);
            recovered.copies.all.extend(copies.all);
            recovered.copies.changes = copies.changes;
            merge(&mut recovered.producers, producers);
        }
        Ok(recovered)
    }
}

fn read_root(disk: &(dyn Disk + 'static)) -> Result<Unsealed<Root>> {
    let root: Unsealed<Root> = unseal(ROOT, &disk.read(ROOT)?)?;
    let Root { bits, shards, generation, .. } = root.value;
    let fits = (1..=PARTITION_BITS_MAX).contains(&bits)
        && (shards == 0 || shards.is_power_of_two() && shards <= SHARDS_MAX)
        && root.value.damaged.iter().all(|(damaged, _)| *damaged != generation);
    if fits { Ok(root) } else { Err(JournalError::damaged(ROOT, "no cluster has such numbers")) }
}

/// Adds the producers of another stream, the newest first, as far as there is room.
fn merge(all: &mut Producers, more: Producers) {
    if all.is_empty() {
        *all = more;
        return;
    }
    for (_, sequences) in more.by_age().into_iter().rev() {
        let producer = sequences.producer();
        let target = match all.index_of(producer) {
            Some(index) => all.get_mut(index),
            None => (0..)
                .find(|index| all.get_mut(*index).is_none())
                .and_then(|free| all.replay(free, producer)),
        };
        if let Some(target) = target {
            sequences.all().for_each(|(partition, last)| target.accept(partition, last));
        }
    }
}

/// The error for ticks or records of a file that a store has refused.
fn refused(name: &str, error: StoreError, limit: u64) -> JournalError {
    match error {
        StoreError::Full => JournalError::Memory(limit),
        error => JournalError::damaged(name, format!("its ticks do not fit together: {error}")),
    }
}

/// The reading of one stream.
struct Reading<'a> {
    found: &'a Found,
    stream: Stream,
    replay: Replay<'a>,
    /// The bytes of the store.
    limit: u64,
    /// What has cost ticks.
    damage: Vec<String>,
}

impl Reading<'_> {
    /// Returns the manifest and the end of the log, unless the manifest is lost.
    fn all(&mut self, root: &Root, recovered: &mut Recovered) -> Result<Option<(Manifest, u64)>> {
        let manifest = self.manifest();
        let Some(Unsealed { value: manifest, flaw }) = self.note(manifest)? else {
            return Ok(None);
        };
        recovered.damage.extend(flaw);
        for layer in &manifest.layers {
            for file in &layer.files {
                let loaded = self.load((&manifest, layer), file);
                self.note(loaded)?;
            }
        }
        let resumed = self.replay.resume(&manifest);
        let resumed = resumed.map_err(|error| refused(&self.stream.manifest(), error, self.limit));
        let mut end = (manifest.position, self.stream.log(manifest.position));
        let replayed = resumed.and_then(|()| self.log(&mut end));
        if self.note(replayed)?.is_none() {
            return Ok(None);
        }

        let boot = &self.found.boot;
        let is_same_boot = !boot.is_empty() && *boot == root.boot;
        recovered.is_short |= !is_same_boot && !root.is_stopped;
        let mark = if is_same_boot { Mark::Written } else { Mark::Synced };
        match Positions::read(&*self.found.disk, self.stream, mark) {
            Ok(confirmed) if confirmed > end.0 => {
                let why = format!("its last {} bytes cannot be read", confirmed - end.0);
                self.damage.push(JournalError::damaged(&end.1, why).to_string());
            }
            Ok(_) => {}
            Err(error @ JournalError::Damaged { .. }) => {
                recovered.is_short = true;
                recovered.damage.push(error.to_string());
            }
            Err(error) => return Err(error),
        }
        Ok(Some((manifest, end.0)))
    }

    /// Notes damage, after which the reading goes on.
    fn note<T>(&mut self, result: Result<T>) -> Result<Option<T>> {
        match result {
            Err(error @ JournalError::Damaged { .. }) => {
                self.damage.push(error.to_string());
                Ok(None)
            }
            result => result.map(Some),
        }
    }

    fn manifest(&mut self) -> Result<Unsealed<Manifest>> {
        let name = self.stream.manifest();
        let manifest: Unsealed<Manifest> = unseal(&name, &self.found.disk.read(&name)?)?;
        self.replay.begin(&manifest.value).map_err(|error| refused(&name, error, self.limit))?;
        Ok(manifest)
    }

    fn load(&mut self, of: (&Manifest, &Layer), file: &SavedFile) -> Result<()> {
        let name = self.stream.rows(file.number);
        let bytes = self.found.disk.read(&name)?;
        if (bytes.len() as u64, xxh3_64(&bytes)) != (file.bytes, file.checksum) {
            return Err(JournalError::damaged(&name, "its checksum is wrong"));
        }
        let damaged = |error| JournalError::damaged(&name, error);
        let mut reader = RowsReader::new(bytes).map_err(damaged)?;
        while let Some(ticks) = reader.next().map_err(damaged)? {
            self.replay.load(of, ticks).map_err(|error| refused(&name, error, self.limit))?;
        }
        self.found.done.fetch_add(file.bytes, Relaxed);
        Ok(())
    }

    /// Replays the log from a position on, and leaves in `end` where and in which file it ends.
    fn log(&mut self, end: &mut (u64, String)) -> Result<()> {
        let files = self.stream.files(&self.found.names);
        let starts = files.filter_map(|(_, kind)| match kind {
            Kind::Log(start) => Some(start),
            _ => None,
        });
        let mut starts: Vec<u64> = starts.collect();
        starts.sort_unstable();
        for start in starts {
            if start != end.0 {
                continue;
            }
            let name = self.stream.log(start);
            let failed = |error| unreadable(&name, error);
            end.1.clone_from(&name);
            // What is read now must still be there after the next loss of power.
            let file = self.found.disk.open(&name).map_err(failed)?;
            file.sync().and_then(|()| file.drop_cache()).map_err(failed)?;
            let mut blocks = Blocks::new(self.stream, &*file, start).map_err(failed)?;
            loop {
                let Some(records) = blocks.next().map_err(failed)? else { break };
                self.replay.block(records).map_err(|error| refused(&name, error, self.limit))?;
                self.found.done.fetch_add(blocks.position - end.0, Relaxed);
                end.0 = blocks.position;
            }
        }
        Ok(())
    }
}

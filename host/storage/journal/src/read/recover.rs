//! Reads a journal at the start of a node, and finds out how much of it can be believed.

use crate::cold::ColdFiles;
use crate::copies::Copies;
use crate::disk::Disk;
use crate::error::{JournalError, Result};
use crate::format::manifest::Manifest;
use crate::format::names::{Kind, ROOT, Stream, stored};
use crate::format::record::Record;
use crate::format::root::Root;
use crate::format::sealed::Unsealed;
use crate::format::symbols::{self, LoggedNames, SymbolFiles};
use crate::old::migrate::Replayed;
use crate::read::reading::Reading;
use crate::read::replay::Replay;
use core::ops::Range;
use std::collections::BTreeSet;
use std::sync::atomic::AtomicU64;
use std::sync::atomic::Ordering::Relaxed;
use std::sync::{Arc, Mutex};
use zepto_core::dedupe::Producers;
use zepto_core::limits::REMEMBERED_PRODUCERS_MAX;
use zepto_core::lock::Lock;
use zepto_store::Store;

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
    pub(crate) done: AtomicU64,
    /// The journal that opens this folder goes on with these.
    pub(crate) symbols: Arc<Mutex<SymbolFiles>>,
    /// For a [`Salvage`](crate::Salvage): the entries of `names` whose files are set aside.
    pub(crate) salvaged: Option<BTreeSet<String>>,
}

/// What a shard has back from the journal, beside the ticks in its store.
#[derive(Default)]
pub struct Recovered {
    pub(crate) producers: Producers,
    pub(crate) copies: Copies,
    /// The files of its cold ticks, if it has history.
    pub(crate) cold: Option<Arc<ColdFiles>>,
    /// The manifest and the end of the log, if the shard can go on with them.
    pub(crate) log: Option<ResumePoint>,
    /// See [`Replay::end`].
    pub(crate) records: Vec<Record>,
    /// What is wrong with files.
    pub(crate) damage: Vec<String>,
    /// The shards of the journal whose files have lost ticks, where it is unknown which ticks.
    pub(crate) damaged: Vec<u16>,
    /// The shards whose files have left new holes.
    pub(crate) holed: Vec<u16>,
    /// The files with slices that are damaged.
    pub(crate) flawed: BTreeSet<Kind>,
    /// Whether a manifest or a block had format 1, so that the journal has to be migrated.
    pub(crate) has_old_files: bool,
    /// What a migration has to write of this shard, even if only other shards have old files.
    pub(crate) replayed: Replayed,
    /// Whether a log may have lost its end.
    pub(crate) is_short: bool,
    /// Whether the length of a log is unknown, so that even synced ticks may be missing.
    pub(crate) is_length_unknown: bool,
    /// Whether the files were copied from a node that had not stopped, and may have gone on.
    pub(crate) is_copy: bool,
}

/// Where a shard continues with its existing files.
pub(crate) struct ResumePoint {
    pub manifest: Manifest,
    /// The position after the last block that was replayed.
    pub log_end: u64,
    /// The files that the manifest belongs to.
    pub stream: Stream,
    /// Whether the store has exactly the ticks of the checkpoint, with the replayed changes.
    pub is_loaded: bool,
}

impl Found {
    /// Reads the root of the journal of a node, on a machine with this boot id.
    ///
    /// # Errors
    /// The folder cannot be read, or belongs to another node or to a later release.
    pub fn read(disk: Arc<dyn Disk>, node: &str, boot: &str) -> Result<Self> {
        let found = Self::of_any_node(disk, boot)?;
        found.root.iter().try_for_each(|root| root.check_node(node)).map(|()| found)
    }

    pub(crate) fn of_any_node(disk: Arc<dyn Disk>, boot: &str) -> Result<Self> {
        let names = disk.names()?;
        let exists = names.iter().any(|name| name == ROOT || Stream::of(name).is_some());
        let (root, damage) = match exists.then(|| Root::read(&*disk)) {
            None => (None, None),
            Some(Ok(Unsealed { value, flaw, .. })) => (Some(value), flaw),
            Some(Err(error @ JournalError::Damaged { .. })) => (None, Some(error.to_string())),
            Some(Err(error)) => return Err(error),
        };
        let damage = Vec::from_iter(damage);
        let boot = boot.to_owned();
        let done = AtomicU64::new(0);
        Ok(Self { disk, names, root, damage, boot, done, symbols: Arc::default(), salvaged: None })
    }

    /// The name that a file has in the folder.
    pub(crate) fn stored(&self, name: String) -> String {
        stored(self.salvaged.as_ref(), name)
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
    /// The root names another cluster.
    pub fn check_cluster(&self, cluster: u128) -> Result<()> {
        self.root.iter().try_for_each(|root| root.check_cluster(cluster))
    }

    /// Compares the names of the symbols with those of a control log. Returns the names that follow
    /// its last one, as far as the journal has them.
    ///
    /// # Errors
    /// An id has two names, or the system refuses to read.
    pub fn later_symbols(&self, known: u32, logged: &dyn LoggedNames) -> Result<Vec<String>> {
        self.symbols.locked().compare(&*self.disk, known, logged)
    }

    /// Adds the names that only a control log has. It changes none that the journal has.
    ///
    /// # Errors
    /// As for [`Self::later_symbols`], or the system refuses to write.
    pub fn add_symbols(&self, known: u32, logged: &dyn LoggedNames) -> Result<()> {
        if self.root.is_some() && self.later_symbols(known, logged)?.is_empty() {
            self.symbols.locked().save(&*self.disk, known, &|id| logged.name(id))?;
        }
        Ok(())
    }

    /// Gives a [placeholder](crate::placeholder_name) to the ids in `ids` whose names the journal
    /// lacks, and returns the first of them. `name_of` knows all lower ids.
    ///
    /// # Errors
    /// The system refuses to read or to write.
    pub fn add_placeholders(
        &self,
        ids: Range<u32>,
        name_of: &dyn Fn(u32) -> String,
    ) -> Result<Option<u32>> {
        symbols::add_placeholders(&*self.disk, ids, name_of)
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
        shard: u16,
        shards: u16,
        store: &mut Store,
        wall_ns: u64,
    ) -> Result<Recovered> {
        let mut recovered = Recovered::default();
        let Some(root) = &self.root else { return Ok(recovered) };
        let common = shards.min(root.shards);
        for old in (0..root.shards).filter(|old| old % common == shard % common) {
            let stream = Stream { generation: root.generation, shard: old };
            let replay = Replay::new(store, root.bits, shard, shards, wall_ns);
            let mut reading = Reading::new(self, root, stream, replay);
            let log = reading.read_all(&mut recovered)?;
            let Reading { replay: Replay { producers, mut copies, .. }, damage, is_loaded, .. } =
                reading;
            if !damage.is_empty() {
                if log.is_none() || !is_loaded {
                    // Any tick may be missing, so count none as settled. A fill then replaces the
                    // whole copy instead of appending to it.
                    copies.all.values_mut().for_each(|copy| copy.settled = 1);
                }
                recovered.damaged.push(old);
                recovered.damage.extend(damage);
            }
            recovered.log = log.filter(|_| shards == root.shards);
            recovered.copies.all.extend(copies.all);
            recovered.copies.holes.extend(copies.holes);
            recovered.copies.changes = copies.changes;
            recovered.copies.history_bits = copies.history_bits;
            merge(&mut recovered.producers, producers);
        }
        recovered.replayed = Replayed::of(store, &recovered);
        Ok(recovered)
    }
}

/// Adds the producers of another stream, the newest first, as far as there is room.
fn merge(all: &mut Producers, more: Producers) {
    if all.is_empty() {
        *all = more;
        return;
    }
    let mut indexes = 0..REMEMBERED_PRODUCERS_MAX as u32;
    for (_, sequences) in more.by_age().into_iter().rev() {
        let producer = sequences.producer();
        let target = match all.index_of(producer) {
            Some(index) => all.get_mut(index),
            None => indexes
                .find(|index| all.get_mut(*index).is_none())
                .and_then(|free| all.replay(free, producer)),
        };
        if let Some(target) = target {
            sequences.all().for_each(|(partition, last)| target.accept(partition, last));
        }
    }
}

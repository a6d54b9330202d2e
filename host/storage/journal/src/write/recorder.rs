//! The shard's end of a journal. It takes no lock, and calls the system only to wake the writer.
//!
//! There are two buffers: the shard fills one while the writer has the other. So a slow disk gets
//! larger blocks, and once the buffer is full, the lanes of the shard wait.

use crate::checkpoint::Image;
use crate::cold::{Evictor, Patch};
use crate::copies::{Copies, CopyState, before_holes};
use crate::format::manifest::SavedProducer;
use crate::format::record::{ROW, Record};
use crate::repair::aside::Surplus;
use crate::shared::{Log, Shared, Worker};
use crate::space::{Pressure, RoomForCopies};
use std::collections::BTreeSet;
use std::sync::Arc;
use std::sync::atomic::Ordering::{Acquire, Relaxed};
use std::sync::mpsc::{Receiver, SyncSender};
use zepto_core::dedupe::Producers;
use zepto_core::journaled::Aside;
use zepto_core::journaled::HoledCopy;
use zepto_core::journaled::OfferedCopy;
use zepto_core::lock::Lock;
use zepto_core::lost_times::LostTimes;
use zepto_core::slot::{self, Slot};
use zepto_core::{PartitionId, ProducerId, Tick};
use zepto_store::Store;
use zepto_store::cold::Bounds;

/// Records in a buffer from which the shard takes no further batch: 2 MiB.
pub(crate) const BUFFER_RECORDS: usize = 1 << 15;

/// Ticks of patches from which further ones wait for a checkpoint: 8 MiB.
const PATCHED_TICKS_MAX: usize = 1 << 17;

/// What the shard hands over at a time.
pub(crate) struct Block {
    pub records: Vec<Slot>,
    /// Ticks to set aside. The writer syncs them before the records, which may drop their copies.
    pub surplus: Vec<Surplus>,
    pub wants_sync: bool,
    /// The event times of the producers' ticks among the records.
    pub times: LostTimes,
    /// The store after these records, for a checkpoint.
    pub image: Option<Box<Image>>,
}

/// Records the changes of one shard. Blocks are numbered from one.
pub struct Recorder {
    shared: Arc<Shared>,
    shard: usize,
    blocks: SyncSender<Block>,
    returned: Receiver<Vec<Slot>>,
    records: Vec<Slot>,
    /// See [`Block::times`].
    times: LostTimes,
    surplus: Vec<Surplus>,
    /// The other buffer, unless the writer has it.
    spare: Option<Vec<Slot>>,
    /// The records in the last block that was handed over.
    sent_records: usize,
    /// The numbers of the last blocks that were handed over, written, and synced.
    sent: u64,
    written: u64,
    synced: u64,
    /// The last block whose sync somebody waits for.
    wanted: u64,
    wants_checkpoint: bool,
    /// The number of the last image, and the holes that were given up since.
    images: u64,
    given_up: Vec<(PartitionId, Bounds)>,
    is_sealed: bool,
    refuses: bool,
    /// By the shard's index: the producer that a replay of the records so far would assign to that
    /// index.
    producers: Vec<ProducerId>,
    copies: Copies,
    evictor: Evictor,
    /// Whether new ticks wait for an eviction.
    awaits_eviction: bool,
}

impl Recorder {
    pub(crate) fn new(
        shared: Arc<Shared>,
        shard: usize,
        blocks: SyncSender<Block>,
        returned: Receiver<Vec<Slot>>,
        copies: Copies,
        evictor: Evictor,
        replayed: &Producers,
    ) -> Self {
        let mut producers = Vec::new();
        for (index, sequences) in replayed.by_age() {
            note_producer(&mut producers, index, sequences.producer());
        }
        Self {
            wants_checkpoint: false,
            images: 0,
            given_up: Vec::new(),
            refuses: shared.refuses(),
            shared,
            shard,
            blocks,
            returned,
            records: Vec::new(),
            times: LostTimes::NONE,
            surplus: Vec::new(),
            spare: Some(Vec::new()),
            sent_records: 0,
            sent: 0,
            written: 0,
            synced: 0,
            wanted: 0,
            is_sealed: false,
            producers,
            copies,
            evictor,
            awaits_eviction: false,
        }
    }

    fn log(&self) -> &Log {
        &self.shared.logs[self.shard]
    }

    /// Asserts that blocks pass from the shard to the writer and the syncer in order, one at a
    /// time.
    ///
    /// # Panics
    /// If an invariant is broken. The check can fail spuriously while another worker of the shard
    /// runs.
    pub fn check(&self) {
        let in_flight = u64::from(self.spare.is_none());
        assert_eq!(self.sent, self.written + in_flight, "each block returns its buffer");
        let in_log = self.log().unsynced.locked().block;
        assert!((self.written..=self.sent).contains(&in_log), "the writer counts the same blocks");
        assert!(self.synced <= self.log().synced_block.load(Acquire), "no sync is assumed");
        assert!(
            self.wanted <= self.sent + 1,
            "the next block asks for an awaited sync at the latest"
        );
        assert!(self.saved() <= self.images, "each checkpoint is made from an image");
        assert!(self.copies.holes.values().all(|it| !it.is_empty()), "a listed copy has a hole");
    }

    /// Records ticks of one producer that were appended. Their slots must already carry `index`,
    /// the shard's index of the producer.
    #[inline]
    pub fn ticks(&mut self, ticks: &[Slot], index: u32, producer: ProducerId) {
        debug_assert!(ticks.iter().all(|tick| slot::producer_of(tick).0 == index));
        if !ticks.is_empty() {
            self.introduce(index, producer);
            self.records.extend_from_slice(ticks);
            for time_ns in ticks.iter().map(|tick| slot::tick_of(tick).event_time_ns) {
                self.times = self.times.with(LostTimes::of(time_ns..time_ns.saturating_add(1)));
            }
        }
    }

    /// Records a tick that fills a copy. Its first word is its sequence.
    #[inline]
    pub fn row(&mut self, row: &Slot) {
        let mut row = *row;
        row[0] |= ROW;
        self.records.push(row);
    }

    /// Records that an index has this producer, unless the journal knows it.
    #[inline]
    pub fn introduce(&mut self, index: u32, producer: ProducerId) {
        if self.producers.get(index as usize) != Some(&producer) {
            note_producer(&mut self.producers, index, producer);
            self.records.push(Record::Producer { index, producer }.slot());
        }
    }

    /// Records any other change.
    pub fn record(&mut self, record: Record) {
        if !self.is_sealed {
            let holed = self.copies.holes.len();
            self.copies.follow(record);
            // Only a checkpoint takes holes out of the findings.
            self.wants_checkpoint |= self.copies.holes.len() < holed;
            self.records.push(record.slot());
            if let (Record::Settled { partition, .. }, Some(_)) = (record, self.copies.history_bits)
            {
                self.evictor.settled.push(partition);
            }
        }
    }

    /// Records what the retention of a store has just dropped.
    #[inline]
    pub fn dropped(&mut self, store: &Store) {
        for (partition, ticks) in store.dropped() {
            if let Some(&CopyState { settled, .. }) = self.copy(partition) {
                self.record(Record::Dropped { partition, settled, ticks });
            }
        }
    }

    /// Keeps the copies in the journal as they are, whatever the shard drops from now on. The
    /// control log has declared this incarnation dead, and the next incarnation will offer the
    /// copies.
    pub fn seal(&mut self) {
        self.is_sealed = true;
    }

    /// See [`Self::seal`].
    pub fn is_sealed(&self) -> bool {
        self.is_sealed
    }

    /// Has the ticks of a copy from a sequence on written to an [`AsideFile`](crate::AsideFile).
    /// Call it just before the copy is closed.
    pub fn set_aside(
        &mut self,
        store: &Store,
        partition: PartitionId,
        Aside { from, deleted }: Aside,
    ) {
        if let Some(&CopyState { began, is_filling, .. }) = self.copy(partition)
            && let Some(image) = store.image(partition, is_filling).filter(|_| !self.is_sealed)
        {
            self.surplus.extend(Surplus::all_of(image, from, began, deleted));
        }
    }

    /// Like [`Self::set_aside`], for ticks fetched from another copy, which had carried out the
    /// deletions up to an index. Returns the block with which they are written.
    pub fn set_fetched_aside(
        &mut self,
        partition: PartitionId,
        ticks: &[Tick],
        deleted: u64,
    ) -> u64 {
        let began = self.copy(partition).map(|copy| copy.began).unwrap_or_default();
        self.surplus.extend(Surplus::fetched(ticks, began, deleted));
        self.wanted = self.sent + 1;
        self.wanted
    }

    /// The copies in the journal.
    pub fn copies(&self) -> impl Iterator<Item = (PartitionId, &CopyState)> {
        self.copies.all.iter().map(|(partition, copy)| (*partition, copy))
    }

    /// The copy of a partition in the journal.
    pub fn copy(&self, partition: PartitionId) -> Option<&CopyState> {
        self.copies.all.get(&partition)
    }

    /// The copies as a starting node offers them.
    pub fn offer<'a>(&'a self, store: &'a Store) -> impl Iterator<Item = OfferedCopy> + 'a {
        self.copies().filter_map(|(partition, copy)| {
            let end = store.next_sequence(partition)?;
            let base_epoch = copy.base_epoch;
            let settled = before_holes(&self.copies.holes, partition, copy.settled).clamp(1, end);
            Some(OfferedCopy { partition, base_epoch, end, settled })
        })
    }

    /// The copies that have holes, or have settled ticks but no number of any producer.
    pub fn holed(&self, producers: &Producers) -> impl Iterator<Item = HoledCopy> {
        self.copies().filter_map(|(partition, &CopyState { settled, .. })| {
            let ticks =
                self.holes(partition).iter().map(Bounds::ticks_max).fold(0, u64::saturating_add);
            let lacks_numbers = settled > 1 && producers.known_in(partition).next().is_none();
            (ticks > 0 || lacks_numbers).then_some(HoledCopy { partition, ticks, settled })
        })
    }

    /// The ticks that a copy lacks because a start has found their chunks damaged. Some of them may
    /// have been deleted, dropped or cut off. Holes stay until the copy is closed, cut back below
    /// them, or [repaired](Self::repair).
    pub fn holes(&self, partition: PartitionId) -> &[Bounds] {
        self.copies.holes.get(&partition).map_or(&[], Vec::as_slice)
    }

    /// Notes that holes of a copy were repaired in memory; `left` lists the remaining holes. The
    /// repaired ticks bypass the write-ahead log, so they are durable only once the checkpoint with
    /// the returned number is [saved](Self::saved).
    pub fn repair(&mut self, partition: PartitionId, left: Vec<Bounds>) -> u64 {
        for hole in self.copies.holes.remove(&partition).unwrap_or_default() {
            self.copies.changes.note(partition, hole.sequences.0);
        }
        self.copies.add_holes(partition, left);
        self.wants_checkpoint = true;
        self.images + 1
    }

    /// Forgets the holes of a copy that goes on without their ticks.
    pub fn give_up_holes(&mut self, partition: PartitionId) {
        for hole in self.copies.holes.remove(&partition).unwrap_or_default() {
            self.given_up.push((partition, hole));
            self.wants_checkpoint = true;
        }
    }

    /// The number of the last checkpoint that is on the disk.
    pub fn saved(&self) -> u64 {
        self.log().saved_image.load(Acquire)
    }

    /// The number of the block with the last record.
    #[inline]
    pub fn last(&self) -> u64 {
        self.sent + u64::from(!self.records.is_empty())
    }

    /// Asks for a sync of all records so far, and returns the number of the block to wait for.
    pub fn want_sync(&mut self) -> u64 {
        let last = self.last();
        if last <= self.synced && self.has_files() {
            return last;
        }
        // A block that was handed over cannot ask for a sync any more. Unless a pending request
        // covers it, the next block asks, even if it has no records.
        if self.wanted < last.max(1) || self.wanted <= self.synced {
            self.wanted = self.sent + 1;
        }
        self.wanted
    }

    /// Asks for a checkpoint, because many ticks in the files are dead.
    pub fn want_checkpoint(&mut self) {
        self.wants_checkpoint = true;
    }

    /// The last block that survives the death of the process, as of the last poll.
    #[inline]
    pub fn written(&self) -> u64 {
        self.written
    }

    /// The last block that survives a loss of power, as of the last poll.
    #[inline]
    pub fn synced(&self) -> u64 {
        self.synced
    }

    /// Whether the journal has the ticks from before it was switched on.
    pub fn is_complete(&self) -> bool {
        self.shared.is_complete()
    }

    /// Whether the next start will find what is synced.
    fn has_files(&self) -> bool {
        self.is_complete() && !self.log().inventory.has_lost()
    }

    /// Whether the shard may take another batch.
    #[inline]
    pub fn has_room(&self) -> bool {
        self.records.len() < BUFFER_RECORDS && !self.awaits_eviction
    }

    /// Whether new ticks have to be refused, because the disk is full or has failed.
    #[inline]
    pub fn refuses(&self) -> bool {
        self.refuses
    }

    /// Whether a refusal is temporary, because room is being made on the disk.
    pub fn expects_room(&self) -> bool {
        self.shared.expects_room.load(Relaxed) && !self.shared.is_given_up.load(Relaxed)
    }

    /// Whether the disk has room for more earlier ticks of new copies, beside that for new ticks.
    pub fn takes_copies(&mut self) -> bool {
        let at_writer = if self.spare.is_none() { self.sent_records } else { 0 };
        let unwritten = (self.records.len() + at_writer) * size_of::<Slot>();
        let room = self.shared.room_for_copies(self.log(), unwritten as u64);
        self.wants_checkpoint |=
            room == RoomForCopies::AfterCheckpoint && self.log().takes_image.load(Acquire);
        room == RoomForCopies::Some
    }

    /// Learns what is written and synced. Returns whether a block was written, or a wanted sync
    /// done.
    pub fn poll(&mut self) -> bool {
        let before = (self.written, self.synced.min(self.wanted));
        if self.spare.is_none()
            && let Ok(buffer) = self.returned.try_recv()
        {
            self.spare = Some(buffer);
            self.written = self.sent;
        }
        if self.has_files() {
            self.synced = self.log().synced_block.load(Acquire);
        }
        debug_assert!(self.written.max(self.synced) <= self.sent && self.wanted <= self.sent + 1);
        self.refuses = self.shared.refuses();
        before != (self.written, self.synced.min(self.wanted))
    }

    /// Lets a store with history evict some ticks. Call it between two batches. Returns whether
    /// there was work.
    #[inline]
    pub fn evict(&mut self, store: &mut Store) -> bool {
        self.awaits_eviction = false;
        if !store.has_history() || self.is_sealed {
            return false;
        }
        self.follow_history(store);
        let has_news = self.evictor.update_store(store, &self.copies);
        self.wants_checkpoint |= self.evictor.wants_checkpoint(store);
        // Evicting during a checkpoint frees no memory yet: the checkpoint's image still refers to
        // the rows.
        let is_tight = store.is_tight();
        let is_busy = self.evictor.is_busy();
        let has_evicted = self.has_files() && store.evict_surplus(is_tight && !is_busy);
        self.awaits_eviction = is_tight
            && (is_busy || has_evicted || self.wants_checkpoint)
            && !self.log().has_checkpoint_failed.load(Relaxed);
        has_news || has_evicted
    }

    fn follow_history(&mut self, store: &Store) {
        if store.has_history() && self.copies.history_bits.is_none() {
            self.copies.history_bits = Some(self.shared.bits);
            self.wants_checkpoint = true;
        }
    }

    /// The copies that may have got cold holes since the last call.
    pub fn take_holed(&mut self) -> BTreeSet<PartitionId> {
        core::mem::take(&mut self.evictor.holed)
    }

    /// Makes the next checkpoint give a new copy the cold holes that its owner has in the last
    /// page.
    pub fn inherit(&mut self, partition: PartitionId, holes: Vec<Bounds>) {
        self.copies.inherited.insert(partition, holes);
        self.wants_checkpoint = true;
    }

    /// Whether a copy has holes that its store does not know yet.
    pub fn is_inheriting(&self, partition: PartitionId) -> bool {
        self.copies.inherited.contains_key(&partition)
    }

    /// Evicts a copy up to `end`, once its [inherited](Self::inherit) holes are saved: readers see
    /// only the holes below the border. Then returns the number of the next checkpoint.
    pub fn evict_inherited(
        &mut self,
        store: &mut Store,
        partition: PartitionId,
        end: u64,
    ) -> Option<u64> {
        let cold = store.cold(partition).filter(|_| self.has_files())?;
        let is_saved = |hole: &Bounds| {
            cold.saved.holes.iter().any(|known| known.within(&hole.range()) == Some(*hole))
        };
        let has_all = self.copies.inherited.get(&partition)?.iter().all(is_saved);
        if !has_all || store.evict(partition, end).is_err() {
            return None;
        }
        self.copies.inherited.remove(&partition);
        self.wants_checkpoint = true;
        Some(self.images + 1)
    }

    /// Whether there is room for another patch.
    pub fn takes_patch(&self) -> bool {
        self.copies.patches.values().flatten().map(|it| it.ticks.len()).sum::<usize>()
            < PATCHED_TICKS_MAX
    }

    /// Queues a patch for a cold hole, and returns the number of the checkpoint that will apply it.
    /// If that checkpoint fails, the hole stays as it is.
    pub fn patch(&mut self, partition: PartitionId, patch: Patch) -> u64 {
        self.copies.patches.entry(partition).or_default().push(patch);
        self.wants_checkpoint = true;
        self.images + 1
    }

    /// Hands the records to the writer, if it is ready. Call it between two batches, with the store
    /// and the producers that the records lead to.
    pub fn hand_over(&mut self, store: &Store, producers: &Producers) {
        if self.spare.is_none() {
            return;
        }
        let image = self.is_checkpoint_due().then(|| Box::new(self.image(store, producers)));
        let wants_sync = self.wanted > self.sent;
        if self.records.is_empty() && !wants_sync && image.is_none() {
            return;
        }
        let records = core::mem::replace(&mut self.records, self.spare.take().unwrap_or_default());
        let surplus = core::mem::take(&mut self.surplus);
        let times = core::mem::replace(&mut self.times, LostTimes::NONE);
        self.sent_records = records.len();
        self.sent += 1;
        // The queue is empty, since the writer has returned the other buffer.
        if self.blocks.try_send(Block { records, surplus, wants_sync, times, image }).is_err() {
            self.shared.fail(&"its writer has ended");
        }
        self.log().wake(Worker::Writer);
    }

    fn is_checkpoint_due(&self) -> bool {
        let interval = self.shared.checkpoint_interval(self.refuses);
        let log = self.log();
        // A checkpoint that has just ended is seen here, with all its effects.
        log.takes_image.load(Acquire)
            && !self.is_sealed
            && !self.evictor.is_busy()
            && (self.wants_checkpoint
                || log.is_checkpoint_owed.load(Relaxed)
                || self.must_drop_closed()
                || log.inventory.has_lost()
                || log.bytes() >= interval)
    }

    /// Whether closed copies should not wait for the next regular checkpoint: room is scarce, or
    /// their holes would still be reported.
    fn must_drop_closed(&self) -> bool {
        self.copies.changes.has_closed
            && (self.shared.pressure() != Pressure::None
                || !self.log().findings.locked().cold_holes.is_empty())
    }

    fn image(&mut self, store: &Store, producers: &Producers) -> Image {
        self.log().takes_image.store(false, Relaxed);
        self.images += 1;
        self.follow_history(store);
        self.wants_checkpoint = false;
        self.evictor.note_image(store);
        // A replay must know the same producers whether the checkpoint is completed or not.
        for (index, sequences) in producers.by_age() {
            self.introduce(index, sequences.producer());
        }
        let saved = producers.by_age().into_iter().map(|(index, sequences)| SavedProducer {
            index,
            producer: sequences.producer(),
            numbers: sequences.all().collect(),
        });
        let copies = self.copies().filter_map(|(partition, copy)| {
            Some((partition, *copy, store.image(partition, copy.is_filling)?))
        });
        Image {
            copies: copies.collect(),
            producers: saved.collect(),
            changes: core::mem::take(&mut self.copies.changes),
            rows: store.rows(),
            cache_bytes: store.has_history().then(|| store.cache_bytes()),
            patches: core::mem::take(&mut self.copies.patches),
            has_retention: store.has_retention(),
            holes: self.copies.holes.clone(),
            inherited: self.copies.inherited.clone(),
            given_up: core::mem::take(&mut self.given_up),
            number: self.images,
            // The writer sets these once it has written the block.
            position: 0,
            obstacle: None,
        }
    }
}

/// Puts a producer at an index and clears its earlier index, as a replay does.
#[cold]
fn note_producer(table: &mut Vec<ProducerId>, index: u32, producer: ProducerId) {
    table.resize(table.len().max(index as usize + 1), ProducerId(0));
    table.iter_mut().filter(|known| **known == producer).for_each(|known| *known = ProducerId(0));
    table[index as usize] = producer;
}

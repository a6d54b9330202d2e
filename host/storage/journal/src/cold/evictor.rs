//! The shard's part: tells its store what is saved and settled, lets it evict, and asks for
//! checkpoints before the memory is full.
//!
//! # Example: a crash during an eviction
//!
//! A copy has sequences 1 to 999 in memory. Those below 800 are settled.
//!
//! 1. A checkpoint writes all of them to a slice, and commits its manifest.
//! 2. Only then the checkpointer sends [`News`]: the copy is saved below 1000.
//! 3. The evictor adds the cuts and deletions since the image, and tells the store.
//! 4. When memory is short, the store raises its border to 800. The later ticks stay in memory,
//!    because they are not on all copies yet.
//! 5. The node crashes. Eviction has written nothing, and no file has the border.
//! 6. The next start takes the slice from the manifest. It chooses a border again from the settled
//!    sequence there, and loads only the ticks from that border on.
//!
//! After a crash within step 1, no tick was evicted, and the log was not removed yet.

use super::News;
use crate::copies::Copies;
use std::collections::BTreeSet;
use std::sync::mpsc::Receiver;
use zepto_core::PartitionId;
use zepto_core::defect::Defect;
use zepto_store::Store;

/// Copies that learn of a checkpoint in one round of the shard.
const NEWS_PER_STEP: usize = 64;
/// A checkpoint is due once new ticks fill 1/N of the memory. The second divisor applies when
/// memory is short and nothing can be evicted.
const UNSAVED_PART: u64 = 4;
const TIGHT_UNSAVED_PART: u64 = 64;

pub(crate) struct Evictor {
    /// One message for each image with history, also if its checkpoint fails.
    checkpoints: Receiver<Vec<News>>,
    awaits_checkpoint: bool,
    news: Vec<News>,
    /// The copies that are settled further than the store knows.
    pub settled: Vec<PartitionId>,
    /// The copies that may have cold holes, since this was last cleared.
    pub holed: BTreeSet<PartitionId>,
    /// The lowest [`Store::grown`] since the last image.
    grown_min: u64,
}

impl Evictor {
    pub fn new(checkpoints: Receiver<Vec<News>>) -> Self {
        Self {
            checkpoints,
            awaits_checkpoint: false,
            news: Vec::new(),
            settled: Vec::new(),
            holed: BTreeSet::new(),
            grown_min: 0,
        }
    }

    /// Whether the store does not know the result of the last image yet. The next image has to
    /// wait.
    pub fn is_busy(&self) -> bool {
        self.awaits_checkpoint || !self.news.is_empty()
    }

    pub fn note_image(&mut self, store: &Store) {
        self.awaits_checkpoint = store.has_history();
        self.grown_min = store.grown();
    }

    /// Whether so many ticks are new that they should be saved.
    pub fn wants_checkpoint(&mut self, store: &Store) -> bool {
        self.grown_min = self.grown_min.min(store.grown());
        let part = if store.is_tight() && !store.can_evict() && !self.is_busy() {
            TIGHT_UNSAVED_PART
        } else {
            UNSAVED_PART
        };
        store.grown() - self.grown_min > store.hot_room() / part
    }

    /// Tells the store what is settled, and for some copies what the last checkpoint has saved.
    /// Returns whether it has worked on the result of a checkpoint.
    pub fn update_store(&mut self, store: &mut Store, copies: &Copies) -> bool {
        if self.awaits_checkpoint
            && let Ok(news) = self.checkpoints.try_recv()
        {
            self.awaits_checkpoint = false;
            self.news = news;
            return true;
        }
        let has_news = !self.news.is_empty();
        for News { partition, mut saved, miscount } in
            self.news.drain(self.news.len().saturating_sub(NEWS_PER_STEP)..)
        {
            let since = copies.changes.of(partition);
            saved.cut(since.from);
            since
                .masks
                .iter()
                .filter(|_| !Defect::DeletionLostInCheckpoint.planted())
                .for_each(|mask| saved.hide(mask));
            // A copy that was closed since the image is cut to zero, and its slices do not count.
            if saved.end > 0 {
                let (border, ticks) =
                    store.cold(partition).map_or((1, 0), |it| (it.border, it.ticks));
                self.holed.extend((!saved.holes.is_empty()).then_some(partition));
                self.settled.push(partition);
                store.set_saved(partition, saved, border, ticks.saturating_add_signed(miscount));
            }
        }
        for partition in self.settled.drain(..) {
            store.note_settled(partition, copies.all.get(&partition).map_or(1, |it| it.settled));
        }
        has_news
    }
}

//! The cold ticks of one copy in a checkpoint.

use crate::error::Result;
use crate::slices::catalog::FiledSlice;
use core::ops::Range;

use zepto_core::{PartitionId, Tick, slot};
use zepto_store::cold::{Bounds, Saved};
use zepto_store::{ColdImage, SeriesRows};

/// Ticks fetched from another copy to repair a cold hole, a damaged range of evicted ticks.
#[derive(Debug)]
pub struct Patch {
    /// The hole. It may have shrunk meanwhile.
    pub hole: Bounds,
    /// The sequences of the hole that this patch covers.
    pub sequences: Range<u64>,
    /// In order of table, symbol and sequence. The copy may have some of them.
    pub ticks: Vec<Tick>,
    /// Whether the patch is complete: no further tick is expected within `sequences`.
    pub is_whole: bool,
}

/// What a checkpoint has changed about the saved ticks of a copy.
pub(crate) struct News {
    pub partition: PartitionId,
    pub saved: Saved,
    /// The correction to add to the store's count of cold ticks.
    pub miscount: i64,
}

#[derive(Default)]
pub(crate) struct ColdCopy {
    pub image: ColdImage,
    /// Its cold holes after the checkpoint.
    pub holes: Vec<Bounds>,
    /// Whether this checkpoint has found new damage.
    pub has_new_holes: bool,
    /// See [`News::miscount`]: the ticks in memory of the slice at the border.
    pub hot_in_slice: u64,
    /// The ticks from patches that the copy did not have, in order of sequence.
    gained: Vec<Tick>,
}

impl ColdCopy {
    pub fn new(image: ColdImage, patches: Vec<Patch>) -> Result<Self> {
        let holes = image.0.as_ref().map(|cold| cold.saved.holes.clone()).unwrap_or_default();
        let mut copy = Self { image, holes, ..Self::default() };
        patches.into_iter().try_for_each(|patch| copy.take(patch))?;
        Ok(copy)
    }

    fn take(&mut self, Patch { hole, sequences, mut ticks, is_whole }: Patch) -> Result<()> {
        let Bounds { series, times, .. } = hole;
        if !ticks.is_empty() {
            let mut present = Vec::new();
            self.image.load(series, sequences.clone(), &mut present)?;
            let present = present.iter().flat_map(|rows| rows.ticks(&sequences));
            let mut present = Vec::from_iter(
                present.chain(self.gained(&sequences).iter().copied()).map(|it| it.sequence),
            );
            present.sort_unstable();
            ticks.retain(|tick| present.binary_search(&tick.sequence).is_err());
        }
        self.holes.retain_mut(|hole| {
            if (hole.series, hole.times) != (series, times) {
                return true;
            }
            let range = hole.range();
            let times = hole.times.0..=hole.times.1;
            for tick in ticks.iter().filter(|tick| {
                range.contains(&tick.sequence) && times.contains(&tick.event_time_ns)
            }) {
                hole.ticks = hole.ticks.saturating_sub(1);
                hole.digest = hole.digest.wrapping_sub(slot::digest(&slot::slot_of(tick)));
            }
            if is_whole && sequences.contains(&range.start) {
                hole.sequences.0 = sequences.end;
            }
            (hole.ticks, hole.digest) != (0, 0) && !hole.range().is_empty()
        });
        self.gained.extend(ticks);
        self.gained.sort_by_key(|tick| tick.sequence);
        Ok(())
    }

    /// Adds a hole of the copy's owner. One that spans several pages comes in pieces, which are
    /// joined again.
    pub fn inherit(&mut self, piece: &Bounds) {
        let is_of = |hole: &&mut Bounds| {
            Bounds { sequences: piece.sequences, ..**hole } == *piece
                && (hole.sequences.0..=hole.range().end).contains(&piece.sequences.0)
        };
        match self.holes.iter_mut().find(is_of) {
            Some(hole) => hole.sequences.1 = hole.sequences.1.max(piece.sequences.1),
            None => self.holes.push(*piece),
        }
    }

    /// Whether patches add ticks.
    pub fn has_gained(&self) -> bool {
        !self.gained.is_empty()
    }

    /// The ticks with some sequences that patches add.
    pub fn gained(&self, sequences: &Range<u64>) -> &[Tick] {
        let place = |sequence| self.gained.partition_point(|tick| tick.sequence < sequence);
        &self.gained[place(sequences.start)..place(sequences.end)]
    }

    /// Adds the cold ticks with some sequences to the rows in memory.
    pub fn load(&mut self, sequences: &Range<u64>, rows: &mut Vec<SeriesRows>) -> Result<()> {
        let Some(cold) = self.image.0.as_ref().filter(|it| sequences.start < it.border) else {
            return Ok(());
        };
        let found = self.image.load(ColdImage::ALL_SERIES, sequences.clone(), rows)?;
        let found = found.iter().filter(|hole| !cold.saved.holes.contains(hole));
        for hole in found.filter_map(|hole| hole.within(&(1..cold.border))) {
            if !cold.saved.holes.contains(&hole) && !self.holes.contains(&hole) {
                self.holes.push(hole);
                self.has_new_holes = true;
            }
        }
        let mut gained = self.gained(sequences).to_vec();
        gained.sort_by_key(|tick| (tick.table, tick.symbol));
        SeriesRows::add_cold(rows, &gained);
        Ok(())
    }

    /// What the store has to learn of the new slices, which have so many `live` ticks.
    pub fn news(
        &self,
        partition: PartitionId,
        slices: &[FiledSlice],
        live: u64,
        saved: Saved,
    ) -> News {
        let is_hot = |it: &&FiledSlice| it.slice.sequences().start >= self.image.border();
        let hot: u64 = slices.iter().rev().take_while(is_hot).map(FiledSlice::live).sum();
        let ticks = live - hot - self.hot_in_slice;
        let counted = self.image.0.as_ref().map_or(0, |cold| cold.ticks);
        News { partition, saved, miscount: ticks.wrapping_sub(counted).cast_signed() }
    }
}

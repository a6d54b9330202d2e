//! Repairs the holes of one copy, one after another, from the copies that other nodes have offered.
//!
//! A hole is closed once the fetched ticks match the count and digest that the journal recorded. If
//! some ticks of the hole were deleted since, they can never match. Closing the hole then requires
//! a source that has not diverged from this copy and lacks no tick in that range.

use super::Request;
use super::hole::{complete_from, deleted_since, has_digest, request};
use super::page::{Fetched, order};
use crate::ledger::Ledger;
use core::ops::Range;
use std::collections::BTreeSet;
use zepto_cluster::recovery::holes::{Repaired, Source};
use zepto_cluster::topology::Placement;
use zepto_core::defect::Defect;
use zepto_core::fetch::SeriesKey;
use zepto_core::{Epoch, NodeId, PartitionId, Tick};
use zepto_store::SeriesRows;
use zepto_store::cold::Bounds;

/// The repair of one copy.
pub(super) struct HoleRepair {
    /// The report for the log, as of the holes that were tried so far.
    pub report: Repaired,
    sources: Vec<Source>,
    /// The holes that were not tried yet; the current one is the last.
    open: Vec<Bounds>,
    /// The holes that no source could close.
    left: Vec<Bounds>,
    search: Search,
    /// The ticks that came back, and the nodes that had them.
    gained_ticks: usize,
    gained_from: BTreeSet<NodeId>,
}

/// The search for the ticks of one hole.
#[derive(Default)]
struct Search {
    /// The index of the current source in `sources`, and the sequence at which its last page ended.
    source: usize,
    reached: u64,
    /// Below this sequence, that source may lack ticks of the hole.
    complete_from: u64,
    found: Vec<Found>,
}

struct Found {
    tick: Tick,
    node: NodeId,
    /// Whether the source is known to share the history of this copy at that sequence. Any other
    /// tick counts only if the digest of the hole proves it.
    is_sure: bool,
    is_deleted: bool,
}

/// The local copy's rows of the series that a hole affects.
struct LocalRows {
    all: Vec<SeriesRows>,
    hole: Range<u64>,
    forgotten_below: u64,
}

impl LocalRows {
    fn of(ledger: &Ledger, partition: PartitionId, hole: &Bounds) -> Option<Self> {
        let image = ledger.store().image(partition, false)?;
        let forgotten_below = image.forgotten.below;
        let all = image.into_rows(|key| (hole.series.0..=hole.series.1).contains(&key));
        Some(Self { all, hole: hole.range(), forgotten_below })
    }

    fn series(&self, key: SeriesKey) -> Option<&SeriesRows> {
        self.all.get(self.all.binary_search_by_key(&key, SeriesRows::key).ok()?)
    }

    /// The ticks that the copy has within the bounds of the hole.
    fn present(&self) -> impl Iterator<Item = Tick> {
        self.all.iter().flat_map(|rows| rows.ticks(&self.hole))
    }

    fn has(&self, Tick { table, symbol, sequence, .. }: Tick) -> bool {
        self.series((table, symbol)).is_some_and(|rows| rows.count(&(sequence..sequence + 1)) > 0)
    }

    /// The first sequence of a series that may come back. Retention has dropped the earlier ones,
    /// or may have dropped those between the hole and the rest of the series.
    fn floor(&self, key: SeriesKey) -> u64 {
        let left = self.series(key).map(|rows| rows.left);
        let is_unbroken = self.forgotten_below <= self.hole.end
            || left.is_some_and(|left| left.first < self.hole.end);
        if is_unbroken { left.map_or(0, |left| left.expired_below) } else { self.hole.end }
    }
}

impl HoleRepair {
    pub fn new(
        ledger: &Ledger,
        partition: PartitionId,
        since: Epoch,
        sources: Vec<Source>,
    ) -> Self {
        let mut open = ledger.journal().map_or(&[][..], |it| it.holes(partition)).to_vec();
        open.sort_unstable_by_key(|hole| core::cmp::Reverse(hole.sequences));
        // The copy was already dropped if it missed deletions that the control log no longer lists.
        // All its sequences are then reported as missing.
        let left = (!ledger.store().is_open(partition)).then_some((1, u64::MAX));
        let report = Repaired { partition, since, left };
        Self {
            report,
            sources,
            open,
            left: Vec::new(),
            search: Search::default(),
            gained_ticks: 0,
            gained_from: BTreeSet::new(),
        }
    }

    pub fn is_done(&self) -> bool {
        self.open.is_empty()
    }

    /// The next request; `None` if there is no hole, or its source does not offer the copy.
    pub fn next(&self, placement: &Placement) -> Option<Request> {
        let partition = self.report.partition;
        let source = self.sources.get(self.search.source)?;
        placement.journals.offered(source.node, partition)?;
        Some(request(partition, self.open.last()?, source, self.search.reached))
    }

    /// Takes the answer to [`Self::next`]. Returns whether the source has nothing more of the hole.
    pub fn take(&mut self, Fetched { ticks, page, .. }: &Fetched, placement: &Placement) -> bool {
        let search = &mut self.search;
        let deletions = &placement.deletions;
        let Some(hole) = self.open.last() else { return true };
        let Some(source) = self.sources.get(search.source) else {
            return true;
        };
        let end = hole.range().end;
        if page.to <= search.reached || page.to > end || page.deleted < deletions.forgotten {
            return true;
        }
        let is_deleted = deleted_since(deletions, self.report.partition, page.deleted);
        search.found.extend(ticks.iter().map(|tick| Found {
            tick: *tick,
            node: source.node,
            is_sure: tick.sequence < source.same_below,
            is_deleted: is_deleted(tick) && !Defect::RepairRevivesDeleted.planted(),
        }));
        let complete_from =
            if page.to > source.same_below { page.to } else { complete_from(page, hole) };
        search.reached = page.to;
        search.complete_from = search.complete_from.max(complete_from);
        page.to == end
    }

    /// Goes on with the next source, or else stores what was found and goes on with the next hole.
    /// Returns the number of the checkpoint that will have these ticks, or zero.
    pub fn end_source(&mut self, ledger: &mut Ledger) -> u64 {
        let search = &mut self.search;
        let partition = self.report.partition;
        let Some(hole) = self.open.last().copied() else { return 0 };
        let Some(own) = LocalRows::of(ledger, partition, &hole) else {
            self.open = Vec::new();
            self.report.left = Some((1, u64::MAX));
            return 0;
        };
        search.found.retain(|found| !own.has(found.tick));
        // Among ticks with the same series and sequence, prefer a tick with `is_sure`, and
        // otherwise the tick from the source that was asked last.
        search.found.reverse();
        search.found.sort_by_key(|found| (order(&found.tick), !found.is_sure));
        search.found.dedup_by_key(|found| order(&found.tick));
        let new = || search.found.iter().map(|found| found.tick);
        // The bounds of a hole may include intact chunks, or what an earlier attempt has found.
        let is_proven = has_digest(&hole, new()) || has_digest(&hole, new().chain(own.present()));
        let needed_from = if hole.series.0 == hole.series.1 { own.floor(hole.series.0) } else { 0 };
        let complete_from =
            if search.reached < own.hole.end { own.hole.end } else { search.complete_from };
        let is_closed = is_proven || complete_from <= needed_from;
        search.source += 1;
        search.reached = 0;
        search.complete_from = 0;
        if !is_closed && search.source < self.sources.len() {
            return 0;
        }
        let mut found = core::mem::take(search).found;
        found.retain(|Found { tick, is_sure, is_deleted, .. }| {
            (is_proven || *is_sure)
                && !is_deleted
                && tick.sequence >= own.floor((tick.table, tick.symbol))
        });
        self.end_hole(hole, &own, found, is_closed, ledger)
    }

    /// Stores the ticks that were found for the current hole, and counts those that it still lacks.
    /// Returns as [`Self::end_source`].
    fn end_hole(
        &mut self,
        hole: Bounds,
        own: &LocalRows,
        mut found: Vec<Found>,
        mut is_closed: bool,
        ledger: &mut Ledger,
    ) -> u64 {
        let partition = self.report.partition;
        let ticks = Vec::from_iter(found.iter().map(|found| found.tick));
        if let Err(error) = ledger.splice(partition, &ticks) {
            tracing::error!(%partition, %error, "cannot store the ticks of a damaged chunk");
            is_closed = false;
            found = Vec::new();
        }
        self.open.pop();
        self.gained_ticks += found.len();
        self.gained_from.extend(found.iter().map(|found| found.node));
        if !is_closed {
            let earlier = Some(own.present().count() as u64).filter(|it| *it < hole.ticks);
            let lacking = hole.ticks.saturating_sub(found.len() as u64 + earlier.unwrap_or(0));
            let (_, ticks) = self.report.left.get_or_insert((own.hole.start, 0));
            *ticks = ticks.saturating_add(lacking.max(1));
            self.left.push(hole);
        }
        let journal = ledger.journal_mut().filter(|_| is_closed || !found.is_empty());
        journal.map_or(0, |it| it.repair(partition, [&self.left[..], &self.open].concat()))
    }

    /// Logs the result.
    pub fn log(&self, placement: &Placement) {
        let Repaired { partition, left, .. } = self.report;
        let ticks = self.gained_ticks;
        let names =
            self.gained_from.iter().filter_map(|node| Some(&*placement.member(*node)?.name));
        let from = Vec::from_iter(names).join(", ");
        match left {
            None => tracing::info!(%partition, ticks, from, "mended a copy with damaged chunks"),
            Some((_, lacking)) => tracing::warn!(
                %partition, ticks, from, lacking,
                "no running node has all ticks of damaged chunks; `journal verify` names them"
            ),
        }
    }
}

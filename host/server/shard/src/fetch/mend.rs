//! Mends the holes of one copy, one after another, from the copies that other nodes have offered.
//!
//! A hole is closed once its ticks have the count and the digest that the journal knows. After a
//! deletion they never do. Then it takes a copy with the same history that lacks nothing there.

use super::page::{Draft, Fetched, PageSize, order};
use crate::ledger::Ledger;
use core::ops::Range;
use std::collections::BTreeSet;
use zepto_cluster::recovery::holes::{Mended, Source};
use zepto_cluster::topology::Placement;
use zepto_core::defect::Defect;
use zepto_core::fetch::{Fetch, Page, Purpose, SeriesKey};
use zepto_core::{Epoch, NodeId, PartitionId, Tick, slot};
use zepto_store::SeriesRows;
use zepto_store::cold::Bounds;

/// The mending of one copy.
pub(super) struct Mend {
    /// As of the holes that were tried so far.
    pub report: Mended,
    sources: Vec<Source>,
    /// The holes that were not tried yet; the current one is the last.
    open: Vec<Bounds>,
    /// Those that stay.
    left: Vec<Bounds>,
    search: Search,
    /// The ticks that came back, and the nodes that had them.
    gained: (usize, BTreeSet<NodeId>),
}

/// The search for the ticks of one hole.
#[derive(Default)]
struct Search {
    /// The place of the source that is asked, and the end of its last page.
    source: usize,
    reached: u64,
    /// Below this sequence, that source may lack ticks of the hole.
    whole_from: u64,
    found: Vec<Found>,
}

struct Found {
    tick: Tick,
    node: NodeId,
    /// Whether it is certain to be of this history.
    is_sure: bool,
    is_deleted: bool,
}

/// What a copy has of the series of a hole.
struct Own {
    all: Vec<SeriesRows>,
    hole: Range<u64>,
    forgotten_below: u64,
}

pub(super) fn has_digest(hole: &Bounds, ticks: impl Iterator<Item = Tick>) -> bool {
    let add = |(count, sum): (u64, u64), tick| {
        (count + 1, sum.wrapping_add(slot::digest(&slot::slot_of(&tick))))
    };
    ticks.fold((0, 0), add) == (hole.ticks, hole.digest)
}

impl Own {
    fn of(ledger: &Ledger, partition: PartitionId, hole: &Bounds) -> Option<Self> {
        let image = ledger.store.image(partition, false)?;
        let forgotten_below = image.forgotten.below;
        let all = image.into_rows(|key| (hole.series.0..=hole.series.1).contains(&key));
        Some(Self { all, hole: hole.range(), forgotten_below })
    }

    fn series(&self, key: SeriesKey) -> Option<&SeriesRows> {
        self.all.get(self.all.binary_search_by_key(&key, SeriesRows::key).ok()?)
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

impl Mend {
    pub fn new(
        ledger: &Ledger,
        partition: PartitionId,
        since: Epoch,
        sources: Vec<Source>,
    ) -> Self {
        let mut open = ledger.journal.as_ref().map_or(&[][..], |it| it.holes(partition)).to_vec();
        open.sort_unstable_by_key(|hole| core::cmp::Reverse(hole.sequences));
        // A copy that lacks forgotten deletions is gone by now.
        let left = (!ledger.store.is_open(partition)).then_some((1, u64::MAX));
        let report = Mended { partition, since, left };
        let (left, search, gained) = Default::default();
        Self { report, sources, open, left, search, gained }
    }

    pub fn is_done(&self) -> bool {
        self.open.is_empty()
    }

    /// The next request; `None` if there is no hole, or its source does not offer the copy.
    pub fn next(&self, placement: &Placement) -> Option<(NodeId, Fetch)> {
        let hole = self.open.last()?;
        let partition = self.report.partition;
        let &Source { node, base_epoch, .. } = self.sources.get(self.search.source)?;
        placement.journals.offered(node, partition)?;
        let purpose = Purpose::Mend { base_epoch, to: hole.range().end, series: hole.series };
        Some((node, Fetch { partition, from: self.search.reached.max(hole.sequences.0), purpose }))
    }

    /// Takes the answer to that request. Returns whether the source has nothing more of the hole.
    pub fn take(&mut self, Fetched { ticks, page }: &Fetched, placement: &Placement) -> bool {
        let search = &mut self.search;
        let deletions = &placement.deletions;
        let (Some(hole), Some(source)) = (self.open.last(), self.sources.get(search.source)) else {
            return true;
        };
        let end = hole.range().end;
        if page.to <= search.reached || page.to > end || page.deleted < deletions.forgotten {
            return true;
        }
        let lacking =
            deletions.after(page.deleted).filter(|_| !Defect::MendRevivesDeleted.planted());
        let lacking = Vec::from_iter(lacking);
        search.found.extend(ticks.iter().map(|tick| Found {
            tick: *tick,
            node: source.node,
            is_sure: tick.sequence < source.same_below,
            is_deleted: lacking.iter().any(|(_, it)| it.has(self.report.partition, tick)),
        }));
        let whole_from = if page.to > source.same_below { page.to } else { whole_from(page, hole) };
        (search.reached, search.whole_from) = (page.to, search.whole_from.max(whole_from));
        page.to == end
    }

    /// Goes on with the next source, or else stores what was found and goes on with the next hole.
    /// Returns the number of the checkpoint that will have these ticks, or zero.
    pub fn end_source(&mut self, ledger: &mut Ledger) -> u64 {
        let search = &mut self.search;
        let partition = self.report.partition;
        let Some(hole) = self.open.last().copied() else { return 0 };
        let Some(own) = Own::of(ledger, partition, &hole) else {
            (self.open, self.report.left) = (Vec::new(), Some((1, u64::MAX)));
            return 0;
        };
        search.found.retain(|found| !own.has(found.tick));
        // Of ticks that are not sure, those of the last source count.
        search.found.reverse();
        search.found.sort_by_key(|found| (order(&found.tick), !found.is_sure));
        search.found.dedup_by_key(|found| order(&found.tick));
        let new = || search.found.iter().map(|found| found.tick);
        let present = || own.all.iter().flat_map(|rows| rows.ticks(&own.hole));
        // The bounds of a hole may include intact chunks, or what an earlier attempt has found.
        let is_proven = has_digest(&hole, new()) || has_digest(&hole, new().chain(present()));
        let needed_from = if hole.series.0 == hole.series.1 { own.floor(hole.series.0) } else { 0 };
        let whole_from =
            if search.reached < own.hole.end { own.hole.end } else { search.whole_from };
        let mut is_closed = is_proven || whole_from <= needed_from;
        (search.source, search.reached, search.whole_from) = (search.source + 1, 0, 0);
        if !is_closed && search.source < self.sources.len() {
            return 0;
        }
        let mut found = core::mem::take(search).found;
        found.retain(|Found { tick, is_sure, is_deleted, .. }| {
            (is_proven || *is_sure)
                && !is_deleted
                && tick.sequence >= own.floor((tick.table, tick.symbol))
        });
        let ticks = Vec::from_iter(found.iter().map(|found| found.tick));
        if let Err(error) = ledger.store.splice(partition, &ticks) {
            tracing::error!(%partition, %error, "cannot store the ticks of a damaged chunk");
            (is_closed, found) = (false, Vec::new());
        }
        self.open.pop();
        self.gained.0 += found.len();
        self.gained.1.extend(found.iter().map(|found| found.node));
        if !is_closed {
            let earlier = Some(present().count() as u64).filter(|it| *it < hole.ticks);
            let lacking = hole.ticks.saturating_sub(found.len() as u64 + earlier.unwrap_or(0));
            let (_, ticks) = self.report.left.get_or_insert((own.hole.start, 0));
            *ticks = ticks.saturating_add(lacking.max(1));
            self.left.push(hole);
        }
        let journal = ledger.journal.as_mut().filter(|_| is_closed || !found.is_empty());
        journal.map_or(0, |it| it.mend(partition, [&self.left[..], &self.open].concat()))
    }

    /// Logs the result.
    pub fn log(&self, placement: &Placement) {
        let Mended { partition, left, .. } = self.report;
        let (ticks, nodes) = &self.gained;
        let names = nodes.iter().filter_map(|node| Some(&*placement.member(*node)?.name));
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

/// The sequence from which a page has all ticks of a hole; zero if it lacks none.
pub(super) fn whole_from(page: &Page, Bounds { series: (low, high), .. }: &Bounds) -> u64 {
    match &page.retained {
        _ if page.has_holes && !Defect::OtherHoleIgnored.planted() => page.to,
        None => 0,
        Some(_) if low != high => page.to,
        Some(retained) if retained.unbroken.contains(low) => 0,
        Some(retained) => retained.expired.iter().map(|it| it.below).max().unwrap_or(page.to),
    }
}

/// The page for a hole of another copy, if the journal still has the copy that it has offered.
pub(super) fn draft(ledger: &Ledger, fetch: Fetch, size: PageSize) -> Option<Draft> {
    let Fetch { partition, from, purpose: Purpose::Mend { base_epoch, to, series } } = fetch else {
        return None;
    };
    let journal = ledger.journal.as_ref().filter(|journal| !journal.is_sealed())?;
    let copy = journal.copy(partition).filter(|copy| copy.base_epoch == base_epoch)?;
    let image = ledger.store.image(partition, false)?;
    let to = Some(to.min(image.end)).filter(|to| from < *to)?;
    let overlaps = |hole: &Bounds| {
        hole.sequences.0 < to
            && from <= hole.sequences.1
            && hole.series.0 <= series.1
            && series.0 <= hole.series.1
    };
    let has_holes = journal.holes(partition).iter().any(overlaps);
    let settled = if ledger.is_complete(partition) { image.end } else { copy.settled };
    let page = Page { to, settled, deleted: copy.deleted, has_holes, ..Page::default() };
    Some(Draft { fetch, image, size, page, is_optional: false })
}

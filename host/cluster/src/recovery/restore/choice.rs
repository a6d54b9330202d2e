//! Chooses the file from which the ticks of one partition are restored.

use super::{Inputs, RestorePolicy};
use crate::recovery::files::{Saved, Writer};
use crate::topology::auto_restores::{Awaited, Returned, Source};
use std::collections::BTreeMap;
use zepto_abi::{NodeId, PartitionId};
use zepto_core::defect::Defect;
use zepto_core::limits::LOSS_REPORTED_MS;

/// What happens with a partition.
pub(super) enum Choice<'a> {
    /// The partition is restored from this file.
    Take(Take<'a>),
    /// The partition waits, for the reason in the text.
    Wait(String),
    /// No file has the partition's ticks.
    Nothing,
}

/// A file that is chosen.
pub(super) struct Take<'a> {
    pub saved: &'a Saved,
    /// See [`Source::is_whole`].
    pub is_whole: bool,
    /// See [`Source::is_newest`].
    pub is_newest: bool,
}

/// A node and its snapshot, with [`Take::is_whole`] and [`Take::is_newest`].
type SourceKey<'a> = (NodeId, &'a str, bool, bool);

/// The files that were chosen so far, and for which partitions.
#[derive(Default)]
pub(super) struct Chosen<'a> {
    sources: BTreeMap<SourceKey<'a>, (&'a Saved, Vec<PartitionId>)>,
    loads: BTreeMap<NodeId, usize>,
    pub is_foreign: bool,
}

impl<'a> Chosen<'a> {
    pub fn add(&mut self, partition: PartitionId, take: &Take<'a>) {
        let offer = &take.saved.offer;
        let key = (offer.node, offer.snapshot.as_str(), take.is_whole, take.is_newest);
        self.sources.entry(key).or_insert((take.saved, Vec::new())).1.push(partition);
        *self.loads.entry(offer.node).or_default() += 1;
    }

    pub fn is_empty(&self) -> bool {
        self.sources.is_empty()
    }

    /// Ranks files with the same ticks: one that is there, at the node that sends the fewest.
    pub fn preference(&self, saved: &Saved) -> (bool, usize) {
        let load = self.loads.get(&saved.offer.node).copied().unwrap_or(0);
        (saved.absence.is_none(), usize::MAX - load)
    }

    pub fn into_sources(self) -> Vec<Source> {
        let sources = self.sources.into_iter();
        let sources =
            sources.map(|((node, snapshot, is_whole, is_newest), (saved, taken))| Source {
                node,
                snapshot: snapshot.to_owned(),
                index: saved.offer.index,
                cut_ms: saved.offer.cut_ms,
                partitions: taken.into_iter().collect(),
                is_foreign: self.is_foreign,
                is_whole,
                is_newest,
            });
        sources.collect()
    }
}

/// The search for the ticks of one partition.
struct Search<'a, 'b> {
    input: &'b Inputs<'a>,
    chosen: &'b Chosen<'a>,
    partition: PartitionId,
    awaited: &'b Awaited,
    /// All files from before the partition was emptied, also those that are absent or damaged.
    files: Vec<&'a Saved>,
}

/// Chooses a file for a partition.
pub(super) fn choose<'a>(
    input: &Inputs<'a>,
    partition: PartitionId,
    awaited: &Awaited,
    chosen: &Chosen<'a>,
) -> Choice<'a> {
    if input.which == RestorePolicy::Never {
        return Choice::Nothing;
    }
    let fits = |saved: &&Saved| {
        let offer = &saved.offer;
        offer.cluster == input.placement.cluster
            && offer.index < awaited.to
            && offer.partitions.contains(partition)
    };
    let files = input.all_saved().filter(fits).collect();
    Search { input, chosen, partition, awaited, files }.choose()
}

impl<'a> Search<'a, '_> {
    fn choose(&self) -> Choice<'a> {
        let input = self.input;
        let stopped = self.of_last_stop().filter(|_| !self.is_after_loss_and_empty());
        let stopped = stopped.or_else(|| self.of_last_return());
        let is_enough = stopped.as_ref().is_some_and(|take| take.saved.absence.is_none());
        if let Some(why) = self.unknown(is_enough) {
            return Choice::Wait(why);
        }
        if let Some(why) = self.starting().filter(|_| stopped.is_none()) {
            return Choice::Wait(why);
        }
        match stopped.or_else(|| self.of_earlier_time()) {
            None => Choice::Nothing,
            Some(take) => match &take.saved.absence {
                None => Choice::Take(take),
                Some(why) => Choice::Wait(input.for_folder(take.saved.offer.node, why)),
            },
        }
    }

    /// The reason to wait for a missing node that may be about to start, if any. An earlier
    /// snapshot may be in the folder of any node.
    fn starting(&self) -> Option<String> {
        let input = self.input;
        let may_be_earlier = input.which == RestorePolicy::Latest || self.awaited.is_interrupted;
        let mut members = input.placement.members.iter().map(|member| member.id);
        let missing = members.find(|node| input.is_missing(*node));
        missing.filter(|_| input.is_patient && may_be_earlier).map(|node| input.for_node(node))
    }

    /// What to wait for, because a node that may have saved the partition has not reported its
    /// folder.
    fn unknown(&self, is_enough: bool) -> Option<String> {
        let input = self.input;
        let may_return = input.which == RestorePolicy::Latest
            || input.folders.values().any(|folder| folder.saves);
        if is_enough && !self.needs_all() {
            return None;
        }
        let is_inherited = self.awaited.inherited.is_some();
        if !may_return {
            // The nodes that have not answered may be the only ones that save at a stop.
            let owner = input.placement.assignment(self.partition)?.owner()?;
            return input.is_missing(owner).then(|| input.for_node(owner));
        }
        let members = input.placement.members.iter().map(|member| member.id);
        let sender = self.unchanged().map(|returned| returned.node);
        let mut holders = members.filter(|node| {
            is_inherited || self.awaited.served.holders.contains(node) || sender == Some(*node)
        });
        holders.find_map(|node| match input.folders.get(&node) {
            Some(folder) => folder.error.as_ref().map(|why| input.for_folder(node, why)),
            // The log of an older cluster version does not tell whether the node had a copy at all.
            None if is_inherited && !input.is_patient => None,
            None => Some(input.for_node(node)),
        })
    }

    /// Whether all nodes with a copy must tell what they have. With a surplus copy, the others may
    /// have gone on after one had stopped.
    fn needs_all(&self) -> bool {
        let holders = self.awaited.served.holders.iter().filter(|node| **node != NodeId(0));
        self.input.is_patient || holders.count() > usize::from(self.input.placement.copies)
    }

    /// The files that were not found to be damaged.
    fn usable(&self) -> impl Iterator<Item = &'a Saved> {
        let has_failed = |saved: &Saved| self.input.has_failed(saved, self.partition);
        self.files.iter().copied().filter(move |saved| !has_failed(saved))
    }

    /// Whether a node wrote a file when it stopped with the ticks that are awaited.
    fn is_last_stop(&self, saved: &Saved) -> bool {
        saved.is_stop() && saved.offer.index >= self.awaited.from
    }

    /// Whether the partition took no more ticks after a node stopped at an index of the log.
    fn was_last(&self, index: u64, writer: Option<Writer>) -> bool {
        let served = self.awaited.served;
        let writer = writer.map(|writer| (writer.node, writer.incarnation));
        index >= served.index || (writer.is_some() && writer == served.by)
    }

    /// The file of the last stop with all acknowledged ticks. An owner may have more than its
    /// replicas, so the longest one counts, if it is there in time.
    fn of_last_stop(&self) -> Option<Take<'a>> {
        let end = |saved: &Saved| saved.end(self.partition);
        let is_final = |saved: &&Saved| {
            self.is_last_stop(saved) && self.was_last(saved.offer.index, saved.writer)
        };
        // A damaged file counts too: its manifest has its own checksum, and still tells the end.
        let needed = self.files.iter().copied().filter(is_final).map(end).min()?;
        let may_do_without = !self.needs_all() && self.awaited.inherited.is_none();
        let rank = |saved: &&Saved| {
            let is_there = may_do_without && saved.absence.is_none();
            (is_there, end(saved), self.chosen.preference(saved))
        };
        let stops = self.usable().filter(|saved| self.is_last_stop(saved));
        let saved = stops.filter(|saved| end(saved) >= needed).max_by_key(rank)?;
        let Some(partial_from) = self.awaited.inherited else {
            return Some(Take { saved, is_whole: true, is_newest: true });
        };
        // These files may be from several stops, and each may have ticks that the others lack.
        let is_partial = |one: &Saved| one.offer.index >= partial_from;
        let has_others = |other: &&Saved| {
            let is_apart = is_partial(other) != is_partial(saved) || !is_same_stop(other, saved);
            self.is_last_stop(other) && end(other) > if is_apart { Some(1) } else { end(saved) }
        };
        let is_newest = !self.files.iter().any(has_others);
        Some(Take { saved, is_whole: is_newest && !is_partial(saved), is_newest })
    }

    /// Whether all snapshots since a loss are empty, and one from before it may return instead.
    fn is_after_loss_and_empty(&self) -> bool {
        let origin = self.input.placement.origin(self.partition);
        let is_own = |saved: &&Saved| saved.offer.cluster == self.input.placement.cluster;
        let mut later =
            self.input.all_saved().filter(is_own).filter(|one| one.offer.index >= origin);
        self.input.which == RestorePolicy::Latest
            && self.awaited.inherited.is_none()
            && later.all(|saved| saved.ticks == 0)
            && self.usable().any(|saved| saved.ticks > 0)
    }

    /// Whether the last node stopped with nothing but ticks that were restored from files.
    fn is_unchanged(&self) -> bool {
        let mut unsaved = self.input.folders.values().flat_map(|folder| &folder.unsaved);
        unsaved.any(|one| {
            (self.awaited.from..self.awaited.to).contains(&one.index)
                && one.partitions.contains(self.partition)
                && self.was_last(one.index, Some(one.writer))
        })
    }

    /// The file of the last automatic restore, if the partition has had no other ticks since.
    fn unchanged(&self) -> Option<Returned> {
        let history = self.input.placement.auto_restores.history(self.partition)?;
        history.returned.filter(|_| self.is_unchanged())
    }

    /// The file of the last automatic restore, or another one with all its ticks.
    fn of_last_return(&self) -> Option<Take<'a>> {
        let returned = self.unchanged()?;
        let file = self.files.iter().find(|saved| returned.is(&saved.offer.snapshot))?;
        let has_all = |saved: &&Saved| {
            returned.is(&saved.offer.snapshot)
                || (is_same_stop(saved, file)
                    && saved.end(self.partition) >= file.end(self.partition))
                || Defect::OlderFileIsWhole.planted()
        };
        let saved = self.usable().filter(has_all).max_by_key(|one| self.chosen.preference(one))?;
        Some(Take { saved, is_whole: true, is_newest: returned.is_newest })
    }

    /// The best file if no stop has saved all ticks.
    fn of_earlier_time(&self) -> Option<Take<'a>> {
        let Self { input, partition, awaited, .. } = *self;
        // Without `RestorePolicy::Latest`, nothing is restored after a crash. The following cases
        // do not count as crashes.
        let may_return_again = self.is_unchanged()
            || awaited.is_interrupted
            || self.files.iter().any(|saved| self.is_last_stop(saved));
        let source =
            input.placement.auto_restores.history(partition).and_then(|history| history.source);
        let is_allowed = |saved: &&Saved| {
            let has_returned = source.is_some_and(|source| saved.offer.index >= source);
            input.which == RestorePolicy::Latest
                || self.is_last_stop(saved)
                || (saved.is_stop() && may_return_again && has_returned)
        };
        let allowed = || self.usable().filter(is_allowed);
        let rank = |saved: &&Saved| (saved.ticks > 0, saved.offer.index);
        let newest = allowed().max_by_key(rank)?;
        let origin = input.placement.origin(partition);
        let is_lost = |saved: &&Saved| source.is_none() && saved.offer.index < origin;
        let before_loss = allowed().filter(is_lost).max_by_key(rank);
        let best = before_loss.filter(|older| outranks(older, newest)).unwrap_or(newest);
        let together = allowed().filter(|one| one.writer.is_some() && is_same_stop(one, best));
        let best = together.max_by_key(|saved| saved.end(partition)).unwrap_or(best);
        let is_same = |saved: &Saved| match best.end(partition) {
            Some(end) => saved.end(partition) == Some(end) && is_same_stop(saved, best),
            None => saved.offer.snapshot == best.offer.snapshot,
        };
        let copies = allowed().filter(|saved| is_same(saved));
        let saved = copies.max_by_key(|saved| self.chosen.preference(saved))?;
        // A snapshot of the cluster may have this partition in the folder of another node.
        let is_later = |other: &Saved| {
            if is_same_stop(other, saved) {
                other.end(partition) > saved.end(partition)
            } else {
                (saved.offer.index + 1..awaited.to).contains(&other.offer.index)
                    && (!other.is_stop() || other.offer.partitions.contains(partition))
                    && other.ticks > 0
            }
        };
        let mut own = input.all_saved().filter(|one| one.offer.cluster == input.placement.cluster);
        let has_no_later = !own.any(is_later);
        let is_told = input.placement.members.iter().all(|member| !input.is_missing(member.id));
        Some(Take { saved, is_whole: false, is_newest: has_no_later && is_told })
    }
}

/// Whether nodes wrote two files when they stopped, and no partition was emptied in between. Then
/// the longer copy of a partition has the ticks of the shorter one.
fn is_same_stop(one: &Saved, other: &Saved) -> bool {
    let generation = |saved: &Saved| saved.writer.map(|writer| writer.generation);
    one.is_stop() && other.is_stop() && generation(one) == generation(other)
}

/// Whether a file from before a loss is better than the newest one: that was made while the ticks
/// were still reported as missing, and has fewer. The file of a stop may have only some partitions,
/// so its ticks say little about the others.
fn outranks(older: &Saved, newest: &Saved) -> bool {
    let offer = &newest.offer;
    let counts_all = !newest.is_stop() || offer.partitions.len() == offer.of as usize;
    counts_all
        && older.ticks > newest.ticks
        && offer.cut_ms.saturating_sub(older.offer.cut_ms) < LOSS_REPORTED_MS
}

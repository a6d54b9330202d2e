//! Repairs the cold holes of a copy that is in use. A *cold hole* is a range of ticks that were
//! evicted from memory and are damaged on disk.
//!
//! A *round* asks the partition's other copies, the *sources*, for the ticks of each hole in turn.
//! The journal receives these ticks as patches, and its next checkpoint closes the holes. If holes
//! remain, a later round asks again.
//!
//! A source may have diverged from this copy, and store different ticks under the same sequences.
//! Such ticks are used only if they match the count and digest that the journal recorded for the
//! hole. If no source can repair the hole, the unverified ticks are saved in a separate file (set
//! aside), because a fill is about to overwrite them at the source.

use super::hole::{complete_from, deleted_since, has_digest, request};
use super::page::order;
use super::{Asked, Errands, Fetched, Request, TRANSFERS_MAX};
use crate::Shard;
use crate::ledger::Ledger;
use core::time::Duration;
use std::collections::BTreeMap;
use zepto_cluster::recovery::holes::Source;
use zepto_cluster::topology::Placement;
use zepto_core::backoff::Backoff;
use zepto_core::defect::Defect;
use zepto_core::fetch::{NoPage, Page};
use zepto_core::time::Nanos;
use zepto_core::{Epoch, NodeId, PartitionId, Tick};
use zepto_journal::Patch;
use zepto_store::cold::Bounds;
use zepto_transport::Transport;

/// The first and the longest pause between rounds. The pause doubles while the holes and the
/// sources stay the same.
const PAUSES: Backoff =
    Backoff { first: Duration::from_millis(20), longest: Duration::from_secs(10) };

/// The repair of one copy.
#[derive(Default)]
struct Patching {
    /// The holes and the other copies when the round began.
    holes: Vec<Bounds>,
    sources: Vec<Source>,
    base_epoch: Epoch,
    /// The current indices into `holes` and `sources`, and the sequence at which the last page from
    /// that source ended.
    hole: usize,
    source: usize,
    reached: u64,
    /// Whether the current source failed to supply part of the hole, so that the next source must
    /// be asked.
    has_lacked: bool,
    /// The ticks received so far from a source that may have diverged. They are compared with the
    /// hole's digest after the last page.
    sent: Vec<Tick>,
    /// The request without an answer, and when it counts as lost.
    asked: Option<Asked>,
    /// Whether another round may get further: a source has not answered, or has closed the start of
    /// a hole.
    may_succeed: bool,
    /// The rounds in a row before this one in which all sources answered, and no hole changed.
    futile_rounds: u8,
    /// The numbers of the checkpoint with the last patch, and of the journal block with the last
    /// ticks that were set aside. The next round waits until both are written.
    checkpoint: u64,
    block: u64,
    /// How often the pause between rounds has doubled.
    doublings: u32,
    began: Nanos,
}

impl Patching {
    /// Begins a round if one is due. Returns false once the copy has no cold hole.
    fn begin_round_if_due(
        &mut self,
        ledger: &Ledger,
        placement: &Placement,
        me: NodeId,
        partition: PartitionId,
        now: Nanos,
    ) -> bool {
        let cold = ledger.store().cold(partition).filter(|cold| !cold.saved.holes.is_empty());
        let journal = ledger.journal().filter(|journal| !journal.is_sealed());
        let Some(cold) = cold else { return false };
        let Some(copy) = journal.and_then(|it| it.copy(partition)) else {
            return false;
        };
        let is_unsaved = journal.is_some_and(|journal| {
            journal.saved() < self.checkpoint || journal.written() < self.block
        });
        if self.next(partition).is_some() && copy.base_epoch == self.base_epoch || is_unsaved {
            return true;
        }
        let sources = sources(placement, me, partition, copy.base_epoch);
        let is_same = (&self.holes, &self.sources, self.base_epoch)
            == (&cold.saved.holes, &sources, copy.base_epoch);
        if !is_same || now.since(self.began) >= PAUSES.whole_pause(self.doublings) {
            let doublings = if is_same { self.doublings.saturating_add(1) } else { 0 };
            *self = Self {
                holes: cold.saved.holes.clone(),
                sources,
                base_epoch: copy.base_epoch,
                doublings,
                began: now,
                futile_rounds: if is_same && !self.may_succeed {
                    self.futile_rounds.saturating_add(1)
                } else {
                    0
                },
                ..Self::default()
            };
        }
        true
    }

    /// Whether no source can close the holes. That takes two futile rounds, because the second one
    /// sets aside the ticks that it cannot use.
    fn is_beyond_repair(&self) -> bool {
        self.futile_rounds >= 2
    }

    /// The next request of the round.
    fn next(&self, partition: PartitionId) -> Option<Request> {
        let hole = self.holes.get(self.hole)?;
        Some(request(partition, hole, self.sources.get(self.source)?, self.reached))
    }

    /// Takes the answer to [`Self::next`].
    fn take(
        &mut self,
        answer: Result<Fetched, NoPage>,
        partition: PartitionId,
        ledger: &mut Ledger,
    ) {
        self.asked = None;
        self.may_succeed |= matches!(answer, Err(NoPage::Later));
        let Some(&hole) = self.holes.get(self.hole) else { return };
        let Some(&source) = self.sources.get(self.source) else {
            return;
        };
        let from = self.reached.max(hole.sequences.0);
        let answer = answer.ok().filter(|fetched| fetched.page.to > from);
        self.reached = u64::MAX;
        self.has_lacked |= answer.is_none();
        if let Some(Fetched { ticks, page, .. }) = answer {
            self.reached = page.to;
            let sure = sure_below(ledger, partition, &source, &page);
            if sure < hole.range().end {
                let times = hole.times.0..=hole.times.1;
                self.sent.extend(ticks.iter().filter(|tick| times.contains(&tick.event_time_ns)));
            }
            let unsure = Vec::from_iter(
                ticks.iter().filter(|it| self.futile_rounds == 1 && it.sequence >= sure).copied(),
            );
            if let Some(journal) = ledger.journal_mut().filter(|_| !unsure.is_empty()) {
                self.block = journal.set_fetched_aside(partition, &unsure, page.deleted);
            }
            let mut patch = Patch {
                hole,
                sequences: from..page.to.min(sure),
                ticks,
                is_whole: complete_from(&page, &hole) <= from,
            };
            self.has_lacked |= !patch.is_whole || sure < page.to;
            if page.to >= hole.range().end && has_digest(&hole, self.sent.iter().copied()) {
                self.sent.sort_by_key(order);
                patch.sequences = hole.range();
                patch.ticks = core::mem::take(&mut self.sent);
                patch.is_whole = true;
            }
            self.give(patch, partition, page.deleted, ledger);
        }
        if self.reached >= hole.range().end {
            self.source += 1;
            self.reached = 0;
            self.sent = Vec::new();
            if !core::mem::take(&mut self.has_lacked) || self.source == self.sources.len() {
                self.hole += 1;
                self.source = 0;
            }
        }
    }

    /// Gives the journal the part of a patch that is still cold and not deleted. The source had
    /// carried out the deletions up to the index `deleted`.
    fn give(
        &mut self,
        mut patch: Patch,
        partition: PartitionId,
        deleted: u64,
        ledger: &mut Ledger,
    ) {
        let Some(view) = ledger.view().cloned() else { return };
        let deletions = &view.placement().deletions;
        let is_deleted = deleted_since(deletions, partition, deleted);
        let end = patch.sequences.end.min(ledger.store().border(partition));
        patch.sequences.end = end;
        patch.ticks.retain(|tick| {
            tick.sequence < end && (!is_deleted(tick) || Defect::PatchRevivesDeleted.planted())
        });
        let Some(journal) = ledger.journal_mut() else { return };
        let fits = deletions.has_all_after(deleted)
            && journal.copy(partition).is_some_and(|copy| copy.base_epoch == self.base_epoch);
        if fits && !patch.sequences.is_empty() && (patch.is_whole || !patch.ticks.is_empty()) {
            // A hole shrinks only from its start.
            self.may_succeed |= patch.is_whole && patch.sequences.contains(&patch.hole.sequences.0);
            self.checkpoint = journal.patch(partition, patch);
        }
    }
}

/// The sequence below which the source of `page` is known not to have diverged from the local copy.
fn sure_below(ledger: &Ledger, partition: PartitionId, source: &Source, page: &Page) -> u64 {
    let was_in_sync =
        ledger.view().is_some_and(|it| it.placement().was_in_sync(partition, source.node));
    let settled = if was_in_sync { ledger.recorded_settled(partition) } else { 0 };
    // If the source has missed deletions that the control log no longer lists, any of its ticks may
    // be a deleted tick. Sequences start at 1, so a limit of 1 trusts none of them.
    let forgotten = ledger.view().map_or(0, |it| it.placement().deletions.forgotten);
    let same_below = if page.deleted < forgotten { 1 } else { source.same_below };
    page.settled.max(settled).min(same_below)
}

/// The copies that other running members may have. `own` is the base epoch of the local copy.
fn sources(placement: &Placement, me: NodeId, partition: PartitionId, own: Epoch) -> Vec<Source> {
    let Some(assignment) = placement.assignment(partition) else {
        return Vec::new();
    };
    let shared = |node, base_epoch| {
        let offered =
            placement.journals.offered(node, partition).filter(|_| !assignment.holds(node));
        let trusted = offered.map_or(u64::MAX, |copy| placement.undisputed_below(node, copy));
        placement.shared_below(partition, base_epoch).unwrap_or(1).min(trusted)
    };
    let mut all = Vec::new();
    for node in placement.members.iter().filter(|it| it.takes_part() && it.id != me).map(|it| it.id)
    {
        let current = (assignment.holds(node) || assignment.is_filling(node))
            .then_some(assignment.base_epoch);
        let offered = placement.journals.offered(node, partition).map(|copy| copy.base_epoch);
        for base_epoch in offered.filter(|_| offered != current).into_iter().chain(current) {
            all.push(Source {
                node,
                base_epoch,
                same_below: shared(me, own).min(shared(node, base_epoch)),
            });
        }
    }
    all
}

/// The copies of a shard that have cold holes.
#[derive(Default)]
pub(super) struct Patcher {
    copies: BTreeMap<PartitionId, Patching>,
    /// When [`Self::advance`] next visits the copies. An answer makes the visit due at once.
    due: Nanos,
}

impl Patcher {
    /// Whether no running copy has the ticks of a hole.
    pub fn is_beyond_repair(&self, partition: PartitionId, hole: &Bounds) -> bool {
        self.copies
            .get(&partition)
            .is_some_and(|it| it.is_beyond_repair() && it.holes.contains(hole))
    }

    /// Resets the count of futile rounds if the new placement may offer other sources. Unrelated
    /// changes must not reset it: a named producer that fails at a hole causes a new view each time
    /// that it reopens, so the hole would never be declared beyond repair.
    pub fn follow(&mut self, before: &Placement, now: &Placement) {
        if self.is_idle() {
            return;
        }
        let is_same = before.members == now.members
            && before.assignments == now.assignments
            && before.journals == now.journals
            && before.recovery == now.recovery
            && before.deletions == now.deletions;
        if is_same {
            return;
        }
        self.copies.values_mut().for_each(|copy| {
            copy.futile_rounds = 0;
            copy.may_succeed = true;
            copy.doublings = 0;
        });
    }

    pub fn is_idle(&self) -> bool {
        self.copies.is_empty()
    }

    /// Sends the requests that are due.
    pub fn advance(&mut self, ledger: &mut Ledger, me: NodeId, now: Nanos, errands: &mut Errands) {
        if ledger.view().is_none() {
            return;
        }
        let Some(journal) = ledger.journal_mut() else { return };
        for partition in journal.take_holed() {
            self.copies.entry(partition).or_default();
        }
        if self.is_idle() || now < self.due || !journal.takes_patch() {
            return;
        }
        let Some(view) = ledger.view() else { return };
        self.due = now.after(PAUSES.first);
        let mut asked = self
            .copies
            .values()
            .filter(|copy| copy.asked.is_some_and(|asked| now < asked.lost_at))
            .count();
        self.copies.retain(|&partition, copy| {
            if asked >= TRANSFERS_MAX || copy.asked.is_some_and(|asked| now < asked.lost_at) {
                return true;
            }
            let has_holes = copy.begin_round_if_due(ledger, view.placement(), me, partition, now);
            copy.asked =
                copy.next(partition).filter(|_| has_holes).map(|next| next.send(errands, now));
            asked += usize::from(copy.asked.is_some());
            has_holes
        });
    }

    /// Whether a repair is waiting for the answer to `request`.
    pub fn awaits(&self, request: Request) -> bool {
        self.copies
            .get(&request.fetch.partition)
            .and_then(|copy| copy.asked)
            .is_some_and(|it| it.request == request)
    }

    /// Handles the answer to a request for which [`Self::awaits`] is true.
    pub fn take(
        &mut self,
        partition: PartitionId,
        answer: Result<Fetched, NoPage>,
        ledger: &mut Ledger,
    ) {
        self.due = Nanos(0);
        if let Some(copy) = self.copies.get_mut(&partition) {
            copy.take(answer, partition, ledger);
        }
    }
}

impl<T: Transport> Shard<T> {
    /// The cold holes whose ticks no running copy has.
    pub fn unrepaired(&self) -> Vec<(PartitionId, Bounds)> {
        let copies = self.fetcher.patcher.copies.iter().filter(|(_, copy)| copy.is_beyond_repair());
        copies.flat_map(|(id, copy)| copy.holes.iter().map(|hole| (*id, *hole))).collect()
    }

    /// Closes holes without their ticks, by giving the journal empty patches.
    pub(crate) fn discard(&mut self, holes: &[(PartitionId, Bounds)]) {
        for (partition, hole) in holes {
            if self
                .ledger
                .store()
                .cold(*partition)
                .is_some_and(|cold| cold.saved.holes.contains(hole))
                && let Some(journal) = self.ledger.journal_mut()
            {
                journal.patch(
                    *partition,
                    Patch {
                        hole: *hole,
                        sequences: hole.range(),
                        ticks: Vec::new(),
                        is_whole: true,
                    },
                );
            }
        }
    }
}

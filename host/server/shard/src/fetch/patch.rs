//! Mends the cold holes of a copy that is in use, from all other copies.
//!
//! A *round* asks them for one hole after another. The journal takes their ticks as patches, and
//! its next checkpoint closes the holes. If some are left, a later round asks again.
//!
//! The ticks of a copy that may have another history count only if they have the digest of the
//! hole. If nothing else mends it, they are set aside, because a fill is about to replace their
//! copy.

use super::mend::{has_digest, whole_from};
use super::page::order;
use super::{Errand, Errands, Fetched, LOST_AFTER, TRANSFERS_MAX};
use crate::Shard;
use crate::ledger::Ledger;
use core::time::Duration;
use std::collections::BTreeMap;
use zepto_cluster::recovery::holes::Source;
use zepto_cluster::topology::Placement;
use zepto_core::defect::Defect;
use zepto_core::fetch::{Fetch, NoPage, Purpose};
use zepto_core::time::Nanos;
use zepto_core::{Epoch, NodeId, PartitionId, Tick};
use zepto_journal::Patch;
use zepto_store::cold::Bounds;
use zepto_transport::Transport;

/// The pause after the first round, and the longest one. It doubles while the holes stay the same.
const PAUSE_MIN: Duration = Duration::from_millis(20);
const PAUSE_MAX: Duration = Duration::from_secs(10);

/// The mending of one copy.
#[derive(Default)]
struct Patching {
    /// The holes and the other copies when the round began.
    holes: Vec<Bounds>,
    sources: Vec<Source>,
    base_epoch: Epoch,
    /// The places of the current hole and source, and the end of its last page.
    hole: usize,
    source: usize,
    reached: u64,
    /// Whether that source has lacked some of the hole.
    has_lacked: bool,
    /// What it has sent of the hole, in case that only the digest can tell whether it is right.
    sent: Vec<Tick>,
    /// The request without an answer, and when it counts as lost.
    asked: Option<((NodeId, Fetch), Nanos)>,
    /// Whether a source has not answered, or has had all of the start of a hole.
    has_hope: bool,
    /// The rounds in a row before this one that had no hope, and have changed nothing.
    in_vain: u8,
    /// The checkpoint with the last patch, and the block with the last ticks that were set aside.
    checkpoint: u64,
    block: u64,
    pause: Duration,
    began: Nanos,
}

impl Patching {
    /// Begins a round if one is due. Returns false once the copy has no cold hole.
    fn go_on(
        &mut self,
        (ledger, placement): (&Ledger, &Placement),
        (me, partition): (NodeId, PartitionId),
        now: Nanos,
    ) -> bool {
        let cold = ledger.store.cold(partition).filter(|cold| !cold.saved.holes.is_empty());
        let journal = ledger.journal.as_ref().filter(|journal| !journal.is_sealed());
        let (Some(cold), Some(copy)) = (cold, journal.and_then(|it| it.copy(partition))) else {
            return false;
        };
        let is_unsaved = journal.is_some_and(|journal| {
            journal.saved() < self.checkpoint || journal.written() < self.block
        });
        if self.next(partition).is_some() && copy.base_epoch == self.base_epoch || is_unsaved {
            return true;
        }
        let sources = sources(placement, (me, partition), copy.base_epoch);
        let is_same = (&self.holes, &self.sources, self.base_epoch)
            == (&cold.saved.holes, &sources, copy.base_epoch);
        if !is_same || now.since(self.began) >= self.pause {
            let pause = if is_same { (2 * self.pause).min(PAUSE_MAX) } else { PAUSE_MIN };
            *self = Self {
                holes: cold.saved.holes.clone(),
                sources,
                base_epoch: copy.base_epoch,
                pause,
                began: now,
                in_vain: if is_same && !self.has_hope { self.in_vain.saturating_add(1) } else { 0 },
                ..Self::default()
            };
        }
        true
    }

    /// The second round in vain has set aside what it could not use.
    fn is_unmended(&self) -> bool {
        self.in_vain >= 2
    }

    /// The next request of the round.
    fn next(&self, partition: PartitionId) -> Option<(NodeId, Fetch)> {
        let hole = self.holes.get(self.hole)?;
        let source = self.sources.get(self.source)?;
        let purpose = Purpose::Mend {
            base_epoch: source.base_epoch,
            to: hole.range().end,
            series: hole.series,
        };
        Some((source.node, Fetch { partition, from: self.reached.max(hole.sequences.0), purpose }))
    }

    /// Takes the answer to that request.
    fn take(
        &mut self,
        answer: Result<Fetched, NoPage>,
        partition: PartitionId,
        ledger: &mut Ledger,
    ) {
        self.asked = None;
        self.has_hope |= matches!(answer, Err(NoPage::Later));
        let (Some(&hole), Some(&source)) =
            (self.holes.get(self.hole), self.sources.get(self.source))
        else {
            return;
        };
        let from = self.reached.max(hole.sequences.0);
        let answer = answer.ok().filter(|fetched| fetched.page.to > from);
        (self.reached, self.has_lacked) = (u64::MAX, self.has_lacked || answer.is_none());
        if let Some(Fetched { ticks, page }) = answer {
            self.reached = page.to;
            let was_in_sync = ledger
                .view
                .as_ref()
                .is_some_and(|it| it.placement().was_in_sync(partition, source.node));
            let settled = if was_in_sync { ledger.recorded_settled(partition) } else { 0 };
            // Nothing tells any more which ticks of a copy that was away for so long are deleted.
            let forgotten = ledger.view.as_ref().map_or(0, |it| it.placement().deletions.forgotten);
            let same_below = if page.deleted < forgotten { 1 } else { source.same_below };
            let sure = page.settled.max(settled).min(same_below);
            if sure < hole.range().end {
                let times = hole.times.0..=hole.times.1;
                self.sent.extend(ticks.iter().filter(|tick| times.contains(&tick.event_time_ns)));
            }
            let unsure = Vec::from_iter(
                ticks.iter().filter(|it| self.in_vain == 1 && it.sequence >= sure).copied(),
            );
            if let Some(journal) = ledger.journal.as_mut().filter(|_| !unsure.is_empty()) {
                self.block = journal.set_fetched_aside(partition, &unsure, page.deleted);
            }
            let mut patch = Patch {
                hole,
                sequences: from..page.to.min(sure),
                ticks,
                is_whole: whole_from(&page, &hole) <= from,
            };
            self.has_lacked |= !patch.is_whole || sure < page.to;
            if page.to >= hole.range().end && has_digest(&hole, self.sent.iter().copied()) {
                self.sent.sort_by_key(order);
                (patch.sequences, patch.ticks, patch.is_whole) =
                    (hole.range(), core::mem::take(&mut self.sent), true);
            }
            self.give(patch, (partition, page.deleted), ledger);
        }
        if self.reached >= hole.range().end {
            (self.source, self.reached, self.sent) = (self.source + 1, 0, Vec::new());
            if !core::mem::take(&mut self.has_lacked) || self.source == self.sources.len() {
                (self.hole, self.source) = (self.hole + 1, 0);
            }
        }
    }

    /// Gives the journal what still fits the copy. The source had carried out the deletions up to
    /// an index.
    fn give(
        &mut self,
        mut patch: Patch,
        (partition, deleted): (PartitionId, u64),
        ledger: &mut Ledger,
    ) {
        let (Some(journal), Some(view)) = (&mut ledger.journal, &ledger.view) else { return };
        let deletions = &view.placement().deletions;
        let lacking = Vec::from_iter(
            deletions.after(deleted).filter(|_| !Defect::PatchRevivesDeleted.planted()),
        );
        let end = patch.sequences.end.min(ledger.store.border(partition));
        patch.sequences.end = end;
        patch.ticks.retain(|tick| {
            tick.sequence < end && !lacking.iter().any(|(_, it)| it.has(partition, tick))
        });
        let fits = deletions.has_all_after(deleted)
            && journal.copy(partition).is_some_and(|copy| copy.base_epoch == self.base_epoch);
        if fits && !patch.sequences.is_empty() && (patch.is_whole || !patch.ticks.is_empty()) {
            // A hole shrinks only from its start.
            self.has_hope |= patch.is_whole && patch.sequences.contains(&patch.hole.sequences.0);
            self.checkpoint = journal.patch(partition, patch);
        }
    }
}

/// The copies that other running members may have, for one with a base epoch.
fn sources(
    placement: &Placement,
    (me, partition): (NodeId, PartitionId),
    own: Epoch,
) -> Vec<Source> {
    let (Some(assignment), mut all) = (placement.assignment(partition), Vec::new()) else {
        return Vec::new();
    };
    let shared = |node, base_epoch| {
        let offered =
            placement.journals.offered(node, partition).filter(|_| !assignment.holds(node));
        let trusted = offered.map_or(u64::MAX, |copy| placement.undisputed_below(node, copy));
        placement.shared_below(partition, base_epoch).unwrap_or(1).min(trusted)
    };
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
    /// When it looks at them again, unless an answer comes.
    due: Nanos,
}

impl Patcher {
    /// Whether no running copy has the ticks of a hole.
    pub fn is_unmended(&self, partition: PartitionId, hole: &Bounds) -> bool {
        self.copies.get(&partition).is_some_and(|it| it.is_unmended() && it.holes.contains(hole))
    }

    /// Begins to hope again if a new view may have other copies. A named producer that fails at a
    /// hole makes a view each time that it opens, which must not keep the hole from being given up.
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
        self.copies
            .values_mut()
            .for_each(|copy| (copy.in_vain, copy.has_hope, copy.pause) = (0, true, PAUSE_MIN));
    }

    pub fn is_idle(&self) -> bool {
        self.copies.is_empty()
    }

    /// Sends the requests that are due.
    pub fn advance(&mut self, ledger: &mut Ledger, me: NodeId, now: Nanos, errands: &mut Errands) {
        let (Some(journal), Some(view)) = (&mut ledger.journal, &ledger.view) else { return };
        for partition in journal.take_holed() {
            self.copies.entry(partition).or_default();
        }
        if self.is_idle() || now < self.due || !journal.takes_patch() {
            return;
        }
        self.due = now.after(PAUSE_MIN);
        let mut asked = self
            .copies
            .values()
            .filter(|copy| copy.asked.is_some_and(|(_, lost)| now < lost))
            .count();
        self.copies.retain(|&partition, copy| {
            if asked >= TRANSFERS_MAX || copy.asked.is_some_and(|(_, lost)| now < lost) {
                return true;
            }
            let has_holes = copy.go_on((ledger, view.placement()), (me, partition), now);
            copy.asked = copy
                .next(partition)
                .filter(|_| has_holes)
                .map(|next| (next, now.after(LOST_AFTER)));
            if let Some(((node, fetch), _)) = copy.asked {
                errands(Errand::Fetch(node, fetch));
                asked += 1;
            }
            has_holes
        });
    }

    /// Whether it waits for the answer to a request.
    pub fn awaits(&self, request: (NodeId, Fetch)) -> bool {
        self.copies
            .get(&request.1.partition)
            .and_then(|copy| copy.asked)
            .is_some_and(|it| it.0 == request)
    }

    /// Takes that answer.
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
    pub fn unmended(&self) -> Vec<(PartitionId, Bounds)> {
        let copies = self.fetcher.patcher.copies.iter().filter(|(_, copy)| copy.is_unmended());
        copies.flat_map(|(id, copy)| copy.holes.iter().map(|hole| (*id, *hole))).collect()
    }

    pub(crate) fn discard(&mut self, holes: &[(PartitionId, Bounds)]) {
        for (partition, hole) in holes {
            if self
                .ledger
                .store
                .cold(*partition)
                .is_some_and(|cold| cold.saved.holes.contains(hole))
                && let Some(journal) = &mut self.ledger.journal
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

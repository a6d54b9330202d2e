//! Confirms the duplicates of a named producer by their values.
//!
//! Say that a program has stored the ticks 1 to 9 in a partition, and crashes with its position at
//! tick 5. Its next run sends 6 to 9 again, and their numbers make them duplicates. If it sends
//! other ticks under these numbers, an acknowledgement would lose them. So the lane waits while
//! another thread looks for them in the store, which may have evicted them.
//!
//! The store does not know the producer of a tick. But 6 to 9 must be there in this order, so each
//! is looked for after the one before it, and early enough to leave room for those after it.

use crate::fetch::{ColdAnswer, ColdRead};
use crate::ledger::Ledger;
use std::collections::BTreeMap;
use std::collections::btree_map::Entry;
use std::sync::Arc;
use std::sync::mpsc::TryRecvError;
use zepto_cluster::topology::Placement;
use zepto_cluster::topology::deletions::Deletion;
use zepto_core::dedupe::{Verdict, judge};
use zepto_core::slot::{self, Slot};
use zepto_core::{Epoch, PartitionId, ProducerId, Refusal, Tick};
use zepto_store::{ReadAhead, ReadError, Search};

/// Slots of one comparison. The shard copies them in one round.
const SLOTS_MAX: usize = 4096;
/// How many sequences are searched for the gap that a lost tick has left.
const SEQUENCES_MAX: u64 = 1 << 16;
/// Failed reads in a row after which no other copy seems to repair the damage. The node pauses for
/// a second after each.
const FAILURES_MAX: u32 = 20;

/// The comparisons of one lane.
pub(super) struct Replay {
    /// The producer id that all runs of the named producer share.
    producer: ProducerId,
    /// The next comparison, until it is handed to the node as an errand.
    pub errand: Option<ColdRead>,
    /// Set while a comparison runs.
    answer: Option<ColdAnswer<Findings>>,
    findings: Findings,
    /// Comparisons in a row that could not read their ticks.
    failures: u32,
}

#[derive(Default)]
struct Findings {
    /// By index in the lane: whether a duplicate of the last comparison is stored.
    is_stored: BTreeMap<u64, bool>,
    last_found: BTreeMap<PartitionId, Found>,
    /// Whether a duplicate has counted as stored because it may have been removed.
    has_assumed: bool,
}

/// Where a duplicate was found.
#[derive(Clone, Copy)]
struct Found {
    /// Its number among the ticks of the producer in the partition.
    number: u64,
    sequence: u64,
    /// Under another epoch, an unsettled tick may have another sequence.
    epoch: Epoch,
}

struct Duplicate {
    /// Its index in the lane.
    index: u64,
    number: u64,
    tick: Tick,
}

/// The part of a comparison that concerns one partition.
struct Part {
    producer: ProducerId,
    partition: PartitionId,
    epoch: Epoch,
    stored: Search,
    /// The number of the producer's last stored tick.
    last: u64,
    last_found: Option<Found>,
    duplicates: Vec<Duplicate>,
}

impl Replay {
    pub fn new(producer: ProducerId) -> Self {
        Self { producer, errand: None, answer: None, findings: Findings::default(), failures: 0 }
    }

    /// Whether the duplicate at an index of the lane is stored; `None` until that is known. `slots`
    /// are those from this index on.
    ///
    /// # Errors
    /// `Offline` if the stored ticks stay unreadable.
    pub fn is_stored(
        &mut self,
        index: u64,
        slots: impl Iterator<Item = Slot>,
        ledger: &Ledger,
    ) -> Result<Option<bool>, Refusal> {
        match self.answer.as_ref().map(ColdAnswer::try_recv) {
            Some(Err(TryRecvError::Empty)) => return Ok(None),
            // The node drops a failed read after a pause. Another copy may repair the damage.
            Some(Ok(None)) => {
                self.failures += 1;
                return if self.failures < FAILURES_MAX { Ok(None) } else { Err(Refusal::Offline) };
            }
            Some(Ok(Some(Findings { is_stored, last_found, has_assumed }))) => {
                if has_assumed && !core::mem::replace(&mut self.findings.has_assumed, true) {
                    tracing::warn!(
                        "a named producer replays ticks that cannot be compared, because \
                         retention, a deletion or damage has removed such ticks; they are \
                         acknowledged, and not stored again"
                    );
                }
                self.failures = 0;
                self.findings.is_stored = is_stored;
                self.findings.last_found.extend(last_found);
            }
            Some(Err(TryRecvError::Disconnected)) | None => {}
        }
        self.answer = None;
        let known = self.findings.is_stored.get(&index).copied();
        if known.is_none() {
            self.begin(self.parts_of(index, slots, ledger), ledger);
        }
        Ok(known)
    }

    pub fn is_comparing(&self) -> bool {
        self.answer.is_some()
    }

    fn parts_of(
        &self,
        first: u64,
        slots: impl Iterator<Item = Slot>,
        ledger: &Ledger,
    ) -> Vec<Part> {
        let mut parts = BTreeMap::new();
        for (index, slot) in (first..).zip(slots.take(SLOTS_MAX)) {
            let partition = ledger.partition_of(&slot);
            let last = ledger.producers().last_of(self.producer, partition);
            let (_, low) = slot::producer_of(&slot);
            if slot::is_control(&slot)
                || !ledger.owns(partition)
                || judge(last, low) != Verdict::Duplicate
            {
                continue;
            }
            let part = match parts.entry(partition) {
                Entry::Occupied(part) => part.into_mut(),
                Entry::Vacant(place) => {
                    let Some(stored) = ledger.store().search(partition) else { continue };
                    let epoch = ledger.epoch(partition);
                    let found = self.findings.last_found.get(&partition).copied();
                    let last_found = found.filter(|found| found.epoch == epoch);
                    place.insert(Part {
                        producer: self.producer,
                        partition,
                        epoch,
                        stored,
                        last,
                        last_found,
                        duplicates: Vec::new(),
                    })
                }
            };
            let number = last.saturating_sub((last as u32).wrapping_sub(low).into());
            part.duplicates.push(Duplicate { index, number, tick: slot::tick_of(&slot) });
        }
        parts.into_values().collect()
    }

    fn begin(&mut self, parts: Vec<Part>, ledger: &Ledger) {
        let Some(first) = parts.first() else { return };
        let Some(view) = ledger.view().map(Arc::clone) else { return };
        let (errand, answer) = ColdRead::new(first.partition, move || {
            let mut findings = Findings::default();
            parts.iter().try_for_each(|part| part.compare(view.placement(), &mut findings))?;
            Ok(findings)
        });
        self.errand = Some(errand);
        self.answer = Some(answer);
    }
}

impl Part {
    /// Looks for the duplicates, up to the first one that is not stored.
    fn compare(&self, placement: &Placement, findings: &mut Findings) -> Result<(), ReadError> {
        let mut last_found = self.last_found;
        let may_lack_any = self.may_lack_any_tick(placement);
        let mut unused = None;
        let mut ahead = ReadAhead::default();
        for &Duplicate { index, number, ref tick } in &self.duplicates {
            // After a refusal, the producer goes back to an earlier tick.
            if last_found.take_if(|found| found.number >= number).is_some() {
                ahead = ReadAhead::default();
            }
            let after_found = last_found.map_or(1, |found| found.sequence + 1);
            let end = self.stored.end().saturating_sub(self.last - number);
            // The earlier ticks of the producer have taken as many sequences, unless they are lost.
            let lowest = if number < end { after_found.max(number) } else { after_found };
            let start = if may_lack_any { after_found } else { lowest };
            // A search for a removed tick might find a later equal one, and pass those in between.
            let is_stored = if self.may_be_removed(tick, lowest, placement) {
                true
            } else if let Some(sequence) = self.stored.find(tick, start..end, &mut ahead)? {
                last_found = Some(Found { number, sequence, epoch: self.epoch });
                true
            } else {
                if may_lack_any && unused < Some(lowest) {
                    unused = self
                        .stored
                        .last_unused(lowest.max(end.saturating_sub(SEQUENCES_MAX))..end)?;
                }
                // Retention goes on during the search.
                unused.is_some() || self.stored.may_have_dropped(tick, lowest)
            };
            findings.is_stored.insert(index, is_stored);
            if !is_stored {
                break;
            }
            findings.has_assumed |= last_found.is_none_or(|found| found.number != number);
        }
        findings.last_found.extend(last_found.map(|found| (self.partition, found)));
        Ok(())
    }

    /// Whether ticks may have been removed by damage, or by a deletion that the control log no
    /// longer lists. Gaps in the sequences are the only trace of such ticks. An operator accepts
    /// such a loss before the named producer can open again.
    fn may_lack_any_tick(&self, placement: &Placement) -> bool {
        let losses = &placement.recovery.losses;
        !placement.deletions.has_all_after(placement.unkept.since(self.producer).0)
            || losses.cleared > 0
            || losses.iter().any(|loss| loss.partitions.contains(self.partition))
    }

    /// Whether a deletion or retention may have removed a tick whose sequence was `lowest` or more.
    /// A resent tick of this kind must neither be stored again, nor fail its producer as a
    /// mismatch.
    fn may_be_removed(&self, tick: &Tick, lowest: u64, placement: &Placement) -> bool {
        let takes = |deletion: &Deletion| {
            deletion.selector.covers(tick)
                && deletion.sequences(self.partition).is_some_and(|deleted| deleted.end > lowest)
        };
        self.stored.may_have_dropped(tick, lowest)
            || placement
                .deletions
                .after(placement.unkept.since(self.producer).0)
                .any(|(_, deletion)| takes(deletion))
    }
}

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
use zepto_cluster::topology::deletions::{Deletion, Deletions};
use zepto_core::dedupe::{Verdict, judge};
use zepto_core::slot::{self, Slot};
use zepto_core::{Epoch, PartitionId, ProducerId, Tick};
use zepto_store::{ReadAhead, ReadError, Search};

/// Slots of one comparison. The shard copies them in one round.
const SLOTS_MAX: usize = 4096;

/// The comparisons of one lane.
pub(super) struct Replay {
    /// The id under which all holders of the name send.
    producer: ProducerId,
    /// The next comparison, until the node has it.
    pub errand: Option<ColdRead>,
    /// Set while a comparison runs.
    answer: Option<ColdAnswer<Findings>>,
    findings: Findings,
}

#[derive(Default)]
struct Findings {
    /// By index in the lane: whether a duplicate of the last comparison is stored.
    is_stored: BTreeMap<u64, bool>,
    last_found: BTreeMap<PartitionId, Found>,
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
        Self { producer, errand: None, answer: None, findings: Findings::default() }
    }

    /// Whether the duplicate at an index of the lane is stored; `None` until that is known. `slots`
    /// are those from this index on.
    pub fn is_stored(
        &mut self,
        index: u64,
        slots: impl Iterator<Item = Slot>,
        ledger: &Ledger,
    ) -> Option<bool> {
        match self.answer.as_ref().map(ColdAnswer::try_recv) {
            // The node drops a failed read after a pause. Another copy may mend the damage.
            Some(Err(TryRecvError::Empty) | Ok(None)) => return None,
            Some(Ok(Some(Findings { is_stored, last_found }))) => {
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
        known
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
            let last = ledger.producers.last_of(self.producer, partition);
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
                    let Some(stored) = ledger.store.search(partition) else { continue };
                    let epoch = ledger.epoch(partition);
                    let found = self.findings.last_found.get(&partition).copied();
                    let last_found = found.filter(|found| found.epoch == epoch);
                    place.insert(Part {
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
        let (Some(first), Some(view)) = (parts.first(), &ledger.view) else { return };
        let deletions = Arc::clone(&view.placement().deletions);
        let (errand, answer) = ColdRead::new(first.partition, move || {
            let mut findings = Findings::default();
            parts.iter().try_for_each(|part| part.compare(&deletions, &mut findings))?;
            Ok(findings)
        });
        self.errand = Some(errand);
        self.answer = Some(answer);
    }
}

impl Part {
    /// Looks for the duplicates, up to the first one that is not stored.
    fn compare(&self, deletions: &Deletions, findings: &mut Findings) -> Result<(), ReadError> {
        let mut last_found = self.last_found;
        let mut ahead = ReadAhead::default();
        for &Duplicate { index, number, ref tick } in &self.duplicates {
            // After a refusal, the producer goes back to an earlier tick.
            if last_found.take_if(|found| found.number >= number).is_some() {
                ahead = ReadAhead::default();
            }
            let start = last_found.map_or(1, |found| found.sequence + 1);
            let end = self.stored.end().saturating_sub(self.last - number);
            let sequence = self.stored.find(tick, start..end, &mut ahead)?;
            if let Some(sequence) = sequence {
                last_found = Some(Found { number, sequence, epoch: self.epoch });
            }
            // The earlier ticks of the producer have taken as many sequences, unless they are lost.
            let lowest = if number < end { start.max(number) } else { start };
            let is_stored = sequence.is_some() || self.may_be_removed(tick, lowest, deletions);
            findings.is_stored.insert(index, is_stored);
            if !is_stored {
                break;
            }
        }
        findings.last_found.extend(last_found.map(|found| (self.partition, found)));
        Ok(())
    }

    /// Whether a deletion or retention may have taken a tick whose sequence was `lowest` or more.
    /// It must neither come back, nor end its producer.
    fn may_be_removed(&self, tick: &Tick, lowest: u64, deletions: &Deletions) -> bool {
        let takes = |deletion: &Deletion| {
            deletion.selector.covers(tick)
                && deletion.sequences(self.partition).is_some_and(|deleted| deleted.end > lowest)
        };
        self.stored.may_have_dropped(tick, lowest)
            || deletions.after(0).any(|(_, deletion)| takes(deletion))
    }
}

//! How a member leads a deletion. Any member may do that:
//!
//! 1. The owners tell the *cut*: how far their partitions are on all copies, and what is selected.
//!    For a deletion of some kinds or one tick, and for a replacement, the client asks them.
//! 2. All members sync their journals, so that no sequence below the cut is ever used again.
//! 3. One entry of the log says what is deleted ([`crate::topology::deletions`]). The log refuses
//!    it if a partition has begun again since the cut.
//! 4. All members confirm that they have carried it out.
//!
//! The driver begins with [`Event::Look`], and answers each effect with exactly one event.

#[cfg(test)]
mod tests;

use crate::topology::deletions::{Deletion, Selector};
use crate::view::View;
use core::time::Duration;
use std::collections::{BTreeMap, BTreeSet};
use zepto_abi::{NodeId, PartitionId};
use zepto_core::partitions::Partitions;
use zepto_core::time::Nanos;

/// The length of an [`Effect::Pause`].
pub const PAUSE: Duration = Duration::from_millis(50);
/// Time for which a deletion waits for a partition to become ready, as after a failover.
const HINDERED_MAX: Duration = Duration::from_secs(3);
/// Time that a deletion waits for the repair of the next partition that is too damaged to count.
const REPAIRED_WITHIN: Duration = Duration::from_secs(20);

/// What happens to the selected ticks once they are counted.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Mode {
    /// They stay.
    Count,
    /// They are deleted, even if the owners have none. Other copies, journals and snapshots may
    /// have ticks that an owner no longer has.
    Delete,
    /// They are deleted if the owners have any.
    DeleteIfAny,
}

/// How much a selector matches.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Count {
    /// Ticks.
    pub ticks: u64,
    /// Symbols that have such ticks.
    pub symbols: u64,
}

/// The cut of one partition.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Cut {
    /// The partition.
    pub partition: PartitionId,
    /// All copies have the ticks below this sequence.
    pub end: u64,
    /// What the selector matches below `end`.
    pub selected: Count,
}

/// What the owners are asked.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Question {
    /// The members to ask, all at once.
    pub owners: BTreeSet<NodeId>,
    /// The index of the log that they have to know.
    pub index: u64,
    /// The ticks to count.
    pub selector: Selector,
    /// The partitions whose cut is still missing.
    pub partitions: Partitions,
}

/// The answer of one owner.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Answer {
    /// The cuts of some of the partitions. It may own none of them any more.
    Cuts(Vec<Cut>),
    /// It can count none of its partitions, because they are damaged.
    Damaged(String),
    /// It has not answered, or has refused for another reason.
    Failed(String),
}

/// An event for the controller. `E` is the driver's error.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Event<E> {
    /// The deletion begins, or a pause is over.
    Look,
    /// Each owner that was asked has answered or failed.
    Answered(Vec<Answer>),
    /// All members have synced.
    Synced,
    /// The log has taken the entry, at this index.
    Committed(u64),
    /// The log has refused the entry, because the cut of this partition no longer holds.
    Changed(PartitionId),
    /// The sync or the proposal has failed in any other way.
    Failed(E),
}

/// What the driver has to do.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Effect<E> {
    /// Wait for [`PAUSE`].
    Pause,
    /// Ask owners for their cuts.
    Ask(Question),
    /// Wait until all members that take part have carried out the log up to this index, and have
    /// synced their journals.
    Sync(u64),
    /// Propose the deletion to the log.
    Propose(Deletion),
    /// Answer the caller, and step no more. The count is zero if the client has taken the cut.
    End(Result<Count, Failure<E>>),
}

/// Why a deletion has not succeeded.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Failure<E> {
    /// No ticks are deleted, because a partition is not fit for it.
    Hindered(String),
    /// No ticks are deleted, because not all owners have told their cuts in time.
    Late(String),
    /// The first sync or the proposal has failed. The error says if the entry may still count.
    Undecided(E),
    /// The log has the entry, and not every member has confirmed it.
    Unconfirmed {
        /// The ticks of the entry.
        ticks: u64,
        /// Why the last sync has failed.
        cause: E,
    },
}

/// The controller of one deletion.
#[derive(Debug)]
pub struct Deleting {
    /// The entry for the log. It lacks the cut until all owners have told theirs.
    deletion: Deletion,
    /// When the current attempt began.
    begun: Nanos,
    /// `None` if the client has taken the cut.
    cutting: Option<Cutting>,
    selected: Count,
    is_decided: bool,
}

/// One attempt to collect the cut from the owners.
#[derive(Debug)]
struct Cutting {
    mode: Mode,
    /// The deadline of all attempts.
    until: Nanos,
    /// The partitions that may have selected ticks, and have no cut yet.
    missing: Partitions,
    cuts: BTreeMap<PartitionId, Cut>,
    /// When an owner last told a cut.
    grown: Nanos,
}

impl Deleting {
    /// A deletion that asks the owners for its cut, at most until a deadline.
    pub fn selected(now: Nanos, view: &View, selector: Selector, mode: Mode, until: Nanos) -> Self {
        let missing = match &selector.symbols {
            Some(ids) => ids.iter().map(|symbol| view.partition(selector.table, *symbol)).collect(),
            None => Partitions::all(view.partitions() as u32),
        };
        let cutting = Cutting { mode, until, missing, cuts: BTreeMap::new(), grown: now };
        let deletion = Deletion { selector, cut: Vec::new(), seen: view.index(), ticks: 0 };
        Self { cutting: Some(cutting), ..Self::below(now, deletion) }
    }

    /// A deletion of the ticks below the cut of a client.
    pub fn below(now: Nanos, deletion: Deletion) -> Self {
        Self { deletion, begun: now, cutting: None, selected: Count::default(), is_decided: false }
    }

    /// Decides what follows an event. `view` is the newest one of the leading member.
    ///
    /// # Panics
    /// If owners answer for a deletion that has asked none.
    pub fn step<E>(&mut self, now: Nanos, view: &View, event: Event<E>) -> Effect<E> {
        match event {
            Event::Look => self.look(now, view),
            Event::Answered(answers) => self.take(now, view, answers),
            Event::Synced if self.is_decided => Effect::End(Ok(self.selected)),
            Event::Synced => Effect::Propose(self.deletion.clone()),
            Event::Committed(index) => {
                self.is_decided = true;
                Effect::Sync(index)
            }
            Event::Changed(partition) => self.begin_again(now, view, partition),
            Event::Failed(cause) if self.is_decided => {
                Effect::End(Err(Failure::Unconfirmed { ticks: self.deletion.ticks, cause }))
            }
            Event::Failed(cause) => Effect::End(Err(Failure::Undecided(cause))),
        }
    }

    /// Goes on unless a partition is not ready.
    fn look<E>(&mut self, now: Nanos, view: &View) -> Effect<E> {
        let hindrance = |partition| view.placement().hinders_deletion(partition);
        let is_patient = now.since(self.begun) < HINDERED_MAX;
        let Some(cutting) = &self.cutting else {
            // If a partition stays hindered, the log refuses the entry.
            let waits = is_patient && self.deletion.cut.iter().any(|it| hindrance(it.0).is_some());
            return if waits { Effect::Pause } else { Effect::Sync(self.deletion.seen) };
        };
        let owners = cutting.missing.iter().filter_map(|partition| Some(view.owner(partition)?.id));
        match cutting.missing.iter().find_map(hindrance) {
            Some(why) if is_patient => cutting.pause(now, why),
            Some(why) => Effect::End(Err(Failure::Hindered(why))),
            None => Effect::Ask(Question {
                owners: owners.collect(),
                index: self.deletion.seen,
                selector: self.deletion.selector.clone(),
                partitions: cutting.missing.clone(),
            }),
        }
    }

    /// Notes the answers of the owners, and goes on once the cut is complete.
    fn take<E>(&mut self, now: Nanos, view: &View, answers: Vec<Answer>) -> Effect<E> {
        let cutting = self.cutting.as_mut().expect("only a deletion without a cut asks owners");
        // Only another copy can repair a partition.
        let patience = if view.placement().copies > 1 { REPAIRED_WITHIN } else { HINDERED_MAX };
        let mut why = "partitions are moving; try again".to_owned();
        for answer in answers {
            match answer {
                Answer::Cuts(cuts) => {
                    for cut in cuts {
                        cutting.missing.remove(cut.partition);
                        cutting.cuts.insert(cut.partition, cut);
                        cutting.grown = now;
                    }
                }
                Answer::Damaged(text) if now.since(cutting.grown) >= patience => {
                    return Effect::End(Err(Failure::Hindered(text)));
                }
                Answer::Damaged(text) | Answer::Failed(text) => why = text,
            }
        }
        if !cutting.missing.is_empty() {
            return cutting.pause(now, why);
        }
        let cuts = cutting.cuts.values();
        let ticks = cuts.clone().map(|cut| cut.selected.ticks).sum();
        self.selected = Count { ticks, symbols: cuts.clone().map(|it| it.selected.symbols).sum() };
        if cutting.mode == Mode::Count || cutting.mode == Mode::DeleteIfAny && ticks == 0 {
            return Effect::End(Ok(self.selected));
        }
        // A partition whose cut is at the first sequence has never had a tick.
        let used = cuts.filter(|cut| cut.end > 1);
        self.deletion.cut = used.map(|cut| (cut.partition, cut.end)).collect();
        self.deletion.ticks = ticks;
        Effect::Sync(self.deletion.seen)
    }

    /// Takes a new cut after a node has failed. A client's cut is not ours to replace.
    fn begin_again<E>(&mut self, now: Nanos, view: &View, changed: PartitionId) -> Effect<E> {
        let Some(Cutting { mode, until, .. }) = self.cutting else {
            let begun_again =
                || format!("partition {changed} has begun again meanwhile; try again");
            let why = view.placement().hinders_deletion(changed).unwrap_or_else(begun_again);
            return Effect::End(Err(Failure::Hindered(why)));
        };
        *self = Self::selected(now, view, self.deletion.selector.clone(), mode, until);
        self.look(now, view)
    }
}

impl Cutting {
    /// Pauses before the next question, if there is time for one.
    fn pause<E>(&self, now: Nanos, why: String) -> Effect<E> {
        if self.until.since(now) > PAUSE {
            Effect::Pause
        } else {
            Effect::End(Err(Failure::Late(why)))
        }
    }
}

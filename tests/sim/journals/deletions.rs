//! Drives the controller of a deletion, and plays the owners that it asks.
//!
//! The leading member knows the newest view and never fails: its end would only leave the remaining
//! steps undone.

use super::requests::Sync;
use crate::lanes::{Progress, collect};
use crate::oracle::Content;
use crate::parts::reader_of;
use crate::plan::MS;
use crate::reading::cut::{ANSWER_WITHIN_NS, Asked, Cutting};
use crate::world::World;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use zepto_client::scan;
use zepto_cluster::controllers::deletion::{
    Answer, Count, Cut, Deleting, Effect, Event, Mode, PAUSE, Question,
};
use zepto_cluster::topology::deletions::{Deletion, Selector};
use zepto_cluster::topology::{Applied, Command, Refused};
use zepto_core::kinds::KindSet;
use zepto_core::time::Nanos;
use zepto_core::{NodeId, PartitionId, Tick};
use zepto_store::reading::End;

/// How much faster the clock of the controller runs, because schedules are short.
const SPEED: u64 = 100;
/// Time that an operator gives a deletion.
const DELETE_WITHIN_NS: u64 = 300 * MS;

/// For the oracle: the ids of the selected ticks, by partition and its cut.
type Ids = BTreeMap<(PartitionId, u64), Vec<u64>>;

/// An operator's request to delete ticks.
pub(super) struct Request {
    selector: Selector,
    until: u64,
    ids: Ids,
    stage: Stage,
}

enum Stage {
    /// The client takes the cut itself, as it does for a deletion of some kinds.
    Cutting(Cutting),
    /// The client counts the ticks below its cut.
    Scanning(scan::Cut),
    /// A member leads the deletion.
    Leading(Box<Deleting>, Waiting),
}

/// What the leading member waits for.
enum Waiting {
    Time(u64),
    Owners(Box<Round>),
    /// A sync at an index. It begins again whenever it meets a fault.
    Sync(u64, Option<Sync>),
    /// The log's decision, once it is made.
    Log(Option<Event<()>>),
}

/// One question to the owners.
struct Round {
    question: Question,
    until: u64,
    /// The owners that have not answered, each with its ends once it knows the index.
    open: BTreeMap<NodeId, Option<Asked>>,
    answers: Vec<Answer>,
}

/// The time by the clock of the controller.
fn clock(ns: u64) -> Nanos {
    Nanos(ns * SPEED)
}

impl World {
    /// An operator deletes a time of one symbol or of all, unless a deletion is on its way.
    pub(super) fn begin_deletion(&mut self) {
        let symbol = *self.rng.pick(&self.feeders[0].symbols);
        let sent = self.feeders.iter().map(|feeder| feeder.sent).max().unwrap_or_default();
        let first_ns = 1_000 + self.rng.below(sent / 4 + 1) * self.rng.below(2);
        let last_ns = first_ns + self.rng.log_within(1, 1_000);
        let symbols = self.rng.chance(500_000).then(|| vec![symbol]);
        let mut selector = Selector::new(0, symbols, first_ns..=last_ns);
        let now = self.now();
        let until = now + DELETE_WITHIN_NS;
        let stage = if last_ns.is_multiple_of(3) {
            selector.kinds = KindSet::TRADES;
            Stage::Cutting(self.begin_cut())
        } else {
            let view = self.log.view(self.log.index());
            let deleting =
                Deleting::selected(clock(now), view, selector.clone(), Mode::Delete, clock(until));
            Stage::Leading(Box::new(deleting), Waiting::Time(now))
        };
        let request = Request { selector, until, ids: BTreeMap::new(), stage };
        self.journals.deletion.get_or_insert(request);
    }

    /// Takes the next step of a deletion; `None` once it has ended.
    pub(super) fn go_on_deleting(&mut self, mut request: Request) -> Option<Request> {
        let now = self.now();
        let view = Arc::clone(self.log.view(self.log.index()));
        let Request { selector, until, ids, stage } = &mut request;
        let is_late = now >= *until;
        match stage {
            Stage::Cutting(_) | Stage::Scanning(_) if is_late => return None,
            Stage::Cutting(cutting) => {
                if let Some(taken) = self.go_on_cutting(&view, cutting) {
                    *stage = Stage::Scanning(taken.cut);
                }
            }
            Stage::Scanning(cut) => {
                for end in cut.ends.iter().filter(|end| end.sequence > 1) {
                    let key = (end.partition, end.sequence);
                    if ids.contains_key(&key) {
                        continue;
                    }
                    // A scan fails once a partition has begun again.
                    let assignment = view.placement().assignment(end.partition);
                    let owner = assignment.filter(|it| it.base_epoch == end.life)?.owner()?;
                    let Some(ticks) = self.select(owner, end, selector).flatten() else {
                        return Some(request);
                    };
                    ids.insert(key, ids_of(&ticks));
                }
                let deletion = Deletion {
                    selector: selector.clone(),
                    cut: ids.keys().copied().collect(),
                    seen: cut.index,
                    ticks: ids.values().flatten().count() as u64,
                };
                let deleting = Deleting::below(clock(now), deletion);
                *stage = Stage::Leading(Box::new(deleting), Waiting::Time(now));
            }
            Stage::Leading(deleting, waiting) => {
                let event = match waiting {
                    Waiting::Time(at) => (now >= *at).then_some(Event::Look),
                    Waiting::Owners(round) => self.poll_owners(round, ids).map(Event::Answered),
                    Waiting::Sync(..) if is_late => Some(Event::Failed(())),
                    Waiting::Sync(index, sync) => self.keep_syncing(*index, sync),
                    Waiting::Log(decision) => decision.take(),
                };
                if let Some(event) = event {
                    let effect = deleting.step(clock(now), &view, event);
                    self.trace().note(|| format!("{now:>12} the deletion: {effect:?}"));
                    *waiting = self.carry_out_deletion(effect)?;
                }
            }
        }
        Some(request)
    }

    /// Begins an effect; `None` if that ends the deletion.
    fn carry_out_deletion(&mut self, effect: Effect<()>) -> Option<Waiting> {
        Some(match effect {
            Effect::Pause => Waiting::Time(self.now() + PAUSE.as_nanos() as u64 / SPEED),
            Effect::Ask(question) => {
                let open = question.owners.iter().map(|owner| (*owner, None)).collect();
                let until = self.now() + ANSWER_WITHIN_NS;
                Waiting::Owners(Box::new(Round { question, until, open, answers: Vec::new() }))
            }
            Effect::Sync(index) => Waiting::Sync(index, self.begin_sync(index)),
            Effect::Propose(deletion) => {
                self.propose(Command::Delete(Box::new(deletion)));
                Waiting::Log(None)
            }
            Effect::End(_) => return None,
        })
    }

    fn keep_syncing(&mut self, index: u64, sync: &mut Option<Sync>) -> Option<Event<()>> {
        match sync.as_mut().map_or(Progress::Failed, |sync| self.poll_members(sync)) {
            Progress::Done => return Some(Event::Synced),
            Progress::Failed => *sync = self.begin_sync(index),
            Progress::Waits => {}
        }
        None
    }

    /// Lets the owners go on, and returns their answers once all are there.
    fn poll_owners(
        &self,
        Round { question, until, open, answers }: &mut Round,
        ids: &mut Ids,
    ) -> Option<Vec<Answer>> {
        let partitions = Vec::from_iter(question.partitions.iter());
        open.retain(|&owner, asked| {
            let machine = &self.machines[owner.0 as usize - 1];
            if asked.is_none() && machine.view.load().index() >= question.index {
                *asked = self.ask_for_ends(owner, &partitions);
            }
            let confirm = |it: &mut Asked| collect(&mut it.confirmations, |is_owner| is_owner);
            answers.push(match (asked.as_mut().map_or(Progress::Waits, confirm), asked) {
                (Progress::Done, Some(asked)) => {
                    self.tell_cuts(owner, &asked.ends, &question.selector, ids)
                }
                (Progress::Waits, _) if machine.process.is_some() && self.now() < *until => {
                    return true;
                }
                _ => Answer::Failed(format!("node {owner} does not confirm its cut")),
            });
            false
        });
        open.is_empty().then(|| core::mem::take(answers))
    }

    /// The answer of an owner whose copies have confirmed its ends.
    fn tell_cuts(&self, owner: NodeId, ends: &[End], selector: &Selector, ids: &mut Ids) -> Answer {
        let mut cuts = Vec::new();
        let mut is_damaged = false;
        for end in ends {
            let Some(selected) = self.select(owner, end, selector) else { continue };
            is_damaged |= selected.is_none();
            let Some(ticks) = selected else { continue };
            let symbols = BTreeSet::from_iter(ticks.iter().map(|tick| tick.symbol)).len() as u64;
            let selected = Count { ticks: ticks.len() as u64, symbols };
            cuts.push(Cut { partition: end.partition, end: end.sequence, selected });
            ids.insert((end.partition, end.sequence), ids_of(&ticks));
        }
        if is_damaged && cuts.is_empty() {
            return Answer::Damaged(format!("node {owner} cannot read its ticks"));
        }
        Answer::Cuts(cuts)
    }

    /// The selected ticks below an end. `None` if the node does not show that many, and
    /// `Some(None)` if they are damaged.
    fn select(&self, node: NodeId, end: &End, selector: &Selector) -> Option<Option<Vec<Tick>>> {
        let process = self.machines[node.0 as usize - 1].process.as_ref()?;
        let reader = reader_of(process)(end.partition);
        reader.watermark(end.partition).filter(|watermark| *watermark >= end.sequence)?;
        Some(Content::read(reader, end.partition, self.plan.bits).map(|mut content| {
            content.ticks.retain(|tick| tick.sequence < end.sequence && selector.covers(tick));
            content.ticks
        }))
    }

    /// Tells the controller what the log has decided, and the oracle what is deleted.
    pub(super) fn follow_deletion(&mut self, command: &Command, applied: &Applied) {
        let Command::Delete(deletion) = command else { return };
        let Some(Request { ids, stage: Stage::Leading(_, Waiting::Log(decision)), .. }) =
            &mut self.journals.deletion
        else {
            panic!("no deletion waits for {deletion:?}");
        };
        let index = self.log.index();
        *decision = Some(match applied {
            Applied::Changed(_) => {
                let deleted = deletion.cut.iter().flat_map(|cut| &ids[cut]).copied();
                assert_eq!(deleted.clone().count() as u64, deletion.ticks, "{deletion:?}");
                self.journals.levels.deleted(index, &deletion.selector, &deleted.collect());
                Event::Committed(index)
            }
            Applied::Refused(Refused::Changed { partition, .. }) => Event::Changed(*partition),
            Applied::Refused(_) => Event::Failed(()),
        });
    }
}

fn ids_of(ticks: &[Tick]) -> Vec<u64> {
    ticks.iter().map(|tick| tick.user[0]).collect()
}

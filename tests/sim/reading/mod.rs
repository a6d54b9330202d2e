//! Programs that read while everything else goes on: [`subscribers`] and [`scans`].
//!
//! Each begins with a [`cut`], and learns of new views late. Its requests take no time: they reach
//! a node at a step of the program, unless the node is paused.

pub(crate) mod cut;
mod scans;
mod subscribers;

use super::feeder::{MIXED, symbols_of};
use super::focus::Focus;
use super::machine::Process;
use super::oracle::reading::{Selection, Stored, check_scan};
use super::oracle::{Content, Verdict};
use super::parts::reader_of;
use super::plan::{MS, Plan, US};
use super::rng::Rng;
use super::transport::Party;
use super::world::{Event, World};
use cut::Cutting;
use scans::Scanning;
use std::sync::Arc;
use subscribers::Subscribing;
use zepto_cluster::view::View;
use zepto_core::{Kind, NodeId, PartitionId};
use zepto_store::query::{KindSet, TimeRange};

/// The schedules that get programs. Those that replace owners come more often.
const FOCUSES: &[Focus] = &[
    Focus::Failover,
    Focus::Failover,
    Focus::Laggards,
    Focus::Moves,
    Focus::Mixed,
    Focus::Views,
    Focus::OneCopy,
    Focus::Stops,
    Focus::Admissions,
    Focus::Threads,
    Focus::Overload,
    Focus::Retention,
    Focus::Journals,
    Focus::Journals,
];
/// Scans of one program, one after the other.
const SCANS: u32 = 4;
/// Milliseconds within which the programs of a cluster at rest have all that is due.
const FINISH_WITHIN_MS: u32 = 2_000;

/// A program that reads.
pub(super) struct Program {
    number: usize,
    view: Arc<View>,
    selection: Selection,
    /// Scans that it will begin; none for a subscriber.
    scans_left: u32,
    /// Mean time between two steps, in nanoseconds.
    step_ns: u64,
    /// Consecutive steps without progress.
    idle: u32,
    stage: Stage,
}

enum Stage {
    Idle,
    Cutting(Cutting),
    Scanning(Box<Scanning>),
    Subscribing(Box<Subscribing>),
    Done,
}

impl Program {
    fn party(&self) -> Party {
        200 + self.number as Party
    }
}

impl Plan {
    /// Draws the plan of another focus, and adds programs that read.
    pub(super) fn draw_reading(rng: &mut Rng) -> Self {
        let focus = *rng.pick(FOCUSES);
        let mut plan = Self::draw(focus, rng);
        (plan.upgrades, plan.has_programs) = (false, true);
        plan.bits = plan.bits.min(2);
        for producer in &mut plan.producers {
            producer.has_kinds = true;
            if !matches!(focus, Focus::Laggards | Focus::Retention | Focus::Journals) {
                // Ticks come in during the whole schedule.
                producer.burst_max = rng.log_within(2, 16);
                producer.step_ns = rng.log_within(300 * US, MS);
                producer.ticks = plan.heal_ns / producer.step_ns * (producer.burst_max + 1) / 2;
            }
        }
        plan
    }
}

impl World {
    /// Starts three subscribers and a program that scans, at any times.
    pub(super) fn begin_programs(&mut self) {
        for (number, scans_left) in [0, 0, 0, SCANS].into_iter().enumerate() {
            let program = Program {
                number,
                view: Arc::clone(self.log.view(self.log.first)),
                selection: Selection::ALL,
                scans_left,
                step_ns: self.rng.log_within(50 * US, 800 * US),
                idle: 0,
                stage: Stage::Idle,
            };
            self.programs.push(Some(program));
            let begin_ns = self.rng.log_within(MS / 2, self.plan.heal_ns);
            self.at(begin_ns, Event::Program(number));
        }
    }

    /// Draws what a program reads. Only a scan has an end in time.
    fn draw_selection(&mut self, is_scan: bool) -> Selection {
        let mut selection = Selection::ALL;
        let rng = &mut self.rng;
        if rng.chance(500_000) {
            let mut symbols = symbols_of(MIXED, self.plan.bits);
            let sure = *rng.pick(&symbols);
            symbols.retain(|symbol| *symbol == sure || rng.chance(500_000));
            selection.symbols = Some(symbols);
        }
        let quotes = KindSet::of(Kind::BID).union(KindSet::of(Kind::ASK));
        selection.kinds = *rng.pick(&[KindSet::ALL, KindSet::ALL, KindSet::TRADES, quotes]);
        if rng.chance(300_000) {
            let from_ns = 1_000 + rng.log_within(1, 100);
            let to_ns = if is_scan { from_ns + rng.log_within(1, 200) } else { TimeRange::NO_END };
            selection.times = TimeRange { from_ns, to_ns };
        }
        selection
    }

    /// Runs a step of a program.
    pub(super) fn step_reader(&mut self, number: usize) -> Verdict {
        let mut program = self.programs[number].take().expect("one step at a time");
        if self.rng.chance(200_000) {
            let index = self.rng.within(program.view.index(), self.log.index() + 1);
            program.view = Arc::clone(self.log.view(index));
        }
        program.idle += 1;
        program.stage = match core::mem::replace(&mut program.stage, Stage::Done) {
            Stage::Idle => {
                program.selection = self.draw_selection(program.scans_left > 0);
                Stage::Cutting(self.begin_cut())
            }
            Stage::Cutting(mut cutting) => match self.go_on_cutting(&program.view, &mut cutting) {
                None => Stage::Cutting(cutting),
                Some(taken) if program.scans_left > 0 => self.begin_scan(&mut program, taken),
                Some(taken) => self.subscribe(&mut program, taken),
            },
            Stage::Scanning(scanning) => self.read_page(&mut program, scanning)?,
            Stage::Subscribing(mut subscribing) => {
                self.receive(&mut program, &mut subscribing)?;
                Stage::Subscribing(subscribing)
            }
            Stage::Done => Stage::Done,
        };
        let pause = match program.stage {
            Stage::Idle => self.rng.log_within(MS, 20 * MS),
            _ if !self.healed && self.rng.chance(10_000) => self.rng.log_within(MS, 20 * MS),
            _ => self.rng.within(1, 2 * program.step_ns) << (program.idle / 32).min(3),
        };
        if !matches!(program.stage, Stage::Done) {
            self.after(pause, Event::Program(number));
        }
        self.programs[number] = Some(program);
        Ok(())
    }

    /// The process of a node, and its view, if it answers a request now.
    fn answering(&self, node: NodeId) -> Option<(&Process, Arc<View>)> {
        let machine = &self.machines[node.0 as usize - 1];
        let process = machine.process.as_ref().filter(|_| machine.paused_until <= self.now())?;
        Some((process, machine.view.load_full()))
    }

    /// Waits until the programs of a cluster at rest have all that is due, and nothing else.
    pub(super) fn check_programs(&mut self) -> Verdict {
        if !self.plan.has_programs {
            return Ok(());
        }
        for _ in 0..FINISH_WITHIN_MS / 5 {
            if self.compare_programs().is_ok() {
                break;
            }
            self.run_for(5 * MS)?;
        }
        self.compare_programs()
    }

    fn compare_programs(&self) -> Verdict {
        let all = (0..1 << self.plan.bits).map(PartitionId);
        // An owner that cannot see that its disk went back uses sequences a second time.
        let all = all.filter(|_| !self.journals.levels.is_rolled_back);
        let stored: Vec<Stored> = all.filter_map(|partition| self.stored(partition)).collect();
        for program in self.programs.iter().flatten() {
            match &program.stage {
                Stage::Subscribing(subscribing) => subscribing.delivered.at_rest(&stored)?,
                Stage::Done => {}
                _ => return Err(super::oracle::reading::unfinished(program.number)),
            }
        }
        self.scanned.iter().try_for_each(|scanned| check_scan(scanned, &stored))
    }

    /// What the owner of a partition has.
    fn stored(&self, partition: PartitionId) -> Option<Stored> {
        let assignment = self.log.placement().assignment(partition)?;
        let process = self.machines[assignment.owner()?.0 as usize - 1].process.as_ref()?;
        let content = Content::read(reader_of(process)(partition), partition, self.plan.bits)?;
        let mut stored = Stored {
            partition,
            base_epoch: assignment.base_epoch,
            ticks: content.ticks,
            drops: self.has_retention(),
            is_whole: !self.has_retention(),
            deleted: self.journals.levels.deleted_ids().collect(),
        };
        if self.has_retention() && !self.plan.has_journal_faults() {
            stored.restore(&self.feeders[0].series, self.plan.bits);
        }
        Some(stored)
    }
}

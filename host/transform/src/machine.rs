//! Turns the entries of the log into output. Equal entries give equal output, also across a
//! [saved](Machine::save) state.

use crate::names::{Names, Symbol};
use crate::output::Output;
use crate::stage::{BATCH_TICKS, Stage, StageError};
use core::cmp::Ordering;
use serde::{Deserialize, Serialize};
use std::collections::VecDeque;
use zepto_core::Tick;
use zepto_message::Time;
use zepto_rows::is_part;

/// Some ticks as they arrived, and all decisions about them that depend on the wall clock. This is
/// a stored format.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Entry {
    /// The position of the subscriber after them.
    pub subscriber: String,
    /// The symbols that no earlier entry had.
    pub symbols: Vec<Symbol>,
    /// If set, the ticks join those that are held, and all up to this event time go on, sorted.
    pub release_ns: Option<u64>,
    /// Whether the ticks that go on are in the order of their times, apart from late ones.
    pub is_in_order: bool,
    /// The event time that is reached after them, or 0.
    pub reached_ns: u64,
    /// Those of a row are whole, and follow each other.
    #[serde(skip)]
    pub ticks: Vec<Tick>,
}

impl Entry {
    /// By how much it advances the position: one for each tick, and one if it has only time.
    pub fn steps(&self) -> u64 {
        self.ticks.len().max(1) as u64
    }
}

/// What a transform has done since its first start. A row counts once.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Counts {
    /// Ticks or rows that it has got.
    pub input: u64,
    /// Those that came after their place in the order, or after their time was reached.
    pub late: u64,
    /// Ticks or rows that it has emitted.
    pub output: u64,
    /// The event time of the last one that it has got; 0 before the first.
    pub last_ns: u64,
}

/// How far a machine is. This is a stored format.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Progress {
    /// The sum of the [steps](Entry::steps) of all entries.
    pub position: u64,
    /// The position of the subscriber.
    pub subscriber: String,
    pub counts: Counts,
    /// The latest time that the transform was told.
    pub reached_ns: u64,
    /// The symbol of the last tick that went on in order at that time.
    reached_symbol: Option<u32>,
}

/// All state of a machine. This is a stored format.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Saved {
    pub progress: Progress,
    symbols: Vec<Symbol>,
    alarm_ns: Option<u64>,
    #[serde(skip)]
    pub held: Vec<Tick>,
    /// The state of the transform's code.
    #[serde(skip)]
    pub code: Vec<u8>,
}

pub(crate) struct Machine {
    pub stage: Stage,
    pub progress: Progress,
    /// The ticks that wait, in the order of a replay.
    pub held: VecDeque<Tick>,
}

/// The order of a replay. Ticks of one symbol and time stay as they arrived, by their sequences.
fn order(names: &Names, a: &Tick, b: &Tick) -> Ordering {
    a.event_time_ns.cmp(&b.event_time_ns).then_with(|| match a.symbol == b.symbol {
        true => Ordering::Equal,
        false => names.name(a.symbol).cmp(names.name(b.symbol)),
    })
}

impl Machine {
    /// A machine before its first entry. `subscriber` is the position at which its input begins.
    pub fn new(stage: Stage, subscriber: String) -> Self {
        Self { stage, progress: Progress { subscriber, ..Progress::default() }, held: [].into() }
    }

    /// Continues with a new stage of the same transform.
    pub fn restore(mut stage: Stage, saved: Saved) -> Result<Self, StageError> {
        stage.restore(&saved.code)?;
        saved.symbols.into_iter().for_each(|symbol| stage.names.add(symbol));
        stage.writer.set_alarm(saved.alarm_ns);
        Ok(Self { stage, progress: saved.progress, held: saved.held.into() })
    }

    pub fn save(&mut self) -> Result<Saved, StageError> {
        Ok(Saved {
            progress: self.progress.clone(),
            symbols: self.stage.names.list.clone(),
            alarm_ns: self.alarm_ns(),
            held: self.held.iter().copied().collect(),
            code: self.stage.save()?,
        })
    }

    pub fn alarm_ns(&self) -> Option<u64> {
        self.stage.writer.alarm()
    }

    /// Takes the next entry, and gives the output of each of its batches.
    pub fn apply<E: From<StageError>>(
        &mut self,
        entry: Entry,
        mut give: impl FnMut(&Output) -> Result<(), E>,
    ) -> Result<(), E> {
        let steps = entry.steps();
        let Entry { subscriber, symbols, release_ns, is_in_order, reached_ns, mut ticks } = entry;
        symbols.into_iter().for_each(|symbol| self.stage.names.add(symbol));
        if let Some(release_ns) = release_ns {
            self.hold(ticks);
            let due = self.held.partition_point(|tick| tick.event_time_ns <= release_ns);
            ticks = self.held.drain(..due).collect();
        }
        self.count_input(&ticks, is_in_order);
        let time = Time { is_in_order, ..Time::default() };
        let of_ticks = ticks.chunks(BATCH_TICKS).map(|batch| (batch, time));
        let of_time = (reached_ns > 0).then_some((&[][..], Time { reached_ns, ..time }));
        for (batch, time) in of_ticks.chain(of_time) {
            let output = self.stage.run(batch, time)?;
            self.progress.counts.output +=
                output.ticks().iter().filter(|tick| !is_part(tick)).count() as u64;
            give(output)?;
        }
        if reached_ns > self.progress.reached_ns {
            (self.progress.reached_ns, self.progress.reached_symbol) = (reached_ns, None);
        }
        self.progress.position += steps;
        self.progress.subscriber = subscriber;
        Ok(())
    }

    /// Sorts ticks in. Only the held ones that come after the earliest of them are moved.
    fn hold(&mut self, ticks: Vec<Tick>) {
        let Some(first_ns) = ticks.iter().map(|tick| tick.event_time_ns).min() else { return };
        let earlier = self.held.partition_point(|tick| tick.event_time_ns < first_ns);
        let mut later = Vec::from_iter(self.held.drain(earlier..).chain(ticks));
        later.sort_by(|a, b| order(&self.stage.names, a, b));
        self.held.extend(later);
    }

    fn count_input(&mut self, ticks: &[Tick], is_in_order: bool) {
        let Progress { counts, reached_ns, reached_symbol, .. } = &mut self.progress;
        for tick in ticks.iter().filter(|tick| !is_part(tick)) {
            let is_late = match reached_symbol.filter(|_| is_in_order) {
                None => tick.event_time_ns < *reached_ns,
                Some(symbol) => {
                    let last = Tick { symbol, event_time_ns: *reached_ns, ..*tick };
                    order(&self.stage.names, tick, &last).is_lt()
                }
            };
            counts.input += 1;
            counts.late += u64::from(is_late);
            counts.last_ns = tick.event_time_ns;
            if is_in_order && !is_late {
                (*reached_ns, *reached_symbol) = (tick.event_time_ns, Some(tick.symbol));
            }
        }
    }
}

#[cfg(test)]
mod tests;

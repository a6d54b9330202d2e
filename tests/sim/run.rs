//! Runs one schedule from its seed.

use super::focus::Focus;
use super::oracle::{Failure, Oracle};
use super::plan::Plan;
use super::rng::Rng;
use super::trace::Trace;
use super::world::World;
use core::fmt;
use std::panic::{AssertUnwindSafe, catch_unwind};

const NO_JOURNAL: &str = " no-journal";

/// All that decides a run. As text: `failover 7`, or `failover 7 no-journal`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Schedule {
    /// The mechanism under test.
    pub focus: Focus,
    /// The seed.
    pub seed: u64,
    /// Whether the nodes keep journals, unless the focus decides that.
    pub has_journal: bool,
}

impl Schedule {
    /// A schedule with journals. Without a focus, the seed picks one.
    pub fn new(seed: u64, focus: Option<Focus>) -> Self {
        let focus = focus.unwrap_or_else(|| *Rng::new(seed).pick(Focus::DRAWN));
        Self { focus, seed, has_journal: true }
    }

    /// Reads the text of a schedule.
    pub fn parse(text: &str) -> Option<Self> {
        let without = text.strip_suffix(NO_JOURNAL);
        let (focus, seed) = without.unwrap_or(text).split_once(' ')?;
        let has_journal = without.is_none();
        Some(Self { focus: Focus::named(focus)?, seed: seed.parse().ok()?, has_journal })
    }
}

impl fmt::Display for Schedule {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let suffix = if self.has_journal { "" } else { NO_JOURNAL };
        write!(f, "{} {}{suffix}", self.focus.name(), self.seed)
    }
}

/// The result of a schedule.
#[derive(Clone, Debug)]
pub struct Outcome {
    /// The hash of the trace.
    pub hash: u64,
    /// Number of events in the trace.
    pub events: u64,
    /// The broken guarantee, if any.
    pub failure: Option<Failure>,
    /// The text of the trace, if it was kept.
    pub lines: Vec<String>,
}

/// Runs a schedule.
pub fn run(schedule: Schedule) -> Outcome {
    run_traced(schedule, false)
}

/// Runs a schedule, and keeps the text of its trace if `keep_text` is true.
pub fn run_traced(schedule: Schedule, keep_text: bool) -> Outcome {
    let mut rng = Rng::new(schedule.seed);
    // The first draw is that of the focus.
    rng.pick(Focus::DRAWN);
    let mut plan = Plan::draw(schedule.focus, &mut rng);
    if schedule.has_journal && !plan.is_blank {
        plan.add_journals(&mut rng);
    }
    let trace = Trace::new(keep_text);
    trace.note(|| format!("{plan:#?}"));
    let mut world = World::new(plan, rng, trace);
    // A failed assertion of the code under test is a failure too.
    let verdict = catch_unwind(AssertUnwindSafe(|| world.run())).unwrap_or_else(|panic| {
        let text = panic.downcast_ref::<String>().cloned();
        let text = text.or_else(|| panic.downcast_ref::<&str>().map(|text| (*text).to_string()));
        let message = text.unwrap_or_else(|| "a panic without a message".into());
        Err(Failure { oracle: Oracle::Assertion, message })
    });
    let trace = world.trace();
    Outcome {
        hash: trace.hash(),
        events: trace.count(),
        failure: verdict.err(),
        lines: trace.take_lines(),
    }
}

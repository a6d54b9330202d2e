//! Runs one schedule from its seed.

use super::focus::Focus;
use super::oracle::{Failure, Oracle};
use super::plan::Plan;
use super::rng::Rng;
use super::trace::Trace;
use super::world::World;
use std::panic::{AssertUnwindSafe, catch_unwind};

/// The result of a schedule.
#[derive(Clone, Debug)]
pub struct Outcome {
    /// The seed.
    pub seed: u64,
    /// The focus.
    pub focus: Focus,
    /// The hash of the trace.
    pub hash: u64,
    /// Number of events in the trace.
    pub events: u64,
    /// The broken guarantee, if any.
    pub failure: Option<Failure>,
    /// The text of the trace, if it was kept.
    pub lines: Vec<String>,
}

/// Runs a schedule; without a focus, the seed picks one.
pub fn run(seed: u64, focus: Option<Focus>) -> Outcome {
    run_traced(seed, focus, false)
}

/// Runs a schedule, and keeps the text of its trace if `keep_text` is true.
pub fn run_traced(seed: u64, focus: Option<Focus>, keep_text: bool) -> Outcome {
    let mut rng = Rng::new(seed);
    let drawn = *rng.pick(Focus::DRAWN);
    let focus = focus.unwrap_or(drawn);
    let plan = Plan::draw(focus, &mut rng);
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
        seed,
        focus,
        hash: trace.hash(),
        events: trace.count(),
        failure: verdict.err(),
        lines: trace.take_lines(),
    }
}

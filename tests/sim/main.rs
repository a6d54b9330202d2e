//! `sim`: runs schedules of the simulator from the command line.
#![forbid(unsafe_code)]

use clap::Parser;
use std::process::ExitCode;
use std::time::Instant;
use zepto_sim::focus::Focus;
use zepto_sim::{Outcome, Schedule, run, run_traced};

/// Runs schedules of a simulated cluster and reports broken guarantees.
#[derive(Parser)]
struct Args {
    /// First seed.
    #[arg(long, default_value_t = 0)]
    seed: u64,
    /// Number of schedules, with consecutive seeds.
    #[arg(long, default_value_t = 1_000)]
    schedules: u64,
    /// Mechanism to test; by default each seed picks one.
    #[arg(long, value_parser = focus)]
    focus: Option<Focus>,
    /// Give the nodes no journal. The focus `journals` always has one, and `nights` never.
    #[arg(long)]
    no_journal: bool,
    /// Run every schedule twice and compare the hashes.
    #[arg(long)]
    twice: bool,
    /// Run only this seed and print its trace.
    #[arg(long, value_name = "SEED")]
    replay: Option<u64>,
    /// Print seed, hash and number of events of every schedule.
    #[arg(long)]
    trace: bool,
    /// Plant this defect.
    #[cfg(feature = "defects")]
    #[arg(long, value_parser = defect)]
    plant: Option<zepto_core::defect::Defect>,
    /// Stop after this many failures.
    #[arg(long, default_value_t = 10)]
    failures: usize,
}

impl Args {
    fn schedule(&self, seed: u64) -> Schedule {
        Schedule { has_journal: !self.no_journal, ..Schedule::new(seed, self.focus) }
    }
}

fn focus(name: &str) -> Result<Focus, String> {
    let names = || Focus::ALL.iter().map(|focus| focus.name()).collect::<Vec<_>>().join(", ");
    Focus::named(name).ok_or_else(|| format!("expected one of: {}", names()))
}

#[cfg(feature = "defects")]
fn defect(name: &str) -> Result<zepto_core::defect::Defect, String> {
    use zepto_core::defect::Defect;
    let found = Defect::ALL.iter().copied().find(|defect| format!("{defect:?}") == name);
    found.ok_or_else(|| format!("expected one of: {:?}", Defect::ALL))
}

fn main() -> ExitCode {
    let args = Args::parse();
    #[cfg(feature = "defects")]
    zepto_core::defect::plant(args.plant);
    // `report` prints a failed assertion with its seed. The default output would repeat it.
    std::panic::set_hook(Box::new(|_| {}));
    if let Some(seed) = args.replay {
        let schedule = args.schedule(seed);
        let outcome = run_traced(schedule, true);
        for line in &outcome.lines {
            println!("{line}");
        }
        report(schedule, &outcome);
        return if outcome.failure.is_none() { ExitCode::SUCCESS } else { ExitCode::FAILURE };
    }
    run_all(&args)
}

fn report(schedule: Schedule, outcome: &Outcome) {
    let Outcome { hash, events, failure, .. } = outcome;
    println!("{schedule}: {events} events, hash {hash:016x}");
    if let Some(failure) = failure {
        println!("  {failure}");
    }
}

#[expect(
    clippy::disallowed_methods,
    reason = "measures the speed of the simulator; no schedule depends on it"
)]
fn run_all(args: &Args) -> ExitCode {
    let begun = Instant::now();
    let mut ran = 0u64;
    let mut failed = 0;
    let mut events = 0;
    for seed in args.seed..args.seed + args.schedules {
        let schedule = args.schedule(seed);
        let outcome = run(schedule);
        ran += 1;
        events += outcome.events;
        let same = !args.twice || run(schedule).hash == outcome.hash;
        if outcome.failure.is_some() || args.trace {
            report(schedule, &outcome);
        }
        if !same {
            println!("{schedule}: two runs gave different hashes");
        }
        failed += usize::from(outcome.failure.is_some() || !same);
        if failed >= args.failures {
            break;
        }
    }
    let seconds = begun.elapsed().as_secs_f64();
    println!(
        "{ran} schedules in {seconds:.1} s ({:.0} per minute), {events} events, {failed} failed",
        ran as f64 / seconds * 60.0
    );
    if failed == 0 { ExitCode::SUCCESS } else { ExitCode::FAILURE }
}

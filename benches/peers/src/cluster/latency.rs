//! Compares the latency of acknowledgements, and of the query for the last tick, with Redis.
//!
//! In every round, each system starts empty, is measured in all cases, and stops. So no idle system
//! takes processor time from another one.

use super::choice::Choice;
use super::engine::{Idle, Load, Pace};
use super::ours::Shape;
use super::system::{Running, System};
use crate::compare::Settings;
use crate::failure::{Context as _, Result};
use crate::machine::{self, Disturbance};
use crate::percentiles::{Percentiles, Table};
use clap::Args;
use std::time::Duration;

/// The ticks that a system holds when it is asked for the last one.
const BEFORE_LAST: Load = Load { ticks: 100_000, within: Duration::from_secs(10) };

/// Time for a system to finish its start: a new cluster still drops surplus copies.
const SETTLE_FOR: Duration = Duration::from_secs(1);

/// Compare the latency of acknowledgements with Redis Streams
#[derive(Args, Clone, Debug)]
pub struct LatencyArgs {
    #[command(flatten)]
    paces: RatesArgs,
    /// What the producer does between ticks
    #[arg(long, value_name = "KIND", value_delimiter = ',', default_value = "blocks,yields,hogs")]
    producers: Vec<Idle>,
    #[command(flatten)]
    common: LastArgs,
}

/// How fast the measurements of latency send.
#[derive(Args, Clone, Debug)]
pub struct RatesArgs {
    /// Ticks per second in the measurements of latency
    #[arg(
        long,
        value_name = "N",
        value_delimiter = ',',
        default_values_t = [1000, 100_000],
        value_parser = clap::value_parser!(u64).range(100..=1_000_000)
    )]
    pub rates: Vec<u64>,
}

/// Compare the query for the last tick with Redis Streams
#[derive(Args, Clone, Debug)]
pub struct LastArgs {
    /// Seconds of each measurement
    #[arg(long, value_name = "S", default_value = "1.5", value_parser = machine::seconds)]
    seconds: Duration,
    /// Copies of every tick in zepto's three nodes
    #[arg(long, value_name = "N", default_value_t = 2, value_parser = 1..=3)]
    copies: i64,
    #[command(flatten)]
    choice: Choice,
}

/// What is measured.
#[derive(Clone, Copy)]
pub enum Case {
    /// Acknowledgements at a fixed rate.
    Paced(Pace),
    /// Queries for the last tick, for this long, and whether the replica confirms them.
    Last(Duration, bool),
}

impl Case {
    fn name(self) -> String {
        match self {
            Self::Paced(Pace { rate, idle, .. }) => {
                format!("{rate} ticks/s, producer {idle:?}").to_lowercase()
            }
            Self::Last(_, true) => "the last tick, confirmed".into(),
            Self::Last(_, false) => "the last tick, unconfirmed".into(),
        }
    }

    /// The ticks that a system gets.
    pub fn ticks(self) -> u64 {
        match self {
            Self::Paced(pace) => pace.ticks(),
            Self::Last(..) => BEFORE_LAST.ticks,
        }
    }

    fn measure(self, running: &mut dyn Running) -> Result<Percentiles> {
        match self {
            Self::Paced(pace) => running.paced(pace),
            Self::Last(lasts, is_confirmed) => {
                running.flat_out(1, BEFORE_LAST).and_then(|_| running.last(lasts, is_confirmed))
            }
        }
    }
}

/// Compares the latency of acknowledgements, and prints it.
pub fn acknowledgements(settings: Settings, args: &LatencyArgs) -> Result<()> {
    let mut cases = Vec::new();
    let lasts = args.common.seconds;
    for &rate in &args.paces.rates {
        cases.extend(args.producers.iter().map(|&idle| Case::Paced(Pace { rate, lasts, idle })));
    }
    run(settings, &args.common, &cases)
}

/// Compares the latency of the query for the last tick, and prints it.
pub fn last(settings: Settings, args: &LastArgs) -> Result<()> {
    run(settings, args, &[false, true].map(|is_confirmed| Case::Last(args.seconds, is_confirmed)))
}

fn run(settings: Settings, args: &LastArgs, cases: &[Case]) -> Result<()> {
    machine::pin_to_two_cores();
    let shapes =
        [false, true].map(|is_apart| Shape { is_apart, ..Shape::of(3, args.copies as u8) });
    let ticks = cases.iter().map(|case| case.ticks()).sum();
    let systems = args.choice.systems(&shapes, ticks, &["zepto", "Redis"])?;
    compare(settings, &systems, cases, "Redis")
}

/// Measures these systems alternately. Prints their latencies, also divided by those of the system
/// whose name begins with `divisor`.
pub fn compare(
    settings: Settings,
    systems: &[Box<dyn System>],
    cases: &[Case],
    divisor: &str,
) -> Result<()> {
    let mut table = Table::default();
    let mut disturbance = Disturbance::default();
    for round in 1..=settings.rounds {
        eprintln!("round {round} of {}", settings.rounds);
        for system in systems {
            disturbance.look();
            // A batch is sent as soon as it can be, so the largest one only holds no tick back.
            let knob = system.knob().and_then(|(_, values)| values.iter().copied().max());
            let name = system.name();
            let mut running = system.start(knob.unwrap_or(0)).doing(&name)?;
            std::thread::sleep(SETTLE_FOR);
            for case in cases {
                table.add(&case.name(), &name, case.measure(&mut *running).doing(&name)?);
            }
        }
    }
    table.print(settings, divisor);
    disturbance.print(settings);
    Ok(())
}

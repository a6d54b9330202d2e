//! A random operator. From a seed, it chooses a cluster and [operations], and compares the content
//! with its own [account] after each of them: as a query sums it up, as it is exported, and as a
//! [subscriber] has got it. Apart from that one, it uses only commands, signals and files.
//!
//! A seed fixes the steps, but not the timing of the nodes: a failure may need several runs.
//! `docs/dev/testing.md` has the environment variables that choose seeds and operations.

mod account;
mod corrections;
mod deploys;
mod export;
mod folders;
mod gateway;
mod journals;
mod nights;
mod operations;
mod operator;
mod producers;
mod retention;
mod rows;
mod space;
mod subscriber;
mod surroundings;
mod transforms;

use deploys::Deploys;
use operator::Operator;
use std::io::Write;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::path::PathBuf;
use std::sync::Mutex;

/// The seeds that run unless others are asked for: together, they have every kind of night and
/// every operation for journals.
const SEEDS: &str = "1,7,10,172";
/// Operations of each seed.
const STEPS: usize = 6;
/// What can be left out besides operations: the checks of status and logs, journals, and so on.
const EXTRAS: [&str; 6] = ["reports", "journal", "history", "deploys", "export", "subscriber"];

/// What the environment asks for.
struct Settings {
    seeds: Vec<u64>,
    at_once: usize,
    program: Option<PathBuf>,
    /// Names of operations and [`EXTRAS`] that are left out.
    without: Vec<String>,
}

impl Settings {
    fn read() -> Self {
        let variable = |name| std::env::var(format!("ZEPTO_RANDOM_{name}")).ok();
        let number = |text: &str| text.parse::<u64>().expect("a number");
        let range = |text: &str| {
            let (first, last) = text.split_once('-').unwrap_or((text, text));
            number(first)..=number(last)
        };
        let without = variable("WITHOUT").unwrap_or_default();
        let without: Vec<String> = without.split_terminator(',').map(Into::into).collect();
        for name in without.iter().filter(|name| !EXTRAS.contains(&name.as_str())) {
            let all = operations::ALL.iter().chain(journals::ALL).chain(journals::SLIPS);
            let mut all = all.chain([&retention::LAST]);
            assert!(all.any(|known| known.name == name), "no operation {name}");
        }
        Self {
            seeds: variable("SEEDS")
                .as_deref()
                .unwrap_or(SEEDS)
                .split(',')
                .flat_map(range)
                .collect(),
            at_once: variable("AT_ONCE").map_or(4, |text| number(&text) as usize),
            program: variable("PROGRAM").map(Into::into),
            without,
        }
    }

    fn has(&self, name: &str) -> bool {
        !self.without.iter().any(|without| without == name)
    }
}

fn operate(o: &mut Operator, seed: u64) {
    let mut deploys = o.settings.has("deploys").then(|| Deploys::new(o, seed));
    o.found();
    // Its own numbers, so that a change within an operation leaves the choice of the others.
    let mut choice = o.rng.split();
    let further = if o.has_journal { journals::ALL } else { &[] };
    let lots = operations::ALL.iter().chain(further).filter(|one| o.settings.has(one.name));
    let lots: Vec<_> = lots.flat_map(|one| std::iter::repeat_n(one, one.weight)).collect();
    operations::feed(o);
    let mut run = |o: &mut Operator, operation: &operations::Operation| {
        o.check_logs();
        o.may_log_errors = false;
        o.note(format!("== {}", operation.name));
        deploys.iter_mut().for_each(|deploys| deploys.begin(o));
        o.rotate_key();
        (operation.run)(o);
        o.settle();
        o.complete();
        deploys.iter_mut().for_each(|deploys| deploys.check(o));
    };
    for step in 0..STEPS as u64 {
        let mut drawn = std::iter::repeat_with(|| *choice.pick(&lots)).take(1_000);
        let operation = drawn.find(|one| (one.is_possible)(o)).expect("a possible operation");
        run(o, operation);
        for (number, slip) in (0..).zip(journals::SLIPS) {
            let is_due =
                o.has_journal && zepto_core::hash::mix(seed + number) % STEPS as u64 == step;
            if is_due && o.settings.has(slip.name) && (slip.is_possible)(o) {
                run(o, slip);
            }
        }
    }
    let last = &retention::LAST;
    if o.settings.has(last.name) && (last.is_possible)(o) {
        run(o, last);
    }
    o.check_logs();
}

/// Runs a seed, and tells at once how it has ended. Returns whether it has passed.
fn passes(settings: &Settings, seed: u64) -> bool {
    let mut operator = Operator::new(settings, seed);
    let ended = catch_unwind(AssertUnwindSafe(|| operate(&mut operator, seed)));
    let text = match &ended {
        Ok(()) => format!("seed {seed} passed\n"),
        Err(panic) => {
            let why = panic.downcast_ref::<String>().map(String::as_str);
            let why = why.or(panic.downcast_ref::<&str>().copied()).unwrap_or_default();
            format!("seed {seed} FAILED: {why}\n{}\n", operator.report())
        }
    };
    std::io::stderr().write_all(text.as_bytes()).expect("standard error");
    ended.is_ok()
}

#[test]
fn random_operator_finds_every_tick_once() {
    let settings = Settings::read();
    let seeds = Mutex::new(settings.seeds.iter().copied());
    let failed = Mutex::new(Vec::new());
    let next = || seeds.lock().expect("no panic").next();
    std::thread::scope(|scope| {
        for _ in 0..settings.at_once {
            scope.spawn(|| {
                for seed in std::iter::from_fn(next).filter(|&seed| !passes(&settings, seed)) {
                    failed.lock().expect("no panic").push(seed.to_string());
                }
            });
        }
    });
    let failed = failed.into_inner().expect("no panic");
    assert!(failed.is_empty(), "repeat with ZEPTO_RANDOM_SEEDS={}", failed.join(","));
}

//! Runs the simulator: thousands of schedules, the corpus, determinism, and the failure detector.
//!
//! `ZEPTO_SIM_SCHEDULES` is the number of schedules for each focus (120 by default), and
//! `ZEPTO_SIM_SEED` the first seed. With `--features defects`, the simulator must also find every
//! planted defect.
#![forbid(unsafe_code)]

use std::path::Path;
use std::process::Command;
use zepto_cluster::detect::Profile;
use zepto_sim::detection::{self, Conditions};
use zepto_sim::focus::Focus;
use zepto_sim::{Schedule, run};

/// A number from an environment variable.
fn setting(name: &str, default: u64) -> u64 {
    let text = std::env::var(name);
    text.map_or(default, |text| text.parse().unwrap_or_else(|_| panic!("{name} must be a number")))
}

/// Runs schedules of a focus.
fn check_schedules(focus: Focus) {
    let first = setting("ZEPTO_SIM_SEED", 0);
    // These schedules have ten times the ticks.
    let part = if focus == Focus::Space { 4 } else { 1 };
    let seeds = first..first + setting("ZEPTO_SIM_SCHEDULES", 120).div_ceil(part);
    // No journal: such clusters exist. And only there do the oracles see
    // the view under which a replica takes a tick.
    let schedules = seeds.map(|seed| Schedule { focus, seed, has_journal: seed % 3 != 2 });
    let failures: Vec<String> = schedules.filter_map(failure_of).take(5).collect();
    assert!(failures.is_empty(), "{}", failures.join("\n"));
}

/// Runs a schedule. A failure names the command that replays it.
fn failure_of(schedule: Schedule) -> Option<String> {
    let failure = run(schedule).failure?;
    let focus = schedule.focus.name();
    let seed = schedule.seed;
    let flag = if schedule.has_journal { "" } else { " --no-journal" };
    Some(format!("{failure}\nreplay: target/debug/sim --focus {focus} --replay {seed}{flag}"))
}

macro_rules! schedule_tests {
    ($($name:ident: $focus:ident,)*) => {$(
        #[test]
        fn $name() {
            check_schedules(Focus::$focus);
        }
    )*};
}

schedule_tests! {
    guarantees_survive_failover: Failover,
    guarantees_survive_replica_failures: Replicas,
    guarantees_survive_late_views: Views,
    guarantees_survive_broken_lanes: Lanes,
    guarantees_survive_many_refusals: Refusals,
    guarantees_survive_full_stores: Overload,
    guarantees_survive_moves: Moves,
    guarantees_survive_loss_of_only_copy: OneCopy,
    guarantees_survive_lagging_replica: Laggards,
    guarantees_survive_long_pauses: Sleep,
    guarantees_survive_mixed_faults: Mixed,
    guarantees_survive_restarts: Stops,
    guarantees_survive_broken_admissions: Admissions,
    killed_feed_continues_exactly: Feeds,
    guarantees_survive_cancelled_drains: Drains,
    guarantees_survive_jobs: Jobs,
    snapshots_are_exact_or_invisible: Snapshots,
    guarantees_survive_stuck_threads: Threads,
    answers_are_current_under_many_readers: Readers,
    guarantees_survive_full_disks: Disks,
    retention_drops_only_oldest_ticks: Retention,
    saved_ticks_return_once: Nights,
    journals_keep_what_each_level_promises: Journals,
    scans_and_subscribers_get_each_tick_once: Subscribers,
    copies_repair_each_other: Rot,
    interrupted_fills_go_on: Fills,
    guarantees_survive_eviction: History,
    replicas_catch_up_with_their_next_owner: Rewinds,
    new_clusters_lose_no_first_tick: Blank,
    ticks_that_fit_are_taken_and_moves_end: Space,
}

fn schedule(text: &str) -> Schedule {
    Schedule::parse(text).unwrap_or_else(|| panic!("{text:?} is no focus with a seed"))
}

/// Schedules that once failed, with the description of their file.
fn corpus() -> Vec<(String, Schedule)> {
    let corpus = Path::new(env!("CARGO_MANIFEST_DIR")).join("../corpus");
    let entries = corpus.read_dir().expect("the corpus");
    let mut files: Vec<_> = entries.map(|entry| entry.expect("an entry").path()).collect();
    files.sort();
    let mut seeds = Vec::new();
    for file in files {
        let text = std::fs::read_to_string(&file).expect("a text file");
        let (description, rest) = text.split_once('\n').expect("a description in the first line");
        let description = format!("{}: {description}", file.display());
        for line in rest.lines().filter(|line| !line.is_empty()) {
            seeds.push((description.clone(), schedule(line)));
        }
    }
    seeds
}

#[test]
fn corpus_seeds_still_pass() {
    let corpus = corpus();
    assert!(!corpus.is_empty());
    for (description, schedule) in corpus {
        assert_eq!(run(schedule).failure, None, "{schedule} of {description}");
    }
}

/// The trace is the same in this process and in another one.
#[test]
fn same_seed_gives_same_trace() {
    let seeds = 40;
    let arguments = ["--seed", "0", "--schedules", "40", "--trace", "--failures", "1000"];
    let other = Command::new(env!("CARGO_BIN_EXE_sim")).args(arguments).output().unwrap();
    let other = String::from_utf8(other.stdout).unwrap();
    for seed in 0..seeds {
        let schedule = Schedule::new(seed, None);
        let first = run(schedule);
        let second = run(schedule);
        assert_eq!((first.hash, first.events), (second.hash, second.events), "seed {seed}");
        let hash = format!("hash {:016x}", first.hash);
        let line = other.lines().find(|line| line.starts_with(&format!("{schedule}: ")));
        assert!(line.is_some_and(|line| line.ends_with(&hash)), "seed {seed}: {hash}, {line:?}");
    }
}

#[test]
fn different_seeds_give_different_traces() {
    let hashes: std::collections::BTreeSet<u64> =
        (0..100).map(|seed| run(Schedule::new(seed, None)).hash).collect();
    assert_eq!(hashes.len(), 100);
}

const LOSSY: Conditions = Conditions {
    nodes: 5,
    profile: Profile::FAST,
    loss_ppm: 50_000,
    delay_ms_max: 100,
    pause_every_ms: 20_000,
    pause_ms: 500,
    hours: 0,
};

/// Processes are paused for half a second, and packets are lost.
#[test]
fn detector_tolerates_pauses_and_loss() {
    let node_hours = setting("ZEPTO_SIM_NODE_HOURS", 1_000);
    let conditions = Conditions { hours: node_hours / 5, ..LOSSY };
    let report = detection::run_healthy(1, conditions);
    let confirmed = report.false_deaths;
    let hours = report.node_hours;
    let timed_out: u64 = report.false_timeouts.iter().sum();
    println!("{timed_out} false timeouts in {hours} node-hours, {confirmed} of them confirmed");
    assert!(confirmed <= hours / 10_000, "{confirmed} false deaths in {hours} node-hours");
}

#[test]
fn detector_finds_crash_in_time() {
    for (profile, within_ms) in [(Profile::FAST, 2_500), (Profile::DEFAULT, 12_000)] {
        let conditions = Conditions { profile, pause_every_ms: 0, ..LOSSY };
        let mut report = detection::detection_times(7, conditions, 500);
        report.detected_ms.sort_unstable();
        assert_eq!(report.detected_ms.len(), 500 * 4, "one timeout at each observer");
        let p99 = report.detected_ms[report.detected_ms.len() * 99 / 100];
        println!("{profile:?}: 99 % of crashes are detected within {p99} ms");
        assert!(p99 <= within_ms, "{p99} ms");
        assert_eq!(report.false_deaths, 0);
    }
}

#[test]
fn detector_ignores_own_pause() {
    for seed in 0..2_000 {
        for profile in [Profile::FAST, Profile::DEFAULT] {
            detection::paused_observer(seed, profile).unwrap_or_else(|failure| {
                panic!("seed {seed}: {failure}");
            });
        }
    }
}

/// A simulator that misses a planted defect would also miss a real one.
///
/// `sim/defects.txt` has the schedule that caught each defect last time. If that passes now, the
/// test searches for another one, and prints the new line.
#[cfg(feature = "defects")]
#[test]
fn every_planted_defect_is_caught() {
    use zepto_core::defect::{Defect, plant};
    // Planted defects make assertions fail. Their output would hide the result of this test.
    std::panic::set_hook(Box::new(|_| {}));
    let budget = setting("ZEPTO_SIM_BUDGET", 10_000);
    let corpus = corpus();
    let mut missed = Vec::new();
    for &defect in Defect::ALL {
        let mut lines = include_str!("../defects.txt").lines();
        let known = lines.find_map(|line| line.strip_prefix(&format!("{defect:?} ")));
        let known = known.map(schedule);
        let alike = known
            .into_iter()
            .flat_map(|known| (0..budget).map(move |seed| Schedule { seed, ..known }));
        let failed_once = corpus.iter().map(|(_, schedule)| *schedule);
        let any = (0..budget).map(|seed| Schedule::new(seed, None));
        let any = any.flat_map(|with| [with, Schedule { has_journal: false, ..with }]);
        let mut schedules = known.into_iter().chain(alike).chain(failed_once).chain(any);
        plant(Some(defect));
        let found = schedules.find_map(|schedule| {
            let paused = || detection::paused_observer(schedule.seed, Profile::FAST).err();
            Some((schedule, run(schedule).failure.or_else(paused)?))
        });
        plant(None);
        let Some((schedule, failure)) = found else {
            missed.push(defect);
            continue;
        };
        println!("{defect:?}: {failure}");
        if known != Some(schedule) {
            println!("new line for tests/sim/defects.txt: {defect:?} {schedule}");
        }
    }
    drop(std::panic::take_hook());
    assert!(missed.is_empty(), "not caught within {budget} schedules: {missed:?}");
}

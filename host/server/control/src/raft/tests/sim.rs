//! Simulated clusters: consensus tolerates a bad network, and needs a failure for an election.

use super::world::{Faults, World, simulate};
use crate::raft::Compaction;
use crate::testing::{LONG, bootstrap, intern, on_a_thread};
use crate::{ControlLog, Outcome};
use core::sync::atomic::{AtomicBool, Ordering};
use core::time::Duration;
use std::sync::Arc;
use tokio::time::{sleep, timeout};
use zepto_core::version::Version;

const STORM: Faults = Faults { lost: 30, duplicated: 30, delay_ms: 20 };
const SMALL: Compaction = Compaction { every: 60, keep: 5, from: Version::FIRST };

fn ms(ms: u64) -> Duration {
    Duration::from_millis(ms)
}

/// Proposes a name through any running voter, and notes whether it was acknowledged.
async fn propose(world: &World, number: u64) {
    let alive = world.alive();
    let Some(voter) = alive.get(world.net.below(alive.len() as u64) as usize) else { return };
    let raft = world.raft(*voter);
    let history = Arc::clone(&world.history);
    let net = world.net.clone();
    let deadline = ms(200 + net.below(800));
    drop(tokio::spawn(async move {
        let name = format!("s{number}");
        if let Outcome::Committed { index } = raft.propose(intern(&name), deadline).await {
            let state = raft.state();
            if state.index() < index || state.symbol_id(&name).is_none() {
                let text = format!("{name} is committed as entry {index}, but missing");
                history.lock().unwrap().violations.push(text);
            }
            history.lock().unwrap().acknowledged.insert(name);
        }
    }));
}

fn leads(world: &World) -> Option<usize> {
    world.alive().into_iter().find(|voter| world.raft(*voter).is_leader())
}

/// Causes a random failure, or repairs failures.
async fn disturb(world: &mut World, voters: usize) {
    let victim = world.net.below(voters as u64) as usize;
    let others = (0..voters).filter(|other| *other != victim);
    match world.net.below(12) {
        0 => world.net.cut(others.flat_map(|other| [(victim, other), (other, victim)])),
        1 => world.net.cut(others.map(|other| (victim, other))),
        2 => world.net.cut([(victim, (victim + 1) % voters)]),
        3 | 4 => {
            if let Some(leader) = leads(world) {
                let others = (0..voters).filter(|other| *other != leader);
                world.net.cut(others.flat_map(|other| [(leader, other), (other, leader)]));
            }
        }
        5 => world.crash(victim).await,
        6 => {
            if let Some(leader) = leads(world) {
                world.crash(leader).await;
            }
        }
        7 | 8 => {
            for voter in world.dead() {
                world.start(voter).await;
            }
        }
        _ => world.net.heal(),
    }
}

async fn storm(seed: u64) -> (World, String) {
    let voters = if seed.is_multiple_of(4) { 5 } else { 3 };
    let mut world = World::of(voters, seed, SMALL).await;
    let first = world.raft(0);
    assert!(matches!(first.propose(bootstrap(), LONG).await, Outcome::Committed { .. }));
    world.net.set_faults(STORM);
    let mut number = 0;
    for _ in 0..24 {
        disturb(&mut world, voters).await;
        for _ in 0..10 {
            for _ in 0..world.net.below(3) {
                number += 1;
                propose(&world, number).await;
            }
            sleep(ms(5 + world.net.below(60))).await;
            world.check();
        }
    }
    world.net.set_faults(Faults::default());
    world.net.heal();
    for voter in world.dead() {
        world.start(voter).await;
    }
    let (_, leader) = timeout(LONG, world.leader()).await.expect("no leader after the storm");
    sleep(ms(1500)).await;
    let index = leader.read_barrier(LONG).await.unwrap();
    for voter in 0..voters {
        let state = Arc::clone(world.raft(voter).state());
        state.wait_for(index, LONG).await.unwrap();
        for name in &world.history.lock().unwrap().acknowledged {
            assert!(state.symbol_id(name).is_some(), "{name} was acknowledged and is lost");
        }
    }
    world.check();
    let trace = world.trace();
    (world, trace)
}

/// Runs the storm of a seed. Returns the number of acknowledged names, and of terms with a leader.
fn run_storm(seed: u64) -> (u64, u64) {
    let run = std::panic::catch_unwind(|| {
        simulate(seed, async {
            let (world, _) = storm(seed).await;
            let acknowledged = world.history.lock().unwrap().acknowledged.len();
            (acknowledged as u64, world.terms() as u64)
        })
    });
    run.unwrap_or_else(|_| panic!("seed {seed}"))
}

/// Runs a hundred seeds, or `ZEPTO_SEEDS`. Indexes never go back.
#[test]
fn storms_lose_no_acknowledged_entry() {
    let seeds = std::env::var("ZEPTO_SEEDS").ok().and_then(|seeds| seeds.parse().ok());
    let seeds: u64 = seeds.unwrap_or(100);
    let threads = std::thread::available_parallelism().map_or(1, |cores| cores.get() as u64);
    let workers: Vec<_> = (0..threads)
        .map(|first| {
            let seeds = (first..seeds).step_by(threads as usize);
            on_a_thread(move || {
                seeds.map(run_storm).fold((0, 0), |sum, one| (sum.0 + one.0, sum.1 + one.1))
            })
        })
        .collect();
    let mut acknowledged = 0;
    let mut terms = 0;
    for worker in workers {
        let (names, leaders) = worker.join().unwrap();
        acknowledged += names;
        terms += leaders;
    }
    // The storms must let proposals through, and depose leaders.
    println!("{seeds} seeds: {acknowledged} acknowledged, {terms} terms with a leader");
    assert!(acknowledged > 20 * seeds && terms > 2 * seeds, "{acknowledged} {terms}");
}

#[test]
fn seed_determines_whole_run() {
    for seed in [3, 4] {
        let run = || simulate(seed, async { storm(seed).await.1 });
        assert_eq!(run(), run(), "seed {seed}");
    }
}

/// Proposes through every voter until the returned flag is cleared.
fn load(world: &World) -> Arc<AtomicBool> {
    let running = Arc::new(AtomicBool::new(true));
    for voter in world.alive() {
        let raft = world.raft(voter);
        let running = Arc::clone(&running);
        drop(tokio::spawn(async move {
            for i in 0.. {
                if !running.load(Ordering::Relaxed) {
                    break;
                }
                let outcome = raft.propose(intern(&format!("l{voter}-{i}")), LONG).await;
                assert!(matches!(outcome, Outcome::Committed { .. }), "{outcome:?}");
            }
        }));
    }
    running
}

/// The term grows neither in a quiet hour nor under load.
#[test]
fn term_is_stable_without_faults() {
    simulate(1, async {
        let mut world = World::of(3, 1, Compaction::default()).await;
        let first = world.raft(0);
        assert!(matches!(first.propose(bootstrap(), LONG).await, Outcome::Committed { .. }));
        world.net.set_faults(Faults { delay_ms: 5, ..Faults::default() });
        let term = world.term();
        for _ in 0..360 {
            sleep(Duration::from_secs(10)).await;
            world.check();
        }
        assert_eq!(world.term(), term, "while nothing happened");
        let running = load(&world);
        for _ in 0..600 {
            sleep(ms(100)).await;
            world.check();
        }
        running.store(false, Ordering::Relaxed);
        assert_eq!(world.term(), term, "under load");
        let (_, leader) = world.leader().await;
        assert!(leader.state().index() > 5_000, "only {} entries", leader.state().index());
    });
}

/// Lost messages are counted as failed calls.
#[test]
fn term_is_stable_after_packet_loss() {
    simulate(811, async {
        let mut world = World::of(3, 811, Compaction::default()).await;
        let before: u64 = world.alive().iter().map(|v| world.raft(*v).status().calls_failed).sum();
        world.net.set_faults(Faults { lost: 50, delay_ms: 2, ..Faults::default() });
        let term = world.term();
        let mut lossy_terms = 0;
        for _ in 0..120 {
            sleep(ms(500)).await;
            world.check();
            lossy_terms = world.term() - term;
        }
        let failed: u64 = world.alive().iter().map(|v| world.raft(*v).status().calls_failed).sum();
        assert!(failed - before > 1000, "only {} failures are counted", failed - before);
        world.net.set_faults(Faults { delay_ms: 2, ..Faults::default() });
        world.leader().await;
        sleep(ms(2000)).await;
        let term = world.term();
        for _ in 0..600 {
            sleep(Duration::from_secs(1)).await;
            world.check();
        }
        println!("{lossy_terms} terms in a lossy minute, {failed} failures");
        assert_eq!(world.term(), term, "the term grows on a healed network");
    });
}

#[test]
fn reconnected_voter_starts_no_election() {
    simulate(7, async {
        let mut world = World::of(3, 7, Compaction::default()).await;
        let (leader, _) = world.leader().await;
        let term = world.term();
        let cut = (leader + 1) % 3;
        for direction in 0..3 {
            let others = (0..3).filter(|other| *other != cut);
            world.net.cut(others.flat_map(|other| match direction {
                0 => vec![(cut, other), (other, cut)],
                1 => vec![(cut, other)],
                _ => vec![(other, cut)],
            }));
            for _ in 0..600 {
                sleep(ms(1000)).await;
                world.check();
            }
            world.net.heal();
            sleep(Duration::from_secs(10)).await;
            assert_eq!(world.term(), term, "it came back with a later term ({direction})");
            assert_eq!(world.leader().await.0, leader);
        }
    });
}

//! The voters follow the live members.

use super::fleet::committed;
use super::world::{Faults, World, simulate};
use crate::raft::{Compaction, Demoted};
use crate::testing::{LONG, activate, bootstrap, intern, join};
use crate::{Command, ControlLog};
use core::time::Duration;
use futures_util::FutureExt;
use std::collections::BTreeSet;
use std::sync::Arc;
use tokio::time::{sleep, timeout};
use zepto_core::{Incarnation, NodeId};

/// Adds a member, and starts the task that its node runs beside the log.
async fn add_member(world: &World, voter: usize, incarnation: u64) {
    let raft = world.raft(voter);
    let (_, leader) = world.leader().await;
    committed(leader.propose(join(&format!("n{voter}"), incarnation), LONG).await);
    committed(leader.propose(activate(voter as u32 + 1, incarnation), LONG).await);
    drop(tokio::spawn(async move { raft.tend_voters().await }));
}

/// Waits until this number of members vote, and all of them are alive.
async fn wait_for_voters(world: &World, wanted: usize) {
    let alive: BTreeSet<u64> = world.alive().iter().map(|voter| world.raft(*voter).id()).collect();
    let settled = async {
        loop {
            let voters = world.leader().await.1.status().voters;
            if voters.len() == wanted && voters.iter().all(|voter| alive.contains(voter)) {
                return;
            }
            sleep(Duration::from_millis(50)).await;
        }
    };
    timeout(LONG, settled).await.unwrap_or_else(|_| panic!("{wanted} of {alive:?} do not vote"));
    // The leader shows a change before the others have it.
    sleep(Duration::from_millis(200)).await;
}

/// Members that come back vote again.
#[test]
fn dead_voters_are_replaced() {
    for seed in 0..20 {
        simulate(seed, async {
            let mut world = World::of(5, seed, Compaction::default()).await;
            committed(world.leader().await.1.propose(bootstrap(), LONG).await);
            for voter in 0..5 {
                add_member(&world, voter, 1).await;
            }
            world.net.set_faults(Faults { delay_ms: 5, ..Faults::default() });
            // Three of five are lost: a majority, if they still voted.
            for wanted in [3, 3, 3] {
                let alive = world.alive();
                let lost = alive[world.net.below(alive.len() as u64) as usize];
                world.crash(lost).await;
                let (_, leader) = world.leader().await;
                let node = NodeId(lost as u32 + 1);
                committed(
                    leader
                        .propose(Command::DeclareDead { node, incarnation: Incarnation(1) }, LONG)
                        .await,
                );
                if world.alive().len() >= wanted {
                    wait_for_voters(&world, wanted).await;
                }
                world.check();
            }
            committed(world.leader().await.1.propose(intern("two-are-left"), LONG).await);
            for voter in world.dead() {
                world.start(voter).await;
                add_member(&world, voter, 2).await;
            }
            wait_for_voters(&world, 5).await;
            for voter in world.alive() {
                let state = Arc::clone(world.raft(voter).state());
                let index = world.leader().await.1.read_barrier(LONG).await.unwrap();
                state.wait_for(index, LONG).await.unwrap();
                assert!(state.symbol_id("two-are-left").is_some(), "seed {seed}");
            }
            world.check();
        });
    }
}

/// Leaves a change from the first voter alone to the first three behind its first step, as a node
/// that joins between the steps does, or the death of the leader.
async fn interrupt_change(world: &World) {
    let first = world.raft(0);
    committed(first.set_voters(ids(world, 1), Demoted::Learner, LONG).await);
    assert!(first.core.change_membership(ids(world, 3), true).now_or_never().is_none());
    sleep(Duration::from_millis(200)).await;
    assert_eq!(first.metrics().membership_config.membership().get_joint_config().len(), 2);
}

fn ids(world: &World, voters: usize) -> BTreeSet<u64> {
    (0..voters).map(|voter| world.raft(voter).id()).collect()
}

#[test]
fn voters_change_again_after_an_interrupted_change() {
    simulate(1, async {
        let mut world = World::of(5, 1, Compaction::default()).await;
        interrupt_change(&world).await;
        let first = world.raft(0);
        committed(first.set_voters(ids(&world, 5), Demoted::Learner, LONG).await);
        committed(first.propose(bootstrap(), LONG).await);
        world.check();
    });
}

#[test]
fn interrupted_change_is_completed_so_that_any_voter_may_die() {
    simulate(1, async {
        let mut world = World::of(3, 1, Compaction::default()).await;
        committed(world.raft(0).propose(bootstrap(), LONG).await);
        interrupt_change(&world).await;
        for voter in 0..3 {
            add_member(&world, voter, 1).await;
        }
        sleep(Duration::from_secs(1)).await;
        world.crash(0).await;
        let (_, leader) = timeout(LONG, world.leader()).await.expect("a new leader");
        committed(leader.propose(intern("two-are-left"), LONG).await);
        world.check();
    });
}

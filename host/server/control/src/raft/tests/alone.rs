//! One peer decides alone after a majority of the voters is lost.

use super::fleet::committed;
use super::world::{World, simulate};
use crate::raft::Compaction;
use crate::testing::{LONG, bootstrap, intern};
use crate::{ControlLog, Outcome, Reason};
use core::time::Duration;
use std::collections::BTreeSet;
use std::sync::Arc;
use tokio::time::{sleep, timeout};

/// Time after which a lost leader is noticed.
const NOTICED: Duration = Duration::from_secs(2);

fn names<const N: usize>(voters: [usize; N]) -> BTreeSet<String> {
    voters.into_iter().map(|voter| format!("n{voter}")).collect()
}

#[track_caller]
fn refused(outcome: Outcome, text: &str) {
    match outcome {
        Outcome::Refused { why: Reason::Invalid(why), .. } => assert!(why.contains(text), "{why}"),
        other => panic!("{other:?} instead of {text:?}"),
    }
}

/// Voters with the same entries. Returns also the number of the leader.
async fn voters(count: usize, seed: u64) -> (World, usize) {
    let world = World::of(count, seed, Compaction::default()).await;
    let (leader, raft) = world.leader().await;
    committed(raft.propose(bootstrap(), LONG).await);
    let index = raft.read_barrier(LONG).await.unwrap();
    for voter in world.alive() {
        world.raft(voter).state().wait_for(index, LONG).await.unwrap();
    }
    (world, leader)
}

#[test]
fn survivor_decides_alone_until_others_return() {
    for seed in 0..10 {
        simulate(seed, async {
            let (mut world, leader) = voters(3, seed).await;
            let lost = [leader, (leader + 1) % 3];
            for voter in lost {
                world.crash(voter).await;
            }
            sleep(NOTICED).await;
            let survivor = world.raft((leader + 2) % 3);
            assert_eq!(survivor.status().leader, None, "a lost leader does not lead");
            committed(survivor.decide_alone(&names(lost), LONG).await);
            committed(survivor.propose(intern("alone"), LONG).await);
            assert_eq!(survivor.status().voters, [survivor.id()]);
            for voter in lost {
                world.start(voter).await;
                let state = Arc::clone(world.raft(voter).state());
                state.wait_for(survivor.state().index(), LONG).await.unwrap();
                assert!(state.symbol_id("alone").is_some(), "seed {seed}");
            }
            assert_eq!(world.leader().await.1.id(), survivor.id(), "it still decides");
            world.check();
        });
    }
}

/// `status` advises it as soon as the others are silent, which is before their leader is forgotten.
#[test]
fn survivor_decides_alone_right_after_the_loss() {
    for seed in 0..12 {
        simulate(seed, async {
            let (mut world, leader) = voters(3, seed).await;
            let survivor = (leader + seed as usize) % 3;
            let lost = [(survivor + 1) % 3, (survivor + 2) % 3];
            for voter in lost {
                world.crash(voter).await;
            }
            let survivor = world.raft(survivor);
            committed(survivor.decide_alone(&names(lost), LONG).await);
            committed(survivor.propose(intern("alone"), LONG).await);
            world.check();
        });
    }
}

#[test]
fn running_peers_prevent_lone_decisions() {
    simulate(1, async {
        let (mut world, leader) = voters(5, 1).await;
        let [next, last, x, y] = [1, 2, 3, 4].map(|step| (leader + step) % 5);
        refused(world.raft(next).decide_alone(&names([leader]), LONG).await, "leads the control");
        // One peer lacks an entry that the others know.
        let others = [leader, next, x, y];
        world.net.cut(others.map(|other| (other, last)));
        committed(world.raft(leader).propose(intern("later"), LONG).await);
        let later = world.raft(leader).state().index();
        world.raft(next).state().wait_for(later, LONG).await.unwrap();
        for voter in [leader, x, y] {
            world.crash(voter).await;
        }
        world.net.heal();
        sleep(NOTICED).await;
        let [behind, survivor] = [last, next].map(|voter| world.raft(voter));
        let lost = names([leader, x, y]);
        refused(behind.decide_alone(&lost, LONG).await, "knows later decisions");
        refused(survivor.decide_alone(&names([next]), LONG).await, "is not another node");
        refused(survivor.decide_alone(&names([leader, x]), LONG).await, "does not answer either");
        let all = names([leader, x, y, last]);
        refused(survivor.decide_alone(&all, LONG).await, "answers, so it is not lost");
        committed(survivor.decide_alone(&lost, LONG).await);
        committed(behind.propose(intern("together"), LONG).await);
        assert!(behind.state().symbol_id("later").is_some());
        world.check();
    });
}

/// Its entries were given up. They would differ from those of the other peers for ever.
#[test]
fn peer_with_lost_decisions_ends() {
    simulate(2, async {
        let (mut world, leader) = voters(3, 2).await;
        let [next, last] = [1, 2].map(|step| (leader + step) % 3);
        world.net.cut([(leader, last), (next, last), (last, leader), (last, next)]);
        // A peer notes a committed entry on its disk together with the next one.
        for name in ["given-up", "next", "last"] {
            committed(world.raft(leader).propose(intern(name), LONG).await);
            let later = world.raft(leader).state().index();
            world.raft(next).state().wait_for(later, LONG).await.unwrap();
        }
        world.crash(leader).await;
        world.crash(next).await;
        world.net.heal();
        sleep(NOTICED).await;
        let survivor = world.raft(last);
        committed(survivor.decide_alone(&names([leader, next]), LONG).await);
        committed(survivor.propose(intern("alone"), LONG).await);
        world.start(next).await;
        let why = timeout(LONG, world.raft(next).ended()).await.expect("its log contradicts");
        assert!(why.to_string().contains("start it again"), "{why}");
        assert!(survivor.is_leader());
    });
}

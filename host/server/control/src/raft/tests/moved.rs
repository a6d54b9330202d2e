//! All voters restart at new addresses, so the log's addresses are useless.

use super::world::{Faults, Net, World, simulate};
use crate::raft::{Compaction, Peer, Raft};
use crate::testing::{LONG, bootstrap, intern};
use crate::{ControlLog, Outcome, Reason};
use core::time::Duration;
use std::sync::Arc;
use tokio::time::{sleep, timeout};

/// What a starting node does until a leader admits it: it reports its address wherever another node
/// may be, and also tries the addresses that it gets.
async fn search_peers(raft: Arc<Raft>, net: Net, own: String, seeds: Vec<String>) {
    loop {
        let mut places = seeds.clone();
        places.extend(raft.places());
        let mut next = 0;
        while let Some(place) = places.get(next).cloned() {
            next += 1;
            sleep(Duration::from_millis(20)).await;
            let Some(there) = net.at(&place) else { continue };
            raft.met(&there.me.name, &place);
            if let Some(other) = there.hear(raft.id(), &own)
                && !places.contains(&other)
            {
                places.insert(next, other);
            }
        }
        sleep(Duration::from_millis(200)).await;
    }
}

/// Crashes all voters, the first one (the hub) some time before the others, and restarts them at
/// new addresses. With `has_seeds`, they search for each other, starting at the hub.
async fn restart_at_new_addresses(
    world: &mut World,
    voters: usize,
    missing: usize,
    has_seeds: bool,
) {
    world.crash(0).await;
    let (_, leader) = world.leader().await;
    assert!(matches!(leader.propose(intern("later"), LONG).await, Outcome::Committed { .. }));
    drop(leader);
    if voters > 3 {
        // The hub does not even know this voter.
        world.replace(voters - 1).await;
    }
    for voter in 1..voters {
        world.crash(voter).await;
    }
    world.move_all();
    let first = world.net.below(voters as u64) as usize;
    for voter in (0..voters).map(|i| (first + i) % voters).filter(|voter| *voter != missing) {
        world.start(voter).await;
        if !has_seeds {
            continue;
        }
        let seeds = if voter == 0 { vec![] } else { vec![world.address(0)] };
        let own = world.address(voter);
        drop(tokio::spawn(search_peers(world.raft(voter), world.net.clone(), own, seeds)));
        sleep(Duration::from_millis(world.net.below(3000))).await;
    }
}

/// The search starts at a voter whose log is behind.
#[test]
fn moved_voters_find_each_other() {
    for seed in 0..30 {
        simulate(seed, async {
            let voters = if seed % 2 == 0 { 5 } else { 3 };
            let mut world = World::of(voters, seed, Compaction::default()).await;
            let (_, leader) = world.leader().await;
            assert!(matches!(leader.propose(bootstrap(), LONG).await, Outcome::Committed { .. }));
            drop(leader);
            // All voters come back, or all but one.
            let missing = if seed % 3 == 0 { 1 } else { voters };
            restart_at_new_addresses(&mut world, voters, missing, true).await;
            let found = timeout(Duration::from_secs(20), world.leader()).await;
            let (_, leader) = found.unwrap_or_else(|_| panic!("seed {seed}: no leader"));
            for voter in world.alive() {
                let raft = world.raft(voter);
                raft.read_barrier(LONG).await.unwrap();
                assert!(raft.state().symbol_id("later").is_some(), "seed {seed}");
            }
            // The leader's corrections are valid from now on.
            for voter in world.alive() {
                super::fleet::committed(leader.admit(world.peer(voter), true, LONG).await);
            }
            let logged = leader.peers().into_iter().map(|(peer, _)| peer);
            let moved = logged.filter(|peer| world.net.at(&peer.address).is_some()).count();
            assert_eq!(moved, world.alive().len());
            world.check();
        });
    }
}

/// Shows that the test above depends on reported addresses.
#[test]
fn stale_addresses_elect_no_leader() {
    simulate(1, async {
        let mut world = World::of(3, 1, Compaction::default()).await;
        assert!(matches!(
            world.leader().await.1.propose(bootstrap(), LONG).await,
            Outcome::Committed { .. }
        ));
        restart_at_new_addresses(&mut world, 3, 3, false).await;
        timeout(LONG, world.leader()).await.unwrap_err();
    });
}

/// A node that starts asks for its new address as soon as there is a leader, and ends if that is
/// refused as invalid.
#[test]
fn leader_takes_a_new_address_right_after_its_election() {
    for seed in 0..10 {
        simulate(seed, async {
            let mut world = World::of(3, seed, Compaction::default()).await;
            let (old, _) = world.leader().await;
            world.net.set_faults(Faults { delay_ms: 10, ..Faults::default() });
            let moved = Peer { address: "elsewhere".into(), ..world.peer(old) };
            world.crash(old).await;
            let leader = loop {
                let mut alive = world.alive().into_iter().map(|voter| world.raft(voter));
                match alive.find(|raft| raft.is_leader()) {
                    Some(leader) => break leader,
                    None => sleep(Duration::from_millis(1)).await,
                }
            };
            let outcome = loop {
                match leader.admit(moved.clone(), false, LONG).await {
                    // No majority has answered the leader yet.
                    Outcome::Refused { why: Reason::NoLeader(_), .. } if leader.is_leader() => {
                        sleep(Duration::from_millis(1)).await
                    }
                    outcome => break outcome,
                }
            };
            super::fleet::committed(outcome);
        });
    }
}

//! A voter that can no longer write its log, or is about to end.

use super::world::{World, simulate};
use crate::raft::Compaction;
use crate::testing::{LONG, bootstrap, intern};
use crate::{BarrierError, ControlLog, Outcome, Reason};
use core::time::Duration;
use tokio::time::{sleep, timeout};

#[test]
fn full_disk_ends_only_that_voter() {
    for leads in [true, false] {
        simulate(3, async {
            let mut world = World::of(3, 3, Compaction::default()).await;
            let (leader, raft) = world.leader().await;
            assert!(matches!(raft.propose(bootstrap(), LONG).await, Outcome::Committed { .. }));
            let full = if leads { leader } else { (leader + 1) % 3 };
            let raft = world.raft(full);
            world.fill_disk(full);
            // A proposal in flight ends at once, and not at its deadline.
            let soon = Duration::from_secs(2);
            let outcome = timeout(soon, raft.propose(intern("x"), LONG)).await.unwrap();
            assert!(!leads || !matches!(outcome, Outcome::Committed { .. }), "{outcome:?}");
            let Reason::Failed(why) = timeout(soon, raft.ended()).await.unwrap() else {
                panic!("it ended for another reason");
            };
            assert!(why.contains("disk") && raft.disk_failure().as_ref() == Some(&why));
            assert_eq!(raft.read_barrier(LONG).await, Err(BarrierError::Failed(why)));
            let refused = timeout(soon, raft.propose(intern("y"), LONG)).await.unwrap();
            assert!(matches!(refused, Outcome::Refused { why: Reason::Failed(_), .. }));
            drop(raft);
            timeout(soon, world.stop(full)).await.unwrap().unwrap_err();
            let (_, leader) = timeout(LONG, world.leader()).await.unwrap();
            assert!(matches!(leader.propose(intern("z"), LONG).await, Outcome::Committed { .. }));
            world.check();
        });
    }
}

#[test]
fn retired_leader_does_not_lead_again_after_a_failed_hand_over() {
    let leads_again = |seed, retires| {
        simulate(seed, async move {
            let world = World::of(3, seed, Compaction::default()).await;
            let (leader, raft) = world.leader().await;
            // Nothing gets through for a moment, as on a busy machine.
            world.net.cut((0..3).flat_map(|from| (0..3).map(move |to| (from, to))));
            if retires {
                raft.retire();
            }
            raft.hand_over(world.raft((leader + 1) % 3).id()).await;
            sleep(Duration::from_secs(3)).await;
            world.net.heal();
            // Asking for the leader at once would renew the lease of the old one.
            sleep(Duration::from_secs(3)).await;
            timeout(LONG, world.leader()).await.unwrap().0 == leader
        })
    };
    assert!((0..16).any(|seed| leads_again(seed, false)), "the test provokes it");
    assert!(!(0..16).any(|seed| leads_again(seed, true)));
}

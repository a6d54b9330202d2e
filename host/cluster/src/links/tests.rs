//! Members that watch their links in a network whose links a test breaks.

use super::*;
use crate::topology::{Command, Topology};
use proptest::prelude::*;

const ONE: Incarnation = Incarnation(1);
/// The rounds of a failover with the default profile, and one more.
const FAILOVER: usize = 11;

struct Network {
    topology: Topology,
    watches: BTreeMap<NodeId, LinkWatch>,
    /// Whether requests from the first member to the second get lost.
    is_lost: Box<dyn Fn(u32, u32) -> bool>,
}

impl Network {
    /// Members 1 and so on, whose links have worked so far. Only member 1 has ticks.
    fn new(members: u32) -> Self {
        let mut topology = Topology::empty();
        let mut apply = |command| topology.apply(topology.placement.index + 1, 0, &command);
        apply(Command::Bootstrap { cluster: 1, bits: 1, copies: 1 });
        let mut watches = BTreeMap::new();
        for node in (1..=members).map(NodeId) {
            apply(Command::Join {
                name: node.to_string(),
                incarnation: ONE,
                address: format!("h:{node}"),
                shards: 1,
                weight: 100,
                zone: String::new(),
            });
            apply(Command::Activate { node, incarnation: ONE });
            watches.insert(node, LinkWatch::new(node, Profile::DEFAULT));
        }
        let mut network = Self { topology, watches, is_lost: Box::new(|_, _| false) };
        assert_eq!(network.replaced(1, 3), None);
        network
    }

    /// The first member that a leader replaces within some rounds.
    fn replaced(&mut self, leader: u32, rounds: usize) -> Option<u32> {
        let all = Vec::from_iter(self.watches.keys().copied());
        let quorum = Quorum { voters: all.len(), members: all.iter().copied().collect() };
        for &me in all.iter().cycle().take(rounds * all.len()) {
            let others = all.iter().filter(|node| **node != me);
            let heard = BTreeMap::from_iter(others.map(|node| (*node, ONE)));
            let probes = Vec::from_iter(heard.keys().map(|&to| match (self.is_lost)(me.0, to.0) {
                true => (to, Probe::Failed("lost".into())),
                false => (to, Probe::Answered(self.watches[&to].links())),
            }));
            let watch = self.watches.get_mut(&me).unwrap();
            watch.round(Round { heard, ..Round::default() });
            probes.into_iter().for_each(|(to, probe)| watch.probed(to, ONE, probe));
            let watch = &self.watches[&NodeId(leader)];
            if let Some(member) = watch.cut_off(&self.topology.placement, &quorum) {
                return Some(member.id.0);
            }
        }
        None
    }
}

proptest! {
    #[test]
    fn member_that_is_cut_off_is_replaced_within_a_failover(
        members in 3..7u32,
        victim in 0..99u32,
        leader in 0..99u32,
        ways in 1..4u8,
    ) {
        let [inward, outward] = [ways & 1 != 0, ways & 2 != 0];
        let victim = 2 + victim % (members - 1);
        let leader = 1 + leader % members;
        // A member that reaches nobody does not stay the leader.
        prop_assume!(!outward || leader != victim);
        let mut network = Network::new(members);
        network.is_lost =
            Box::new(move |from, to| inward && to == victim || outward && from == victim);
        prop_assert_eq!(network.replaced(leader, FAILOVER - 4), None);
        prop_assert_eq!(network.replaced(leader, 4), Some(victim));
    }

    #[test]
    fn short_outages_of_any_links_cost_no_member(
        members in 3..7u32,
        leader in 0..99u32,
        outages in prop::collection::vec((any::<u64>(), 1..FAILOVER - 4, 1..4usize), 1..20),
    ) {
        let mut network = Network::new(members);
        let leader = 1 + leader % members;
        for (lost, rounds, calm) in outages {
            network.is_lost = Box::new(move |from, to| lost >> (8 * from + to) & 1 == 1);
            prop_assert_eq!(network.replaced(leader, rounds), None);
            network.is_lost = Box::new(|_, _| false);
            prop_assert_eq!(network.replaced(leader, calm), None);
        }
    }

    #[test]
    fn nobody_is_replaced_while_all_are_cut_off_and_then_mended_in_turn(
        members in 2..7u32,
        leader in 0..99u32,
        pause in 0..6usize,
    ) {
        let mut network = Network::new(members);
        let leader = 1 + leader % members;
        for mended in 0..=members {
            network.is_lost = Box::new(move |from, to| from.max(to) > mended);
            let rounds = if mended == 0 || mended == members { 3 * FAILOVER } else { pause };
            prop_assert_eq!(network.replaced(leader, rounds), None);
        }
    }
}

#[test]
fn one_end_of_a_single_broken_link_is_replaced() {
    let mut network = Network::new(3);
    network.is_lost = Box::new(|from, to| (from, to) == (2, 3));
    assert_eq!(network.replaced(1, FAILOVER), Some(3));
}

#[test]
fn member_with_the_last_copy_stays() {
    let mut network = Network::new(3);
    network.is_lost = Box::new(|_, to| to == 1);
    assert_eq!(network.replaced(2, 3 * FAILOVER), None);
}

/// Member 1 has a lane to member 2, which answers requests. `lane` gives the lane's number and
/// settled slots in each round. Returns the rounds in which it is closed, and the links at the end.
fn watch_lane(held_up: Vec<WaitingLane>, lane: fn(u32) -> (u32, u64)) -> (usize, Links) {
    let peer = NodeId(2);
    let mut watch = LinkWatch::new(NodeId(1), Profile::DEFAULT);
    let mut closed = 0;
    for round in 0..=FAILOVER as u32 {
        let (number, settled) = lane(round);
        let sent =
            vec![SentLane { shard: 0, number, waits: WaitingLane { peer, shard: 0, settled } }];
        closed +=
            watch.round(Round { heard: [(peer, ONE)].into(), sent, ..Round::default() }).len();
        watch.probed(
            peer,
            ONE,
            Probe::Answered(Links { held_up: held_up.clone(), ..<_>::default() }),
        );
    }
    (closed, watch.links())
}

#[test]
fn lane_is_closed_only_if_its_slots_get_lost() {
    let working = Links { working: vec![NodeId(2)], ..Links::default() };
    assert_eq!(watch_lane(vec![], |round| (1, round.into())), (0, working.clone()));
    let held_up = vec![WaitingLane { peer: NodeId(1), shard: 0, settled: 7 }];
    assert_eq!(watch_lane(held_up, |_| (1, 7)), (0, working.clone()));
    let second_works = |round: u32| if round <= REOPEN_ROUNDS { (1, 7) } else { (2, round.into()) };
    assert_eq!(watch_lane(vec![], second_works), (1, working));
}

#[test]
fn link_is_broken_if_each_new_lane_stands_still() {
    let (closed, links) = watch_lane(vec![], |round| (round.saturating_sub(1) / 2, 7));
    assert!(closed > 2 && links.broken.len() == 1, "{closed} {links:?}");
}

/// A proxy forgets all connections. A lane is closed only once requests get through again.
#[test]
fn new_lane_has_its_chance_however_late_it_is_opened() {
    let peer = NodeId(2);
    for silent_rounds in 0..BROKEN_ROUNDS_MIN - 1 {
        let mut watch = LinkWatch::new(NodeId(1), Profile::FAST);
        let round = |watch: &mut LinkWatch, number| {
            let waits = WaitingLane { peer, shard: 0, settled: 0 };
            let sent = vec![SentLane { shard: 0, number, waits }];
            watch.round(Round { heard: [(peer, ONE)].into(), sent, ..Round::default() })
        };
        for _ in 0..silent_rounds {
            assert_eq!(round(&mut watch, 1), []);
        }
        while round(&mut watch, 1).is_empty() {
            watch.probed(peer, ONE, Probe::Answered(Links::default()));
        }
        for _ in 0..2 {
            watch.probed(peer, ONE, Probe::Answered(Links::default()));
            round(&mut watch, 2);
            assert_eq!(watch.links().broken, [], "after {silent_rounds} silent rounds");
        }
    }
}

//! Invalid datagrams and invented nodes do little or no harm to the cluster.

use super::*;
use crate::swim::Received;
use crate::wire::Head;
use foca::{Header, Message};

#[test]
fn invalid_datagrams_are_dropped() {
    let mut world = World::five_nodes(1);
    world.run_until(10, World::is_complete);
    let before = world.seen();
    let mut others = World::five_nodes(2);
    others.run(1);
    let now = world.now;
    let mut random = Xoshiro256PlusPlus::seed_from_u64(7);
    let swim = world.nodes.get_mut(&at(1)).unwrap();
    let (head, green) = (Head::of("blue"), Head::of("green"));
    for length in (0..1400).chain(0..1400) {
        let mut bytes = vec![0; length];
        random.fill_bytes(&mut bytes);
        assert_eq!(swim.receive(&bytes, now), Received::Dropped);
        assert_eq!(swim.receive(&head.seal(&bytes), now), Received::Dropped);
    }
    for (_, bytes) in others.in_flight.values() {
        let body = head.open(bytes).unwrap();
        assert_eq!(swim.receive(&green.seal(body), now), Received::Dropped);
        for length in 0..body.len() {
            let cut = swim.receive(&head.seal(&body[..length]), now);
            // A message without its updates may be valid.
            assert!(cut == Received::Dropped || length > 20, "{length} of {}", body.len());
        }
    }
    assert!(swim.take_datagrams().len() <= others.in_flight.len());
    assert_eq!(world.seen(), before);
    assert!(world.is_complete());
}

#[test]
fn changed_bytes_never_panic() {
    let mut world = World::five_nodes(3);
    let mut random = Xoshiro256PlusPlus::seed_from_u64(7);
    for _ in 0..4000 {
        let until = world.now + SECOND;
        world.step(until);
        let some: Vec<_> = world.in_flight.values().take(3).cloned().collect();
        for (to, mut bytes) in some {
            let at = random.next_u64() as usize % bytes.len();
            bytes[at] = random.next_u64() as u8;
            let now = world.now;
            if let Some(swim) = world.nodes.get_mut(&to) {
                swim.receive(&bytes, now);
            }
        }
    }
    assert!(world.nodes.values().all(|swim| swim.others().count() <= OTHERS_MAX));
}

#[test]
fn duplicate_ids_cause_little_traffic() {
    let mut world = World::five_nodes(1);
    world.run_until(10, World::is_complete);
    // The same node again, at another address.
    let mut twin = settings(9, 1, &[1]);
    twin.me.id = "n2".into();
    world.start_node(&twin, (Vec::new(), KnownAddresses::default()));
    let sent = world.sent;
    world.run(60);
    let each = (world.sent - sent) / 60 / 6;
    println!("{each} datagrams a second from each");
    assert!(each <= 30);
    let others = |node| world.nodes.get(&at(node)).unwrap().others().count();
    assert_eq!(others(1), 4, "one of the two is known");
}

#[test]
fn dead_nodes_make_room() {
    let mut world = World::new(1);
    world.start(1, 1, &[]);
    // More nodes than fit, but not at the same time: pods whose names never repeat.
    for round in 0..8 {
        for node in 2..=60 {
            let mut pod = settings(node, 1, &[1]);
            pod.me.id = format!("pod-{round}-{node}").as_str().into();
            world.start_node(&pod, (Vec::new(), KnownAddresses::default()));
        }
        world.run_until(30, World::is_complete);
        for node in 2..=60 {
            world.kill(node);
        }
        world.run_until(300, World::is_complete);
    }
    const { assert!(OTHERS_MAX < 8 * 59) };
    assert_eq!(world.errors(), 0);
}

#[test]
fn invented_nodes_are_limited() {
    let mut world = World::five_nodes(1);
    world.run_until(10, World::is_complete);
    let head = Head::of("blue");
    for number in 0..2000u32 {
        let id = format!("invented-{number}");
        let gossip = SocketAddr::from(([10, 1, (number >> 8) as u8, number as u8], 7946));
        let src = Peer { id: id.as_str().into(), port: 1, ..Peer::at(gossip) };
        let message = Message::Announce;
        let header = Header { src, src_incarnation: 0, dst: Peer::at(at(1)), message };
        let datagram = head.seal(&postcard1::to_allocvec(&header).unwrap());
        let now = world.now;
        world.nodes.get_mut(&at(1)).unwrap().receive(&datagram, now);
    }
    let first = world.nodes.get_mut(&at(1)).unwrap();
    assert_eq!(first.others().count(), OTHERS_MAX);
    first.take_datagrams();
    world.run(600);
    let real = |swim: &Swim| swim.others().filter(|peer| peer.port == 9000).count();
    assert!(world.nodes.values().all(|swim| swim.others().count() <= OTHERS_MAX));
    assert!(world.nodes.values().all(|swim| real(swim) == 4), "{:?}", world.seen());
}

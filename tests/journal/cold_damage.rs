//! Damage to ticks that are only on the disk.

use crate::history::{P, START, evicting, reader, trades};
use crate::node::{Node, files, flip};
use std::sync::Arc;
use zepto_core::Tick;
use zepto_journal::{Disk, Pace, Patch};
use zepto_sim::journals::disk::SimDisk;
use zepto_sim::oracle::stored;
use zepto_store::ReadError;
use zepto_store::query::TimeRange;

/// A node with 50 cold ticks, whose index has several pages, and these ticks.
fn running() -> (SimDisk, Node, Vec<Tick>) {
    let (disk, mut node) = Node::first(evicting());
    let mut ticks = trades(0..50);
    node.append(P, &ticks);
    node.checkpoint();
    (1..).zip(&mut ticks).for_each(|(sequence, tick)| tick.sequence = sequence);
    (disk, node, ticks)
}

fn read(node: &mut Node, from_ns: u64) -> Result<Vec<Tick>, ReadError> {
    let symbol = trades(0..1)[0].symbol;
    let range = TimeRange { from_ns, ..TimeRange::ALL };
    Ok(reader(node).range(0, symbol, range, None, 100)?.ticks)
}

#[test]
fn flipped_bit_fails_the_reads_of_one_chunk_until_it_is_patched() {
    let (name, bytes) = files(&running().0, ".ticks").pop_first().unwrap();
    let mut holes = 0;
    for place in 0..bytes.len() {
        let (disk, mut node, right) = running();
        flip(&disk, &name, place);
        // A reader, a scrub, or a start with other shards meets it first.
        match place % 3 {
            0 => assert!(read(&mut node, 0).ok().is_none_or(|ticks| ticks == right)),
            1 => node.journal.scrub(Pace::Fast),
            _ => {}
        }
        (0..2).for_each(|_| node.work());
        let mut node = Node::start_with(
            Arc::new(disk.clone()),
            2,
            0,
            1 + u16::from(place % 3 == 2),
            evicting(),
        )
        .unwrap();
        if let Err(ReadError::Damaged(hole)) = read(&mut node, 0) {
            holes += 1;
            assert_eq!(node.journal.findings().cold_holes, [(P, hole)], "byte {place}");
            assert!(
                hole.ticks <= 8 && disk.open(&format!("damaged-{name}")).is_ok(),
                "byte {place}"
            );
            assert_eq!(stored(&node.shard_of(P).store, P).len() as u64, 50 - hole.ticks);
            assert_eq!(
                read(&mut node, hole.times.1 + 1).unwrap(),
                right[hole.sequences.1 as usize..]
            );
            // Two other copies have holes of their own, so only the digest closes this one.
            let lost = &right[hole.sequences.0 as usize - 1..hole.sequences.1 as usize];
            for ticks in [lost[1..].to_vec(), lost[..lost.len() - 1].to_vec()] {
                assert!(read(&mut node, 0).is_err());
                let patch = Patch { hole, sequences: hole.range(), ticks, is_whole: false };
                node.shard_of(P).parts.recorder.patch(P, patch);
                node.work();
            }
        }
        assert_eq!(read(&mut node, 0), Ok(right), "byte {place}");
        assert_eq!(reader(&mut node).counters().rows, 50);
    }
    assert!(holes > 100 && holes < bytes.len() / 2, "damage to the index costs nothing");
}

#[test]
fn second_flipped_bit_costs_one_more_chunk_at_most() {
    let (name, bytes) = files(&running().0, ".ticks").pop_first().unwrap();
    for place in 17..bytes.len() {
        let (disk, mut node, _) = running();
        [16, place].into_iter().for_each(|place| flip(&disk, &name, place));
        assert!(read(&mut node, 0).is_err());
        node.work();
        let lost: u64 = node.journal.findings().cold_holes.iter().map(|it| it.1.ticks).sum();
        assert!(
            lost <= 16 && stored(&node.shard_of(P).store, P).len() as u64 == 50 - lost,
            "byte {place}"
        );
    }
}

#[test]
fn start_notices_a_missing_file() {
    let (disk, ..) = running();
    files(&disk, ".ticks").keys().for_each(|name| disk.remove(name).unwrap());
    let mut node = Node::start_with(Arc::new(disk), 2, 0, 1, evicting()).unwrap();
    node.work();
    assert_eq!(node.journal.findings().cold_holes[0].1.times, (START, START + 49));
}

#[test]
fn error_of_a_read_changes_no_file() {
    let (disk, mut node, right) = running();
    let before = files(&disk, ".ticks");
    disk.fail_reads(1, 3);
    assert!(matches!(read(&mut node, 0), Err(ReadError::Unreadable(_))));
    node.checkpoint();
    assert_eq!((read(&mut node, 0), files(&disk, ".ticks")), (Ok(right), before));
}

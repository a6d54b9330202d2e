//! A checkpoint of a history writes only what has changed in its catalog.

use crate::expiry::delete;
use crate::history::{P, evicting, trades};
use crate::node::{Change, Node, Options, files, flip, partitions};
use std::sync::Arc;
use zepto_journal::{Disk, Grain, Pace};
use zepto_sim::journals::disk::SimDisk;
use zepto_sim::rng::Rng;
use zepto_store::{Mask, RowFilter};

/// Each slice has 64 ticks.
fn small_slices() -> Options {
    Options { grain: Grain { chunk: 16, span: 64 }, ..evicting() }
}

/// A node whose catalog has a file of edits, and a deletion among the edits in the manifest.
pub fn running() -> (SimDisk, Node) {
    let (disk, mut node) = Node::first(small_slices());
    node.append(P, &trades(0..250));
    node.checkpoint();
    delete(&mut node, 70..=72);
    assert_eq!(files(&disk, ".catalog").len(), 1);
    (disk, node)
}

/// The mean bytes of manifest and catalog that a checkpoint of one slice writes, after so many.
fn bytes_of_checkpoint(slices: u64, options: Options) -> usize {
    const ROUNDS: u64 = 40;
    let (disk, mut node) = Node::first(options);
    node.append(P, &trades(0..slices * 64));
    node.checkpoint();
    let mut bytes = 0;
    for slice in slices..slices + ROUNDS {
        let before = files(&disk, ".catalog");
        node.append(P, &trades(slice * 64..(slice + 1) * 64));
        node.checkpoint();
        let new = files(&disk, ".catalog").into_iter().filter(|it| !before.contains_key(&it.0));
        bytes += new.chain(files(&disk, ".manifest")).map(|it| it.1.len()).sum::<usize>();
    }
    assert_eq!(Node::next(&disk, 2).holdings(), node.holdings());
    bytes / ROUNDS as usize
}

#[test]
fn checkpoint_of_a_long_history_writes_a_small_part_of_its_catalog() {
    let whole = bytes_of_checkpoint(1_000, Options { hot_bytes: None, ..small_slices() });
    let edits = bytes_of_checkpoint(1_000, small_slices());
    assert!(edits * 20 < whole, "{edits} bytes, and {whole} for a whole catalog");
}

#[test]
fn files_of_the_catalog_do_not_pile_up() {
    let (disk, mut node) = Node::first(small_slices());
    for day in 0..500 {
        node.append(P, &trades(day * 100..(day + 1) * 100));
        delete(&mut node, 0..=day.saturating_sub(20) * 100);
        assert!(files(&disk, ".catalog").len() < 30, "on day {day}");
    }
    assert_eq!(Node::next(&disk, 2).holdings(), node.holdings());
    node.change(P, Change::Close);
    node.checkpoint();
    assert!(files(&disk, ".catalog").is_empty());
}

/// Most of these checkpoints look only at the last slices of each copy.
#[test]
fn long_history_keeps_its_ticks_and_reclaims_its_files() {
    let seeds = std::env::var("ZEPTO_JOURNAL_SEEDS").map_or(1, |text| text.parse().unwrap());
    for seed in 0..3 * seeds {
        let mut rng = Rng::new(seed);
        let grain = Grain { chunk: 16, span: [32, 128, 512][seed as usize % 3] };
        let options = Options { grain, ..evicting() };
        let (disk, mut cold) = Node::first(options);
        let (_, mut hot) = Node::first(Options::default());
        let all = Vec::from_iter(partitions());
        for step in 2..400 {
            let id = *rng.pick(&all);
            let end = hot.shard_of(id).store.next_sequence(id).unwrap();
            let changes = match rng.below(200) {
                0..3 => vec![Change::Fill(end - rng.below(end.min(300))), Change::Filled(1)],
                3 => vec![Change::Close, Change::Open],
                4..10 => {
                    let rows = RowFilter::new(0..=u64::MAX, 0..rng.below(end) / 2);
                    let mask = Mask { whole_table: Some(0), ..Mask::of([], rows) };
                    [&mut cold, &mut hot].into_iter().for_each(|node| node.delete(id, &mask));
                    Vec::new()
                }
                _ => vec![Change::Ticks(1, rng.log_within(1, 150)), Change::Settle],
            };
            for change in changes {
                [&mut cold, &mut hot].into_iter().for_each(|node| node.change(id, change));
            }
            cold.checkpoint();
            if step % 50 == 49 {
                let right = hot.holdings();
                assert_eq!(cold.holdings(), right, "seed {seed}, step {step}");
                let copy = SimDisk::new(Rng::new(seed));
                copy.put_back(disk.backup());
                let mut next = Node::start_with(Arc::new(copy), 2, 0, 1, options).unwrap();
                assert_eq!(next.holdings(), right, "seed {seed}, step {step}");
            }
        }
        (0..20).for_each(|_| cold.checkpoint());
        let bytes = cold.journal.disk_use(|_| true);
        assert!(bytes.dead < bytes.live, "seed {seed}: {bytes:?}");
    }
}

#[test]
fn flipped_bit_in_the_catalog_costs_nothing_and_is_mended() {
    let (name, bytes) = files(&running().0, ".catalog").pop_first().unwrap();
    for place in 0..bytes.len() {
        let (disk, mut node) = running();
        let right = node.holdings();
        flip(&disk, &name, place);
        if place % 2 == 0 {
            node.journal.scrub(Pace::Fast);
        } else {
            node = Node::next(&disk, 2);
            assert!(node.journal.damage()[0].contains(&name));
        }
        (0..2).for_each(|_| node.work());
        let mut next = Node::next(&disk, 3);
        assert_eq!((next.holdings(), next.journal.damage()), (right, &[][..]), "byte {place}");
    }
}

#[test]
fn running_node_writes_a_removed_file_of_the_catalog_again() {
    let (disk, mut node) = running();
    let (name, _) = files(&disk, ".catalog").pop_first().unwrap();
    disk.remove(&name).unwrap();
    let mut lost = Vec::new();
    node.journal.check_files(&mut lost).unwrap();
    assert_eq!(lost, [name]);
    node.work();
    assert!(!node.journal.is_rewriting());
    assert_eq!(Node::next(&disk, 2).holdings(), node.holdings());
}

#[test]
fn start_without_a_file_of_the_catalog_says_so_and_keeps_all_files_with_ticks() {
    let (disk, _) = running();
    let (name, _) = files(&disk, ".catalog").pop_first().unwrap();
    let ticks = Vec::from_iter(files(&disk, ".ticks").into_values());
    disk.remove(&name).unwrap();
    let next = Node::next(&disk, 2);
    assert!(next.journal.damage()[0].contains(&name), "{:?}", next.journal.damage());
    assert_eq!(Vec::from_iter(files(&disk, ".ticks").into_values()), ticks);
}

#[test]
fn damage_to_the_log_brings_no_deleted_tick_back() {
    let (disk, mut node) = running();
    let right = node.holdings();
    node.append(P, &trades(250..260));
    node.shard_of(P).write();
    flip(&disk, &files(&disk, ".blocks").pop_last().unwrap().0, 20);
    for incarnation in [2, 3] {
        let started = Node::start_with(Arc::new(disk.clone()), incarnation, 0, 1, small_slices());
        assert_eq!(started.unwrap().holding(P).ticks, right[0].ticks);
    }
}

#[test]
fn checkpoint_lists_no_folder() {
    let (disk, mut node) = running();
    let before = disk.listed();
    node.append(P, &trades(250..400));
    delete(&mut node, 0..=200);
    assert_eq!(disk.listed(), before);
}

//! Copies with damaged checkpoints repair each other at their start.

use crate::journal::{
    SHORT_LOG, assert_summary, crash, in_memory, journaled, kill_all, wait_checkpoint,
};
use zepto_tests::harness::{LONG, Site, data};

const ROWS: u64 = 20_000;

/// Two nodes that were killed. Each has a wrong bit in other ticks of one symbol.
fn with_two_flips(mut site: Site) -> Site {
    let file = site.path().join("one.csv");
    data::write_made(&file, rows());
    site.feed(&file).wait(LONG).code(0);
    site.all().for_each(|node| wait_checkpoint(&mut site, node));
    kill_all(&mut site);
    for (node, chunk) in site.nodes.iter().zip(0..) {
        // The first checkpoint begins with the same chunks on both nodes.
        let file = node
            .disk()
            .files(".ticks")
            .into_iter()
            .map(|(_, file)| file)
            .min()
            .expect("a checkpoint");
        let bytes = std::fs::read(&file).expect("a file");
        let first_bytes = 8 + u64::from(u16::from_le_bytes([bytes[16], bytes[17]]));
        node.disk().flip_bit(&file, |_| 30 + chunk * first_bytes);
    }
    site
}

fn rows() -> impl Iterator<Item = u64> {
    (0..ROWS).map(|row| row * data::SYMBOLS)
}

/// Starts the nodes, checks that they have all ticks, and returns their logs.
fn repair(site: Site) -> String {
    let mut site = with_two_flips(site);
    site.start(site.all());
    for _ in 0..2 {
        assert_summary(&mut site, &data::made_summary(rows()));
        site.wait_calm();
        site.until("no holes", |site| {
            site.run(0, &["journal", "verify"]).status.success().then_some(())
        });
        crash(&mut site);
    }
    let log = site.nodes[0].log() + &site.nodes[1].log();
    assert!(!log.contains("TICKS MAY BE MISSING"), "{log}");
    assert!(site.nodes.iter().all(|node| node.disk().files(".parquet").is_empty()), "set aside");
    log
}

#[test]
fn one_wrong_bit_in_each_copy_costs_no_tick() {
    let log = repair(in_memory(2, SHORT_LOG));
    assert!(log.contains("mended a copy"), "{log}");
}

/// A start reads only the ticks that may be unsettled, so it finds both bits, one or none.
#[test]
fn one_wrong_bit_in_each_history_costs_no_tick() {
    repair(journaled(2, SHORT_LOG));
}

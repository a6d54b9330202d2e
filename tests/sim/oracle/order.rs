//! The ticks of each producer keep their order in a partition, sequences start at one without gaps,
//! and readers see nothing at or above the watermark.

use super::{Content, Oracle, Verdict, ensure, name};
use std::collections::BTreeMap;

/// Checks one partition as a reader sees it.
pub fn check(content: &Content) -> Verdict {
    let partition = content.partition;
    let mut last: BTreeMap<u64, u64> = BTreeMap::new();
    for (tick, expected) in content.ticks.iter().zip(1..) {
        ensure(Oracle::Order, tick.sequence == expected, || {
            format!("partition {partition} has sequence {}, expected {expected}", tick.sequence)
        })?;
        let id = tick.user[0];
        let before = last.insert(id >> 32, id).unwrap_or(0);
        ensure(Oracle::Order, before < id, || {
            format!("{} of partition {partition} comes after {}", name(id), name(before))
        })?;
    }
    let visible = content.ticks.len() as u64;
    let watermark = content.watermark;
    ensure(Oracle::Order, visible + 1 == watermark, || {
        format!("{visible} ticks of partition {partition} are visible below watermark {watermark}")
    })
}

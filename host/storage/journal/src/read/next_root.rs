//! What a start concludes from the files that it has read: how far each earlier incarnation can be
//! believed, and which files are set aside.

use crate::format::names::Stream;
use crate::format::root::Root;
use crate::journal::Setup;
use crate::read::recover::{Found, Recovered};
use std::collections::BTreeSet;
use zepto_core::journaled::{Condition, IncarnationRecord};
use zepto_core::limits::JOURNAL_INCARNATIONS_MAX;

/// The earlier incarnations, each with its condition: whether the files may have lost some of its
/// ticks.
pub(crate) fn judged_incarnations(old: &Root, shards: &[Recovered]) -> Vec<IncarnationRecord> {
    let mut incarnations = old.incarnations.clone();
    for shard in shards {
        for record in incarnations.iter_mut().filter(|_| shard.is_length_unknown) {
            record.condition = Condition::Damaged;
        }
        match incarnations.last_mut() {
            _ if !shard.damaged.is_empty() => {
                incarnations.iter_mut().for_each(|record| record.condition = Condition::Damaged);
            }
            Some(last) if shard.is_copy => last.condition = Condition::Damaged,
            Some(last) if shard.is_short => last.condition = last.condition.min(Condition::Short),
            _ => {}
        }
    }
    incarnations
}

/// The generations and shards whose files may have ticks that the replay has not brought back.
fn set_aside(found: &Found, old: &Root, shards: &[Recovered]) -> BTreeSet<(u64, u16)> {
    let damaged: Vec<u16> = shards.iter().flat_map(|shard| shard.damaged.clone()).collect();
    let holed: Vec<u16> = shards.iter().flat_map(|shard| shard.holed.clone()).collect();
    let is_unread = |stream: &Stream| match stream.generation == old.generation {
        // Without a root, the current generation is unknown, so all files are kept.
        _ if found.root.is_none() => true,
        true => damaged.contains(&stream.shard) || holed.contains(&stream.shard),
        // The root may be older than the files.
        false if !damaged.is_empty() => true,
        // A node removes replaced generations before a clean stop, so another program has put this
        // one back.
        false => old.is_stopped && stream.generation < old.generation,
    };
    let unread = streams(found).filter(is_unread);
    let earlier = found.names.iter().filter_map(|name| Stream::of_damaged(name));
    let all = unread.chain(earlier).map(|stream| (stream.generation, stream.shard));
    all.chain(old.damaged.iter().copied()).collect()
}

fn streams(found: &Found) -> impl Iterator<Item = Stream> {
    found.names.iter().filter_map(|name| Some(Stream::of(name)?.0))
}

/// The root of this incarnation. It begins a new generation unless it `keeps_generation`.
pub(crate) fn next_root(
    found: &Found,
    setup: &Setup,
    shards: &[Recovered],
    keeps_generation: bool,
) -> Root {
    let old = found.root.clone().unwrap_or_default();
    let mut incarnations = judged_incarnations(&old, shards);
    incarnations
        .push(IncarnationRecord { incarnation: setup.incarnation, condition: Condition::Whole });
    incarnations.drain(..incarnations.len().saturating_sub(JOURNAL_INCARNATIONS_MAX));
    let newest = streams(found).map(|stream| stream.generation).fold(old.generation, u64::max);
    let generation = if keeps_generation {
        old.generation
    } else {
        newest.saturating_add(1).max(setup.incarnation.0)
    };
    let damaged = set_aside(found, &old, shards).into_iter().filter(|it| it.0 != generation);
    Root {
        cluster: setup.cluster,
        node: setup.node.clone(),
        bits: setup.bits,
        generation,
        shards: shards.len() as u16,
        incarnations,
        boot: found.boot.clone(),
        is_stopped: false,
        damaged: damaged.collect(),
    }
}

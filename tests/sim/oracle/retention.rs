//! Retention drops only the oldest ticks. In every copy, a series has consecutive ticks; at the
//! end, these are the newest.

use super::{Content, Oracle, Verdict, ensure};
use std::collections::BTreeMap;
use zepto_core::hash::partition_of;
use zepto_core::slot::Expired;

/// By symbol: the ids of all ticks of the only producer, in order.
type Sent = BTreeMap<u32, Vec<u64>>;

/// Checks one partition as a reader sees it.
pub fn check(content: &Content, sent: &Sent) -> Verdict {
    sent.iter().try_for_each(|(symbol, sent)| {
        let stored = ids(core::slice::from_ref(content), *symbol);
        let first = sent.partition_point(|id| Some(id) < stored.first());
        ensure(Oracle::Retention, sent[first..].starts_with(&stored), || {
            format!("symbol {symbol} of partition {} has a hole", content.partition)
        })
    })
}

/// Checks the partitions of the final owners. Only a limit in bytes `may_empty` a series.
pub fn at_end(contents: &[Content], sent: &Sent, may_empty: bool) -> Verdict {
    sent.iter().try_for_each(|(symbol, sent)| {
        let stored = ids(contents, *symbol);
        ensure(
            Oracle::Retention,
            stored.last() == sent.last() || may_empty && stored.is_empty(),
            || format!("symbol {symbol} lacks its newest ticks"),
        )
    })
}

/// The ids of dropped ticks, in a cluster with 2^`bits` partitions. Where retention `may_empty`
/// series, one record stands for all that it has removed.
pub fn expired(ticks: Expired, sent: &Sent, bits: u8, may_empty: bool) -> Vec<u64> {
    let partition = |symbol: u32| partition_of(0, symbol, bits);
    let series = sent.iter().filter(|(symbol, _)| partition(**symbol) == partition(ticks.symbol));
    let symbols: BTreeMap<u64, u32> =
        series.flat_map(|(symbol, ids)| ids.iter().map(|id| (*id, *symbol))).collect();
    let below = symbols.into_iter().take(ticks.below as usize - 1);
    below.filter(|(_, symbol)| may_empty || *symbol == ticks.symbol).map(|(id, _)| id).collect()
}

fn ids(contents: &[Content], symbol: u32) -> Vec<u64> {
    let ticks = contents.iter().flat_map(|content| &content.ticks);
    ticks.filter(|tick| tick.symbol == symbol).map(|tick| tick.user[0]).collect()
}

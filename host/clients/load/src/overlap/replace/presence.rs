//! When an input has rows of one symbol. No I/O.
//!
//! An input replaces all its symbols and kinds in one period. But it may have Monday of one symbol
//! and Tuesday of another, or one trade among quotes, and then does not stand for all of that.

use super::period::LONG_PAUSE_NS;
use std::collections::BTreeMap;
use zepto_core::Tick;

/// With more runs of one kind, the closest two become one. That bounds the memory.
const RUNS_MAX: usize = 256;

/// By kind: the times within a long pause of a row. Invariant: they are in order, and apart.
#[derive(Debug, Default)]
pub(super) struct Presence(BTreeMap<u8, Vec<Run>>);

#[derive(Clone, Copy, Debug)]
struct Run {
    first_ns: u64,
    last_ns: u64,
}

/// Names one stretch of time without rows of a symbol and kind.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Absence {
    symbol: u32,
    kind: u8,
    runs_before: usize,
}

impl Presence {
    pub fn add(&mut self, row: &Tick) {
        let runs = self.0.entry(row.kind).or_default();
        let first_ns = row.event_time_ns.saturating_sub(LONG_PAUSE_NS);
        let last_ns = row.event_time_ns.saturating_add(LONG_PAUSE_NS);
        let at = runs.partition_point(|run| run.last_ns < first_ns);
        match runs.get_mut(at).filter(|run| run.first_ns <= last_ns) {
            Some(run) => {
                run.first_ns = run.first_ns.min(first_ns);
                run.last_ns = run.last_ns.max(last_ns);
            }
            None => runs.insert(at, Run { first_ns, last_ns }),
        }
        let joined = if runs.len() > RUNS_MAX {
            (1..runs.len()).min_by_key(|next| runs[*next].first_ns - runs[next - 1].last_ns)
        } else {
            runs.get(at + 1).filter(|next| next.first_ns <= last_ns).map(|_| at + 1)
        };
        if let Some(next) = joined {
            runs[next - 1].last_ns = runs.remove(next).last_ns;
        }
    }

    /// The absence in which a stored tick lies, if any.
    pub fn absence(&self, tick: &Tick) -> Option<Absence> {
        let runs = self.0.get(&tick.kind)?;
        let runs_before = runs.partition_point(|run| run.last_ns < tick.event_time_ns);
        let is_absent = runs.get(runs_before).is_none_or(|run| tick.event_time_ns < run.first_ns);
        is_absent.then_some(Absence { symbol: tick.symbol, kind: tick.kind, runs_before })
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use zepto_core::hash::mix;

    #[test]
    fn tick_is_absent_only_far_from_all_rows_in_any_order() {
        let at =
            |draw| Tick { event_time_ns: mix(draw) % (4_000 * LONG_PAUSE_NS), ..Tick::default() };
        for count in [1, RUNS_MAX as u64, 2_000] {
            let mut presence = Presence::default();
            (0..count).for_each(|draw| presence.add(&at(draw)));
            assert!(presence.0[&0].len() <= RUNS_MAX);
            for tick in (0..5_000).map(at) {
                let is_near =
                    |row: Tick| row.event_time_ns.abs_diff(tick.event_time_ns) <= LONG_PAUSE_NS;
                let is_far = !(0..count).map(at).any(is_near);
                let may_be_joined = is_far && count > RUNS_MAX as u64;
                assert!(presence.absence(&tick).is_some() == is_far || may_be_joined);
            }
        }
    }
}

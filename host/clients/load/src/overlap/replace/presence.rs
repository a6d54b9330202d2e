//! When an input has rows of one symbol. No I/O.
//!
//! An input replaces all its symbols and kinds over the same period. But it may cover Monday for
//! one symbol and Tuesday for another, or contain a single trade among quotes. It must then not
//! delete the whole period for every symbol and kind.

use super::period::{LONG_PAUSE_NS, Times};
use std::collections::BTreeMap;
use zepto_client::scan::KindSet;
use zepto_core::Tick;

/// With more runs, the closest two become one. That bounds the memory.
const RUNS_MAX: usize = 256;

/// The event times of the rows, by kind.
#[derive(Debug, Default)]
pub(super) struct Presence(BTreeMap<u8, Runs>);

/// Some times. Invariant: the runs are in order, and more than two long pauses apart.
#[derive(Debug, Default)]
pub(super) struct Runs(Vec<Run>);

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

impl Runs {
    pub fn add(&mut self, time_ns: u64) {
        let runs = &mut self.0;
        let is_near = |run: &Run| run.first_ns <= time_ns.saturating_add(2 * LONG_PAUSE_NS);
        let at =
            runs.partition_point(|run| run.last_ns < time_ns.saturating_sub(2 * LONG_PAUSE_NS));
        match runs.get_mut(at).filter(|run| is_near(run)) {
            Some(run) => {
                run.first_ns = run.first_ns.min(time_ns);
                run.last_ns = run.last_ns.max(time_ns);
            }
            None => runs.insert(at, Run { first_ns: time_ns, last_ns: time_ns }),
        }
        let joined = if runs.len() > RUNS_MAX {
            (1..runs.len()).min_by_key(|next| runs[*next].first_ns - runs[next - 1].last_ns)
        } else {
            runs.get(at + 1).is_some_and(is_near).then_some(at + 1)
        };
        if let Some(next) = joined {
            runs[next - 1].last_ns = runs.remove(next).last_ns;
        }
    }

    /// From the first time to the last.
    pub fn span(&self) -> Option<Times> {
        Some(self.0.first()?.first_ns..=self.0.last()?.last_ns)
    }

    /// If a time is more than a long pause away from all runs: the number of those before it.
    pub fn gap_at(&self, time_ns: u64) -> Option<usize> {
        let before =
            self.0.partition_point(|run| run.last_ns < time_ns.saturating_sub(LONG_PAUSE_NS));
        let is_far = |run: &Run| time_ns.saturating_add(LONG_PAUSE_NS) < run.first_ns;
        self.0.get(before).is_none_or(is_far).then_some(before)
    }
}

impl Presence {
    pub fn add(&mut self, row: &Tick) {
        self.0.entry(row.kind).or_default().add(row.event_time_ns);
    }

    /// The absence in which a stored tick lies, if any.
    pub fn absence(&self, tick: &Tick) -> Option<Absence> {
        let runs_before = self.0.get(&tick.kind)?.gap_at(tick.event_time_ns)?;
        Some(Absence { symbol: tick.symbol, kind: tick.kind, runs_before })
    }

    /// The kinds in `among` that have rows within `times`, or both before and after `times`.
    pub fn kinds_around(&self, among: KindSet, times: &Times) -> KindSet {
        let reaches = |span: Times| span.start() <= times.end() && times.start() <= span.end();
        self.0
            .iter()
            .filter(|(kind, runs)| among.contains(**kind) && runs.span().is_some_and(reaches))
            .fold(KindSet::NONE, |kinds, (kind, _)| kinds.union(KindSet::of(*kind)))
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
            assert!(presence.0[&0].0.len() <= RUNS_MAX);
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

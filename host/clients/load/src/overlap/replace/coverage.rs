//! Some selections of named symbols, with a quick test whether they have a tick.

use std::collections::BTreeMap;
use zepto_client::scan::{Selection, Symbols};
use zepto_core::Tick;

/// Selections, which may overlap.
#[derive(Debug)]
pub(crate) struct Coverage {
    selections: Vec<Selection>,
    /// By name: the selections that have it, in the order in which they begin.
    spans: BTreeMap<String, Vec<Span>>,
}

/// The times of a selection.
#[derive(Debug)]
struct Span {
    /// The index of the selection.
    index: usize,
    from_ns: u64,
    /// Neither this span nor one before it ends later.
    reach_ns: u64,
}

impl Coverage {
    pub fn new(selections: Vec<Selection>) -> Self {
        let mut by_time = Vec::from_iter(selections.iter().enumerate());
        by_time.sort_by_key(|(_, selection)| selection.times.from_ns);
        let mut spans = BTreeMap::<String, Vec<Span>>::new();
        for (index, selection @ Selection { times, .. }) in by_time {
            for name in names_of(selection) {
                let of_name = spans.entry(name.clone()).or_default();
                let reach_ns = of_name.last().map_or(0, |last| last.reach_ns).max(times.to_ns);
                of_name.push(Span { index, from_ns: times.from_ns, reach_ns });
            }
        }
        Self { selections, spans }
    }

    pub fn selections(&self) -> &[Selection] {
        &self.selections
    }

    /// The index of a selection that has a tick of the symbol `name`; always of the same one.
    pub fn find(&self, name: &str, tick: &Tick) -> Option<usize> {
        let time_ns = tick.event_time_ns;
        let spans = self.spans.get(name)?;
        let begun = &spans[..spans.partition_point(|span| span.from_ns <= time_ns)];
        let candidates = begun.iter().rev().take_while(|span| span.reach_ns >= time_ns);
        candidates.map(|span| span.index).find(|index| {
            let Selection { table, times, kinds, .. } = &self.selections[*index];
            times.contains(time_ns) && *table == tick.table && kinds.contains(tick.kind)
        })
    }
}

/// The symbols that a selection names one by one.
pub(super) fn names_of(selection: &Selection) -> &[String] {
    if let Symbols::Named(names) = &selection.symbols { names } else { &[] }
}

#[cfg(test)]
mod tests {
    use super::*;
    use zepto_core::hash::mix;

    #[test]
    fn tick_is_found_exactly_if_a_selection_has_it() {
        for seed in 0..200 {
            let selection = |number: u64| {
                let bits = mix(seed * 100 + number);
                let from_ns = bits % 100;
                let all = Selection::of(Symbols::Named(vec!["ES".into()]));
                let table = (bits >> 8) as u16 % 2;
                Selection { table, ..all }.during(from_ns..from_ns + 1 + (bits >> 32) % 30)
            };
            let coverage = Coverage::new((0..seed % 12).map(selection).collect());
            for event_time_ns in 0..140 {
                let has_tick = |it: &Selection| it.table == 0 && it.times.contains(event_time_ns);
                let found = coverage.find("ES", &Tick { event_time_ns, ..Tick::default() });
                let all = coverage.selections();
                assert_eq!(found.is_some(), all.iter().any(has_tick), "{seed} {event_time_ns}");
                assert!(found.is_none_or(|index| has_tick(&all[index])));
            }
        }
    }
}

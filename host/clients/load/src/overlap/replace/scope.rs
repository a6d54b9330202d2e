//! Keeps a replacement from deleting venues, or parts of books, that none of its inputs has.
//!
//! A replacement deletes by symbol, kind and event time. That would also take the levels beside a
//! file of best prices, and the other venues beside the file of one. And the orders of a snapshot
//! have the event times of earlier days, so the file of one day would take ticks of another one.

use super::coverage::names_of;
use super::period::BAD_PRINTS_MAX;
use super::stored::Stored;
use crate::overlap::books::BookKinds;
use crate::overlap::{OverlapError, grown};
use std::collections::{BTreeMap, BTreeSet};
use zepto_client::market::{BookKind, Venue, effective_ns};
use zepto_client::scan::{ColumnSet, Selection, Symbols};
use zepto_core::Tick;

/// The books that one input changes, and when.
#[derive(Default)]
pub(super) struct InputBooks {
    /// By table and name.
    kinds: Vec<Vec<BookKinds>>,
    times: Option<(u64, u64)>,
    venues: BTreeSet<Venue>,
}

impl InputBooks {
    pub fn add(&mut self, tick: &Tick) {
        grown(grown(&mut self.kinds, tick.table.into()), tick.symbol as usize).add(tick);
        self.include(effective_ns(tick));
        self.venues.extend(Venue::of(tick));
    }

    pub fn include(&mut self, time_ns: u64) {
        let (first_ns, last_ns) = self.times.unwrap_or((time_ns, time_ns));
        self.times = Some((first_ns.min(time_ns), last_ns.max(time_ns)));
    }
}

/// The stored ticks of a symbol that have a venue.
#[derive(Default)]
struct Load {
    /// Of those with a venue of the inputs: the one that was stored first, and the last.
    own: Option<(Tick, Tick)>,
    strangers: Vec<(Venue, Tick)>,
}

impl Load {
    fn add_own(&mut self, tick: &Tick) {
        let (first, last) = self.own.get_or_insert((*tick, *tick));
        if tick.sequence < first.sequence {
            *first = *tick;
        } else if tick.sequence > last.sequence {
            *last = *tick;
        }
    }

    /// Whether a tick was stored in its turn among the own ones, as a row of the same file is. The
    /// file of another venue comes before or after all of them, with times that lie among theirs.
    fn has_brought(&self, tick: &Tick) -> bool {
        self.own.is_some_and(|(first, last)| {
            (tick.sequence > first.sequence || tick.event_time_ns <= first.event_time_ns)
                && (tick.sequence < last.sequence || tick.event_time_ns >= last.event_time_ns)
        })
    }
}

/// What the inputs of a replacement stand for.
#[derive(Debug, Default)]
pub(super) struct Scope {
    /// By table.
    books: Vec<BTreeMap<String, BookKinds>>,
    /// When the ticks of the inputs take effect: the last time of each span by its first one. No
    /// two spans overlap.
    times: BTreeMap<u64, u64>,
    /// The venues of each input that has any. Inputs without any stand for every venue.
    venues: Vec<BTreeSet<Venue>>,
    /// By symbol: the indexes in `venues` of the inputs that name it.
    inputs: BTreeMap<String, Vec<usize>>,
}

impl Scope {
    /// Adds an input.
    pub fn add(&mut self, input: InputBooks, names: &[String]) {
        for (table, all) in input.kinds.into_iter().enumerate() {
            for (name, kinds) in names.iter().zip(all) {
                grown(&mut self.books, table).entry(name.clone()).or_default().merge(kinds);
            }
        }
        if let Some((first_ns, last_ns)) = input.times {
            self.add_times(first_ns, last_ns);
        }
        if !input.venues.is_empty() {
            for name in names {
                self.inputs.entry(name.clone()).or_default().push(self.venues.len());
            }
            self.venues.push(input.venues);
        }
    }

    fn add_times(&mut self, mut first_ns: u64, mut last_ns: u64) {
        while let Some((&from_ns, &to_ns)) = self.times.range(..=last_ns).next_back()
            && to_ns >= first_ns
        {
            self.times.remove(&from_ns);
            first_ns = first_ns.min(from_ns);
            last_ns = last_ns.max(to_ns);
        }
        self.times.insert(first_ns, last_ns);
    }

    fn has_time(&self, time_ns: u64) -> bool {
        self.times.range(..=time_ns).next_back().is_some_and(|(_, last_ns)| *last_ns >= time_ns)
    }

    /// Looks at the stored ticks that would be deleted.
    pub fn check(&self, stored: Stored<'_>, deleted: &Selection) -> Result<(), OverlapError> {
        let is_book_at_risk = |name: &str| {
            let kinds = self.kinds(deleted.table, name);
            kinds.has(BookKind::Orders) || kinds.excludes(BookKind::Levels)
        };
        let is_at_risk = |name: &&String| self.inputs.contains_key(*name) || is_book_at_risk(name);
        let symbols =
            Symbols::Named(names_of(deleted).iter().filter(is_at_risk).cloned().collect());
        let selection = Selection { symbols, columns: ColumnSet::ALL, ..*deleted };
        let mut loads = BTreeMap::<String, Load>::new();
        let refuse = |name: &str, venue| OverlapError::ReplacesVenue { symbol: name.into(), venue };
        stored.scan(&selection, &mut |name, tick| {
            if let Some(venue) = Venue::of(tick) {
                let load = match loads.get_mut(name) {
                    Some(load) => load,
                    None => loads.entry(name.into()).or_default(),
                };
                if self.has_venue(name, venue) {
                    load.add_own(tick);
                } else if load.strangers.len() as u64 == BAD_PRINTS_MAX {
                    return Err(refuse(name, venue));
                } else {
                    load.strangers.push((venue, *tick));
                }
            }
            if is_book_at_risk(name) { self.check_book(name, tick) } else { Ok(()) }
        })?;
        // A corrected input may have lost a venue with its few bad prints.
        for (name, load) in &loads {
            let has_tape = self.venues_of(name).any(|venues| venues.len() > 1);
            let mut strangers = load.strangers.iter();
            if let Some((venue, _)) = strangers.find(|(_, it)| !has_tape && !load.has_brought(it)) {
                return Err(refuse(name, *venue));
            }
        }
        Ok(())
    }

    fn venues_of(&self, name: &str) -> impl Iterator<Item = &BTreeSet<Venue>> {
        self.inputs.get(name).into_iter().flatten().map(|input| &self.venues[*input])
    }

    fn has_venue(&self, name: &str, venue: Venue) -> bool {
        !self.inputs.contains_key(name) || self.venues_of(name).any(|all| all.contains(&venue))
    }

    fn kinds(&self, table: u16, name: &str) -> BookKinds {
        self.books.get(usize::from(table)).and_then(|it| it.get(name)).copied().unwrap_or_default()
    }

    fn check_book(&self, name: &str, stored: &Tick) -> Result<(), OverlapError> {
        if BookKind::of(stored) == Some(BookKind::Levels)
            && self.kinds(stored.table, name).excludes(BookKind::Levels)
        {
            return Err(OverlapError::ReplacesLevels(name.into()));
        }
        // With the legacy rules, only the receive time may tell the day of a snapshot.
        if self.has_time(effective_ns(stored)) || self.has_time(stored.receive_time_ns) {
            Ok(())
        } else {
            Err(OverlapError::ReplacesOtherDay(name.into()))
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use zepto_core::hash::mix;

    #[test]
    fn time_is_in_scope_exactly_if_an_input_spans_it() {
        for seed in 0..200 {
            let mut scope = Scope::default();
            let mut spans = Vec::new();
            for bits in (0..seed % 12).map(|number| mix(seed * 100 + number)) {
                let first_ns = bits % 100;
                let last_ns = first_ns + (bits >> 32) % 30;
                scope.add_times(first_ns, last_ns);
                spans.push(first_ns..=last_ns);
            }
            for time_ns in 0..140 {
                let is_spanned = spans.iter().any(|span| span.contains(&time_ns));
                assert_eq!(scope.has_time(time_ns), is_spanned, "{time_ns} in {spans:?}");
            }
        }
    }
}

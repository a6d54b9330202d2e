//! Replaces rows with fields by their *keys*: their symbols and times.
//!
//! A deletion names some symbols and one range of times, and each costs a sync of all disks. So the
//! keys are joined into as few deletions as take no other stored row.

use super::stored::Stored;
use crate::overlap::extent::Extent;
use crate::overlap::pairing::market_digest;
use crate::overlap::sorter::{Sorted, Sorter};
use crate::overlap::{Ambiguity, OverlapError, grown};
use std::collections::BTreeMap;
use std::io;
use zepto_client::scan::{ColumnSet, Selection};
use zepto_core::Tick;
use zepto_core::limits::{DELETED_SYMBOLS_MAX, DELETIONS_KEPT_MAX};
use zepto_core::text;

/// The most deletions of one replacement. The control log must go on remembering earlier ones.
pub(crate) const DELETIONS_MAX: usize = DELETIONS_KEPT_MAX / 2;

/// A row: the number of its series, its time, a digest of its values, and its side.
type Record = [u64; 4];
const OF_INPUT: u64 = 0;
const STORED: u64 = 1;

/// The rows of all inputs.
#[derive(Default)]
pub(super) struct Keys {
    records: Sorter<4>,
    /// The symbols of all inputs, each once.
    names: Vec<String>,
    numbers: BTreeMap<String, u32>,
    /// By the index of a name in the current input: its place in `names`.
    of_input: Vec<Option<u32>>,
    extent: Extent,
}

/// What replaces the keys.
pub(super) struct Plan {
    /// Selections that have all rows of the inputs.
    pub sent: Vec<Selection>,
    pub deleted: Vec<Selection>,
}

impl Keys {
    /// Takes the head of a row, whose symbol is an index into `names`.
    pub fn add(&mut self, head: &Tick, names: &[String]) -> io::Result<()> {
        let symbol = *grown(&mut self.of_input, head.symbol as usize).get_or_insert_with(|| {
            let name = &names[head.symbol as usize];
            *self.numbers.entry(name.clone()).or_insert_with(|| {
                self.names.push(name.clone());
                self.names.len() as u32 - 1
            })
        });
        let head = Tick { symbol, ..*head };
        self.extent.add(&head);
        self.records.push(record(&head, OF_INPUT))
    }

    pub fn end_input(&mut self) {
        self.of_input.clear();
    }

    /// `was_interrupted` says that a stored row may be the very row of the input that it equals.
    pub fn plan(self, stored: Stored<'_>, was_interrupted: bool) -> Result<Plan, OverlapError> {
        let Self { mut records, names, numbers, extent, .. } = self;
        let mut sent = extent.selections(&names);
        let mut stored_rows = 0;
        for heads in &sent {
            let heads = Selection { columns: ColumnSet::ALL, ..heads.clone() };
            let is_complete = stored.scan_with_values(&heads, &mut |name, head| {
                stored_rows += 1;
                Ok(records.push(record(&Tick { symbol: numbers[name], ..*head }, STORED))?)
            })?;
            if !is_complete {
                let (input, why) = ("the input".into(), Ambiguity::UnreadRows);
                return Err(OverlapError::UnclearPeriod { input, why, ticks: None });
            }
        }
        let mut records = records.finish()?;
        let mut runs = Runs::default();
        while let Some(key) = Key::next(&mut records)? {
            stored.cluster.check()?;
            let old = key.stored - if was_interrupted { key.equal } else { 0 };
            if key.of_input > 0 && old > key.of_input {
                return Err(OverlapError::FewerRows {
                    symbol: names[key.series as u32 as usize].clone(),
                    time: text::time(key.time_ns),
                    given: key.of_input,
                    stored: key.stored,
                    in_range: stored_rows,
                });
            }
            runs.add(&key);
        }
        let mut deleted = Vec::new();
        for Deletion { table, symbols, times } in runs.finish() {
            let names = Vec::from_iter(symbols.iter().map(|it| names[*it as usize].clone()));
            let all = Selection { table, kinds: zepto_rows::KINDS, ..Selection::of(names) };
            deleted.push(all.during(times.first_ns..=times.last_ns));
        }
        if deleted.len() > DELETIONS_MAX {
            return Err(OverlapError::Scattered(deleted.len()));
        }
        sent.iter_mut().for_each(|all| all.kinds = zepto_rows::KINDS);
        Ok(Plan { sent, deleted })
    }
}

fn record(head: &Tick, side: u64) -> Record {
    let series = u64::from(head.table) << 32 | u64::from(head.symbol);
    [series, head.event_time_ns, market_digest(head), side]
}

/// The rows of one series and time.
#[derive(Default)]
struct Key {
    series: u64,
    time_ns: u64,
    of_input: u64,
    stored: u64,
    /// The stored rows that equal one of the input.
    equal: u64,
}

impl Key {
    fn next(records: &mut Sorted<4>) -> io::Result<Option<Self>> {
        let mut next = records.pop()?;
        let Some([series, time_ns, ..]) = next else { return Ok(None) };
        let mut key = Self { series, time_ns, ..Self::default() };
        let mut last_of_input = None;
        while let Some([.., digest, side]) = next {
            if side == OF_INPUT {
                key.of_input += 1;
                last_of_input = Some(digest);
            } else {
                key.stored += 1;
                key.equal += u64::from(last_of_input == Some(digest));
            }
            next = records.pop_if(|it| it[..2] == [series, time_ns])?;
        }
        Ok(Some(key))
    }
}

/// Times of a series that have to be deleted, and the wider ones that may be.
#[derive(Clone, Copy, Debug)]
struct Span {
    first_ns: u64,
    last_ns: u64,
    earliest_ns: u64,
    latest_ns: u64,
}

impl Span {
    /// The span that does the work of both, if it takes no row that has to stay.
    fn join(self, other: Self) -> Option<Self> {
        let both = Self {
            first_ns: self.first_ns.min(other.first_ns),
            last_ns: self.last_ns.max(other.last_ns),
            earliest_ns: self.earliest_ns.max(other.earliest_ns),
            latest_ns: self.latest_ns.min(other.latest_ns),
        };
        (both.earliest_ns <= both.first_ns && both.last_ns <= both.latest_ns).then_some(both)
    }
}

struct Deletion {
    table: u16,
    symbols: Vec<u32>,
    times: Span,
}

/// Finds the runs of replaced keys between the rows that stay. No I/O.
#[derive(Default)]
struct Runs {
    /// Each with its series. Only the last may still grow.
    spans: Vec<(u64, Span)>,
    /// The series and the time of the last key that stays.
    kept: Option<(u64, u64)>,
}

impl Runs {
    /// Takes the next key, in the order of series and time.
    fn add(&mut self, &Key { series, time_ns, of_input, stored, .. }: &Key) {
        if stored == 0 {
            return;
        }
        let is_open = |(of, span): &&mut (u64, Span)| *of == series && span.latest_ns == u64::MAX;
        let open = self.spans.last_mut().filter(is_open).map(|(_, span)| span);
        if of_input == 0 {
            open.into_iter().for_each(|span| span.latest_ns = time_ns - 1);
            self.kept = Some((series, time_ns));
        } else if let Some(span) = open {
            span.last_ns = time_ns;
        } else {
            let kept = self.kept.filter(|(of, _)| *of == series);
            let earliest_ns = kept.map_or(0, |(_, kept_ns)| kept_ns + 1);
            let (first_ns, last_ns, latest_ns) = (time_ns, time_ns, u64::MAX);
            self.spans.push((series, Span { first_ns, last_ns, earliest_ns, latest_ns }));
        }
    }

    /// Joins each run to the last deletion that can take it.
    fn finish(mut self) -> Vec<Deletion> {
        self.spans.sort_by_key(|(series, span)| (series >> 32, span.first_ns, span.last_ns));
        let mut deletions = Vec::<Deletion>::new();
        for (series, times) in self.spans {
            let (table, symbol) = ((series >> 32) as u16, series as u32);
            let mut recent = deletions.iter_mut().rev().take(DELETIONS_MAX);
            let fitting = recent.find_map(|it| {
                let has_room = it.table == table && it.symbols.len() < DELETED_SYMBOLS_MAX;
                Some((it.times.join(times).filter(|_| has_room)?, it))
            });
            match fitting {
                Some((joined, deletion)) => {
                    deletion.times = joined;
                    deletion.symbols.push(symbol);
                }
                None => deletions.push(Deletion { table, symbols: vec![symbol], times }),
            }
        }
        deletions
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use zepto_core::hash::mix;

    fn deletions(keys: &[Key]) -> Vec<Deletion> {
        let mut runs = Runs::default();
        keys.iter().for_each(|key| runs.add(key));
        runs.finish()
    }

    fn keys(mut counts: impl FnMut(u64, u64) -> (u64, u64)) -> Vec<Key> {
        let places = (0..6).flat_map(|series| (0..20).map(move |time_ns| (series, time_ns)));
        Vec::from_iter(places.map(|(series, time_ns)| {
            let (of_input, stored) = counts(series, time_ns);
            Key { series, time_ns, of_input, stored, equal: 0 }
        }))
    }

    #[test]
    fn stored_row_is_deleted_once_exactly_if_the_input_has_its_key() {
        for seed in 0..500 {
            let keys = keys(|series, time_ns| {
                let bits = mix(seed << 16 | series << 8 | time_ns);
                (u64::from(bits % 8 <= seed % 8), u64::from(!(bits >> 8).is_multiple_of(4)))
            });
            let deletions = deletions(&keys);
            for key in keys.iter().filter(|key| key.stored > 0) {
                let takes = |it: &&Deletion| {
                    it.symbols.contains(&(key.series as u32))
                        && (it.times.first_ns..=it.times.last_ns).contains(&key.time_ns)
                };
                assert_eq!(deletions.iter().filter(takes).count() as u64, key.of_input, "{seed}");
            }
        }
    }

    #[test]
    fn whole_file_or_one_day_of_all_symbols_takes_one_deletion() {
        assert_eq!(
            deletions(&keys(|series, time| ((series + time) % 2, (series + time) % 2))).len(),
            1
        );
        assert_eq!(deletions(&keys(|_, time_ns| (u64::from(time_ns == 7), 1))).len(), 1);
    }
}

//! Turns the rows of one input and table into the deletions that replace them.

use super::coverage::{Coverage, names_of};
use super::period::{Ambiguity, BAD_PRINTS_MAX, RowTimes, SECOND_NS, Timeline, Times};
use super::presence::{Absence, Presence};
use super::reception::Reception;
use super::stored::Stored;
use crate::overlap::extent::Extent;
use crate::overlap::{OverlapError, grown};
use std::collections::{BTreeMap, BTreeSet};
use zepto_client::scan::{ColumnSet, KindSet, Selection, Symbols};
use zepto_core::Tick;
use zepto_market::is_of_snapshot;

/// The most stray ticks of later inputs that one input spares. Each costs up to two deletions.
const HOLES_MAX: u64 = 256;
/// What tells whether a stored tick belongs to an input.
const COLUMNS: ColumnSet = ColumnSet(
    ColumnSet::TIME.0 | ColumnSet::KIND.0 | ColumnSet::FLAGS.0 | ColumnSet::RECEIVE_TIME.0,
);

/// Collects an [`Outline`].
#[derive(Default)]
pub(super) struct Outliner {
    extent: Extent,
    times: RowTimes,
    /// By the index of a name.
    symbols: Vec<Presence>,
    received: Reception,
    oldest_order: Option<Tick>,
}

impl Outliner {
    pub fn add(&mut self, tick: &Tick) {
        self.extent.add(tick);
        self.add_times(tick);
        if is_of_snapshot(tick)
            && self.oldest_order.is_none_or(|oldest| tick.event_time_ns < oldest.event_time_ns)
        {
            self.oldest_order = Some(*tick);
        }
    }

    /// Records the times of a row for its symbol and kind. Also called for unchanged quotes, which
    /// produce no tick.
    pub fn add_times(&mut self, tick: &Tick) {
        self.times.add(tick.event_time_ns);
        grown(&mut self.symbols, tick.symbol as usize).add(tick);
        self.received.add(tick);
    }

    /// Notes the trade that a row has cancelled.
    pub fn add_cancelled(&mut self, trade: &Tick) {
        self.extent.add(trade);
        grown(&mut self.symbols, trade.symbol as usize).add(trade);
    }

    pub fn finish(self, input: &str, names: &[String]) -> Option<Outline> {
        Some(Outline {
            input: input.into(),
            series: self.extent.selections(names),
            timeline: self.times.finish()?,
            symbols: names.iter().cloned().zip(self.symbols).collect(),
            received: self.received,
            oldest_order: self.oldest_order.map(|order| Order {
                symbol: names[order.symbol as usize].clone(),
                time_ns: order.event_time_ns,
            }),
        })
    }
}

/// An order of a book's snapshot.
struct Order {
    symbol: String,
    time_ns: u64,
}

/// The symbols, kinds and times of an input in one table.
pub(super) struct Outline {
    /// What messages call the input.
    pub input: String,
    /// The symbols and kinds of the input. The times of these selections are ignored.
    series: Vec<Selection>,
    timeline: Timeline,
    symbols: BTreeMap<String, Presence>,
    received: Reception,
    oldest_order: Option<Order>,
}

/// The event times in which an input replaces the stored ticks.
pub(super) struct Period {
    pub times: Times,
    /// By symbol: the times among these at which a later input has a stray tick.
    holes: BTreeMap<String, BTreeSet<u64>>,
    hole_count: u64,
}

impl From<Times> for Period {
    fn from(times: Times) -> Self {
        Self { times, holes: BTreeMap::new(), hole_count: 0 }
    }
}

impl Period {
    fn narrow(&mut self, first_ns: u64, last_ns: u64) {
        self.times = first_ns.max(*self.times.start())..=last_ns.min(*self.times.end());
    }

    /// Leaves out a stored tick that was not received during the `own` receive times of the input.
    fn spare(&mut self, name: &str, tick: &Tick, own: &Times) {
        let event_ns = tick.event_time_ns;
        if event_ns > *own.end() {
            self.narrow(0, event_ns - 1);
        } else if receipt_ns(tick) < *own.start() && event_ns <= *own.start() {
            self.narrow(event_ns.saturating_add(1), u64::MAX);
        } else {
            self.add_hole(name, tick);
        }
    }

    fn add_hole(&mut self, name: &str, tick: &Tick) {
        if self.holes.entry(name.into()).or_default().insert(tick.event_time_ns) {
            self.hole_count += 1;
        }
    }
}

/// When a tick was received. Without a receive time, that is its event time.
fn receipt_ns(tick: &Tick) -> u64 {
    if tick.receive_time_ns == 0 { tick.event_time_ns } else { tick.receive_time_ns }
}

impl Outline {
    /// The ticks that the input replaces during some times. A symbol or kind with only stray rows
    /// is left out.
    pub fn during(&self, times: Times) -> Vec<Selection> {
        let mut selections = Vec::new();
        for all in self.all_during(times.clone()) {
            let mut by_kinds = BTreeMap::<KindSet, Vec<String>>::new();
            for name in names_of(&all) {
                let kinds = self.symbols[name].kinds_around(all.kinds, &times);
                by_kinds.entry(kinds).or_default().push(name.clone());
            }
            by_kinds.remove(&KindSet::NONE);
            for (kinds, names) in by_kinds {
                selections.push(Selection { kinds, symbols: Symbols::Named(names), ..all });
            }
        }
        selections
    }

    /// All its symbols and kinds during some times.
    fn all_during(&self, times: Times) -> Vec<Selection> {
        let of = |series: &Selection| Selection { columns: COLUMNS, ..series.clone() };
        self.series.iter().map(|series| of(series).during(times.clone())).collect()
    }

    /// All symbols and kinds of the input, with its receive times in the place of event times.
    pub fn receipts(&self) -> Vec<Selection> {
        self.received.span().map_or_else(Vec::new, |times| self.all_during(times))
    }

    /// Infers the period to replace from the stored ticks. `receipts` contains the receive time
    /// ranges of all inputs of the command.
    pub fn find_period(
        &mut self,
        stored: Stored<'_>,
        receipts: &Coverage,
    ) -> Result<Period, OverlapError> {
        let mut period = Period::from(self.timeline.times());
        // One row of quotes makes many ticks, which the scan gives together. They count as one.
        let mut last_moment = None;
        let mut has_far_ticks = false;
        let received = self.received.span();
        for selection in self.during(self.timeline.times()) {
            let is_complete = stored.scan(&selection, &mut |name, tick| {
                let as_received = Tick { event_time_ns: receipt_ns(tick), ..*tick };
                match received.as_ref().filter(|own| !own.contains(&receipt_ns(tick))) {
                    None if self.received.is_of_later_input(tick) => period.add_hole(name, tick),
                    None => {
                        let moment = (tick.symbol, tick.event_time_ns);
                        if last_moment.replace(moment) != Some(moment) {
                            self.timeline.add_stored(tick.event_time_ns);
                        }
                        has_far_ticks = has_far_ticks || self.absence(name, tick).is_some();
                    }
                    Some(_) if receipts.find(name, &as_received).is_some() => {}
                    Some(own) if self.is_first_row(tick, own) => {}
                    Some(own) => period.spare(name, tick, own),
                }
                if period.hole_count > HOLES_MAX {
                    return Err(self.unclear(Ambiguity::ReceivedApart));
                }
                Ok(())
            })?;
            if !is_complete && self.timeline.has_long_pause() {
                return Err(self.unclear(Ambiguity::Damage));
            }
        }
        let rows = self.timeline.rows_within(&period.times).saturating_sub(period.hole_count);
        let body = self.timeline.body(received.is_some()).map_err(|why| self.unclear(why))?;
        period.narrow(*body.start(), *body.end());
        if 2 * rows < self.timeline.rows() || period.times.is_empty() {
            return Err(self.unclear(Ambiguity::ReceivedApart));
        }
        if has_far_ticks {
            self.check_symbols(stored, &period)?;
        }
        Ok(period)
    }

    /// Tells whether a stored tick is far from all rows of its symbol and kind.
    fn absence(&self, name: &str, tick: &Tick) -> Option<Absence> {
        self.symbols.get(name)?.absence(tick)
    }

    /// Fails if `period` would delete too many stored ticks in a gap in which the input has no rows
    /// of their symbol and kind. A few are allowed, as erroneous ticks that the input has removed.
    fn check_symbols(&self, stored: Stored<'_>, period: &Period) -> Result<(), OverlapError> {
        let mut far_times = BTreeMap::<Absence, BTreeSet<u64>>::new();
        for selection in self.during(period.times.clone()) {
            stored.scan(&selection, &mut |name, tick| {
                let is_spared = |holes: &BTreeSet<u64>| holes.contains(&tick.event_time_ns);
                let Some(absence) = self.absence(name, tick) else { return Ok(()) };
                if period.holes.get(name).is_some_and(is_spared) {
                    return Ok(());
                }
                let times = far_times.entry(absence).or_default();
                times.insert(tick.event_time_ns);
                if times.len() as u64 > BAD_PRINTS_MAX {
                    return Err(self.unclear(Ambiguity::PartOfSymbol(name.into())));
                }
                Ok(())
            })?;
        }
        Ok(())
    }

    /// Whether a tick without a receive time is the old version of a first row that came on time.
    fn is_first_row(&self, tick: &Tick, received: &Times) -> bool {
        tick.receive_time_ns == 0
            && tick.event_time_ns == *self.times().start()
            && received.start().abs_diff(tick.event_time_ns) < SECOND_NS
    }

    pub fn has_rows_within(&self, times: &Times) -> bool {
        self.timeline.rows_within(times) > 0
    }

    pub fn unclear(&self, why: Ambiguity) -> OverlapError {
        OverlapError::UnclearPeriod { input: self.input.clone(), why, ticks: None }
    }

    /// The event times from its first to its last row.
    pub fn times(&self) -> Times {
        self.timeline.times()
    }

    /// Whether a period leaves out any time between the first and the last row.
    pub fn is_narrowed_by(&self, period: &Period) -> bool {
        period.times != self.timeline.times() || !period.holes.is_empty()
    }

    /// Adds the deletions of a period.
    pub fn cover(&self, period: &Period, deleted: &mut Vec<Selection>) -> Result<(), OverlapError> {
        let (first_ns, last_ns) = period.times.clone().into_inner();
        // The orders of a snapshot must be stored after its clear, so they cannot stay without it.
        if let Some(order) = self.oldest_order.as_ref().filter(|order| order.time_ns < first_ns) {
            return Err(OverlapError::ReplacesOtherDay(order.symbol.clone()));
        }
        for all in self.during(period.times.clone()) {
            let of = |names| Selection { symbols: Symbols::Named(names), ..all };
            let mut without_holes = Vec::new();
            for name in names_of(&all) {
                let Some(holes) = period.holes.get(name) else {
                    without_holes.push(name.clone());
                    continue;
                };
                let mut from_ns = first_ns;
                for to_ns in holes.range(first_ns..=last_ns).chain([&all.times.to_ns]) {
                    if from_ns < *to_ns {
                        deleted.push(of(vec![name.clone()]).during(from_ns..*to_ns));
                    }
                    from_ns = to_ns.saturating_add(1);
                }
            }
            if !without_holes.is_empty() {
                deleted.push(of(without_holes));
            }
        }
        Ok(())
    }
}

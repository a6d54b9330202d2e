//! Deletes the ticks that some inputs replace: those below a cut from before their first row.
//!
//! The new ticks are synced before the deletion, and the control log refuses it if a partition has
//! lost ticks since the cut. A retry takes a new cut, so it also deletes what an interrupted
//! attempt has stored.

mod coverage;
mod keyed;
mod outline;
mod period;
mod presence;
mod reception;
mod scope;
mod stored;

pub(crate) use coverage::Coverage;
pub(super) use keyed::DELETIONS_MAX;
pub use period::Ambiguity;

use super::record::{self, Mark};
use super::{Counts, OverlapError, grown};
use crate::inputs::{Input, Rows};
use crate::pump::{BATCH_ROWS, tick_of};
use crate::restore::ImportError;
use crate::route::Choices;
use crate::start::{StartError, kept_positions};
use core::ops::RangeInclusive;
use core::time::Duration;
use coverage::names_of;
use keyed::Keys;
use outline::{Outline, Outliner};
use scope::{InputBooks, Scope};
use std::sync::Arc;
use stored::Stored;
use zepto_client::blocking::Blocking;
use zepto_client::message::Role;
use zepto_client::scan::{Cut, Selection};
use zepto_client::{ClientError, FeedPosition, admin};
use zepto_core::{Epoch, Kind, Tick};
use zepto_feed::Options;
use zepto_snapshot::read::Ticks;

/// Time for one deletion, which syncs all disks twice.
const DELETE_WITHIN: Duration = Duration::from_secs(60);

/// The inputs of one command. They replace together, so that none deletes the ticks of another.
///
/// Invariant: what is deleted is fixed before the first row is sent. A row within it is always
/// sent, and so is each row with fields. Any other one is sent only if the cluster lacks it.
#[derive(Debug)]
pub struct Replacement {
    pub(super) cut: Cut,
    deleted: Coverage,
    /// The rows that are sent without a comparison.
    pub(super) sent: Arc<Coverage>,
    /// The inputs that replace less than all times from their first row to their last.
    pub narrowed: Vec<Narrowed>,
    positions: Vec<FeedPosition>,
    /// Rows that the inputs had at the beginning, and that are not known to be stored yet.
    rows_left: u64,
}

/// An input among whose times the cluster has ticks of other inputs, which stay.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Narrowed {
    /// What messages call it.
    pub input: String,
    /// The event times that it replaces.
    pub times: RangeInclusive<u64>,
}

/// Collects the rows of all inputs.
#[derive(Default)]
struct Planner {
    /// The event times that the user has named.
    stated: Option<RangeInclusive<u64>>,
    rows: u64,
    /// Whether the inputs have rows with fields. The heads of these stand for all their ticks.
    has_fields: bool,
    /// Those of them that lie outside the named times.
    keys: Keys,
    /// Whether an earlier replacement with one of the inputs has not ended.
    was_interrupted: bool,
    /// The input that is being read, by table.
    tables: Vec<Outliner>,
    books: InputBooks,
    /// The inputs that were read to their end.
    outlines: Vec<Outline>,
    scope: Scope,
}

impl Planner {
    fn table(&mut self, table: u16) -> &mut Outliner {
        grown(&mut self.tables, table.into())
    }

    fn add(&mut self, tick: &Tick, names: &[String]) -> Result<(), OverlapError> {
        self.rows += 1;
        let is_of_row = zepto_rows::is_of_row(tick);
        self.has_fields |= is_of_row;
        if zepto_rows::is_part(tick) {
            return Ok(());
        }
        if is_of_row && !self.stated.as_ref().is_some_and(|it| it.contains(&tick.event_time_ns)) {
            return Ok(self.keys.add(tick, names)?);
        }
        let tick = &zepto_rows::without_values(*tick);
        self.table(tick.table).add(tick);
        self.books.add(tick);
        Ok(())
    }

    /// Notes the times of a tick that is not sent.
    fn add_times(&mut self, tick: &Tick) {
        self.books.include(tick.event_time_ns);
        self.table(tick.table).add_times(tick);
    }

    /// A sample of a quote lies 1 ns before its receipt, where earlier releases have stored it.
    fn add_old_sample(&mut self, tick: &Tick) {
        if matches!(tick.kind, Kind::BID | Kind::ASK)
            && tick.receive_time_ns.checked_sub(1) == Some(tick.event_time_ns)
        {
            self.add_times(&Tick { event_time_ns: tick.receive_time_ns, ..*tick });
        }
    }

    fn end_input(&mut self, input: &str, names: &[String]) {
        if let Some(times) = &self.stated {
            self.books.include(*times.start());
            self.books.include(*times.end());
        }
        self.keys.end_input();
        self.scope.add(core::mem::take(&mut self.books), names);
        self.outlines.extend(self.tables.drain(..).filter_map(|table| table.finish(input, names)));
    }

    fn finish(self, cluster: Blocking<'_>, cut: Cut) -> Result<Replacement, OverlapError> {
        if let Some(times) = &self.stated
            && !self.outlines.iter().any(|outline| outline.has_rows_within(times))
        {
            return Err(OverlapError::NoRowInTimes);
        }
        let stored = Stored { cluster, cut: &cut };
        let receipts = Coverage::new(self.outlines.iter().flat_map(Outline::receipts).collect());
        let mut deleted = Vec::new();
        let mut narrowed = Vec::new();
        for mut outline in self.outlines {
            let period = match &self.stated {
                Some(times) => Ok(times.clone().into()),
                None => outline.find_period(stored, &receipts),
            };
            // An error about books comes first, because naming the times would not avoid it.
            let times = period.as_ref().map_or(outline.times(), |period| period.times.clone());
            for selection in outline.during(times) {
                self.scope.check(stored, &selection)?;
            }
            let period = match period {
                Err(OverlapError::UnclearPeriod { input, why, .. }) => {
                    let ticks = stored.count(&Coverage::new(outline.during(outline.times())))?;
                    return Err(OverlapError::UnclearPeriod { input, why, ticks });
                }
                period => period?,
            };
            outline.cover(&period, &mut deleted)?;
            if self.stated.is_none() && outline.is_narrowed_by(&period) {
                narrowed.push(Narrowed { input: outline.input, times: period.times });
            }
        }
        let is_of_rows =
            |it: &&mut Selection| self.has_fields && it.kinds.contains(zepto_rows::HEAD);
        for selection in deleted.iter_mut().filter(is_of_rows) {
            selection.kinds = selection.kinds.union(zepto_rows::KINDS);
        }
        let mut keyed = self.keys.plan(stored, self.was_interrupted)?;
        keyed.sent.extend_from_slice(&deleted);
        deleted.append(&mut keyed.deleted);
        let (deleted, sent) = (Coverage::new(deleted), Arc::new(Coverage::new(keyed.sent)));
        let (positions, rows_left) = (Vec::new(), self.rows);
        Ok(Replacement { cut, deleted, sent, narrowed, positions, rows_left })
    }
}

impl Replacement {
    /// Takes the cut, reads all inputs, and decides what they replace. It changes nothing. Call it
    /// before the first tick.
    ///
    /// # Errors
    /// An input cannot be read, or the time range that it replaces is ambiguous.
    ///
    /// # Panics
    /// If an input is an open pipe, which cannot be read twice. For a replacement,
    /// [`inputs::check`](crate::inputs::check) copies pipes.
    pub fn by_inputs<'a>(
        cluster: Blocking<'_>,
        inputs: impl IntoIterator<Item = &'a Input>,
        Choices { options, table, replaced_times, .. }: &Choices,
    ) -> Result<Self, StartError> {
        let inputs = Vec::from_iter(inputs);
        let cut = Self::begin(cluster)?;
        let mut planner = Planner { stated: replaced_times.clone(), ..Planner::default() };
        let mut unfinished = kept_positions(cluster)?;
        unfinished.retain(|it| it.table == *table && Mark::of(it) == Some(Mark::Replacing));
        for Input { name, rows, .. } in inputs {
            let (Rows::Remembered(origin) | Rows::Unremembered(origin)) = rows else {
                panic!("{name} cannot be read twice");
            };
            if !unfinished.is_empty() {
                let first_row = origin.first_row(options)?;
                planner.was_interrupted |=
                    unfinished.iter().any(|it| Some(it.first_row) == first_row);
            }
            let mut feed = origin.open(&Options { marks_repeats: true, ..options.clone() })?;
            let marks_cancelled = feed.marks_cancelled_trades();
            feed.forgo_positions();
            let mut rows = Vec::new();
            while !cluster.gauges.is_stopped() && feed.next_batch(&mut rows, BATCH_ROWS)? > 0 {
                for row in rows.drain(..) {
                    let tick = tick_of(&row, *table, 0, 0);
                    if let Some(kind) = row.repeated_kind() {
                        planner.add_old_sample(&Tick { kind, ..tick });
                        planner.add_times(&Tick { kind, ..tick });
                        continue;
                    }
                    planner.add_old_sample(&tick);
                    planner.add(&tick, feed.names())?;
                    if marks_cancelled && tick.kind == Kind::OTHER {
                        planner.table(*table).add_cancelled(&Tick { kind: Kind::TRADE, ..tick });
                    }
                }
            }
            cluster.check()?;
            if replaced_times.is_some() && feed.unfinished().is_some() {
                return Err(OverlapError::Unfinished(name.clone()).into());
            }
            planner.end_input(name, feed.names());
        }
        Ok(planner.finish(cluster, cut)?)
    }

    /// As [`Self::by_inputs`], for the ticks of a snapshot.
    pub(crate) fn by_snapshot(
        cluster: Blocking<'_>,
        mut all: Ticks,
        stated: Option<RangeInclusive<u64>>,
    ) -> Result<Self, ImportError> {
        let cut = Self::begin(cluster)?;
        // A restore leaves no mark, and can be repeated at any time.
        let mut planner = Planner { stated, was_interrupted: true, ..Planner::default() };
        let mut batch = Vec::new();
        while all.next_batch(&mut batch)? {
            cluster.check()?;
            batch.drain(..).try_for_each(|tick| planner.add(&tick, all.names()))?;
        }
        planner.end_input("the snapshot", all.names());
        Ok(planner.finish(cluster, cut)?)
    }

    fn begin(cluster: Blocking<'_>) -> Result<Cut, ClientError> {
        cluster.wait(cluster.client.check_role(Role::Operator))?;
        cluster.persist(|| cluster.client.cut())
    }

    /// Counts the ticks that it would delete; `None` if a disk cannot read some of them.
    ///
    /// # Errors
    /// An owner does not answer.
    pub fn count(&self, cluster: Blocking<'_>) -> Result<Option<u64>, OverlapError> {
        Stored { cluster, cut: &self.cut }.count(&self.deleted)
    }

    /// Notes an input whose rows are all stored.
    pub(super) fn add(&mut self, rows: u64, position: Option<FeedPosition>) {
        self.rows_left = self.rows_left.saturating_sub(rows);
        self.positions.extend(position);
    }

    /// Deletes the old ticks, and counts them. Those that a disk cannot read are deleted too, but
    /// not counted.
    ///
    /// # Errors
    /// Some of them may be left.
    pub fn finish(self, cluster: Blocking<'_>, counts: &mut Counts) -> Result<(), ClientError> {
        if self.rows_left > 0 {
            return Err(ClientError::Failed("an input has lost rows while it was read".into()));
        }
        counts.narrowed = self.narrowed;
        let client = cluster.client.within(DELETE_WITHIN);
        for selection @ &Selection { table, times, kinds, .. } in self.deleted.selections() {
            let symbols = admin::Symbols::named(table, names_of(selection)).of_kinds(kinds);
            let finding =
                client.find_to_delete(Some(&self.cut), symbols, times.from_ns..times.to_ns);
            let found = cluster.wait(finding)?;
            if let Some(why) = &found.unread {
                counts.unchecked = Some(format!("not all replaced ticks are counted: {why}"));
            }
            counts.replaced += cluster.wait(client.delete_found(found))?.ticks;
        }
        // These deletions have spared the inputs, so their positions begin after them.
        cluster.wait(client.feed_positions(DELETE_WITHIN))?;
        let view = client.view();
        for mut position in self.positions {
            if position.is_whole(view.placement()) {
                position.since = Epoch(view.index());
            }
            record::keep(cluster, &position)?;
        }
        Ok(())
    }
}

//! Deletes the ticks that some inputs replace: those below a cut from before their first row.
//!
//! The new ticks are synced by then, and the log refuses the deletion if a partition has lost ticks
//! since the cut. To a repetition, all that an interrupted attempt has left is old.

use super::extent::Extent;
use super::scope::{InputBooks, Scope};
use super::{Counts, record};
use crate::inputs::{Rows, read_whole};
use crate::pump::tick_of;
use crate::restore::ImportError;
use crate::route::Choices;
use crate::start::StartError;
use core::time::Duration;
use zepto_client::blocking::Blocking;
use zepto_client::message::Role;
use zepto_client::scan::{Cut, Selection, Symbols};
use zepto_client::{ClientError, FeedPosition, admin};
use zepto_core::Epoch;
use zepto_snapshot::read::Ticks;

/// Time for one deletion, which syncs all disks twice.
const DELETE_WITHIN: Duration = Duration::from_secs(60);

/// The inputs of one command. They replace together, so that none deletes the ticks of another.
#[derive(Debug)]
pub struct Replacement {
    pub(super) cut: Cut,
    selections: Vec<Selection>,
    positions: Vec<FeedPosition>,
    /// With a pipe among the inputs, their scope is known only at the end.
    pub(super) unchecked: Option<Scope>,
}

impl Replacement {
    /// Takes the cut, and reads all files: a malformed one would leave half a replacement, with
    /// ticks twice. Call it before the first tick.
    ///
    /// # Errors
    /// That which would end a feed, or no input stands for a tick that would be deleted.
    pub fn by_inputs<'a>(
        cluster: Blocking<'_>,
        inputs: impl IntoIterator<Item = &'a Rows>,
        Choices { options, table, .. }: &Choices,
    ) -> Result<Self, StartError> {
        let (mut this, mut scope) = (Self::begin(cluster)?, Scope::default());
        for rows in inputs {
            let (Rows::Remembered(origin) | Rows::Unremembered(origin)) = rows else {
                this.unchecked = Some(Scope::default());
                continue;
            };
            let (mut extent, mut books) = (Extent::default(), InputBooks::default());
            let is_stopped = || cluster.gauges.is_stopped();
            let feed = read_whole(&**origin, options, is_stopped, |row| {
                let tick = tick_of(row, *table, 0, 0);
                extent.add(&tick);
                books.add(&tick);
            })?;
            if let Some(time_ns) = feed.last_quote_ns() {
                extent.include(*table, time_ns);
                books.include(time_ns);
            }
            scope.add(books, feed.names(), extent.selections(feed.names()));
        }
        if this.unchecked.is_none() {
            scope.check(cluster, &this.cut)?;
        }
        Ok(this)
    }

    /// The same for the ticks of a snapshot.
    pub(crate) fn by_snapshot(cluster: Blocking<'_>, mut all: Ticks) -> Result<Self, ImportError> {
        let (this, mut scope, mut batch) = (Self::begin(cluster)?, Scope::default(), Vec::new());
        let (mut extent, mut books) = (Extent::default(), InputBooks::default());
        while all.next_batch(&mut batch)? {
            cluster.check()?;
            for tick in batch.drain(..) {
                extent.add(&tick);
                books.add(&tick);
            }
        }
        scope.add(books, all.names(), extent.selections(all.names()));
        scope.check(cluster, &this.cut)?;
        Ok(this)
    }

    fn begin(cluster: Blocking<'_>) -> Result<Self, ClientError> {
        cluster.wait(cluster.client.check_role(Role::Operator))?;
        cluster.wait(cluster.client.check_corrections())?;
        let cut = cluster.persist(|| cluster.client.cut())?;
        Ok(Self { cut, selections: Vec::new(), positions: Vec::new(), unchecked: None })
    }

    pub(super) fn add(&mut self, selections: Vec<Selection>, position: Option<FeedPosition>) {
        self.selections.extend(selections);
        self.positions.extend(position);
    }

    /// Deletes the old ticks, and counts them. Damage among them does not keep them beside the new
    /// ones.
    ///
    /// # Errors
    /// Some of them may be left.
    pub fn finish(self, cluster: Blocking<'_>, counts: &mut Counts) -> Result<(), ClientError> {
        if let Some(scope) = &self.unchecked {
            let checked = scope.check(cluster, &self.cut);
            checked.map_err(|error| ClientError::Failed(error.to_string()))?;
        }
        let client = cluster.client.within(DELETE_WITHIN);
        for Selection { table, symbols, times, kinds, .. } in self.selections {
            if let Symbols::Named(names) = symbols {
                let symbols = admin::Symbols::named(table, names).of_kinds(kinds);
                let finding =
                    client.find_to_delete(Some(&self.cut), symbols, times.from_ns..times.to_ns);
                let found = cluster.wait(finding)?;
                if let Some(why) = &found.unread {
                    counts.unchecked = Some(format!("not all replaced ticks are counted: {why}"));
                }
                counts.replaced += cluster.wait(client.delete_found(found))?.ticks;
            }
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

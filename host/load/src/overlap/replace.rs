//! Deletes the ticks that some inputs replace: those below a cut from before their first row.
//!
//! The new ticks are synced by then, and the log refuses the deletion if a partition has lost ticks
//! since the cut. To a repetition, all that an interrupted attempt has left is old.

use super::{Counts, record};
use core::time::Duration;
use zepto_client::blocking::Blocking;
use zepto_client::scan::{Cut, Selection, Symbols};
use zepto_client::{ClientError, FeedPosition, admin};
use zepto_core::Epoch;

/// Time for one deletion, which syncs all disks twice.
const DELETE_WITHIN: Duration = Duration::from_secs(60);

/// The inputs of one command. They replace together, so that none deletes the ticks of another.
#[derive(Clone, Debug)]
pub struct Replacement {
    pub(super) cut: Cut,
    selections: Vec<Selection>,
    positions: Vec<FeedPosition>,
}

impl Replacement {
    /// Takes the cut. Call it before the first tick.
    ///
    /// # Errors
    /// A node runs an older program, or an owner does not answer.
    pub fn begin(cluster: Blocking<'_>) -> Result<Self, ClientError> {
        cluster.wait(cluster.client.check_corrections())?;
        let cut = cluster.persist(|| cluster.client.cut())?;
        Ok(Self { cut, selections: Vec::new(), positions: Vec::new() })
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

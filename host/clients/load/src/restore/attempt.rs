//! Keeps a repeated restore from storing ticks twice when it reads other copies than before.
//!
//! A restore continues at a position among the ticks of its sources. Other sources give the same
//! ticks in another order, so the position is useless for them. Therefore the cluster also keeps
//! which sources the last attempt had, as the position of a feed without rows.

use core::time::Duration;

use zepto_client::{Client, ClientError, FeedPosition};
use zepto_cluster::view::View;
use zepto_core::ProducerId;
use zepto_core::hash::{digest, mix};
use zepto_snapshot::choice::Choice;
use zepto_snapshot::read::Selection;

/// An attempt to restore some ticks of a snapshot.
pub(super) struct Attempt {
    /// The feed ids under which the attempt is saved, one per named snapshot. They do not depend on
    /// the sources, so a later attempt finds them.
    ids: Vec<u64>,
    /// Identifies the sources, in their order.
    sources: u64,
}

impl Attempt {
    pub(super) fn new(choice: &Choice, selection: &Selection) -> Self {
        let id = |text: String| mix(digest(text.as_bytes()));
        let manifest = &choice.manifest;
        let Selection { table, symbols, range } = selection;
        let selected = format!("{table:?} {symbols:?} {} {}", range.from_ns, range.to_ns);
        let ids =
            choice.names.iter().map(|name| id(format!("{} {name} {selected}", manifest.cluster)));
        let parts = choice.sources.iter().map(|one| format!(";{}", one.key()));
        Self { ids: ids.collect(), sources: id(manifest.name.clone() + &parts.collect::<String>()) }
    }

    /// Whether [`Self::keep`] has made a position.
    pub(super) fn is_attempt(position: &FeedPosition) -> bool {
        position.feed.0 == position.first_row
    }

    /// Whether the cluster may still have ticks of an attempt with other sources.
    pub(super) fn follows_another(&self, kept: &[FeedPosition], view: &View) -> bool {
        kept.iter().any(|kept| {
            self.ids.contains(&kept.feed.0)
                && kept.checksum != self.sources
                && view.placement().assignments.iter().any(|now| now.base_epoch <= kept.since)
        })
    }

    /// Saves this attempt in the cluster, replacing the previous attempt. Call it before the first
    /// tick.
    pub(super) async fn keep(&self, client: &Client, within: Duration) -> Result<(), ClientError> {
        for id in &self.ids {
            let feed = ProducerId(*id);
            let checksum = self.sources;
            let position = FeedPosition { feed, checksum, ..client.new_feed(0, *id) };
            client.keep_feed_position(&position, within).await?;
        }
        Ok(())
    }
}

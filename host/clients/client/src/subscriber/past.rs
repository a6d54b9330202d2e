//! The replay with which a subscriber begins. It has the ticks before the subscriber's cursors.

use super::cursors::Beginning;
use super::{Event, Gap, GapReason, SubscriberOptions, TickSource as _};
use crate::market::Replay;
use crate::market::bookmark::Bookmark;
use crate::scan::Selection;
use crate::{Client, ClientError, Tick};
use std::sync::Arc;
use zepto_transport::waiting::Poller;

pub(super) struct Past {
    pub replay: Replay,
    /// The bookmark at the start.
    first: Bookmark,
    /// If ticks after it are gone, the partitions that may have had them and are still to be
    /// reported.
    gaps: Vec<u32>,
    /// A subscriber reports a failure only once.
    has_failed: bool,
}

impl Past {
    /// `None` if the subscriber has no replay.
    pub async fn begin(
        client: &Client,
        options: &SubscriberOptions,
        beginning: &Beginning,
        poller: &Arc<Poller>,
    ) -> Result<Option<Box<Self>>, ClientError> {
        let Some(first) = beginning.bookmark else { return Ok(None) };
        let SubscriberOptions { table, kinds, from_ns, ticks_max, .. } = *options;
        let all = Selection { table, kinds, ..Selection::of(options.symbols.clone()) };
        let cut = beginning.cut();
        let selection = all.during(from_ns.unwrap_or(0)..);
        let mut replay = Box::pin(Replay::begin(client, Some(&cut), selection, first)).await?;
        replay.serve(poller, ticks_max.max(1));
        let doubtful = cut.ends.iter().filter(|end| replay.has_gap && end.sequence > 1);
        let gaps = doubtful.map(|end| end.partition.0).collect();
        Ok(Some(Box::new(Self { replay, first, gaps, has_failed: false })))
    }

    /// The next event, without a wait. The poller is woken when there is one.
    pub fn poll(&mut self, ticks: &mut Vec<Tick>) -> Option<Event> {
        ticks.clear();
        if let Some(partition) = self.gaps.pop() {
            return Some(Event::Gap(Gap { reason: GapReason::Dropped, partition, symbol: None }));
        }
        let event = self.replay.poll().filter(|_| !self.has_failed);
        self.has_failed |= matches!(event, Some(Event::Failed(_)));
        ticks.extend_from_slice(self.replay.ticks());
        event
    }

    /// The point before the `unhandled` last ticks, and before unreported gaps.
    pub fn bookmark(&self, unhandled: usize) -> Option<Bookmark> {
        if self.gaps.is_empty() {
            self.replay.bookmark_after(self.replay.ticks().len() - unhandled)
        } else {
            Some(self.first)
        }
    }
}

//! Finds the sequences at which a subscriber or a continued replay begins.

use super::origin::{Origin, other_selection};
use super::position::{Floors, UNREAD};
use super::{Position, SubscriberOptions};
use crate::connection::ask::impossible;
use crate::market::bookmark::Bookmark;
use crate::query::check_table;
use crate::scan::{Cut, Owners, Selection, Symbols, by_partition};
use crate::{Client, ClientError};
use tokio::time::Instant;
use zepto_core::PartitionId;
use zepto_core::partitions::Partitions;
use zepto_core::symbols::for_cluster;
use zepto_store::reading::End;
use zepto_store::subscription::Cursor;

/// The most attempts to get a cut that reaches a saved position. They take about a second in all.
const CUTS_MAX: u32 = 9;

/// What a subscriber begins with.
#[derive(Clone, Copy)]
pub(crate) enum Start<'a> {
    /// What its options say.
    Fresh,
    /// A replay of the stored ticks.
    Replay,
    /// The ticks after a position.
    After(&'a Position),
}

/// Where a subscriber begins.
pub(crate) struct Beginning {
    pub origin: Origin,
    /// For a prefix or all symbols: any id from this one on may be selected, too.
    pub symbols_from: Option<u32>,
    /// The index of the log at which the owners were asked.
    pub index: u64,
    pub cursors: Vec<Cursor>,
    pub floors: Floors,
    /// The partitions that have begun again since the position.
    pub lost: Vec<PartitionId>,
    /// If set, the ticks before the cursors are replayed first, from here on.
    pub bookmark: Option<Bookmark>,
    /// Whether any stored ticks may be delivered.
    pub has_past: bool,
}

impl Beginning {
    /// Looks up the symbols, and takes a cut. It retries, because a shard may deliver a tick
    /// shortly before cuts include that tick.
    pub async fn find(
        client: &Client,
        options: &SubscriberOptions,
        start: Start<'_>,
    ) -> Result<Self, ClientError> {
        check_table(options.table)?;
        let mut owners = Owners::of(client).await?;
        let cluster = owners.view.placement().cluster;
        let saved = if let Start::After(saved) = start { Some(saved) } else { None };
        saved.map_or(Ok(()), |saved| saved.origin.check_cluster(cluster))?;
        let (ids, symbols_from) = client.subscribed_ids(options).await?;
        if saved.is_some_and(|saved| !saved.origin.fits(options, &ids)) {
            return Err(other_selection());
        }
        let named = by_partition(&owners.view, options.table, &ids);
        let partitions = match symbols_from {
            Some(_) => Partitions::all(owners.view.partitions() as u32),
            None => named.keys().copied().collect(),
        };
        let bookmark = match start {
            Start::Fresh => None,
            Start::Replay => Some(Bookmark::at(0)),
            Start::After(saved) => saved.bookmark,
        };
        let begins_with_first = options.from_ns.is_some() && bookmark.is_none();
        // Any other subscriber is told of what is lost after its cut or its position.
        let reads_past = options.from_ns.is_some() && saved.is_none();
        owners.client.allows_gaps |= !reads_past;
        for round in 0..CUTS_MAX {
            let (cut, _) = owners.cut(partitions.clone()).await?;
            if reads_past && !cut.lost.is_empty() {
                // Lanes know of no losses. The owners refuse this scan if the past touches one.
                let all =
                    Selection::of(options.symbols.clone()).during(options.from_ns.unwrap_or(0)..);
                Box::pin(client.scan(Selection { table: options.table, ..all })).await?;
            }
            let mut beginning = Self {
                origin: Origin::of(cluster, options, &ids),
                symbols_from,
                index: cut.index,
                cursors: Vec::new(),
                floors: Floors::new(),
                lost: Vec::new(),
                bookmark,
                has_past: options.from_ns.is_some() || !matches!(start, Start::Fresh),
            };
            let add = |end: End| {
                let symbols = named.get(&end.partition).cloned().unwrap_or_default();
                let next = if begins_with_first { 1 } else { end.sequence };
                let mut cursor = Cursor { next, ..Cursor::first(end, beginning.has_past, symbols) };
                let is_reached = saved.is_none_or(|it| beginning.resume(&mut cursor, it, end));
                beginning.cursors.push(cursor);
                is_reached
            };
            if cut.ends.into_iter().all(add) {
                return Ok(beginning);
            }
            owners.pause(round, Instant::now() + client.timeout).await;
        }
        let text = "the position is ahead of the cluster, whose disks may be older copies; use an \
                    earlier position, or begin without one";
        Err(impossible(text.into()))
    }

    /// Moves the cursor of a new subscriber to a position. Symbols that the position lacks stay
    /// where they are, or join its replay. Returns false if the position is ahead of the
    /// partition's `end`.
    fn resume(&mut self, cursor: &mut Cursor, saved: &Position, end: End) -> bool {
        if self.symbols_from.is_none() && cursor.symbols.iter().all(|id| saved.origin.lacks(*id)) {
            return true;
        }
        let known = saved.cursor(end.partition);
        if known.sequence == UNREAD || known.life != end.life {
            self.lost.extend((known.sequence != UNREAD).then_some(end.partition));
            cursor.next = 1;
            return known.life <= end.life;
        }
        let of_added = if self.bookmark.is_some() { known.sequence } else { cursor.next };
        let next_of = |id: &u32| match saved.floors.get(id) {
            Some(floor) => known.sequence.max(*floor),
            None if saved.origin.lacks(*id) => of_added,
            None => known.sequence,
        };
        cursor.next = cursor.symbols.iter().map(next_of).min().unwrap_or(known.sequence);
        let all = cursor.symbols.iter().map(|id| (*id, next_of(id)));
        self.floors.extend(all.filter(|(_, next)| *next > cursor.next));
        // A partition looks empty to an identity that has lost its last series there.
        end.sequence == 1 && cursor.symbols.is_empty()
            || cursor.symbols.iter().map(next_of).fold(known.sequence, u64::max) <= end.sequence
    }

    /// The ticks before the cursors, without those that are deleted by now.
    pub fn cut(&self) -> Cut {
        let end =
            |it: &Cursor| End { partition: it.partition, life: it.base_epoch, sequence: it.next };
        let ends = self.cursors.iter().map(end).collect();
        Cut { cluster: self.origin.cluster, index: self.index, ends, lost: Partitions::default() }
    }
}

impl Client {
    /// The cluster's ids of the selected symbols. For a prefix or all symbols, also a threshold:
    /// any id at or above it may be selected too.
    async fn subscribed_ids(
        &self,
        options: &SubscriberOptions,
    ) -> Result<(Vec<u32>, Option<u32>), ClientError> {
        Ok(match &options.symbols {
            Symbols::All => (Vec::new(), Some(0)),
            Symbols::Named(names) if names.is_empty() => {
                return Err(impossible("a subscriber needs at least one symbol".into()));
            }
            Symbols::Named(names) if options.issues_symbols => {
                let ids = self.intern(names, self.timeout).await?;
                (ids.into_iter().map(for_cluster).collect(), None)
            }
            Symbols::Named(names) => (self.known_ids(names).await?, None),
            Symbols::Prefix(prefix) => {
                let mut ids = Vec::new();
                let known = self.each_symbol(prefix, 0, None, |id, _| ids.push(id)).await?;
                (ids, Some(known))
            }
        })
    }
}

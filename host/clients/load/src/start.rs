//! Where the feed of a file starts: behind the rows that an earlier feed of the same bytes stored.

use crate::overlap::OverlapError;
use crate::overlap::record::{Mark, is_record};
use crate::path_tag::PathTag;
use core::time::Duration;
use zepto_client::blocking::Blocking;
use zepto_client::sending::KnownPositions;
use zepto_client::{Client, ClientError, FeedPosition};
use zepto_core::limits::FEED_POSITIONS_MAX;
use zepto_feed::{Direction, FeedError, Flag, Options, Origin, Position, Rules};

/// Time for one attempt of the control log to tell the positions of feeds.
const POSITIONS_WITHIN: Duration = Duration::from_secs(10);
/// Once the cluster keeps this many positions, a moved file gets no extra position for its new
/// path. Otherwise the first files of a moved folder would evict the positions of the last files.
const CROWDED: usize = FEED_POSITIONS_MAX / 2;

/// What earlier feeds of a file have left.
#[derive(Clone, Debug)]
pub(crate) struct Start {
    /// The checksum of its first row; zero if it has none.
    pub first_row: u64,
    /// The positions of all files.
    pub known: KnownPositions,
    /// The positions of all files that begin with this row.
    pub kept: Vec<FeedPosition>,
    /// `kept` is empty, but the cluster may have dropped a position to make room.
    pub may_be_forgotten: bool,
    /// The tag for its new positions.
    pub tag: Option<PathTag>,
    /// The file was fed only from other paths, and there is room for a position with this tag.
    pub needs_tagged_copy: bool,
    /// A version of the file may have been fed from this path, although no position says so.
    pub may_be_unlisted: bool,
    /// The last position of a file at its path that began with another row.
    pub of_same_path: Option<FeedPosition>,
    /// The furthest position that fits the file.
    pub from: Option<FeedPosition>,
    /// Whether the last stored row came from an unterminated line that has grown since.
    pub is_inside_line: bool,
    /// The direction in which the file is read; `None` detects it from the rows.
    pub direction: Option<Direction>,
    /// The rules of the release that began the feed, with which it must resume.
    pub rules: Rules,
}

/// Why the start of a feed is unknown.
#[derive(Debug, thiserror::Error)]
pub enum StartError {
    /// The file cannot be read.
    #[error(transparent)]
    Feed(#[from] FeedError),
    /// The cluster does not tell the positions, or is too old to keep any.
    #[error("positions of earlier feeds: {0}")]
    Positions(#[source] ClientError),
    /// Another call of the cluster has failed.
    #[error(transparent)]
    Cluster(#[from] ClientError),
    /// The file cannot be compared with the stored ticks.
    #[error(transparent)]
    Overlap(#[from] OverlapError),
    /// Another command has begun to append the input while this one was reading it.
    #[error("another feed of the same file has taken over; run this one again when that has ended")]
    Overtaken,
    /// A replacement of the same input was interrupted.
    #[error(
        "a replacement with these rows was interrupted, so old and new ticks may be stored side by \
         side; add {} to complete it",
        Flag::With("overlap", "replace")
    )]
    Replacing,
    /// The input has changed since it was fed, and the caller refuses that.
    #[error(
        "it begins like an input that is stored, but is shorter or has other rows, so some would \
         be stored twice; add {} or {}, or {} to send all rows",
        Flag::With("overlap", "skip"),
        Flag::With("overlap", "replace"),
        Flag::On("again")
    )]
    Changed,
    /// The input may have been fed, and some of its rows deleted since.
    #[error(
        "the cluster may have forgotten it, and a deletion covers {rows} of its rows, so nothing \
         was written; add {} to store the rows that are missing",
        Flag::With("overlap", "skip")
    )]
    PerhapsDeleted {
        /// Their number.
        rows: u64,
    },
}

/// The positions that the cluster keeps. The question outlasts a failover.
pub(crate) fn kept_positions(cluster: Blocking<'_>) -> Result<Vec<FeedPosition>, ClientError> {
    cluster.persist(|| cluster.client.feed_positions(POSITIONS_WITHIN))
}

/// Finds where the feed of a file into a table starts; with `again`, at its first row.
///
/// A feed that was begun from the top of its file goes on that way, even if the file runs backward:
/// earlier releases knew no other way, and rows are known by their numbers.
pub(crate) fn find(
    cluster: Blocking<'_>,
    file: &dyn Origin,
    options: &Options,
    table: u16,
    again: bool,
) -> Result<Start, StartError> {
    let known = KnownPositions::new(kept_positions(cluster).map_err(StartError::Positions)?);
    let client = &cluster.client.patient();
    if options.direction.is_none() {
        let forward = crate::inputs::forward(options);
        let start = cluster.wait(find_among(client, &known, file, &forward, table, again))?;
        // An interrupted feed may have stored rows beyond its first position, too.
        if start.from.is_some() {
            return Ok(start);
        }
    }
    cluster.wait(find_among(client, &known, file, options, table, again))
}

async fn find_among(
    client: &Client,
    known: &KnownPositions,
    file: &dyn Origin,
    options: &Options,
    table: u16,
    again: bool,
) -> Result<Start, StartError> {
    let all = known.all();
    let first_row = file.first_row(options)?;
    let is_of_file =
        |kept: &&FeedPosition| kept.table == table && Some(kept.first_row) == first_row;
    let mut kept: Vec<_> = all.iter().filter(is_of_file).copied().collect();
    if again {
        forget(client, file, options, core::mem::take(&mut kept)).await?;
    }
    let found = file.furthest(options, &kept.iter().map(as_read).collect::<Vec<_>>())?;
    let place = |kept: &FeedPosition| found.iter().find(|at| at.position == as_read(kept));
    // On a tie, prefer an original position to its copy: only the original has the producer id by
    // which owners deduplicate the rows after it.
    let fitting = kept.iter().filter_map(|kept| Some((*kept, *place(kept)?)));
    let best = fitting.max_by_key(|(kept, at)| (kept.rows, at.rules, !is_record(kept)));
    let (from, at) = best.unzip();
    let first_row = first_row.unwrap_or_default();
    let may_be_forgotten = kept.is_empty() && !again && all.len() >= FEED_POSITIONS_MAX;
    let tag = file.path().and_then(|path| PathTag::new(path, table, &options.conditions));
    let mut of_others = all.iter().copied().filter(|kept| kept.first_row != first_row);
    let of_same_path = tag.and_then(|tag| of_others.rfind(|kept| tag.is_on(kept)));
    let is_new_path = tag.is_some_and(|tag| !kept.iter().any(|kept| tag.is_on(kept)));
    let is_crowded = all.len() >= CROWDED;
    Ok(Start {
        tag,
        needs_tagged_copy: is_new_path && !is_crowded,
        may_be_unlisted: tag.is_some() && is_crowded && !again,
        of_same_path: of_same_path.filter(|_| !again),
        first_row,
        known: known.clone(),
        kept,
        may_be_forgotten,
        from,
        is_inside_line: at.is_some_and(|at| at.is_inside_line),
        rules: at.map_or(Rules::Current, |at| at.rules),
        direction: options.direction,
    })
}

fn as_read(kept: &FeedPosition) -> Position {
    Position { bytes: kept.bytes, checksum: kept.checksum }
}

/// Makes the cluster forget the positions in `kept` that match `file`, and the in-progress markers.
/// Otherwise an interrupted feed with `again` would resume after the rows of an earlier feed, which
/// may have been deleted.
async fn forget(
    client: &Client,
    file: &dyn Origin,
    options: &Options,
    mut kept: Vec<FeedPosition>,
) -> Result<(), StartError> {
    let mut fitting: Vec<_> = kept.extract_if(.., |one| Mark::of(one).is_some()).collect();
    while let Some(found) =
        file.furthest(options, &kept.iter().map(as_read).collect::<Vec<_>>())?.pop()
    {
        fitting.extend(kept.extract_if(.., |one| as_read(one) == found.position));
    }
    for FeedPosition { feed, table, .. } in fitting {
        let of_no_file = FeedPosition { feed, ..client.new_feed(table, 0) };
        client.keep_feed_position(&of_no_file, POSITIONS_WITHIN).await?;
    }
    Ok(())
}

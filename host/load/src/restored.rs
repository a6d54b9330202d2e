//! Keeps feeds from doubling ticks that were restored from a journal. Owners know the rows of a
//! feed by their numbers, and restored ticks have none.

use crate::pump::BATCH_ROWS;
use crate::start::StartError;
use zepto_client::message::Operation;
use zepto_client::sending::STALLED_AFTER;
use zepto_client::{Client, ClientError, FeedPosition};
use zepto_core::ProducerId;
use zepto_core::limits::FEED_SAMPLE_ROWS;
use zepto_feed::{Feed, FeedError, Options, Origin};

/// The feed of no file. Positions are kept in the order of writing, so its place shows which are
/// from before the last restore.
const MARK: ProducerId = ProducerId(1);

/// Notes that a restore begins to send ticks.
pub(crate) async fn note(client: Client) -> Result<(), ClientError> {
    let mark = FeedPosition { feed: MARK, ..client.new_feed(0, 0) };
    client.keep_feed_position(&mark, STALLED_AFTER).await?;
    client.operate(Operation::NoteRestore, STALLED_AFTER).await.map(drop)
}

/// Refuses to continue at one of the `kept` positions, if that may send restored rows.
pub(crate) async fn check(
    client: &Client,
    (file, options): (&dyn Origin, &Options),
    (from, kept): (&FeedPosition, &[FeedPosition]),
) -> Result<(), StartError> {
    if !kept.iter().skip_while(|one| one.feed != from.feed).any(|one| one.feed == MARK) {
        return Ok(());
    }
    let why = if was_interrupted(&mut *file.open(options)?, from)? {
        "the feed of this file was interrupted, and `journal restore` may have brought its last \
         rows back, so they could be stored twice;"
    } else if !from.is_whole(client.view().placement()) && client.recovery().await?.restored > 0 {
        "rows of this file were lost, and `journal restore` may have brought them back, so they \
         could be stored twice; if nothing is missing, run `zepto-host losses --clear` first; \
         otherwise"
    } else {
        return Ok(());
    };
    let text = format!("{why} delete the days of the file, and feed it with --again");
    Err(ClientError::Failed(text).into())
}

/// Whether rows may have been sent after a position: its bytes then include the next one.
fn was_interrupted(feed: &mut dyn Feed, from: &FeedPosition) -> Result<bool, FeedError> {
    let (mut left, mut rows) = (from.rows + 1, Vec::new());
    while left > 0 {
        rows.clear();
        match feed.next_batch(&mut rows, left.min(BATCH_ROWS as u64) as usize)? {
            0 => return Ok(false),
            read => left = left.saturating_sub(read as u64),
        }
    }
    // The first rows are read ahead, so their bytes prove nothing once the file has grown. But a
    // feed that goes on keeps its positions only between batches.
    let is_unclear =
        from.rows < FEED_SAMPLE_ROWS as u64 && from.rows.is_multiple_of(BATCH_ROWS as u64);
    Ok(is_unclear || feed.position().is_some_and(|at| at.bytes <= from.bytes))
}

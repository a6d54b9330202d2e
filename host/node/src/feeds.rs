//! Answers how far feeds got, and has the control log keep new positions.

use crate::context::Joined;
use crate::journal::sync;
use crate::log::Log;
use crate::refusal::{catch_up, committed};
use core::time::Duration;
use tokio::time::Instant;
use zepto_control::{Command, ControlLog};
use zepto_core::topology::FeedPosition;
use zepto_core::version::Version;
use zepto_protocol::message::Response;
use zepto_rpc::{HandlerError, Peers};

/// All positions that were kept before the call.
pub(crate) async fn positions(log: &Log, within: Duration) -> Result<Response, HandlerError> {
    if let Some(older) = older_cluster(log, within).await? {
        return Ok(older);
    }
    let positions = log.state().with_topology(|topology| topology.feeds.iter().copied().collect());
    Ok(Response::FeedPositions { positions, index: log.state().view().index() })
}

/// Keeps a position, once its rows are synced: it must still be true after a loss of power.
pub(crate) async fn keep(
    (joined, peers): (&Joined, &Peers),
    position: FeedPosition,
    until: Instant,
) -> Result<Response, HandlerError> {
    if position.rows > 0 {
        sync::cluster((joined, peers), until).await?;
    }
    let (log, within) = (&joined.log, until.saturating_duration_since(Instant::now()));
    // This node may learn of an upgrade later than the client.
    if !log.state().version().keeps_feed_positions()
        && let Some(older) = older_cluster(log, within).await?
    {
        return Ok(older);
    }
    committed(log.propose(Command::KeepFeedPosition { position }, within).await)?;
    Ok(Response::FeedPositionKept)
}

/// Waits until this node knows everything that was decided before the call. If the cluster is too
/// old to keep positions, returns its version as the answer.
async fn older_cluster(log: &Log, within: Duration) -> Result<Option<Response>, HandlerError> {
    catch_up(log, within).await?;
    let (cluster, program) = (log.state().version(), Version::NEWEST);
    Ok((!cluster.keeps_feed_positions()).then_some(Response::Version { cluster, program }))
}

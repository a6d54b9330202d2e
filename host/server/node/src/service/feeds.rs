//! Answers how far feeds and named producers got, and has the control log keep new positions.

use crate::context::Joined;
use crate::journal::sync;
use crate::log::Log;
use crate::service::refusal::{catch_up, committed, refused};
use core::time::Duration;
use tokio::time::Instant;
use zepto_cluster::topology::writers::{Numbers, Scope, Taking, WriterStep};
use zepto_cluster::topology::{FeedPosition, Topology};
use zepto_control::{Command, ControlLog};
use zepto_core::Refusal;
use zepto_protocol::message::Response;
use zepto_rpc::{HandlerError, Peers};

/// All positions that were kept before the call.
pub(crate) async fn positions(log: &Log, within: Duration) -> Result<Response, HandlerError> {
    catch_up(log, within).await?;
    let positions = log.state().with_topology(|topology| topology.feeds.iter().copied().collect());
    Ok(Response::FeedPositions { positions, index: log.state().view().index() })
}

/// Keeps a position, once its rows are synced: it must still be true after a loss of power.
pub(crate) async fn keep(
    joined: &Joined,
    peers: &Peers,
    position: FeedPosition,
    until: Instant,
) -> Result<Response, HandlerError> {
    let needs_sync = joined.log.state().with_topology(|topology| adds_rows(topology, &position));
    // Nothing is synced in a cluster without journals.
    let is_synced = needs_sync && sync::cluster(joined, peers, until).await?;
    if is_synced
        && joined.log.state().with_topology(|topology| is_less_reliable(topology, &position))
    {
        let why = "partitions have lost ticks since the feed began, so its earlier position stays";
        return Err(refused(Refusal::Malformed, why));
    }
    let log = &joined.log;
    let within = until.saturating_duration_since(Instant::now());
    committed(log.propose(Command::KeepFeedPosition { position }, within).await)?;
    Ok(Response::FeedPositionKept)
}

/// Whether a position covers rows that may not be on the disks. The first one of a continued feed
/// only announces its next rows, and must not fail because of a disk that is being replaced.
fn adds_rows(Topology { placement, feeds, .. }: &Topology, position: &FeedPosition) -> bool {
    let has_synced_them = |kept: &FeedPosition| {
        kept.feed == position.feed
            && kept.rows == position.rows
            && (placement.journals.since..=position.since.0).contains(&kept.since.0)
            && kept.is_whole(placement)
    };
    // The feed may know of a loss that this node has not heard of.
    let is_ahead = position.since.0 > placement.index;
    position.rows > 0 && (is_ahead || !feeds.iter().any(has_synced_them))
}

/// Whether a power loss may have taken rows of the new `position`, but has spared those of the
/// stored position. The next feed can continue exactly from the stored position. From the new one,
/// it would have to guess which absent rows were deleted.
fn is_less_reliable(Topology { placement, feeds, .. }: &Topology, position: &FeedPosition) -> bool {
    !position.is_whole(placement)
        && feeds.iter().any(|kept| kept.feed == position.feed && kept.is_whole(placement))
}

/// All writers that were admitted before the call.
pub(crate) async fn writers(log: &Log, within: Duration) -> Result<Response, HandlerError> {
    catch_up(log, within).await?;
    let all = log.state().with_topology(|topology| topology.writers.iter().cloned().collect());
    Ok(Response::Writers(all))
}

/// All names that were taken before the call.
pub(crate) async fn names(log: &Log, within: Duration) -> Result<Response, HandlerError> {
    catch_up(log, within).await?;
    let all = log.state().with_topology(|topology| topology.named_writers().collect());
    Ok(Response::ProducerNames(all))
}

/// Commits the step by which a client takes, renews or gives up a producer name or the lease on a
/// table, or saves its position. Answers with what `holder` holds afterwards; after a `Take` also
/// with its last sequence number in each partition.
pub(crate) async fn step(
    joined: &Joined,
    peers: &Peers,
    holder: u64,
    step: WriterStep,
    until: Instant,
) -> Result<Response, HandlerError> {
    let log = &joined.log;
    let state = joined.log.state();
    if matches!(step, WriterStep::Keep { .. }) {
        sync::cluster(joined, peers, until).await?;
    }
    if let Some(Taking { scope: Scope::Name(name), session, .. }) = step.taking() {
        super::lost_position::check(joined, peers, name, session, until).await?;
    }
    let takes = step.taking().is_some();
    let index = committed(log.propose(Command::Writer { holder, step }, sync::left(until)).await)?;
    let applied = state.wait_for(index, sync::left(until)).await;
    applied.map_err(|error| HandlerError::Unknown(error.to_string()))?;
    let held = state.with_topology(|topology| {
        let (writer, numbers) = topology.writers.get(holder)?;
        Some((writer.clone(), if takes { numbers.clone() } else { Numbers::new() }))
    });
    if takes && held.as_ref().is_some_and(|(writer, _)| matches!(writer.scope, Scope::Lease(_))) {
        // The new holder compares its rows with the stored ticks. So every owner must have fenced
        // the earlier holders first, or their last ticks could arrive after that.
        sync::members(joined, peers, index, until).await?;
    }
    Ok(Response::Writer(held))
}

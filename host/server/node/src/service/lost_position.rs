//! Keeps a named producer from continuing behind ticks that the cluster has lost.
//!
//! The position cannot go back instead: a snapshot or an operator may have restored some of these
//! ticks, without the numbers by which owners would recognise them.

use crate::context::Joined;
use crate::journal::sync::left;
use crate::service::refusal::{catch_up, of_member, refused};
use futures_util::future::try_join_all;
use tokio::time::Instant;
use zepto_cluster::recovery::losses::Loss;
use zepto_cluster::topology::writers::{Numbers, Scope};
use zepto_cluster::topology::{Member, Placement, Topology};
use zepto_control::ControlLog;
use zepto_core::text::counted;
use zepto_core::{PartitionId, ProducerId, Refusal};
use zepto_protocol::ask_living;
use zepto_protocol::message::{Request, Response};
use zepto_rpc::{HandlerError, Peers};
use zepto_shard::ShardCommand;

/// Refuses a name if a loss on record has taken ticks from before its position. Losses from before
/// its last holder were checked when that holder took the name. Another session does not
/// continue at that position.
pub(super) async fn check(
    joined: &Joined,
    peers: &Peers,
    name: &str,
    session: u64,
    until: Instant,
) -> Result<(), HandlerError> {
    catch_up(&joined.log, left(until)).await?;
    let state = joined.log.state();
    let scope = Scope::Name(name.into());
    let held = state.with_topology(|Topology { writers, .. }| {
        writers.of_scope(&scope).filter(|(writer, _)| writers.session(writer) == session).cloned()
    });
    let Some((writer, mut at_risk)) = held else { return Ok(()) };
    let view = state.view();
    let placement = view.placement();
    // Merged losses have no index.
    let is_later = |index: u64| index == 0 || index > writer.token.0;
    let losses: Vec<&Loss> = placement
        .recovery
        .losses
        .iter()
        .filter(|it| is_later(it.index) && it.extent.snapshot.is_none())
        .collect();
    at_risk.retain(|partition, _| losses.iter().any(|loss| loss.partitions.contains(*partition)));
    if at_risk.is_empty() {
        return Ok(());
    }
    // A power cut is a loss, too, but spares the ticks before a position. The log knows the cause
    // only for a partition's last loss, so ask the owners.
    let stored = ask_owners(placement, peers, writer.producer, until).await?;
    if let Some(partition) = at_risk.keys().find(|partition| !stored.contains_key(partition)) {
        return Err(refused(Refusal::NotReady, &format!("no node serves partition {partition}")));
    }
    let discards = placement.with_unseen_losses();
    let has_hole = |partition: &PartitionId| {
        placement.has_lost_synced_ticks(*partition, writer.token)
            || discards.get(partition).copied().is_some_and(is_later)
    };
    at_risk.retain(|partition, last| stored[partition] < *last || has_hole(partition));
    if at_risk.is_empty() {
        return Ok(());
    }
    let text = format!(
        "the producer {name:?} would continue at position {}, but ticks before it may be lost in \
         {}; do without them, or load them and no later ones with `feed --overlap skip`; then run \
         `zepto-host losses --clear`",
        writer.position,
        counted(at_risk.len() as u64, "partition")
    );
    Err(refused(Refusal::OutOfOrder, &text))
}

async fn ask_owners(
    placement: &Placement,
    peers: &Peers,
    producer: ProducerId,
    until: Instant,
) -> Result<Numbers, HandlerError> {
    let request = Request::ProducerNumbers(producer);
    let ask =
        async |member: &Member| match ask_living(peers, &member.address, &request, left(until))
            .await
        {
            Ok(Response::ProducerNumbers(numbers)) => Ok(numbers),
            Ok(_) => {
                Err(HandlerError::Unknown(format!("node {} gave another answer", member.name)))
            }
            Err(error) => Err(refused(Refusal::NotReady, &of_member(&member.name, &error))),
        };
    let running = placement.members.iter().filter(|member| member.takes_part());
    Ok(try_join_all(running.map(ask)).await?.into_iter().flatten().collect())
}

/// The answer of this node to [`Request::ProducerNumbers`].
pub(super) async fn numbers(
    joined: &Joined,
    producer: ProducerId,
) -> Result<Response, HandlerError> {
    let mut all = Numbers::new();
    for port in &joined.shards {
        let numbers = port.ask(|reply| ShardCommand::ProducerNumbers(producer, reply)).await;
        all.extend(numbers.map_err(|_| refused(Refusal::NotReady, "a shard is busy"))?);
    }
    Ok(Response::ProducerNumbers(all))
}

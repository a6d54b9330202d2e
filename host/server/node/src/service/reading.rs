//! Passes the requests of readers to the parts that answer them, here or at another node.

use crate::service::refusal::refused;
use crate::service::{Call, Parts};
use crate::service::{gaps, hidden_ends, symbols};
use tokio::time::Instant;
use zepto_control::ControlLog;
use zepto_core::partitions::Partitions;
use zepto_core::{NodeId, Refusal};
use zepto_protocol::message::{ReadAnswer, ReadRequest, Request, Response, Restriction};
use zepto_protocol::{AskError, ask_living};
use zepto_rpc::{HandlerError, Peers};

/// The encoded answer of this node, to a reader that may have only some series of its `own`.
pub(super) async fn answer(
    parts: &Parts,
    request: ReadRequest,
    own: Option<&Restriction>,
    call: &Call<'_>,
) -> Result<Vec<u8>, HandlerError> {
    let Parts { joined, lanes, queries, .. } = parts;
    let deadline = call.deadline;
    let log = &joined.log;
    let left = deadline.saturating_duration_since(Instant::now());
    let answer = match request {
        ReadRequest::Ends { partitions, is_partial, allows_gaps } => {
            let read = || ends(parts, &partitions, is_partial, own, deadline);
            if allows_gaps {
                return read().await;
            }
            return gaps::whole(parts, None, read, |lacks, _| lacks.of_cut(&partitions)).await;
        }
        ReadRequest::Step(step) => {
            let read = || queries.page(own.cloned().unwrap_or_default(), step.clone(), deadline);
            return gaps::page(parts, &step, read).await;
        }
        ReadRequest::Subscribe(mut request) => {
            if let Some(own) = own {
                hidden_ends::pass(joined, queries, own, &mut request.terms, deadline).await?;
            }
            lanes.subscribe(request, &call.opener()).await?;
            ReadAnswer::Subscribe
        }
        ReadRequest::Find(names) => ReadAnswer::Find(symbols::ids(log, &names, left).await?),
        ReadRequest::Names(ids) => ReadAnswer::Names(symbols::names(log, &ids, left).await?),
        ReadRequest::List { prefix, from, issued } => {
            symbols::list(log, &prefix, from, issued, left).await?
        }
    };
    Ok(Response::Read(answer).encode())
}

/// This node's part of a cut, encoded.
async fn ends(
    Parts { joined, queries, snapshots, .. }: &Parts,
    partitions: &Partitions,
    is_partial: bool,
    own: Option<&Restriction>,
    deadline: Instant,
) -> Result<Vec<u8>, HandlerError> {
    let mut answer = if is_partial {
        queries.partial_ends(partitions, deadline).await?
    } else {
        queries.ends(partitions, deadline).await?
    };
    if let ReadAnswer::Ends { ends, lost, .. } = &mut answer {
        *lost = snapshots.lacks(None).lost_among(ends);
        if let Some(own) = own {
            *ends = hidden_ends::hide(joined, own, core::mem::take(ends)).await?;
        }
    }
    Ok(Response::Read(answer).encode())
}

/// The encoded answer of any node, for a reader that cannot reach it.
pub(super) async fn forward(
    parts: &Parts,
    peers: &Peers,
    node: NodeId,
    request: ReadRequest,
    call: &Call<'_>,
) -> Result<Vec<u8>, HandlerError> {
    if node == parts.joined.node {
        return answer(parts, request, call.restriction(), call).await;
    }
    let state = parts.joined.log.state();
    let address = state.view().placement().member(node).map(|member| member.address.clone());
    let address = address.ok_or_else(|| refused(Refusal::Offline, "it is not a member"))?;
    let left = call.deadline.saturating_duration_since(Instant::now());
    let request = match call.restriction() {
        Some(own) => Request::RestrictedRead(Box::new((own.clone(), request))),
        None => Request::Read(request),
    };
    match ask_living(peers, &address, &request, left).await {
        Ok(response) => Ok(response.encode()),
        Err(AskError::Unsupported(why)) => Ok(Response::Unsupported { why }.encode()),
        Err(AskError::Gap(why)) => Ok(Response::Gap { why }.encode()),
        // Report `Offline`: the reader would blame these refusals on this node, and ask other nodes
        // to forward.
        Err(AskError::Refused { reason: Refusal::NotReady | Refusal::Draining, text }) => {
            Err(refused(Refusal::Offline, &text))
        }
        Err(AskError::Refused { reason, text }) => Err(refused(reason, &text)),
        Err(error) => Err(refused(Refusal::Offline, &error.to_string())),
    }
}

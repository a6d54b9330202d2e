//! Passes the requests of readers to the parts that answer them, here or at another node.

use crate::access::Caller;
use crate::service::refusal::refused;
use crate::service::symbols;
use crate::service::{Call, Parts};
use tokio::time::Instant;
use zepto_control::ControlLog;
use zepto_core::{NodeId, Refusal};
use zepto_protocol::message::{ReadAnswer, ReadRequest, Request, Response};
use zepto_protocol::{AskError, ask_living};
use zepto_rpc::{HandlerError, Peers};

/// The encoded answer of this node.
pub(super) async fn answer(
    Parts { joined, lanes, queries, .. }: &Parts,
    request: ReadRequest,
    call: &Call<'_>,
) -> Result<Vec<u8>, HandlerError> {
    let deadline = call.deadline;
    let log = &joined.log;
    let left = deadline.saturating_duration_since(Instant::now());
    let answer = match request {
        ReadRequest::Ends { partitions, is_partial: false } => {
            queries.ends(&partitions, deadline).await?
        }
        ReadRequest::Ends { partitions, is_partial: true } => {
            queries.partial_ends(&partitions, deadline).await?
        }
        ReadRequest::Step(step) => {
            let own =
                call.caller.as_ref().and_then(Caller::restriction).cloned().unwrap_or_default();
            return queries.page(own, step, deadline).await;
        }
        ReadRequest::Subscribe(request) => {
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

/// The encoded answer of any node, for a reader that cannot reach it.
pub(super) async fn forward(
    parts: &Parts,
    peers: &Peers,
    node: NodeId,
    request: ReadRequest,
    call: &Call<'_>,
) -> Result<Vec<u8>, HandlerError> {
    if node == parts.joined.node {
        return answer(parts, request, call).await;
    }
    let state = parts.joined.log.state();
    let address = state.view().placement().member(node).map(|member| member.address.clone());
    let address = address.ok_or_else(|| refused(Refusal::Offline, "it is not a member"))?;
    let left = call.deadline.saturating_duration_since(Instant::now());
    let request = match (request, call.caller.as_ref().and_then(Caller::restriction)) {
        (ReadRequest::Step(step), Some(own)) => {
            Request::RestrictedStep(Box::new((own.clone(), step)))
        }
        (request, _) => Request::Read(request),
    };
    match ask_living(peers, &address, &request, left).await {
        Ok(response) => Ok(response.encode()),
        Err(AskError::Unsupported(why)) => Ok(Response::Unsupported { why }.encode()),
        // Report `Offline`: the reader would blame these refusals on this node, and ask other nodes
        // to forward.
        Err(AskError::Refused { reason: Refusal::NotReady | Refusal::Draining, text }) => {
            Err(refused(Refusal::Offline, &text))
        }
        Err(AskError::Refused { reason, text }) => Err(refused(reason, &text)),
        Err(error) => Err(refused(Refusal::Offline, &error.to_string())),
    }
}

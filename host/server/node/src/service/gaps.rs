//! Refuses the answers that would lack ticks, unless their readers allow gaps.

use crate::query::lacks::{Lack, Lacks};
use crate::service::Parts;
use tokio::time::Instant;
use zepto_control::ControlLog;
use zepto_core::PartitionId;
use zepto_protocol::message::{Answer, AnswerBody, Query, QueryKind, ReadAnswer, Response};
use zepto_rpc::HandlerError;
use zepto_store::reading::Step;

/// The encoded answer to a query.
pub(super) async fn query(
    parts: &Parts,
    query: Query,
    deadline: Instant,
) -> Result<Vec<u8>, HandlerError> {
    let read = || parts.queries.answer(query.clone(), deadline);
    let state = parts.joined.log.state();
    match &query.ask {
        _ if query.allows_gaps => read().await,
        QueryKind::Summary => whole(parts, None, read, |lacks, _| lacks.of_all()).await,
        QueryKind::Series { table, symbol, range, of } => {
            let partition = state.symbol_id(symbol).map(|id| state.view().partition(*table, id));
            whole(parts, partition, read, |lacks, response| {
                let Response::Answer(Answer { body: AnswerBody::Series(part), .. }) = response
                else {
                    return None;
                };
                lacks.of_query((*table, state.symbol_id(symbol)?), *range, of, part.as_ref())
            })
            .await
        }
    }
}

/// The encoded page that `read` gives for a step.
pub(super) async fn page<F: Future<Output = Result<Vec<u8>, HandlerError>>>(
    parts: &Parts,
    step: &Step,
    read: impl Fn() -> F,
) -> Result<Vec<u8>, HandlerError> {
    if step.allows_gaps {
        return read().await;
    }
    let partition = if let [part] = &step.parts[..] { Some(part.end.partition) } else { None };
    whole(parts, partition, read, |lacks, response| match response {
        Response::Read(ReadAnswer::Step(Ok(page))) => lacks.of_step(step, page),
        _ => None,
    })
    .await
}

/// What `read` answers about a partition or about any, unless `judge` finds that it lacks ticks.
pub(super) async fn whole<F: Future<Output = Result<Vec<u8>, HandlerError>>>(
    Parts { joined, snapshots, .. }: &Parts,
    partition: Option<PartitionId>,
    read: impl Fn() -> F,
    judge: impl for<'a> Fn(&'a Lacks, &Response) -> Option<Lack<'a>>,
) -> Result<Vec<u8>, HandlerError> {
    let state = joined.log.state();
    loop {
        // Before the read, because ticks may finish their return during it.
        let lacks = snapshots.lacks(partition);
        let answer = read().await?;
        let now = state.view();
        let mut both = lacks.view.placement().assignments.iter().zip(&now.placement().assignments);
        if now.index() != lacks.view.index() && both.any(|(a, b)| a.base_epoch != b.base_epoch) {
            // A partition has lost ticks meanwhile.
            continue;
        }
        if lacks.is_empty() {
            return Ok(answer);
        }
        let response =
            Response::decode(&answer).map_err(|error| HandlerError::Unknown(error.to_string()))?;
        let why = judge(&lacks, &response).map(|lack| lack.explain(|id| state.symbol_name(id)));
        return Ok(why.map_or(answer, |why| Response::Gap { why }.encode()));
    }
}

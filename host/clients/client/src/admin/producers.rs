//! Reports producers that wait, because a shard has no place for them.

use super::{Problem, ProblemKind};
use crate::message::Notices;
use zepto_core::limits::PRODUCERS_PER_SHARD_MAX;
use zepto_core::text;

pub(super) fn waiting(told: &[&Notices]) -> Option<Problem> {
    let waiting = told.iter().filter(|it| it.waiting_producers > 0);
    let waiting = waiting.map(|it| format!("{} at node {}", it.waiting_producers, it.node));
    let waiting = Vec::from_iter(waiting).join(", ");
    (!waiting.is_empty()).then(|| {
        let summary = format!(
            "producers wait for a place ({waiting}): a shard takes {}, and half as many of one \
                 identity",
            text::count(PRODUCERS_PER_SHARD_MAX as u64)
        );
        ProblemKind::WaitingProducers.problem(summary).steps([
            "flush and free producers, or reuse them",
            "or wait: one that crashes, or ends with unacknowledged ticks, keeps its place for \
                 ten minutes",
        ])
    })
}

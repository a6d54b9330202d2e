//! Has the control log keep the books that feeds have mixed, and tells them to queries.

use crate::log::Log;
use crate::service::refusal::{committed, refused};
use core::time::Duration;
use zepto_cluster::topology::mixtures::Mixture;
use zepto_control::{Command, ControlLog};
use zepto_core::Refusal;
use zepto_protocol::message::Response;
use zepto_rpc::HandlerError;

pub(crate) async fn note(
    log: &Log,
    mixtures: Vec<Mixture>,
    within: Duration,
) -> Result<Response, HandlerError> {
    committed(log.propose(Command::NoteMixtures { mixtures }, within).await)?;
    Ok(Response::Noted)
}

/// Those of one series or of a table, once this node has applied the log up to `applied`.
pub(crate) async fn of(
    log: &Log,
    table: u16,
    symbol: Option<u32>,
    applied: u64,
    within: Duration,
) -> Result<Response, HandlerError> {
    let known = log.state().wait_for(applied, within).await;
    known.map_err(|error| refused(Refusal::NotReady, &error.to_string()))?;
    Ok(Response::Mixtures(log.state().with_topology(|it| it.mixtures.of(table, symbol).collect())))
}

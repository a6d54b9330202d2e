//! Tells clients the names of tables.

use crate::log::Log;
use crate::service::refusal::catch_up;
use core::time::Duration;
use zepto_control::ControlLog;
use zepto_protocol::message::Response;
use zepto_rpc::HandlerError;

/// The names that this node has applied. If they are to be current, it first catches up with the
/// log.
pub(crate) async fn known(
    log: &Log,
    is_current: bool,
    within: Duration,
) -> Result<Response, HandlerError> {
    if is_current {
        catch_up(log, within / 2).await?;
    }
    Ok(Response::Tables(log.state().with_topology(|topology| (*topology.tables).clone())))
}

//! Tells clients the names of tables.

use crate::log::Log;
use crate::service::refusal::catch_up;
use core::time::Duration;
use zepto_control::ControlLog;
use zepto_protocol::message::Response;
use zepto_rpc::HandlerError;

/// The definitions of tables. The node first catches up with the log. Unless they must be current,
/// it also answers without a leader: then nothing new is defined, or this node is cut off and can
/// confirm no read of ticks either.
pub(crate) async fn known(
    log: &Log,
    is_current: bool,
    within: Duration,
) -> Result<Response, HandlerError> {
    if is_current {
        catch_up(log, within / 2).await?;
    } else if log.leader().is_some() {
        drop(catch_up(log, within / 4).await);
    }
    Ok(Response::Tables(log.state().with_topology(|topology| (*topology.tables).clone())))
}

//! Tells clients the names of tables.

use crate::journal::sync::left;
use crate::log::{Log, wait};
use crate::service::feeds::older_cluster;
use core::time::Duration;
use tokio::time::Instant;
use zepto_control::ControlLog;
use zepto_core::version::Version;
use zepto_protocol::message::Response;
use zepto_rpc::HandlerError;

/// The names that this node has applied. If they are to be current, it first catches up with the
/// log, and an older cluster answers with its version.
pub(crate) async fn known(
    log: &Log,
    is_current: bool,
    within: Duration,
) -> Result<Response, HandlerError> {
    if is_current {
        // A new cluster without a journal rises to the newest version in its first moments, and
        // its automatic restore begins meanwhile.
        let until = Instant::now() + within / 2;
        let state = log.state();
        while let index = state.index()
            && !state.version().names_tables()
            && Instant::now() < until
        {
            wait::for_change(state, index, left(until)).await;
        }
        if let Some(older) = older_cluster(log, within / 2, Version::names_tables).await? {
            return Ok(older);
        }
    }
    Ok(Response::Tables(log.state().with_topology(|topology| (*topology.tables).clone())))
}

//! Accepts the lanes of producers and owners: over shared memory, over RPC, or as an offer.

use super::listener::ExpectedLanes;
use super::{accept_offer, check_owner, lane_command};
use crate::context::{Joined, Local};
use crate::log::Log;
use crate::refusal::refused;
use crate::shards::ShardPort;
use crate::start_error::StartError;
use crate::tasks::Tasks;
use std::sync::Arc;
use tokio::sync::Notify;
use zepto_control::ControlLog;
use zepto_core::{Incarnation, NodeId, Refusal};
use zepto_protocol::lane::{accept_lane, accept_shared_lane};
use zepto_protocol::message::{LaneOffer, LanePurpose, LaneRequest, Response};
use zepto_rpc::{HandlerError, LaneSink, OfferedLane};

const TOO_MANY: &str = "too many lanes are being opened";

/// Checks requests for lanes to this node, and gives the lanes to its shards.
pub(crate) struct IncomingLanes {
    node: NodeId,
    incarnation: Incarnation,
    log: Log,
    shards: Vec<ShardPort>,
    expected: Arc<ExpectedLanes>,
}

impl IncomingLanes {
    /// Starts the listener for shared memory.
    pub fn start(local: &Local, joined: &Joined, tasks: &mut Tasks) -> Result<Self, StartError> {
        let Joined { node, log, shards, .. } = joined.clone();
        let expected = ExpectedLanes::start(shards.clone(), Arc::clone(&local.env), tasks)?;
        Ok(Self { node, incarnation: local.incarnation, log, shards, expected })
    }

    /// Tells a process on this machine where to open a lane over shared memory.
    pub fn expect(&self, request: LaneRequest) -> Result<Response, HandlerError> {
        self.port(&request)?;
        let (socket, nonce) =
            self.expected.expect(request).map_err(|why| refused(why, TOO_MANY))?;
        Ok(Response::OpenLane { socket, nonce })
    }

    /// Accepts a lane that an owner offers, on a thread that may block: the transport may connect.
    pub async fn accept_offer(&self, offer: LaneOffer) -> Result<Response, HandlerError> {
        let port = self.port(&offer.lane)?.clone();
        check_owner(&offer.lane, self.log.state().view().placement())?;
        match tokio::task::spawn_blocking(move || accept_offer(&port, offer)).await {
            Ok(address) => Ok(Response::OfferLane { address: address? }),
            Err(error) => Err(HandlerError::Unknown(error.to_string())),
        }
    }

    /// Gives a shard a lane with its connection, or refuses it.
    pub fn take(&self, request: &LaneRequest, offered: OfferedLane) {
        match self.port(request) {
            Ok(port) => {
                // If the shard does not take the lane, the peer sees its connection close.
                if let Some(receiver) = accept_lane(offered, request.slots) {
                    port.send(lane_command(request.purpose, receiver));
                }
            }
            Err((reason, text)) => offered.refuse(reason, &text),
        }
    }

    /// Gives a shard a lane that shares its connection, and returns what the connection fills.
    pub fn open_shared(
        &self,
        request: &LaneRequest,
        credit: Arc<Notify>,
    ) -> Result<Box<dyn LaneSink>, (Refusal, String)> {
        let port = self.port(request)?;
        let (sink, receiver) =
            accept_shared_lane(request.slots, Arc::clone(port.poller()), credit)?;
        if !port.send(lane_command(request.purpose, receiver)) {
            return Err((Refusal::Overloaded, TOO_MANY.into()));
        }
        Ok(sink)
    }

    /// The shard that a requested lane leads to, if it is one of this incarnation.
    fn port(&self, request: &LaneRequest) -> Result<&ShardPort, (Refusal, String)> {
        let Self { node, incarnation, shards, .. } = self;
        if request.node != *node || request.incarnation != *incarnation {
            let text = format!(
                "this is node {node} incarnation {incarnation}, the lane is for node {} \
                 incarnation {}",
                request.node, request.incarnation
            );
            return Err((Refusal::NotOwner, text));
        }
        if request.purpose == LanePurpose::SyncedProducer
            && !self.log.state().view().placement().journals.is_on()
        {
            let text = "the cluster keeps no journals; run `zepto-host journal on`";
            return Err((Refusal::NotReady, text.into()));
        }
        let none = || (Refusal::LimitReached, format!("there are {} shards here", shards.len()));
        shards.get(usize::from(request.shard)).ok_or_else(none)
    }
}

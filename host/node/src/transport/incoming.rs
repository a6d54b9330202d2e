//! Accepts the lanes of producers, owners and subscribers: over shared memory, over RPC, or as an
//! offer.

use super::listener::ExpectedLanes;
use super::subscribers::ExpectedSubscribers;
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
use zepto_protocol::message::{LaneOffer, LanePurpose, LaneRequest, Response, SubscribeRequest};
use zepto_rpc::{HandlerError, LaneSink, OfferedLane};

const TOO_MANY: &str = "too many lanes are being opened";

/// Checks requests for lanes to this node, and gives the lanes to its shards.
pub(crate) struct IncomingLanes {
    node: NodeId,
    incarnation: Incarnation,
    log: Log,
    shards: Vec<ShardPort>,
    expected: Arc<ExpectedLanes>,
    subscribers: ExpectedSubscribers,
}

impl IncomingLanes {
    /// Starts the listener for shared memory.
    pub fn start(local: &Local, joined: &Joined, tasks: &mut Tasks) -> Result<Self, StartError> {
        let Joined { node, log, shards, .. } = joined.clone();
        let expected = ExpectedLanes::start(shards.clone(), Arc::clone(&local.env), tasks)?;
        let (incarnation, subscribers) = (local.incarnation, ExpectedSubscribers::default());
        Ok(Self { node, incarnation, log, shards, expected, subscribers })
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

    /// Opens a lane to a subscriber, or expects it.
    pub async fn subscribe(&self, request: SubscribeRequest) -> Result<(), HandlerError> {
        let port = self.shard((request.node, request.incarnation), request.shard)?;
        self.subscribers.subscribe(port, request, self.log.state().view().partitions()).await
    }

    /// Gives a shard the lane of a subscriber with its connection, or refuses it.
    pub fn take_subscriber(&self, nonce: u128, offered: OfferedLane) {
        self.subscribers.take(nonce, offered);
    }

    /// The shard that a requested lane leads to, if it can take the lane.
    fn port(&self, request: &LaneRequest) -> Result<&ShardPort, (Refusal, String)> {
        let port = self.shard((request.node, request.incarnation), request.shard)?;
        if request.purpose == LanePurpose::SyncedProducer
            && !self.log.state().view().placement().journals.is_on()
        {
            let text = "the cluster keeps no journals; run `zepto-host journal on`";
            return Err((Refusal::NotReady, text.into()));
        }
        Ok(port)
    }

    /// A shard, if it is one of this incarnation.
    fn shard(
        &self,
        of: (NodeId, Incarnation),
        shard: u16,
    ) -> Result<&ShardPort, (Refusal, String)> {
        let Self { node, incarnation, shards, .. } = self;
        if of != (*node, *incarnation) {
            let text = format!(
                "this is node {node} incarnation {incarnation}, the lane is for node {} \
                 incarnation {}",
                of.0, of.1
            );
            return Err((Refusal::NotOwner, text));
        }
        let none = || (Refusal::LimitReached, format!("there are {} shards here", shards.len()));
        shards.get(usize::from(shard)).ok_or_else(none)
    }
}

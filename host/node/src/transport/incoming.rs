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
use zepto_control::ControlLog;
use zepto_core::limits::{LANE_SLOTS_MIN, RPC_LANE_SLOTS};
use zepto_core::{Incarnation, NodeId, Refusal};
use zepto_protocol::lane::RingSink;
use zepto_protocol::message::{LaneOffer, LaneRequest, Response};
use zepto_protocol::real::random_128;
use zepto_rpc::HandlerError;
use zepto_transport::Shm;
use zepto_transport::mailbox::{self, LaneSpec};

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

    /// Creates a ring in this process, which a connection fills and a shard reads.
    pub fn create_ring(&self, request: &LaneRequest) -> Result<RingSink, (Refusal, String)> {
        let (port, slots) = (self.port(request)?, request.slots as usize);
        if !slots.is_power_of_two() || !(LANE_SLOTS_MIN..=RPC_LANE_SLOTS).contains(&slots) {
            return Err((Refusal::LimitReached, format!("a lane cannot have {slots} slots")));
        }
        let spec = LaneSpec { nonce: random_128(), slots: request.slots };
        let (sender, receiver) = mailbox::lane(&Shm, &Shm, spec)
            .map_err(|error| (Refusal::Overloaded, error.to_string()))?;
        let hung_up = Arc::default();
        if !port.send(lane_command(request.purpose, receiver, Arc::clone(&hung_up))) {
            return Err((Refusal::Overloaded, TOO_MANY.into()));
        }
        Ok(RingSink::new(sender, Arc::clone(port.wakeup()), hung_up))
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
        let none = || (Refusal::LimitReached, format!("there are {} shards here", shards.len()));
        shards.get(usize::from(request.shard)).ok_or_else(none)
    }
}

//! The peer that asks for a lane.

use crate::access::Caller;
use std::sync::Arc;
use zepto_rpc::PeerInfo;
use zepto_shard::{ClientLabel, Guard, LaneClient};

/// Who opens a lane.
#[derive(Clone)]
pub(crate) struct Opener {
    /// `None` if the node checks no roles.
    pub caller: Option<Caller>,
    label: Arc<ClientLabel>,
}

impl Opener {
    pub fn new(peer: &PeerInfo, caller: Option<&Caller>) -> Self {
        let label = ClientLabel {
            program: peer.hello.identity.name.clone().unwrap_or_default(),
            identity: caller.map(|it| it.name().to_owned()),
            machine: peer.address.ip().to_canonical().to_string(),
        };
        Self { caller: caller.cloned(), label: label.into() }
    }

    /// What a shard keeps with the lane.
    pub(super) fn client(&self, guard: Option<Guard>) -> LaneClient {
        LaneClient { label: Arc::clone(&self.label), guard }
    }
}

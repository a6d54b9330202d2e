//! The listener of a node: processes on the same machine connect to it to share memory.
//!
//! A producer, or an owner with shared memory as its transport, first asks over RPC for a lane. The
//! answer has the name of the listener's socket and a nonce. The nonce identifies the lane and the
//! shard; it is valid for one lane and for a few seconds.

use super::{Opener, give_lane};
use crate::access::is_crowding;
use crate::context::Local;
use crate::shards::ShardPort;
use crate::start_error::StartError;
use crate::tasks::Tasks;
use core::time::Duration;
use std::collections::BTreeMap;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex};
use zepto_core::Refusal;
use zepto_core::env::Env;
use zepto_core::limits::LANES_PER_SHARD_MAX;
use zepto_core::lock::Lock;
use zepto_core::time::Nanos;
use zepto_protocol::message::LaneRequest;
use zepto_protocol::real::random_128;
use zepto_transport::mailbox::LaneReceiver;
use zepto_transport::{ConnectRequest, Listener};

/// How long a nonce is valid.
const NONCE_LIFETIME: Duration = Duration::from_secs(10);
/// Longest time for which a listener that found no free descriptor accepts nothing.
const ACCEPT_AGAIN_AFTER: Duration = Duration::from_secs(1);

/// A lane, and who has asked for it.
struct Expected {
    request: LaneRequest,
    opener: Opener,
    since: Nanos,
}

/// Lanes that were requested and are not connected yet.
pub struct ExpectedLanes {
    /// The name of the listener's socket.
    socket: String,
    shards: Vec<ShardPort>,
    expected: Mutex<BTreeMap<u128, Expected>>,
    env: Arc<dyn Env>,
}

impl ExpectedLanes {
    /// Starts the thread that accepts the expected lanes to these shards.
    pub fn start(
        shards: Vec<ShardPort>,
        local: &Local,
        tasks: &mut Tasks,
    ) -> Result<Arc<Self>, StartError> {
        let socket = format!("zepto-{:032x}", random_128());
        let listener = Listener::bind(&socket).map_err(|error| {
            StartError::system("the listener for shared memory", std::io::Error::other(error))
        })?;
        let env = Arc::clone(&local.env);
        let access = local.access.clone();
        let is_listed = move |user| access.as_ref().is_some_and(|it| it.lists_user(user));
        let listener = listener.until(tasks.wakeup()?).for_users(is_listed);
        let lanes = Arc::new(Self { socket, shards, expected: Mutex::default(), env });
        let served = Arc::clone(&lanes);
        tasks.thread("zepto-listener", move |stop| serve(listener, &served, stop))?;
        Ok(lanes)
    }

    /// Expects a lane from now on; returns the name of the socket and the nonce. The name is empty
    /// where such lanes do not come through the listener.
    ///
    /// # Errors
    /// Too many lanes are expected already.
    pub fn expect(&self, request: LaneRequest, opener: &Opener) -> Result<(String, u128), Refusal> {
        if request.purpose.is_replica()
            && self.shards.iter().any(|port| port.poller().ucx().is_some())
        {
            return Ok((String::new(), 0));
        }
        let now = self.env.now();
        let mut expected = self.expected.locked();
        expected.retain(|_, lane| now.since(lane.since) < NONCE_LIFETIME);
        let callers = expected.values().map(|lane| lane.opener.caller.as_ref());
        if expected.len() >= LANES_PER_SHARD_MAX
            || is_crowding(opener.caller.as_ref(), callers, LANES_PER_SHARD_MAX)
        {
            return Err(Refusal::Overloaded);
        }
        let nonce = (u128::from(self.env.random()) << 64) | u128::from(self.env.random());
        expected.insert(nonce, Expected { request, opener: opener.clone(), since: now });
        Ok((self.socket.clone(), nonce))
    }

    fn take(&self, nonce: u128) -> Option<Expected> {
        let mut expected = self.expected.locked();
        let lane = expected.remove(&nonce)?;
        (self.env.now().since(lane.since) < NONCE_LIFETIME).then_some(lane)
    }
}

/// Accepts lanes until `stop` is set. Needs a thread.
fn serve(mut listener: Listener, lanes: &ExpectedLanes, stop: &AtomicBool) {
    while !stop.load(Ordering::Acquire) {
        match listener.accept(ACCEPT_AGAIN_AFTER) {
            Ok(Some(offered)) => accept(offered, lanes),
            Ok(None) => {}
            Err(error) => {
                tracing::error!(%error, "no more shared-memory connections are accepted");
                return;
            }
        }
    }
}

/// Hands a lane to the shard that it was requested for.
fn accept(offered: ConnectRequest, lanes: &ExpectedLanes) {
    let spec = offered.spec();
    let expected = lanes.take(spec.nonce).filter(|lane| lane.request.slots == spec.slots);
    let port = expected.as_ref().and_then(|lane| lanes.shards.get(usize::from(lane.request.shard)));
    let Some((Expected { request, opener, .. }, port)) = expected.as_ref().zip(port) else {
        tracing::warn!("rejected a shared-memory connection: no matching request");
        if let Err(error) = offered.refuse(Refusal::NotReady.code(), "no such lane is expected") {
            tracing::debug!(%error, "the rejected process has closed its socket");
        }
        return;
    };
    let wakeup = port.poller().separate_wakeup().map_err(Into::into);
    let accepted = match wakeup.and_then(|wakeup| offered.accept(&wakeup, &[])) {
        Ok(accepted) => accepted,
        Err(error) => return tracing::warn!(%error, "cannot share the memory of a lane"),
    };
    give_lane(port, request, opener, LaneReceiver::from(accepted).into_transport());
}

//! Opens the lanes from this node's shards to subscribers.

use super::Opener;
use crate::access::{Caller, Use, guard_sender, is_crowding};
use crate::service::refusal::refused;
use crate::shards::ShardPort;
use core::time::Duration;
use std::collections::BTreeMap;
use std::sync::{Arc, Mutex};
use zepto_core::Refusal;
use zepto_core::limits::{
    LANE_OPEN_TIMEOUT_MS, RPC_LANE_SLOTS, SUBSCRIBERS_PER_SHARD_MAX, SYMBOLS_MAX,
};
use zepto_core::lock::Lock;
use zepto_protocol::lane::connect_to_subscriber;
use zepto_protocol::message::SubscribeRequest;
use zepto_rpc::HandlerError;
use zepto_rpc::Rejection;
use zepto_shard::ShardCommand;
use zepto_transport::mailbox::LaneSender;
use zepto_transport::{AnyTransport, LaneSpec};

const TOO_MANY: &str = "too many subscribers are connecting; try again";
/// What a cursor of a subscriber takes in memory, counted in symbols.
const SYMBOLS_PER_CURSOR: usize = 16;

/// The requests of subscribers that have not connected over TCP yet, by nonce.
#[derive(Default)]
pub(super) struct ExpectedSubscribers(Arc<Mutex<BTreeMap<u128, Expected>>>);

struct Expected {
    port: ShardPort,
    request: SubscribeRequest,
    caller: Option<Caller>,
    symbols: usize,
}

/// Gives a shard the lane to a subscriber; returns whether it has taken it. If not, the subscriber
/// sees it close.
pub(super) fn give_subscriber(
    port: &ShardPort,
    request: SubscribeRequest,
    opener: &Opener,
    sender: LaneSender<AnyTransport>,
) -> bool {
    guard_sender(opener.caller.as_ref(), request.shard, sender).is_some_and(|(sender, guard)| {
        port.send(ShardCommand::Subscriber(sender, request.terms, opener.client(guard)))
    })
}

impl ExpectedSubscribers {
    /// Gives a shard a lane in shared memory, or expects one over TCP, in a cluster with this many
    /// partitions.
    pub async fn subscribe(
        &self,
        port: &ShardPort,
        request: SubscribeRequest,
        opener: &Opener,
        partitions: usize,
    ) -> Result<(), HandlerError> {
        if !request.terms.is_valid(partitions) || request.slots as usize > RPC_LANE_SLOTS {
            return Err(refused(Refusal::Malformed, "the subscription does not fit the cluster"));
        }
        if port.subscribers() >= SUBSCRIBERS_PER_SHARD_MAX {
            let text = format!(
                "a shard has {SUBSCRIBERS_PER_SHARD_MAX} subscribers, the maximum; let one \
                 subscriber take many symbols"
            );
            return Err(refused(Refusal::LimitReached, &text));
        }
        opener.caller.as_ref().map(|it| it.take(Use::Subscriber(request.shard))).transpose()?;
        if !request.is_shared {
            return self.expect(port.clone(), request, opener.caller.as_ref());
        }
        let spec = LaneSpec { nonce: request.nonce, slots: request.slots };
        let failed = |error: &dyn ToString| HandlerError::Unknown(error.to_string());
        let connected = tokio::task::spawn_blocking(move || connect_to_subscriber(spec)).await;
        let sender = connected.map_err(|error| failed(&error))?.map_err(|error| failed(&error))?;
        let is_sent = give_subscriber(port, request, opener, sender.into_transport());
        if is_sent { Ok(()) } else { Err(refused(Refusal::Overloaded, TOO_MANY)) }
    }

    fn expect(
        &self,
        port: ShardPort,
        request: SubscribeRequest,
        caller: Option<&Caller>,
    ) -> Result<(), HandlerError> {
        let cursors = request.terms.cursors.iter();
        let symbols = cursors.map(|cursor| SYMBOLS_PER_CURSOR + cursor.symbols.len()).sum();
        let nonce = request.nonce;
        let mut all = self.0.locked();
        let held: usize = all.values().map(|expected| expected.symbols).sum();
        if all.len() >= SUBSCRIBERS_PER_SHARD_MAX
            || held > SYMBOLS_MAX as usize
            || is_crowding(
                caller,
                all.values().map(|it| it.caller.as_ref()),
                SUBSCRIBERS_PER_SHARD_MAX,
            )
        {
            return Err(refused(Refusal::Overloaded, TOO_MANY));
        }
        all.insert(nonce, Expected { port, request, caller: caller.cloned(), symbols });
        let all = Arc::downgrade(&self.0);
        tokio::spawn(async move {
            tokio::time::sleep(Duration::from_millis(LANE_OPEN_TIMEOUT_MS)).await;
            all.upgrade().map(|all| all.locked().remove(&nonce))
        });
        Ok(())
    }

    /// The shard and the request of a subscriber that has connected.
    pub fn take(
        &self,
        nonce: u128,
        caller: Option<&Caller>,
    ) -> Result<(ShardPort, SubscribeRequest), Rejection> {
        let is_own = |it: &Expected| it.caller.as_ref().zip(caller).is_none_or(|(a, b)| a.is(b));
        let expected =
            self.0.locked().remove(&nonce).filter(is_own).map(|it| (it.port, it.request));
        expected.ok_or_else(|| Rejection::new(Refusal::NotReady, "no such lane is expected"))
    }
}

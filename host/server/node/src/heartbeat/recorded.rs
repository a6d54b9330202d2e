//! Tells replayed heartbeats from those of a member whose clock is wrong.
//!
//! A node that has missed the original cannot detect a replay by its sequence number, only by its
//! old timestamp. So heartbeats with a wrong time count only while their sender also answers pings.

use core::time::Duration;
use std::collections::BTreeMap;
use std::sync::{Arc, Mutex};
use tokio::runtime::Handle;
use zepto_cluster::topology::Member;
use zepto_core::env::Env;
use zepto_core::lock::Lock;
use zepto_core::time::Nanos;
use zepto_core::{Incarnation, NodeId};
use zepto_protocol::ask;
use zepto_protocol::message::{Request, Response};
use zepto_rpc::Peers;

/// A heartbeat whose timestamp is within this time of this node's clock needs no ping.
const TIMELY_WITHIN: Duration = Duration::from_secs(5);
/// How long untimely heartbeats count without an answered ping.
const ANSWER_WITHIN: Duration = Duration::from_secs(5);
const PING_EVERY: Duration = Duration::from_secs(1);

pub struct Recordings {
    peers: Peers,
    env: Arc<dyn Env>,
    runtime: Handle,
    untimely: BTreeMap<NodeId, Untimely>,
}

/// A member whose last heartbeat was not timely.
struct Untimely {
    incarnation: Incarnation,
    asked: Option<Nanos>,
    /// When the heartbeats became untimely, or when the last answered ping was sent.
    trusted: Arc<Mutex<Nanos>>,
}

impl Recordings {
    pub fn new(peers: Peers, env: Arc<dyn Env>) -> Self {
        Self { peers, env, runtime: Handle::current(), untimely: BTreeMap::new() }
    }

    /// Whether a heartbeat with this time shows that a member is alive.
    pub fn is_live(&mut self, member: &Member, sent_ns: u64) -> bool {
        let now = self.env.now();
        let incarnation = member.incarnation;
        let earlier = self.untimely.remove(&member.id).filter(|it| it.incarnation == incarnation);
        if Duration::from_nanos(self.env.wall_ns().abs_diff(sent_ns)) < TIMELY_WITHIN {
            return true;
        }
        let new = || Untimely { incarnation, asked: None, trusted: Arc::new(now.into()) };
        let one = self.untimely.entry(member.id).or_insert(earlier.unwrap_or_else(new));
        if one.asked.is_none_or(|asked| now.since(asked) >= PING_EVERY) {
            one.asked = Some(now);
            let peers = self.peers.clone();
            let address = member.address.clone();
            let trusted = Arc::clone(&one.trusted);
            self.runtime.spawn(async move {
                let answer = ask(&peers, &address, &Request::Ping, ANSWER_WITHIN).await;
                if let Ok(Response::Pong { incarnation: own, .. }) = answer
                    && own == incarnation
                {
                    let mut trusted = trusted.locked();
                    *trusted = now.max(*trusted);
                }
            });
        }
        now.since(*one.trusted.locked()) < ANSWER_WITHIN
    }
}

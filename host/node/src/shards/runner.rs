//! The rounds of one shard, and what it publishes between them.

use super::ShardPort;
use crate::config::IdleConfig;
use arc_swap::ArcSwap;
use core::time::Duration;
use std::io;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::mpsc::sync_channel;
use tokio::sync::watch;
use zepto_core::counters::ShardCounters;
use zepto_core::env::Env;
use zepto_core::limits::{RPC_LANE_SLOTS, SHARD_COMMANDS_MAX};
use zepto_core::time::Nanos;
use zepto_core::view::View;
use zepto_shard::idle::{self, IdlePolicy, Parking};
use zepto_shard::{Agent, Identity, ShardRequests};
use zepto_store::{Store, StoreReader};
use zepto_transport::{AnyTransport, Transport, Wakeup};

/// Time between two publications of a shard's counters.
const COUNT_EVERY: Duration = Duration::from_millis(50);
/// Unsettled slots in the lanes of producers from which a shard is behind: half of the smallest
/// usual lane. With twice as many, a producer may have to wait.
const BEHIND_SLOTS: u64 = RPC_LANE_SLOTS as u64 / 2;
/// How long a shard counts as behind. Its lanes empty while a producer waits for another node.
const BEHIND_FOR: Duration = Duration::from_millis(500);

pub(super) struct Runner {
    agent: Agent,
    port: ShardPort,
    env: Arc<dyn Env>,
    stop: Arc<AtomicBool>,
    policy: IdlePolicy,
    counted: Nanos,
    /// When the shard was last behind.
    behind: Option<Nanos>,
    announce: watch::Sender<Arc<ShardRequests>>,
}

impl Runner {
    /// Creates a shard that works until `stop` is set, and its port.
    pub fn new(
        identity: Identity,
        (store, reader): (Store, StoreReader),
        views: &Arc<ArcSwap<View>>,
        transport: &AnyTransport,
        idle: &IdleConfig,
        env: &Arc<dyn Env>,
        stop: &Arc<AtomicBool>,
    ) -> io::Result<(Self, ShardPort)> {
        let (sender, commands) = sync_channel(SHARD_COMMANDS_MAX);
        let agent = Agent::new(identity, Arc::clone(views), store, commands);
        let (announce, requests) = watch::channel(Arc::default());
        let wakeup = Arc::new(Wakeup::new().map_err(io::Error::other)?);
        let port = ShardPort {
            commands: sender,
            transport: transport.clone(),
            requests,
            wakeup,
            reader,
            rounds: Arc::default(),
            counters: Arc::new(ArcSwap::from_pointee(ShardCounters::default())),
            takes_ticks: Arc::default(),
            is_behind: Arc::default(),
            copies: Arc::default(),
        };
        let runner = Self {
            agent,
            port: port.clone(),
            env: Arc::clone(env),
            stop: Arc::clone(stop),
            policy: idle.policy(),
            counted: Nanos(0),
            behind: None,
            announce,
        };
        Ok((runner, port))
    }

    /// Does one round of work, and publishes requests and counters.
    pub fn round(&mut self) -> usize {
        let Self { agent, port, env, counted, behind, announce, .. } = self;
        let now = env.now();
        let work = port.transport.progress() + agent.do_work(now, env.wall_ns());
        port.rounds.store(port.rounds.load(Ordering::Relaxed) + 1, Ordering::Relaxed);
        if let Some(requests) = agent.requests() {
            announce.send_replace(Arc::new(requests));
        }
        if now.since(*counted) >= COUNT_EVERY {
            *counted = now;
            let counters = agent.counters();
            let before = port.counters.swap(Arc::new(counters));
            let stored = |counters: &ShardCounters| counters.appended + counters.replicated;
            let takes_ticks = stored(&counters) != stored(&before);
            port.takes_ticks.store(takes_ticks, Ordering::Relaxed);
            if takes_ticks && counters.slots_open >= BEHIND_SLOTS {
                *behind = Some(now);
            }
            let is_behind = behind.is_some_and(|at| now.since(at) < BEHIND_FOR);
            port.is_behind.store(is_behind, Ordering::Relaxed);
            let copies = agent.copies();
            if !copies.is_empty() || !port.copies.load().is_empty() {
                port.copies.store(Arc::new(copies));
            }
        }
        work
    }

    pub fn run(mut self) {
        let (wakeup, policy) = (Arc::clone(&self.port.wakeup), self.policy);
        let ended = idle::run(&mut self, &wakeup, &policy, |runner| {
            let work = runner.round();
            (!runner.stop.load(Ordering::Acquire)).then_some(work)
        });
        if let Err(error) = ended {
            // Without rounds there are no heartbeats either, so the other nodes notice.
            tracing::error!(%error, "the wakeup of a shard failed; the shard stops");
        }
    }
}

impl Parking for Runner {
    fn set_parked(&mut self, parked: bool) {
        self.agent.set_parked(parked);
    }
}

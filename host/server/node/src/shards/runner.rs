//! The rounds of one shard, and what it publishes between them.

use super::{Copier, ShardPort, ShardStart, ShardStore};
use crate::config::IdleConfig;
use crate::context::Local;
use arc_swap::ArcSwap;
use core::time::Duration;
use std::io;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::mpsc::sync_channel;
use tokio::sync::watch;
use zepto_cluster::clock::Started;
use zepto_cluster::view::View;
use zepto_core::counters::ShardCounters;
use zepto_core::env::Env;
use zepto_core::limits::{RPC_LANE_SLOTS, SHARD_COMMANDS_MAX};
use zepto_core::time::Nanos;
use zepto_shard::{Agent, Identity, ShardRequests};
use zepto_transport::AnyTransport;
use zepto_transport::waiting::{self, IdlePolicy, Poller, Waiter};

/// Time between two publications of a shard's counters.
const COUNT_EVERY: Duration = Duration::from_millis(50);
/// Unsettled slots in the lanes of producers from which a shard is behind: half of the smallest
/// usual lane. With twice as many, a producer may have to wait.
const BEHIND_SLOTS: u64 = RPC_LANE_SLOTS as u64 / 2;
/// How long a shard counts as behind. Its lanes empty while a producer waits for another node.
const BEHIND_FOR: Duration = Duration::from_millis(500);

/// What all shards of a node start with.
pub(super) struct SharedSetup<'a> {
    pub views: &'a Arc<ArcSwap<View>>,
    pub idle: &'a IdleConfig,
    pub local: &'a Local,
    pub stop: &'a Arc<AtomicBool>,
}

pub(super) struct Runner {
    agent: Agent,
    port: ShardPort,
    env: Arc<dyn Env>,
    started: Started,
    stop: Arc<AtomicBool>,
    policy: IdlePolicy,
    counted: Nanos,
    /// Whether the next count may differ from the last one.
    is_count_old: bool,
    /// When the shard was last behind.
    behind: Option<Nanos>,
    announce: watch::Sender<Arc<ShardRequests>>,
}

impl Runner {
    /// Creates a shard that works until `stop` is set, and its port.
    pub fn new(
        identity: Identity,
        copier: Arc<Copier>,
        start: ShardStart,
        transport: &AnyTransport,
        shared: &SharedSetup<'_>,
    ) -> io::Result<(Self, ShardPort)> {
        let SharedSetup { views, idle, local, stop } = *shared;
        let ShardStart { store: ShardStore { writer: store, reader }, journal } = start;
        let (sender, commands) = sync_channel(SHARD_COMMANDS_MAX);
        let mut agent = Agent::new(identity, Arc::clone(views), store, commands);
        if let Some((recorder, producers)) = journal {
            agent.recover(recorder, producers);
        }
        let (announce, requests) = watch::channel(Arc::default());
        let poller = Poller::edge_triggered().map_err(io::Error::other)?;
        if let AnyTransport::Ucx(ucx) = transport {
            poller.drive(ucx.clone())?;
        }
        poller.set_awake(true);
        let port = ShardPort {
            commands: sender,
            copier,
            requests,
            poller,
            view_index: Arc::default(),
            missed_wakeups: Arc::default(),
            subscribers: Arc::default(),
            reader,
            rounds: Arc::default(),
            counters: Arc::new(ArcSwap::from_pointee(ShardCounters::default())),
            takes_ticks: Arc::default(),
            is_behind: Arc::default(),
            copies: Arc::default(),
            waiting_lanes: Arc::default(),
        };
        let runner = Self {
            agent,
            port: port.clone(),
            env: Arc::clone(&local.env),
            started: local.started,
            stop: Arc::clone(stop),
            policy: idle.policy(),
            counted: Nanos(0),
            is_count_old: true,
            behind: None,
            announce,
        };
        Ok((runner, port))
    }

    /// Does one round of work, for a program that polls the shard.
    pub fn round(&mut self) -> usize {
        let now = self.env.now();
        if let Err(error) = self.port.poller.check(now) {
            tracing::error!(%error, "cannot look at the sockets of a shard");
        }
        waiting::Agent::work(self, now)
    }

    /// Does rounds on this thread until the node stops.
    pub fn run(mut self) {
        let poller = Arc::clone(&self.port.poller);
        let mut waiter = Waiter::new(self.policy);
        while !self.stop.load(Ordering::Acquire) {
            if let Err(error) = waiter.step(&mut self, &poller) {
                // Without rounds there are no heartbeats either, so the other nodes notice.
                return tracing::error!(%error, "a shard cannot wait for work, and stops");
            }
        }
    }

    /// Publishes the counters.
    fn count(&mut self, now: Nanos) {
        let Self { agent, port, behind, .. } = self;
        let counters = agent.counters();
        let before = **port.counters.load();
        if counters != before {
            port.counters.store(Arc::new(counters));
        }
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
        // The shard waits for no lock. If a reader has this one, the next count makes up for it.
        if let Ok(mut lanes) = port.waiting_lanes.try_lock() {
            agent.list_waiting_lanes(&mut lanes);
        }
        self.counted = now;
        self.is_count_old = takes_ticks || is_behind;
    }
}

impl waiting::Agent for Runner {
    fn now(&self) -> Nanos {
        self.env.now()
    }

    fn work(&mut self, now: Nanos) -> usize {
        let Self { agent, port, env, announce, .. } = self;
        let work = agent.do_work(now, env.wall_ns(), self.started);
        port.rounds.store(port.rounds.load(Ordering::Relaxed) + 1, Ordering::Relaxed);
        port.view_index.store(agent.view_index(), Ordering::Relaxed);
        port.subscribers.store(agent.subscribers(), Ordering::Relaxed);
        if let Some(requests) = agent.requests() {
            announce.send_replace(Arc::new(requests));
        }
        self.is_count_old |= work > 0;
        if now.since(self.counted) >= COUNT_EVERY {
            self.count(now);
        }
        work
    }

    fn set_parked(&mut self, is_parked: bool) {
        self.port.poller.set_awake(!is_parked);
        self.agent.set_parked(is_parked);
    }

    fn sleep_max(&self, _: Nanos) -> Duration {
        let count = if self.is_count_old { COUNT_EVERY } else { Duration::MAX };
        self.agent.sleep_max().min(count)
    }

    /// Counts work that was handed over without a wakeup. A wakeup that is only late does not
    /// count.
    fn overslept(&mut self) -> usize {
        let before = self.agent.handed_over();
        let is_polling = self.agent.needs_polling();
        let work = self.work(self.now());
        let has_found = !is_polling && self.agent.handed_over() != before;
        if has_found && matches!(self.port.poller.wait(Duration::ZERO), Ok(false)) {
            self.port.missed_wakeups.fetch_add(1, Ordering::Relaxed);
        }
        work
    }
}

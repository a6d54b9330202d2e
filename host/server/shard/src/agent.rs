//! The shard of a real node. Its code is compiled here, with the settings for the path of a tick,
//! and called once for each batch.

use crate::{Identity, Shard, ShardCommand, ShardRequests};
use arc_swap::ArcSwap;
use core::time::Duration;
use std::sync::Arc;
use std::sync::mpsc::Receiver as Commands;
use zepto_cluster::clock::Started;
use zepto_cluster::links::WaitingLanes;
use zepto_cluster::view::View;
use zepto_core::copying::CopyProgress;
use zepto_core::counters::ShardCounters;
use zepto_core::dedupe::Producers;
use zepto_core::time::Nanos;
use zepto_journal::Recorder;
use zepto_store::Store;
use zepto_transport::AnyTransport;

/// A command to an [`Agent`].
pub type AgentCommand = ShardCommand<AnyTransport>;

/// The shard of a real node; its functions are those of [`Shard`].
pub struct Agent(Shard<AnyTransport>);

#[expect(missing_docs, reason = "they are described at `Shard`")]
impl Agent {
    pub fn new(
        identity: Identity,
        view: Arc<ArcSwap<View>>,
        store: Store,
        commands: Commands<AgentCommand>,
    ) -> Self {
        Self(Shard::new(identity, view, store, commands))
    }

    pub fn recover(&mut self, recorder: Recorder, producers: Producers) {
        self.0.recover(recorder, producers);
    }

    pub fn do_work(&mut self, now: Nanos, wall_ns: u64, started: Started) -> usize {
        self.0.ledger.set_clock_jump(|age| started.margin_ns(now, wall_ns, age));
        self.0.do_work(now, wall_ns)
    }

    pub fn requests(&mut self) -> Option<ShardRequests> {
        self.0.requests()
    }

    pub fn copies(&self) -> Vec<CopyProgress> {
        self.0.copies()
    }

    pub fn list_waiting_lanes(&self, lanes: &mut WaitingLanes) {
        self.0.list_waiting_lanes(lanes);
    }

    pub fn counters(&self) -> ShardCounters {
        self.0.counters()
    }

    pub fn view_index(&self) -> u64 {
        self.0.view_index()
    }

    pub fn subscribers(&self) -> usize {
        self.0.subscribers()
    }

    pub fn needs_polling(&self) -> bool {
        self.0.needs_polling()
    }

    pub fn sleep_max(&self) -> Duration {
        self.0.sleep_max()
    }

    pub fn handed_over(&self) -> u64 {
        self.0.handed_over()
    }

    pub fn set_parked(&mut self, parked: bool) {
        self.0.set_parked(parked);
    }
}

//! The node's shards: their threads, and how the rest of the node reaches them.

mod confirm;
mod port;
mod runner;

pub use confirm::confirm;
pub use port::{ShardPort, by_shard, port_of};

use crate::config::Config;
use crate::tasks::NodeFailure;
use arc_swap::ArcSwap;
use runner::Runner;
use std::io;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::thread::JoinHandle;
use zepto_core::env::Env;
use zepto_core::view::View;
use zepto_core::{Incarnation, NodeId};
use zepto_shard::Identity;
use zepto_store::{Retention, Store, StoreConfig, StoreReader};
use zepto_transport::AnyTransport;

/// The limits of retention for all shards together.
pub(crate) fn retention(shards: &[ShardPort]) -> Retention {
    let each = shards.first().map(|port| port.reader().retention()).unwrap_or_default();
    Retention { bytes_max: each.bytes_max.map(|bytes| bytes * shards.len() as u64), ..each }
}

/// Does a round of work of one shard; returns how much it did. For one thread at a time.
pub type Round = Box<dyn FnMut() -> usize + Send>;

/// The running threads.
pub struct ShardThreads {
    stop: Arc<AtomicBool>,
    threads: Vec<JoinHandle<()>>,
    ports: Vec<ShardPort>,
}

/// Starts the shards, each with its end of the transport. Each gets its own thread, unless the
/// shards are polled: then the node's program runs the rounds that are returned.
///
/// # Errors
/// The system has no thread or descriptor left, or the memory is too small.
pub(crate) fn start(
    config: &Config,
    (node, incarnation): (NodeId, Incarnation),
    views: &Arc<ArcSwap<View>>,
    env: &Arc<dyn Env>,
    transports: &[AnyTransport],
    failure: &NodeFailure,
) -> io::Result<(Vec<ShardPort>, ShardThreads, Vec<Round>)> {
    let bits = views.load().placement().bits;
    let stop = Arc::new(AtomicBool::new(false));
    let (mut ports, mut threads, mut rounds) = (Vec::new(), Vec::new(), Vec::<Round>::new());
    for (shard, transport) in (0..config.shards).zip(transports) {
        let identity = Identity { node, incarnation, shard };
        let store = open_store(config, bits)?;
        let (mut runner, port) =
            Runner::new(identity, store, views, transport, &config.idle, env, &stop)?;
        if config.polled {
            rounds.push(Box::new(move || runner.round()));
        } else {
            let thread = failure.thread(&format!("zepto-shard-{shard}"), move || runner.run());
            threads.push(thread?);
        }
        ports.push(port);
    }
    Ok((ports.clone(), ShardThreads { stop, threads, ports }, rounds))
}

fn open_store(config: &Config, bits: u8) -> io::Result<(Store, StoreReader)> {
    let shards = u64::from(config.shards);
    let retention = &config.retention;
    let store = StoreConfig {
        partition_bits: bits,
        bytes_max: config.memory.0 / shards,
        retention: Retention {
            rows_per_series_max: retention.ticks_per_symbol,
            bytes_max: retention.bytes.map(|bytes| bytes.0 / shards),
            age_max_ns: retention.age_ms.map(|ms| ms.saturating_mul(1_000_000)),
        },
    };
    zepto_store::open(store).map_err(io::Error::other)
}

impl ShardThreads {
    /// Stops the threads and waits for them.
    pub fn stop(self) {
        self.stop.store(true, Ordering::Release);
        self.ports.iter().for_each(ShardPort::wake);
        for thread in self.threads {
            if thread.join().is_err() {
                tracing::error!("a shard panicked");
            }
        }
    }
}

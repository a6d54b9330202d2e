//! The node's shards: their threads, and how the rest of the node reaches them.

mod confirm;
mod copier;
mod memory;
mod port;
mod runner;

pub use confirm::{ask_shards, confirm, confirmed_ends, is_replicated};
pub(crate) use memory::prefault;
pub use port::{ShardPort, by_shard, port_of};

use crate::config::{Config, CoreList, IdleConfig};
use crate::context::Local;
use crate::machine::cores::CoreSet;
use crate::start_error::StartError;
use crate::tasks::{NodeFailure, Tasks};
use arc_swap::ArcSwap;
use copier::Copier;
use runner::{Runner, SharedSetup};
use std::io;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::thread::JoinHandle;
use zepto_cluster::view::View;
use zepto_core::NodeId;
use zepto_core::dedupe::Producers;
use zepto_journal::Recorder;
use zepto_shard::{Identity, ShardCommand};
use zepto_store::{Prefaulted, Retention, Store, StoreConfig, StoreReader};

/// The limits of retention for all shards together.
pub(crate) fn retention(shards: &[ShardPort]) -> Retention {
    let each = shards.first().map(|port| port.reader().retention()).unwrap_or_default();
    Retention { bytes_max: each.bytes_max.map(|bytes| bytes * shards.len() as u64), ..each }
}

/// Does a round of work of one shard; returns how much it did. For one thread at a time.
pub type Round = Box<dyn FnMut() -> usize + Send>;

/// The store of a shard, and the handle through which other threads read it.
pub(crate) struct ShardStore {
    pub writer: Store,
    pub reader: StoreReader,
}

/// What a shard starts with.
pub(crate) struct ShardStart {
    pub store: ShardStore,
    /// The journal that has filled the store, and the producers that it has.
    pub journal: Option<(Recorder, Producers)>,
}

/// The running threads.
pub struct ShardThreads {
    stop: Arc<AtomicBool>,
    threads: Vec<JoinHandle<()>>,
    ports: Vec<ShardPort>,
}

/// Starts the shards, each with its end of the transport. Each gets its own thread, unless the
/// shards are polled: then the node's program runs the rounds that are returned. `other_cores` are
/// the cores beside those of pinned shards.
///
/// # Errors
/// The system has no thread or descriptor left.
pub(crate) fn start(
    config: &Config,
    other_cores: Option<CoreSet>,
    node: NodeId,
    views: &Arc<ArcSwap<View>>,
    starts: Vec<ShardStart>,
    local: &Local,
    tasks: &mut Tasks,
) -> Result<(Vec<ShardPort>, Vec<Round>), StartError> {
    let failed = |error| StartError::system("the shards", error);
    let cores = config.cores.as_ref().map_or(&[][..], CoreList::numbers);
    let idle = if cores.is_empty() { config.idle.clone() } else { IdleConfig::only_spinning() };
    let stop = Arc::new(AtomicBool::new(false));
    let shared = SharedSetup { views, idle: &idle, local, stop: &stop };
    let mut ports = Vec::new();
    let mut threads = Vec::new();
    let mut rounds = Vec::<Round>::new();
    for ((shard, transport), start) in (0..).zip(&local.transports).zip(starts) {
        let identity = Identity { node, incarnation: local.incarnation, shard };
        let core = cores.get(usize::from(shard)).copied();
        let pinned = core.zip(other_cores).map(|(core, others)| memory::Pinned { core, others });
        memory::start(shard, start.store.writer.preparer(), config.prefault, pinned, tasks)?;
        let copier = Copier::start(shard, tasks)?;
        let (mut runner, port) =
            Runner::new(identity, copier, start, transport, &shared).map_err(failed)?;
        if config.polled {
            rounds.push(Box::new(move || runner.round()));
        } else {
            threads.push(spawn(shard, runner, core, tasks.failure()).map_err(failed)?);
        }
        // Producers reach a shard that only spins without any system call.
        if !config.polled && core.is_none() {
            port.send(ShardCommand::RestLanes);
        }
        ports.push(port);
    }
    tasks.keep_shards(ShardThreads { stop, threads, ports: ports.clone() });
    Ok((ports, rounds))
}

/// Starts the thread of a shard, on its core if it has one.
fn spawn(
    shard: u16,
    runner: Runner,
    core: Option<usize>,
    failure: NodeFailure,
) -> io::Result<JoinHandle<()>> {
    failure.clone().thread(&format!("zepto-shard-{shard}"), move || {
        if let Some(core) = core
            && let Err(error) = CoreSet::only(core).enter()
        {
            let why = format!("a shard cannot run on core {core}: {error}; list another core");
            return failure.end_node(why);
        }
        runner.run();
    })
}

/// An empty store for each shard, in a cluster with 2^bits partitions.
///
/// # Errors
/// The memory is too small.
pub(crate) fn open_stores(
    config: &Config,
    bits: u8,
    memory: Vec<Prefaulted>,
) -> Result<Vec<ShardStore>, StartError> {
    let shards = u64::from(config.shard_count());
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
    let failed = |error| StartError::system("the shards", io::Error::other(error));
    let mut stores: Vec<_> =
        (0..shards).map(|_| zepto_store::open(store).map_err(failed)).collect::<Result<_, _>>()?;
    stores.iter_mut().zip(memory).for_each(|((store, _), memory)| store.adopt(memory));
    Ok(stores.into_iter().map(|(writer, reader)| ShardStore { writer, reader }).collect())
}

impl ShardThreads {
    /// Stops the threads and waits for them.
    pub fn stop(self) {
        self.stop.store(true, Ordering::Release);
        self.ports.iter().for_each(|port| port.poller.wake());
        for thread in self.threads {
            if thread.join().is_err() {
                tracing::error!("a shard panicked");
            }
        }
    }
}

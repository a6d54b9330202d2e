//! The thread that prepares the memory of a shard.

use crate::config::Config;
use crate::machine::cores::CoreSet;
use crate::start_error::StartError;
use crate::tasks::Tasks;
use std::{io, thread};
use zepto_store::{Prefaulted, Preparer};

/// How much nicer than the shard the thread is, so that it gives way on a shared core.
const NICER: i32 = 5;

/// The core of a pinned shard, and the cores that are left for other threads.
pub(super) struct Pinned {
    pub core: usize,
    pub others: CoreSet,
}

/// Starts the thread for a shard.
///
/// A page comes from the NUMA node of the thread that first writes it. So the thread stays near a
/// pinned shard, and if no core is left there, the shard takes its own faults.
pub(super) fn start(
    shard: u16,
    preparer: Preparer,
    is_prefaulted: bool,
    pinned: Option<Pinned>,
    tasks: &mut Tasks,
) -> Result<(), StartError> {
    let near = pinned.map(|Pinned { core, others }| others.near(core).ok_or(core)).transpose();
    let near = match near {
        Ok(near) => near,
        Err(core) => {
            tracing::warn!(
                "the shard on core {core} prepares its own memory, which delays ticks; leave the \
                 node another core of the same NUMA node"
            );
            return Ok(());
        }
    };
    tasks.thread(&format!("zepto-memory-{shard}"), move |stop| {
        if let Err(error) = rustix::process::nice(NICER) {
            tracing::debug!(%error, "the memory thread keeps its priority");
        }
        match near.as_ref().map_or(Ok(()), CoreSet::enter) {
            Ok(()) => preparer.run(stop, is_prefaulted),
            Err(error) => tracing::warn!(%error, shard, "the shard prepares its own memory"),
        }
    })
}

/// Touches the memory of all shards, each on its core if it has one. Takes seconds.
pub(crate) fn prefault(config: &Config) -> Result<Vec<Prefaulted>, StartError> {
    let shards = config.shard_count();
    let memory = config.memory;
    let refused = || io::Error::other(format!("the system refuses {memory}; lower --memory"));
    let touch = |shard: usize| {
        if let Some(core) = config.cores.as_ref().and_then(|cores| cores.numbers().get(shard)) {
            CoreSet::only(*core).enter()?;
        }
        Prefaulted::new(memory.0 / u64::from(shards)).ok_or_else(refused)
    };
    let touched: io::Result<_> = thread::scope(|scope| {
        let spawn = |shard| thread::Builder::new().spawn_scoped(scope, move || touch(shard));
        let threads = Vec::from_iter((0..shards.into()).map(spawn));
        threads.into_iter().map(|thread| thread?.join().map_err(|_| refused())?).collect()
    });
    touched.map_err(|error| StartError::system("the prefaulted memory", error))
}

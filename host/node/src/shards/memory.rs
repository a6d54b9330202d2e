//! The thread that prepares the memory of a shard.

use crate::cores::CoreSet;
use crate::start_error::StartError;
use crate::tasks::Tasks;
use zepto_store::Preparer;

/// How much nicer than the shard the thread is, so that it gives way on a shared core.
const NICER: i32 = 5;

/// Starts the thread for a shard. `pinned` is the shard's core, and those for other threads.
///
/// A page comes from the NUMA node of the thread that first writes it. So the thread stays near a
/// pinned shard, and if no core is left there, the shard takes its own faults.
pub(super) fn start(
    shard: u16,
    preparer: Preparer,
    pinned: Option<(usize, CoreSet)>,
    tasks: &mut Tasks,
) -> Result<(), StartError> {
    let near = pinned.map(|(core, others)| others.near(core).ok_or(core)).transpose();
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
            Ok(()) => preparer.run(stop),
            Err(error) => tracing::warn!(%error, shard, "the shard prepares its own memory"),
        }
    })
}

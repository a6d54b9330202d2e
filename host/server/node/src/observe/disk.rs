//! The disk of the control log, and what the node does when it fails.

use super::status::store_counters;
use super::{Membership, Observer};
use crate::log::Log;
use crate::start_error::StartError;
use crate::tasks::{NodeFailure, Tasks};
use core::time::Duration;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use tokio::time::MissedTickBehavior;
use zepto_cluster::breakdown::{Broken, Reaction, reaction};
use zepto_control::datadir::{DataDir, Held};
use zepto_control::raft::DiskWorker;
use zepto_control::{ControlLog, Reason};

/// Time between two checks of the data directory.
const POLL_EVERY: Duration = Duration::from_secs(1);

/// Runs the loop that writes the log.
pub(crate) fn run_worker(
    worker: DiskWorker,
    observer: &Arc<Observer>,
    data_dir: &DataDir,
    tasks: &mut Tasks,
) -> Result<(), StartError> {
    let failure = tasks.failure();
    let directory = data_dir.path().to_owned();
    // A weak reference: the worker runs until the log is dropped, and the observer holds the log.
    let observer = Arc::downgrade(observer);
    tasks.thread("zepto-log", move |_| {
        if let (Err(error), Some(observer)) = (worker.run(), observer.upgrade()) {
            lose_log(&observer, &failure, unwritable(&directory, &error.to_string()));
        }
    })
}

/// Watches consensus and the data directory.
pub(crate) fn watch(
    log: Log,
    observer: &Arc<Observer>,
    data_dir: &DataDir,
    tasks: &mut Tasks,
) -> Result<(), StartError> {
    let held = data_dir.held()?;
    let directory = data_dir.path().to_owned();
    tasks.spawn(watch_directory(log.clone(), observer.local.name.clone(), held, tasks.failure()));
    tasks.spawn(watch_log(log, Arc::clone(observer), directory, tasks.failure()));
    Ok(())
}

async fn watch_log(log: Log, observer: Arc<Observer>, directory: PathBuf, failure: NodeFailure) {
    let why = match (log.ended().await, log.disk_failure()) {
        (Reason::Stopped, _) => return,
        (_, Some(why)) => unwritable(&directory, &why),
        (why, None) => format!("the control log failed: {why}"),
    };
    lose_log(&observer, &failure, why);
}

/// Handles a failed control log. Ends the node, which would miss all later decisions, unless it is
/// the only node and has ticks.
fn lose_log(observer: &Observer, failure: &NodeFailure, why: String) {
    let Some(Membership { joined, snapshots }) = observer.member.get() else {
        return failure.end_node(why);
    };
    let has_ticks = store_counters(&joined.shards).rows > 0;
    let view = joined.log.state().view();
    if reaction(Broken::Log { has_ticks }, view.placement(), joined.node) == Reaction::End {
        return failure.end_node(why);
    }
    let keeps = if snapshots.is_configured {
        "a stop with SIGTERM writes them to the folder of snapshots"
    } else {
        "save them with `zepto-host query range` before the stop"
    };
    let text = format!("{why}; the only node goes on, since its ticks would be lost; {keeps}");
    if observer.condition.log_failure.set(text.clone()).is_ok() {
        tracing::error!("{text}");
    }
}

async fn watch_directory(log: Log, name: String, held: Held, failure: NodeFailure) {
    let mut is_known = false;
    let mut checks = tokio::time::interval(POLL_EVERY);
    checks.set_missed_tick_behavior(MissedTickBehavior::Delay);
    loop {
        checks.tick().await;
        let held = held.clone();
        // A disk may take long to answer.
        match tokio::task::spawn_blocking(move || held.check()).await {
            Ok(Ok(())) => is_known = false,
            Ok(Err(error)) => {
                let view = log.state().view();
                let me = view.placement().member_named(&name).map(|member| member.id);
                let me = me.unwrap_or_default();
                if reaction(Broken::Directory, view.placement(), me) == Reaction::HandOver {
                    return failure.leave(error.to_string());
                }
                if !is_known {
                    tracing::error!(%error, "the only node goes on, since its ticks would be lost");
                    is_known = true;
                }
            }
            // The runtime is ending.
            Err(_) => return,
        }
    }
}

fn unwritable(directory: &Path, why: &str) -> String {
    format!(
        "the control log cannot be written: {why}; free space on the disk of {}, or repair it, \
         then start the node again",
        directory.display()
    )
}

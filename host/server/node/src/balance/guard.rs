//! Keeps a native strategy that ends the process of its node from ending the next leader, too. The
//! log has a note of each call ([`zepto_cluster::topology::strategy`]).
//!
//! The note lasts much longer than the call, because the log has to commit it and its removal. So a
//! file marks the call itself, and a node that starts without that file removes its note: it has
//! died of something else. The file is not synced, since no strategy cuts the power.

use super::Balancer;
use crate::log::{Log, propose_fixed, wait};
use crate::service::refusal::committed;
use core::sync::atomic::{AtomicBool, Ordering};
use core::time::Duration;
use std::fs;
use std::io;
use std::path::{Path, PathBuf};
use tokio::sync::Mutex;
use tokio::time::timeout;
use zepto_cluster::controllers::strategy::Access;
use zepto_cluster::topology::strategy::{Call, Change};
use zepto_control::{Command, ControlLog};
use zepto_plugin::file::Target;
use zepto_rpc::HandlerError;

/// Time to wait for another call to return.
const RETURN_WITHIN: Duration = Duration::from_secs(3);

/// The calls of a native strategy at this node.
#[derive(Debug)]
pub(super) struct Calls {
    /// The folder of the files that mark calls.
    folder: PathBuf,
    /// Held from before a call is noted in the control log until the note is removed.
    running: Mutex<()>,
    have_ended: AtomicBool,
}

impl Calls {
    pub fn new(data_dir: &Path) -> Self {
        Self { folder: data_dir.into(), running: Mutex::default(), have_ended: false.into() }
    }

    /// Applies a function to the path of a call's mark, where it may block.
    async fn with_mark<T: Send + 'static>(
        &self,
        call: &Call,
        work: fn(PathBuf) -> io::Result<T>,
    ) -> io::Result<T> {
        let mark = self.folder.join(format!("strategy-called-{}", call.sha256));
        tokio::task::spawn_blocking(move || work(mark)).await?
    }

    /// Runs a call while its mark exists.
    async fn marked<T>(&self, call: &Call, events: impl Future<Output = T>) -> io::Result<T> {
        self.with_mark(call, |mark| zepto_private::write(mark, "")).await?;
        let result = events.await;
        if let Err(error) = self.with_mark(call, fs::remove_file).await {
            tracing::warn!(%error, "cannot remove the mark of a call of the strategy");
        }
        Ok(result)
    }
}

/// Why the strategy is not called.
#[derive(Debug, thiserror::Error)]
pub(super) enum Withheld {
    #[error("it cannot be asked at the moment: {0}; try again")]
    Postponed(String),
    #[error(
        "it is suspended, because {0} ended during a call of this version; load another version on \
         all nodes, or try this one again with `zepto-host rebalance resume`"
    )]
    Suspended(String),
}

impl Balancer {
    /// Runs `events`, which gives events to the strategy and waits until they are handled.
    pub(super) async fn guarded<T>(&self, events: impl Future<Output = T>) -> Result<T, Withheld> {
        let Some(call) = self.native_call() else { return Ok(events.await) };
        let _running = self.calls.running.lock().await;
        let busy = |_| Withheld::Postponed("another node is asking it".into());
        timeout(RETURN_WITHIN, self.wait_for_other(&call)).await.map_err(busy)?;
        self.check_not_suspended()?;
        if self.calls.have_ended.load(Ordering::Acquire) {
            return Err(Withheld::Postponed("this node is stopping".into()));
        }
        let noted = self.propose(Command::Strategy(Change::Call(call.clone()))).await;
        noted.map_err(|why| Withheld::Postponed(why.to_string()))?;
        let result = self.calls.marked(&call, events).await;
        self.remove_note(call).await;
        result.map_err(|why| Withheld::Postponed(format!("the data directory fails: {why}")))
    }

    /// Checks that the version of the strategy at this node has not ended any node.
    pub(super) fn check_not_suspended(&self) -> Result<(), Withheld> {
        match self.native_call().map(|call| self.access(&call)) {
            Some(Access::Suspended(node)) => {
                let view = self.log.state().view();
                let name = view.placement().member(node).map(|member| member.name.clone());
                Err(Withheld::Suspended(name.unwrap_or_else(|| format!("node {node}"))))
            }
            Some(Access::Free | Access::Busy) | None => Ok(()),
        }
    }

    /// Why a plugin is not called, if it is the strategy and is suspended.
    pub(crate) fn suspension(&self, plugin: &str) -> Option<String> {
        self.strategy.as_ref().filter(|strategy| strategy.name == plugin)?;
        self.check_not_suspended().err().map(|why| why.to_string())
    }

    /// Removes the notes of this node that have outlasted their calls, because the log did not
    /// answer or the node has died outside the call.
    pub(super) async fn remove_old_notes(&self) {
        let Ok(_running) = self.calls.running.try_lock() else { return };
        let own = self.log.state().with_topology(|all| {
            Vec::from_iter(all.strategy.calls().iter().filter(|it| it.node == self.node).cloned())
        });
        for call in own {
            let has_returned = call.incarnation == self.incarnation
                || matches!(self.calls.with_mark(&call, fs::exists).await, Ok(false));
            if has_returned {
                self.remove_note(call).await;
            }
        }
    }

    /// Begins no more calls and waits for the last one, so that a stop does not look like a crash.
    pub(crate) async fn stop_calls(&self) {
        self.calls.have_ended.store(true, Ordering::Release);
        if timeout(RETURN_WITHIN, self.calls.running.lock()).await.is_err() {
            tracing::warn!("the node stops during a call of the migration strategy");
        }
    }

    /// The note for a call; `None` unless the strategy is native.
    fn native_call(&self) -> Option<Call> {
        let report = self.strategy.as_ref()?.handle.report.borrow();
        let node = self.node;
        let incarnation = self.incarnation;
        (report.target == Target::Native.text()).then(|| Call {
            node,
            incarnation,
            sha256: report.sha256.clone(),
        })
    }

    fn access(&self, call: &Call) -> Access {
        self.log.state().with_topology(|all| Access::of(call, &all.strategy, &all.placement))
    }

    async fn wait_for_other(&self, call: &Call) {
        loop {
            let index = self.log.state().index();
            if self.access(call) != Access::Busy {
                return;
            }
            wait::for_change(self.log.state(), index, RETURN_WITHIN).await;
        }
    }

    async fn remove_note(&self, call: Call) {
        if let Err(why) = self.propose(Command::Strategy(Change::Returned(call))).await {
            tracing::debug!(%why, "the note of a call of the strategy stays in the log for now");
        }
    }
}

/// Lets the nodes call suspended strategies again.
pub(crate) async fn resume(log: &Log, within: Duration) -> Result<(), HandlerError> {
    let is_suspended = log.state().with_topology(|topology| {
        topology.strategy.calls().iter().any(|call| call.has_ended_node(&topology.placement))
    });
    if is_suspended {
        committed(propose_fixed(log, within, Command::Strategy(Change::Resume)).await)?;
    }
    Ok(())
}

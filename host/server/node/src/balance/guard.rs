//! Keeps a native strategy that ends the process of its node from ending the next leader, too. The
//! log has a note of each call ([`zepto_cluster::topology::strategy`]).

use super::Balancer;
use crate::log::{Log, propose_fixed, wait};
use crate::membership::upgrade::known_by;
use crate::service::refusal::committed;
use core::sync::atomic::{AtomicBool, Ordering};
use core::time::Duration;
use tokio::sync::Mutex;
use tokio::time::timeout;
use zepto_cluster::controllers::strategy::Access;
use zepto_cluster::topology::MemberState;
use zepto_cluster::topology::strategy::{Call, Change};
use zepto_control::{Command, ControlLog};
use zepto_plugin::file::Target;
use zepto_rpc::HandlerError;

/// Time to wait for another call to return.
const RETURN_WITHIN: Duration = Duration::from_secs(3);

/// The calls of a native strategy at this node.
#[derive(Debug, Default)]
pub(super) struct Calls {
    /// Held from before a call is noted in the control log until the note is removed.
    running: Mutex<()>,
    have_ended: AtomicBool,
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
    #[error(
        "it is native, and is not asked while {0} is missing; start or remove {0}, or finish the \
         upgrade of the cluster"
    )]
    Missing(String),
}

impl Balancer {
    /// Runs `events`, which gives events to the strategy and waits until they are handled.
    pub(super) async fn guarded<T>(&self, events: impl Future<Output = T>) -> Result<T, Withheld> {
        let Some(call) = self.native_call() else { return Ok(events.await) };
        if !self.log.state().version().keeps_plugins() {
            self.check_all_are_there().await?;
            self.check_no_upgrade_is_due().await?;
            return Ok(events.await);
        }
        let _running = self.calls.running.lock().await;
        let busy = |_| Withheld::Postponed("another node is asking it".into());
        timeout(RETURN_WITHIN, self.wait_for_other(&call)).await.map_err(busy)?;
        self.check_not_suspended()?;
        if self.calls.have_ended.load(Ordering::Acquire) {
            return Err(Withheld::Postponed("this node is stopping".into()));
        }
        let noted = self.propose(Command::Strategy(Change::Call(call.clone()))).await;
        noted.map_err(|why| Withheld::Postponed(why.to_string()))?;
        let result = events.await;
        self.remove_note(call).await;
        Ok(result)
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

    /// Removes a note of this node that has outlasted its call, because the log did not answer.
    pub(super) async fn remove_old_note(&self) {
        let Ok(_running) = self.calls.running.try_lock() else { return };
        let is_own = |call: &&Call| (call.node, call.incarnation) == (self.node, self.incarnation);
        let state = self.log.state();
        let own = state.with_topology(|all| all.strategy.calls().iter().find(is_own).cloned());
        if let Some(call) = own {
            self.remove_note(call).await;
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

    /// Fallback for a cluster version that cannot note calls: withholds the strategy while a member
    /// is missing, because the strategy may have crashed that member.
    async fn check_all_are_there(&self) -> Result<(), Withheld> {
        let loads = self.all_loads(0, 0).await;
        let view = self.log.state().view();
        let missing = view.placement().members.iter().find(|member| {
            let is_silent = loads.get(&member.id).is_some_and(|load| load.capacity_bytes == 0);
            member.state == MemberState::Dead || is_silent
        });
        missing.map_or(Ok(()), |member| Err(Withheld::Missing(member.name.clone())))
    }

    /// Postpones the call if the cluster is about to reach a version that can note calls, as a
    /// newly founded cluster is.
    async fn check_no_upgrade_is_due(&self) -> Result<(), Withheld> {
        let view = self.log.state().view();
        for member in view.placement().members.iter().filter(|member| member.id != self.node) {
            if known_by(&self.peers, member).await.is_some_and(|known| !known.keeps_plugins()) {
                return Ok(());
            }
        }
        Err(Withheld::Postponed("the cluster is raising its version".into()))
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

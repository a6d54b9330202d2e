//! Keeps an identity from using the feeds, named producers and leases of others.
//!
//! The control log gives each id to the first identity that uses it. Holders of the cluster secret
//! claim nothing, so a program goes on where it was when it gets a key. Operators may use all ids.

use super::Caller;
use super::audit::name_of;
use crate::journal::sync::left;
use crate::service::refusal::{catch_up, committed, refused};
use core::time::Duration;
use tokio::time::{Instant, sleep};
use zepto_cluster::topology::Topology;
use zepto_cluster::topology::writers::{NamedWriter, Scope, Taking, WriterStep};
use zepto_control::{Command, ControlLog};
use zepto_core::limits::PRODUCER_NAMES_MAX;
use zepto_core::{Epoch, ProducerId, Refusal};
use zepto_protocol::message::{Request, Role};
use zepto_rpc::HandlerError;

/// Time for the holder of a lease to renew it, before another identity gets it.
const RENEW_WITHIN: Duration = Duration::from_secs(3);
/// The share of the names of producers that one identity can take.
const NAMES_OF_IDENTITY_MAX: usize = PRODUCER_NAMES_MAX / 2;

impl Caller {
    /// The other identity that has claimed an id, if any. Claims do not bind operators.
    pub(super) fn rival(&self, id: ProducerId) -> Option<String> {
        let state = self.state().filter(|_| self.role() < Role::Operator)?;
        let holder = state.with_topology(|all| all.claims.identity(id).map(str::to_owned));
        holder.filter(|holder| *holder != self.identity().name)
    }

    /// Claims the ids that a request uses, or denies it.
    pub(super) async fn claim(
        &self,
        request: &mut Request,
        until: Instant,
    ) -> Result<(), HandlerError> {
        if !matches!(request, Request::KeepFeedPosition(_) | Request::Writer(..)) {
            return Ok(());
        }
        let joined = self.access.joined.get();
        let log = &joined.ok_or_else(|| refused(Refusal::NotReady, "the node is starting"))?.log;
        let index = catch_up(log, left(until)).await?;
        let state = log.state();
        if state.with_topology(|all| self.lacks_room_for_name(request, all)) {
            let right = format!(
                "room for more than {NAMES_OF_IDENTITY_MAX} names of producers; forget old ones"
            );
            let denial = self.deny(&name_of(request), &right);
            return Err(refused(Refusal::LimitReached, &denial.text));
        }
        for id in state.with_topology(|all| ids(request, all)) {
            if state.with_topology(|all| all.claims.identity(id).is_none()) {
                let claim = Command::Claim { id, identity: self.identity().name.clone() };
                let entry = committed(log.propose(claim, left(until)).await)?;
                let applied = state.wait_for(entry, left(until)).await;
                applied.map_err(|error| refused(Refusal::NotReady, &error.to_string()))?;
            }
            if let Some(rival) = self.rival(id) {
                let right = format!("the role operator, for a feed or producer of {rival:?}");
                return Err(self.deny(&name_of(request), &right).into());
            }
        }
        if let Request::Writer(
            _,
            WriterStep::Take { scope, seen } | WriterStep::TakeInSession { scope, seen, .. },
        ) = request
        {
            // Capping `seen` makes the log spare a holder that arrives or renews after this check.
            *seen = Epoch(index).min(*seen);
            let holders: Vec<_> = state.with_topology(|all| {
                all.writers
                    .iter()
                    .filter(|it| it.scope.excludes(scope))
                    .map(|it| it.holder)
                    .collect()
            });
            let is_foreign = |holder| self.rival(ProducerId(holder)).is_some();
            if matches!(scope, Scope::Lease(_)) && holders.into_iter().any(is_foreign) {
                sleep(RENEW_WITHIN).await;
            }
        }
        Ok(())
    }

    /// Whether a request takes a new name, although this identity has its share of them.
    fn lacks_room_for_name(&self, request: &Request, topology: &Topology) -> bool {
        let Request::Writer(_, step) = request else { return false };
        let is_new_name = |Taking { scope, .. }| {
            matches!(scope, Scope::Name(_)) && topology.writers.of_scope(scope).is_none()
        };
        let is_own = |named: &NamedWriter| named.identity.as_ref() == Some(&self.identity().name);
        self.role() < Role::Operator
            && step.taking().is_some_and(is_new_name)
            && topology.named_writers().filter(is_own).count() >= NAMES_OF_IDENTITY_MAX
    }
}

/// The ids that a request changes.
fn ids(request: &Request, Topology { feeds, writers, .. }: &Topology) -> Vec<ProducerId> {
    match request {
        // A feed whose file is stored already only repeats its position, which needs no claim.
        Request::KeepFeedPosition(position) if !feeds.iter().any(|kept| kept == position) => {
            vec![position.feed]
        }
        Request::Writer(holder, step) => {
            let mut named = writers.iter().filter(|it| matches!(it.scope, Scope::Name(_)));
            let named = named.find(|it| match step.taking() {
                Some(Taking { scope, .. }) => it.scope == *scope,
                None => it.holder == *holder,
            });
            named.map(|it| it.producer).into_iter().chain([ProducerId(*holder)]).collect()
        }
        _ => Vec::new(),
    }
}

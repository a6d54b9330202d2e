//! Decides which version of a plugin a member runs, and what it answers to a
//! [deploy](crate::topology::deploys).
//!
//! The member compares what it runs with what the log wants. So one rule serves its turn, a
//! rollback, a restart and a late join. Only a member that has its turn, or whose probation after
//! that turn fails, rolls the cluster back. Any other one keeps what it has, and tries again.

use crate::topology::deploys::{Answer, Deploy, DeployChange, Module, shorten};
use core::time::Duration;
use serde::{Deserialize, Serialize};
use zepto_abi::NodeId;
use zepto_core::backoff::Backoff;
use zepto_core::time::Nanos;

/// Pauses after failures.
const PAUSES: Backoff = Backoff { first: Duration::from_secs(1), longest: Duration::from_secs(60) };
/// Attempts to get a module before the member refuses it: its holders may be restarting.
const FETCHES: u32 = 5;

/// What a member does next about a plugin.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Action {
    /// Nothing, until the log changes or this time comes.
    Rest(Option<Nanos>),
    /// Put a module into service, on probation.
    Advance(Module),
    /// Return to an earlier module, or with `None` to the configured file. There is no probation,
    /// whose failure would bring the unwanted version back, and no quarantine stands in the way.
    RollBack(Option<Module>),
    /// Propose this to the log.
    Propose(DeployChange),
}

/// Why a version is not in service.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Trouble {
    /// No node has sent the module.
    Missing(String),
    /// The member cannot keep or run the module.
    Refused(String),
}

#[derive(Clone, Debug)]
struct Failure {
    /// The deploy and the version that were tried.
    attempt: (u64, Option<Module>),
    why: String,
    is_final: bool,
    count: u32,
    retry_at: Nanos,
}

/// A probation that is not over. The member keeps it on its disk, for the next start.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Probation {
    /// The version on probation.
    pub module: Module,
    /// The version to which a failure returns; `None` for the configured file.
    pub before: Option<Module>,
    /// The deploy that a failure rolls back, if the member has switched in its turn.
    pub turn_of: Option<u64>,
}

/// One plugin of a member that allows its deploys.
#[derive(Clone, Debug)]
pub struct Follower {
    me: NodeId,
    runs: Option<Module>,
    probation: Option<Probation>,
    /// The deploy whose probation has failed here, and why.
    fallen: Option<(u64, String)>,
    failure: Option<Failure>,
}

/// The answer that a deploy awaits from a member that takes no part, for this reason.
pub fn decline(deploy: &Deploy, me: NodeId, reason: Answer) -> Option<DeployChange> {
    // The member may have restarted with another configuration since its turn.
    answer(deploy, me, reason, "").or_else(|| answer(deploy, me, Answer::Returned, ""))
}

/// An answer, if the deploy accepts it now.
fn answer(deploy: &Deploy, node: NodeId, answer: Answer, why: &str) -> Option<DeployChange> {
    let why = shorten(why).to_owned();
    deploy.accepts(node, answer).then_some(DeployChange::Answer {
        id: deploy.id,
        node,
        answer,
        why,
    })
}

impl Follower {
    /// A member that has started with this version; `None` for the configured file.
    pub fn new(me: NodeId, runs: Option<Module>, probation: Option<Probation>) -> Self {
        Self { me, runs, probation, fallen: None, failure: None }
    }

    /// The deployed version in service.
    pub fn runs(&self) -> Option<Module> {
        self.runs
    }

    /// The probation of the version in service; `None` once it is over.
    pub fn probation(&self) -> Option<Probation> {
        self.probation
    }

    /// Why the member does not run the version that it should.
    pub fn problem(&self) -> Option<&str> {
        self.failure.as_ref().map(|failure| failure.why.as_str())
    }

    fn attempt(&self, deploy: Option<&Deploy>) -> (u64, Option<Module>) {
        deploy.map_or((0, None), |deploy| (deploy.id, deploy.wanted_on(self.me)))
    }

    /// Whether the version in service is that of a deploy which was rolled back.
    fn is_withdrawn(&self, deploy: Option<&Deploy>) -> bool {
        let is_of = |one: &Deploy| self.runs == one.module && self.runs != one.wanted_on(self.me);
        self.runs.is_some() && deploy.is_some_and(is_of)
    }

    /// What to do, given the last deploy of the plugin.
    pub fn next(&mut self, deploy: Option<&Deploy>, now: Nanos) -> Action {
        let attempt @ (_, wanted) = self.attempt(deploy);
        self.failure.take_if(|failure| failure.attempt != attempt);
        if let Some(change) = deploy.and_then(|deploy| self.answer(deploy, wanted)) {
            return Action::Propose(change);
        }
        match (&self.failure, wanted) {
            (Some(failure), _) if failure.retry_at > now => Action::Rest(Some(failure.retry_at)),
            (None, _) if self.runs == wanted => Action::Rest(None),
            (_, Some(module)) if !self.is_withdrawn(deploy) => Action::Advance(module),
            _ => Action::RollBack(wanted),
        }
    }

    fn answer(&self, deploy: &Deploy, wanted: Option<Module>) -> Option<DeployChange> {
        let say = |what, why: &str| answer(deploy, self.me, what, why);
        let fallen = self.fallen.as_ref().filter(|(id, _)| *id == deploy.id);
        if let Some(change) = fallen.and_then(|(_, why)| say(Answer::Refused, why)) {
            return Some(change);
        }
        match &self.failure {
            None if self.runs == wanted => say(Answer::Runs, "").or(say(Answer::Returned, "")),
            Some(failure) if failure.is_final && deploy.is_turn_of(self.me) => {
                say(Answer::Refused, &failure.why)
            }
            Some(failure) if failure.is_final => say(Answer::Stuck, ""),
            _ => None,
        }
    }

    /// The version that [`Self::next`] has named for this deploy is in service.
    pub fn switched(&mut self, deploy: Option<&Deploy>) {
        let (id, wanted) = self.attempt(deploy);
        if self.runs != wanted {
            let turn_of = deploy.is_some_and(|one| one.is_turn_of(self.me)).then_some(id);
            let tried = wanted.filter(|_| !self.is_withdrawn(deploy));
            let before = core::mem::replace(&mut self.runs, wanted);
            self.probation = tried.map(|module| Probation { module, before, turn_of });
        }
    }

    /// The version in service has passed its probation, or has nothing to return to.
    pub fn passed(&mut self) {
        self.probation = None;
    }

    /// Call this once the version in service is saved on disk for the next start.
    pub fn kept(&mut self) {
        self.failure = None;
    }

    /// The version that [`Self::next`] has named for this deploy is not in service, or not saved on
    /// disk.
    pub fn failed(&mut self, deploy: Option<&Deploy>, trouble: Trouble, now: Nanos) {
        let attempt = self.attempt(deploy);
        let earlier = self.failure.as_ref().filter(|failure| failure.attempt == attempt);
        let count = earlier.map_or(1, |failure| failure.count.saturating_add(1));
        let (why, is_final) = match trouble {
            Trouble::Missing(why) => (why, count >= FETCHES),
            Trouble::Refused(why) => (why, true),
        };
        let retry_at = now.after(PAUSES.whole_pause(count - 1));
        self.failure = Some(Failure { attempt, why, is_final, count, retry_at });
    }

    /// The version in service has failed on probation, and the one before it runs again.
    pub fn fell_back(&mut self, deploy: Option<&Deploy>, why: &str, now: Nanos) {
        let why = format!("it failed on probation: {why}");
        let probation = self.probation.take();
        let failed = core::mem::replace(&mut self.runs, probation.and_then(|one| one.before));
        self.fallen = probation.and_then(|one| one.turn_of).map(|id| (id, why.clone()));
        if self.attempt(deploy).1 == failed {
            self.failed(deploy, Trouble::Refused(why), now);
        }
    }
}

#[cfg(test)]
mod tests;

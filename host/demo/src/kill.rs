//! The scenario of `--kill`: a node is lost during the feed, and returns.
//!
//! The scenario checks that the failure really happened: the process ended by signal 9 or is
//! stopped, the node was declared DEAD, and its partitions have new owners. Every wait has a
//! deadline.

use core::time::Duration;

use rustix::process::Signal;
use thiserror::Error;
use tokio::task::JoinSet;
use tokio::time::{Instant, sleep, timeout};
use zepto_client::Client;
use zepto_cluster::topology::{MemberState, Placement};
use zepto_core::{Incarnation, NodeId};

use super::args::Victim;
use super::cluster::{Cluster, Member, SIGNAL_WITHIN};
use super::display::Display;
use super::form::{is_complete, shares};
use super::outage::Outage;
use zepto_console::failure::Failure;
use zepto_console::launch::log_tail;
use zepto_load::pump::Gauges;

/// Time for the other nodes to declare the node DEAD.
const DECLARED_WITHIN: Duration = Duration::from_secs(30);
/// Time for every affected partition to take ticks again after that.
const TAKES_WITHIN: Duration = Duration::from_secs(60);
/// Time for a paused node that was declared DEAD to notice it and end.
const ENDS_WITHIN: Duration = Duration::from_secs(30);
/// Time for the restarted node to get its copies and its share.
pub(super) const REFILLED_WITHIN: Duration = Duration::from_secs(120);
/// Time for a node to answer.
const ANSWER_WITHIN: Duration = Duration::from_secs(5);
/// Time that a node waits for a new placement before it answers a poll.
const POLL_WAIT: Duration = Duration::from_secs(1);
/// Time between two checks of the counters of this process.
pub(super) const CHECK_EVERY: Duration = Duration::from_millis(2);
/// Time until a node that did not answer is polled again.
const RETRY_AFTER: Duration = Duration::from_millis(20);

/// What a node logs when it finds itself declared DEAD.
const DECLARED_DEAD_LOG: &str = "was declared DEAD";

/// The scenario, and what it needs.
pub(super) struct Scenario<'a> {
    /// Whether the node is paused instead of killed.
    pub(super) pauses: bool,
    pub(super) victim: Victim,
    pub(super) cluster: &'a Cluster,
    pub(super) client: &'a Client,
    pub(super) gauges: &'a Gauges,
    pub(super) outage: &'a Outage,
    pub(super) display: &'a Display,
}

/// The node that was lost, and how long its recovery took.
#[derive(Clone, Debug)]
pub(super) struct Recovery {
    pub(super) victim: String,
    /// From the kill until another node showed the victim as DEAD.
    pub(super) detection: Duration,
    /// From the restart until the cluster was complete again.
    pub(super) refilled: Duration,
}

/// What the nodes had answered when the wait for a placement timed out.
#[derive(Debug, Error)]
enum PollTimeout {
    #[error("no node answers")]
    NoAnswer,
    #[error("{}", shares(.0))]
    LastSeen(Box<Placement>),
}

/// The node to kill, as the cluster knows it.
struct Target {
    name: String,
    node: NodeId,
    incarnation: Incarnation,
    leads: bool,
    owned: usize,
}

impl Target {
    fn is_dead(&self, placement: &Placement) -> bool {
        placement.member(self.node).is_some_and(|member| {
            member.incarnation == self.incarnation && member.state == MemberState::Dead
        })
    }

    fn has_returned(&self, placement: &Placement) -> bool {
        placement.member(self.node).is_some_and(|member| member.incarnation > self.incarnation)
    }
}

impl Scenario<'_> {
    /// Runs the scenario while the feed is sent.
    pub(super) async fn run(&self) -> Result<Recovery, Failure> {
        let (target, before) = self.choose_target().await?;
        let others: Vec<Member> = {
            let members = self.cluster.members().into_iter();
            members.filter(|member| member.name != target.name).collect()
        };
        let killed_at = self.kill_target(&target, &before).await?;
        let declared =
            self.poll_until(&others, DECLARED_WITHIN, |placement| target.is_dead(placement));
        let (placement, at) = declared.await.map_err(|last| {
            let seconds = DECLARED_WITHIN.as_secs();
            scenario_failed(&format!(
                "{} is not declared DEAD after {seconds} s: {last}",
                target.name
            ))
        })?;
        let detection = at.duration_since(killed_at);
        self.check_moved(&target, &placement)?;
        self.log(&format!("{} declared DEAD after {} ms", target.name, detection.as_millis()));
        self.await_takeover(&target).await?;
        self.log(&format!(
            "every partition takes ticks again {} ms after the kill",
            self.outage.measure(detection).length.as_millis()
        ));
        if self.pauses {
            self.resume(&target).await?;
        }
        let refilled = self.restart_target(&target).await?;
        self.log(&format!(
            "{} has its share and its copies again after {} ms",
            target.name,
            refilled.as_millis()
        ));
        Ok(Recovery { victim: target.name, detection, refilled })
    }

    fn log(&self, what: &str) {
        self.display.log(what);
    }

    /// Chooses the node to kill. Also returns the placement before the kill.
    async fn choose_target(&self) -> Result<(Target, Placement), Failure> {
        let members = self.cluster.members();
        let mut placement = None;
        let mut leader = None;
        for Member { name, address } in &members {
            let failed = |error| Failure::of_client(&format!("demo: {name}"), &error);
            let status = self.client.status_at(address, ANSWER_WITHIN).await.map_err(failed)?;
            if status.leader {
                leader = Some(status.node);
            }
            let seen = self.client.placement_at(address, 0, Duration::ZERO).await;
            placement = Some(seen.map_err(failed)?);
        }
        let placement = placement.ok_or_else(|| scenario_failed("no node answers"))?;
        let fed = |node: NodeId| self.outage.fed_to(&placement, node);
        let ids = || placement.members.iter().map(|member| member.id);
        let node = match &self.victim {
            Victim::Named(name) => placement.member_named(name).map(|member| member.id),
            Victim::Leader => leader,
            Victim::Any if leader.is_some_and(|leader| fed(leader) > 0) => leader,
            Victim::Any => ids().max_by_key(|node| fed(*node)),
            Victim::Follower => ids().filter(|id| Some(*id) != leader).max_by_key(|id| fed(*id)),
        };
        let member = node.and_then(|node| placement.member(node));
        let member =
            member.ok_or_else(|| scenario_failed("the cluster has no such node to kill"))?;
        if fed(member.id) == 0 {
            return Err(scenario_failed(&format!(
                "the partitions of {} get no ticks, so there would be no failover to measure; \
                 choose another --victim",
                member.name
            )));
        }
        let target = Target {
            name: member.name.clone(),
            node: member.id,
            incarnation: member.incarnation,
            leads: leader == Some(member.id),
            owned: placement.owned_by(member.id).count(),
        };
        Ok((target, placement))
    }

    /// Kills or pauses the node, and checks that it worked. Returns when the signal was sent.
    async fn kill_target(&self, target: &Target, before: &Placement) -> Result<Instant, Failure> {
        let name = &target.name;
        let killed_at = Instant::now();
        if self.pauses {
            self.cluster.signal(name, Signal::STOP)?;
            if !self.cluster.wait_paused(name, SIGNAL_WITHIN).await {
                return Err(scenario_failed(&format!("{name} is not stopped after SIGSTOP")));
            }
        } else {
            self.cluster.kill(core::slice::from_ref(name)).await?;
        }
        self.outage.begin(killed_at, before, target.node);
        let what = if self.pauses { "stopped" } else { "killed" };
        let leads = if target.leads { ", which leads the control log," } else { "" };
        let sent = zepto_console::format::count(self.gauges.sent());
        self.log(&format!("{name}{leads} {what} after {sent} ticks"));
        Ok(killed_at)
    }

    /// Polls all given nodes until the placement of one satisfies a condition. Returns that
    /// placement and when it arrived.
    async fn poll_until(
        &self,
        nodes: &[Member],
        within: Duration,
        holds: impl Fn(&Placement) -> bool,
    ) -> Result<(Placement, Instant), PollTimeout> {
        let mut polls = JoinSet::new();
        let poll = |address: String, after: u64| {
            let client = self.client.clone();
            async move {
                let polled = client.placement_at(&address, after, POLL_WAIT).await;
                let at = Instant::now();
                if polled.is_err() {
                    sleep(RETRY_AFTER).await;
                }
                (address, after, polled, at)
            }
        };
        for Member { address, .. } in nodes {
            polls.spawn(poll(address.clone(), 0));
        }
        let mut last = PollTimeout::NoAnswer;
        let watched = timeout(within, async {
            while let Some(polled) = polls.join_next().await {
                let Ok((address, mut after, polled, at)) = polled else { continue };
                match polled {
                    Ok(placement) if holds(&placement) => return Some((placement, at)),
                    Ok(placement) => {
                        after = placement.index;
                        last = PollTimeout::LastSeen(Box::new(placement));
                    }
                    Err(error) => tracing::debug!(address, %error, "no placement"),
                }
                polls.spawn(poll(address, after));
            }
            None
        });
        let seen = watched.await.ok().flatten();
        seen.ok_or(last)
    }

    /// Checks that every partition of the victim has another owner.
    fn check_moved(&self, target: &Target, placement: &Placement) -> Result<(), Failure> {
        let left = placement.owned_by(target.node).count();
        if target.owned == 0 || left > 0 {
            return Err(scenario_failed(&format!(
                "{left} of {} partitions of {} have no other owner",
                target.owned, target.name
            )));
        }
        Ok(())
    }

    /// Waits until every affected partition has acknowledged a tick again.
    async fn await_takeover(&self, target: &Target) -> Result<(), Failure> {
        let until = Instant::now() + TAKES_WITHIN;
        while self.outage.is_on() {
            if Instant::now() >= until {
                return Err(scenario_failed(&format!(
                    "partitions of {} take no ticks {} s after its death was declared",
                    target.name,
                    TAKES_WITHIN.as_secs()
                )));
            }
            sleep(CHECK_EVERY).await;
        }
        Ok(())
    }

    /// Resumes a paused node. The node must notice that it was declared DEAD, and end by itself.
    async fn resume(&self, target: &Target) -> Result<(), Failure> {
        let name = &target.name;
        if !self.cluster.wait_paused(name, Duration::ZERO).await {
            return Err(scenario_failed(&format!("{name} did not stay stopped")));
        }
        self.cluster.signal(name, Signal::CONT)?;
        let log = self.cluster.log_of(name);
        let Some(status) = self.cluster.exit_of(name, ENDS_WITHIN).await else {
            let seconds = ENDS_WITHIN.as_secs();
            let text = format!("{name} still runs {seconds} s after SIGCONT although it is DEAD");
            return Err(scenario_failed(&(text + &log_tail(&log))));
        };
        let last_lines = log_tail(&log);
        if status.code() != Some(1) || !last_lines.contains(DECLARED_DEAD_LOG) {
            let text = format!("{name} did not end because it was declared DEAD: {status}");
            return Err(scenario_failed(&(text + &last_lines)));
        }
        self.log(&format!("{name} resumed, found itself declared DEAD, and ended by itself"));
        Ok(())
    }

    /// Restarts the node, and waits until the cluster is complete again.
    async fn restart_target(&self, target: &Target) -> Result<Duration, Failure> {
        let started = Instant::now();
        self.cluster.restart(&target.name).await?;
        let members = self.cluster.members();
        if let Some(number) = members.iter().position(|member| member.name == target.name) {
            let address = &members[number].address;
            self.display.node(number, &format!("{} serves again at {address}", target.name));
        }
        let seen = self.poll_until(&members, REFILLED_WITHIN, |placement| {
            target.has_returned(placement) && is_complete(placement, members.len())
        });
        let (_, at) = seen.await.map_err(|last| {
            let seconds = REFILLED_WITHIN.as_secs();
            scenario_failed(&format!("the cluster is not complete again after {seconds} s: {last}"))
        })?;
        Ok(at.duration_since(started))
    }
}

pub(super) fn scenario_failed(what: &str) -> Failure {
    Failure::failed("demo: --kill", what)
}

//! Decides which node founds a new cluster when discovery finds several nodes without one. It is
//! the node with the lowest id, once the expected number of nodes is there and all others have
//! promised to wait for it. A node gives this promise to one other node only, so two nodes that
//! know each other never found two clusters.
//!
//! The ids that count are those that the nodes tell, not those of discovery.

use super::Seeds;
use super::identify::{Who, name_of};
use super::promise::Founding;
use crate::context::Local;
use crate::observe::condition::Condition;
use core::time::Duration;
use futures_util::StreamExt;
use futures_util::future::join_all;
use std::collections::BTreeMap;
use tokio::time::{Instant, sleep};
use zepto_plugin::manager::DiscoveryReport;
use zepto_plugin::plugins::Plugins;
use zepto_plugin::vet::Discovered;
use zepto_protocol::message::{FoundingState, Request, Response};
use zepto_rpc::Connection;

/// Time for one node to answer.
const ASK_WITHIN: Duration = Duration::from_secs(1);
/// Pause between two rounds.
const ROUND_PAUSE: Duration = Duration::from_millis(200);
/// How long discovery's answer must not change if the number of nodes is not configured.
const STABLE_AFTER: Duration = Duration::from_secs(3);
/// Time between two log lines about what the node waits for.
const LOG_EVERY: Duration = Duration::from_secs(10);

/// Why this node does not found a cluster in this round.
enum Stop {
    /// A cluster exists: join it.
    Join,
    /// Not decided yet. The text names what the node waits for.
    Wait(String),
}

/// A node without a cluster, over all its rounds.
struct Candidate<'a> {
    local: &'a Local,
    founding: &'a Founding,
    seeds: &'a Seeds,
    expect: Option<u16>,
    /// Whether discovery has listed a node under another id than its own.
    has_other_ids: bool,
}

/// Whether this node, which belongs to no cluster, must found one; otherwise it must join one.
/// Waits until that is decided.
pub(crate) async fn may_found(
    local: &Local,
    founding: &Founding,
    condition: &Condition,
    seeds: &Seeds,
    expect: Option<u16>,
) -> bool {
    founding.set_free();
    let mut candidate = Candidate { local, founding, seeds, expect, has_other_ids: false };
    let mut logged: Option<Instant> = None;
    let mut seen: Option<(Vec<_>, Instant)> = None;
    loop {
        // Read the report first: the list is published before it, and so is at least as new.
        let report = local.plugins.get().and_then(|all| report_of(all));
        let has_answer = report.as_ref().is_some_and(|report| report.answered.is_some());
        let listed = seeds.listed();
        let now = Instant::now();
        let addresses: Vec<String> = listed.iter().map(Discovered::address).collect();
        let since = match &seen {
            Some((before, since)) if *before == addresses => *since,
            _ => now,
        };
        seen = Some((addresses, since));
        let is_stable = expect.is_some() || now >= since + STABLE_AFTER;
        let why = match candidate.round(has_answer.then_some(&listed)).await {
            Ok(()) if is_stable => return true,
            Ok(()) => "discovery to settle".to_owned(),
            Err(Stop::Join) => return false,
            Err(Stop::Wait(why)) if report.is_some_and(|report| report.held.is_some()) => {
                format!("{why}; an answer of discovery that removes nodes is held")
            }
            Err(Stop::Wait(why)) => why,
        };
        condition.wait_for(&why);
        if logged.is_none_or(|at| now >= at + LOG_EVERY) {
            tracing::info!("not in a cluster yet, waiting for {why}");
            logged = Some(now);
        }
        sleep(ROUND_PAUSE).await;
    }
}

impl Candidate<'_> {
    /// Succeeds if no cluster exists, and all other nodes wait for this one to found it.
    async fn round(&mut self, listed: Option<&[Discovered]>) -> Result<(), Stop> {
        let local = self.local;
        let silent_seed = self.ask_seeds().await?;
        let listed = listed.ok_or_else(|| Stop::Wait("the first answer of discovery".into()))?;
        let others = self.survey(listed).await?;
        if let Some(seed) = silent_seed {
            return Err(Stop::Wait(format!("the seed {seed}")));
        }
        waits("this node", Some(self.founding.answer(&local.name, false)))?;
        if let Some(lowest) = others.keys().find(|name| **name < local.name) {
            return Err(Stop::Wait(format!("{lowest} to found a cluster: its id is the lowest")));
        }
        let states = join_all(others.values().map(|other| state_of(local, other, true))).await;
        others.keys().zip(states).try_for_each(|(name, state)| waits(name, state))?;
        waits("this node", Some(self.founding.answer(&local.name, true)))
    }

    /// Asks the configured seeds for a cluster. Returns one that does not answer.
    async fn ask_seeds(&self) -> Result<Option<String>, Stop> {
        let local = self.local;
        let configured = self.seeds.configured();
        let mut silent = None;
        for address in &configured {
            let state = match self.seeds.this.who_is_at(&local.peers, address).await {
                Who::This => continue,
                Who::Other(seed) => state_of(local, &seed, false).await,
                Who::Unknown(_) => None,
            };
            match state {
                Some(FoundingState::Belongs) => return Err(Stop::Join),
                Some(_) => {}
                None => silent = Some(address.clone()),
            }
        }
        // Seeds mean that a cluster exists, unless the number of nodes for a new one is configured.
        if !configured.is_empty() && self.expect.is_none() {
            return Err(Stop::Wait(format!("a cluster at {}", configured.join(", "))));
        }
        Ok(silent)
    }

    /// The other nodes by their ids, if there are enough, and all answer and are free to promise.
    async fn survey(
        &mut self,
        listed: &[Discovered],
    ) -> Result<BTreeMap<String, Connection>, Stop> {
        let local = self.local;
        let seeds = self.seeds;
        let mut others = BTreeMap::<String, Connection>::new();
        let mut silent = Vec::new();
        let mut is_listed = false;
        let mut obstacle = Ok(());
        let mut answers = seeds.this.identify(&local.peers, listed);
        while let Some((entry, who)) = answers.next().await {
            match who {
                Who::This => {
                    is_listed = true;
                    self.compare_ids(entry, &local.name);
                }
                Who::Unknown(why) => silent.push((entry, why)),
                Who::Other(other) => {
                    let name = name_of(&other).to_owned();
                    self.compare_ids(entry, &name);
                    match waits(&name, state_of(local, &other, false).await) {
                        Err(Stop::Join) => return Err(Stop::Join),
                        state => obstacle = obstacle.and(state),
                    }
                    let incarnation = |node: &Connection| node.peer().identity.incarnation;
                    let is_another = |known| incarnation(known) != incarnation(&other);
                    // A promise is given to an id, so two nodes with one id would both get it.
                    if name == local.name || others.get(&name).is_some_and(is_another) {
                        let at = entry.address();
                        obstacle = Err(Stop::Wait(format!(
                            "another --node-id for the node at {at}: two nodes have the id {name}"
                        )));
                    }
                    others.insert(name, other);
                }
            }
        }
        // This node may not reach itself at the address that others use.
        silent.retain(|(entry, _)| is_listed || entry.id != local.name);
        obstacle?;
        let known = others.len() + silent.len() + 1;
        let wanted = self.expect.unwrap_or(1);
        if known < usize::from(wanted) {
            return Err(Stop::Wait(format!("{wanted} nodes (--expect), {known} are known")));
        }
        match silent.iter().min_by_key(|(entry, _)| &entry.id) {
            Some((entry, why)) => Err(Stop::Wait(format!("the node {} ({why})", entry.id))),
            None => Ok(others),
        }
    }

    fn compare_ids(&mut self, entry: &Discovered, name: &str) {
        if entry.id != name && !core::mem::replace(&mut self.has_other_ids, true) {
            tracing::info!(
                "discovery lists the node {name} as {}, so nodes are matched by address",
                entry.id
            );
        }
    }
}

/// Succeeds if the state of a node lets this one found a cluster.
fn waits(name: &str, state: Option<FoundingState>) -> Result<(), Stop> {
    match state {
        Some(FoundingState::Waits) => Ok(()),
        Some(FoundingState::Belongs) => Err(Stop::Join),
        Some(FoundingState::Promised { to }) => {
            Err(Stop::Wait(format!("{to} to found a cluster: {name} waits for it")))
        }
        Some(FoundingState::Unknown) | None => Err(Stop::Wait(format!("an answer of {name}"))),
    }
}

/// The founding state of another node; `None` if it does not answer. With `claims`, this node asks
/// for its promise.
async fn state_of(local: &Local, other: &Connection, claims: bool) -> Option<FoundingState> {
    let request = Request::Bootstrap { name: local.name.clone(), claims }.encode();
    match Response::decode(&other.call(request, ASK_WITHIN).await.ok()?) {
        Ok(Response::FoundingState(state)) => Some(state),
        _ => None,
    }
}

/// The report about the answers of discovery.
fn report_of(plugins: &Plugins) -> Option<DiscoveryReport> {
    plugins.reports().into_iter().find_map(|report| report.discovery)
}

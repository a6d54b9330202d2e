//! Carries out what [`zepto_cluster::controllers::deploy`] decides: gets modules, puts them into
//! service, and answers to the log.

use super::Deployer;
use super::modules::ModuleError;
use crate::context::{Joined, Local};
use core::future::pending;
use core::time::Duration;
use futures_util::StreamExt;
use futures_util::stream::FuturesUnordered;
use std::collections::BTreeMap;
use std::sync::Arc;
use tokio::sync::watch;
use tokio::time::sleep;
use zepto_cluster::controllers::deploy::{Action, Follower, Trouble, decline};
use zepto_cluster::topology::MemberState;
use zepto_cluster::topology::deploys::{Answer, Deploy, DeployChange, DeployStep, Deploys, Module};
use zepto_control::state::WaitError;
use zepto_control::{Command, ControlLog, Outcome};
use zepto_core::lock::Lock;
use zepto_core::time::Nanos;
use zepto_plugin::file::{PluginFile, Sha256};
use zepto_plugin::manager::{Report, State};
use zepto_plugin::plugins::Plugins;
use zepto_plugin::stock;
use zepto_protocol::message::{DeployAnswer, DeployRequest, Request, Response};
use zepto_protocol::{ask_living, unexpected};

/// Time for the log to decide an entry.
const DECIDE_WITHIN: Duration = Duration::from_secs(5);
/// Pause after the log has not decided.
const AGAIN_AFTER: Duration = Duration::from_millis(500);
/// Time for another node to send one part of a module.
const PART_WITHIN: Duration = Duration::from_secs(30);
/// Nodes that the error about a missing module names.
const NAMED_MAX: usize = 5;

struct Node {
    deployer: Arc<Deployer>,
    local: Arc<Local>,
    joined: Joined,
}

/// A plugin whose deploys this node allows.
struct Followed {
    plugins: Arc<Plugins>,
    follower: Follower,
    report: watch::Receiver<Report>,
}

/// Runs the versions of plugins that the log wants. Ends with the log.
pub(crate) async fn follow(deployer: Arc<Deployer>, local: Arc<Local>, joined: Joined) {
    let node = Node { deployer, local, joined };
    let log = &node.joined.log;
    let mut all = node.followed();
    // A log that is behind would bring an earlier version back.
    while log.read_barrier(DECIDE_WITHIN).await.is_err() {
        sleep(AGAIN_AFTER).await;
    }
    for (plugin, followed) in &all {
        node.note_or_warn(plugin, &followed.follower).await;
    }
    loop {
        let index = log.state().index();
        let deploys = log.state().deploys();
        let mut is_settled = true;
        let mut retry_at = None::<Nanos>;
        for (plugin, deploy) in deploys.iter().filter(|(plugin, _)| !all.contains_key(*plugin)) {
            let has_it = node.local.plugins.get().is_some_and(|own| own.watch(plugin).is_some());
            let reason = if has_it { Answer::NotAllowed } else { Answer::NoPlugin };
            if let Some(change) = decline(deploy, node.joined.node, reason) {
                node.propose(plugin, change).await;
                is_settled = false;
            }
        }
        for (plugin, followed) in &mut all {
            match node.step(plugin, followed).await {
                Action::Rest(until) => retry_at = retry_at.into_iter().chain(until).min(),
                _ => is_settled = false,
            }
        }
        if is_settled {
            node.sweep().await;
            tokio::select! {
                goes_on = node.until_changed(index, &deploys) => if !goes_on { return },
                () = until_probation_ends(&mut all) => {}
                () = node.until(retry_at) => {}
            }
        }
    }
}

/// An error as the text that goes into the control log.
fn refusal(error: impl core::error::Error) -> Trouble {
    Trouble::Refused(error.to_string())
}

/// Whether a plugin's probation is over. While the plugin starts or is stopped, that is unknown.
fn is_past_probation(state: State) -> bool {
    !matches!(state, State::Starting | State::Probation | State::Stopped)
}

/// Waits until a deployed version has passed or failed its probation.
async fn until_probation_ends(all: &mut BTreeMap<String, Followed>) {
    let ends = all.values_mut().filter_map(|Followed { follower, report, .. }| {
        // Every event changes the report, so it is watched no longer than necessary.
        let sha256 = follower.probation()?.module.to_string();
        let has_ended = move |now: &Report| now.sha256 != sha256 || is_past_probation(now.state);
        Some(async move {
            if report.wait_for(has_ended).await.is_err() {
                pending::<()>().await;
            }
        })
    });
    let mut ends: FuturesUnordered<_> = ends.collect();
    if ends.next().await.is_none() {
        pending::<()>().await;
    }
}

impl Node {
    fn followed(&self) -> BTreeMap<String, Followed> {
        let allowed = self.deployer.allowed.locked().clone();
        let followed = allowed.into_iter().filter_map(|(plugin, allowed)| {
            let plugins = Arc::clone(self.local.plugins.get()?);
            let follower = Follower::new(self.joined.node, allowed.runs, allowed.probation);
            let report = plugins.watch(&plugin)?;
            Some((plugin, Followed { plugins, follower, report }))
        });
        followed.collect()
    }

    /// Does the next thing for one plugin, and returns what that was.
    async fn step(&self, plugin: &str, followed: &mut Followed) -> Action {
        let Followed { plugins, follower, report } = followed;
        let deploys = self.joined.log.state().deploys();
        let env = &self.local.env;
        let deploy = deploys.of(plugin);
        let Report { sha256, last_error, state, .. } = report.borrow().clone();
        if follower.runs().is_some_and(|module| module.to_string() != sha256) {
            follower.fell_back(deploy, &last_error, env.now());
            self.note_or_warn(plugin, follower).await;
        } else if follower.probation().is_some() && is_past_probation(state) {
            follower.passed();
            self.note_or_warn(plugin, follower).await;
        }
        let action = follower.next(deploy, env.now());
        match &action {
            Action::Rest(_) => {}
            Action::Propose(change) => self.propose(plugin, change.clone()).await,
            Action::Advance(_) | Action::RollBack(_) => {
                let switched = self.switch(plugins, plugin, &action, follower, deploy).await;
                if let Err(trouble) = switched {
                    let (Trouble::Missing(why) | Trouble::Refused(why)) = &trouble;
                    tracing::warn!(plugin, why, "the cluster's version is not in service");
                    follower.failed(deploy, trouble, env.now());
                }
            }
        }
        if follower.probation().is_none() {
            self.deployer.end_trial(plugin).await;
        }
        plugins.set_deployed(plugin, follower.runs().is_some());
        self.deployer.show(plugin, follower.runs(), follower.probation(), follower.problem());
        action
    }

    async fn switch(
        &self,
        plugins: &Plugins,
        plugin: &str,
        action: &Action,
        follower: &mut Follower,
        deploy: Option<&Deploy>,
    ) -> Result<(), Trouble> {
        // Keeps SIGHUP from bringing the configured file back meanwhile.
        plugins.set_deployed(plugin, true);
        let done = match *action {
            Action::Advance(module) => {
                let file = self.get(plugin, module).await?;
                let name = plugin.to_owned();
                let id = deploy.map(|deploy| deploy.id);
                let noting =
                    self.deployer.modules.with(move |it| it.begin_trial(&name, module, id));
                noting.await.map_err(refusal)?;
                plugins.deploy(plugin, file).await
            }
            Action::RollBack(Some(module)) => {
                plugins.go_back(plugin, Some(self.get(plugin, module).await?)).await
            }
            _ => plugins.go_back(plugin, None).await,
        };
        done.map_err(refusal)?;
        follower.switched(deploy);
        self.note(plugin, follower).await.map_err(refusal)?;
        follower.kept();
        Ok(())
    }

    async fn note(&self, plugin: &str, follower: &Follower) -> Result<(), ModuleError> {
        let plugin = plugin.to_owned();
        let runs = follower.runs();
        let probation = follower.probation();
        self.deployer.modules.with(move |modules| modules.note(&plugin, runs, probation)).await
    }

    async fn note_or_warn(&self, plugin: &str, follower: &Follower) {
        if let Err(why) = self.note(plugin, follower).await {
            tracing::warn!(
                plugin,
                why = why.to_string(),
                "the next start may begin with another version"
            );
        }
    }

    /// A module, from this node's disk or from another node.
    async fn get(&self, plugin: &str, module: Module) -> Result<PluginFile, Trouble> {
        self.check_pin(plugin, module).map_err(refusal)?;
        let open = async || {
            let opened = self.deployer.modules.with(move |modules| modules.open(module));
            opened.await.map_err(refusal)
        };
        if let Some(file) = open().await? {
            return Ok(file);
        }
        let members = self.joined.log.state().view().placement().members.clone();
        let mut reasons = Vec::new();
        for member in members {
            if member.id == self.joined.node || member.state == MemberState::Dead {
                continue;
            }
            let why = match self.fetch(&member.address, module).await {
                Err(Trouble::Missing(why)) => why,
                Err(refused) => return Err(refused),
                Ok(()) => match open().await? {
                    Some(file) => return Ok(file),
                    None => "its copy is damaged".to_owned(),
                },
            };
            reasons.push(format!(" ({}: {why})", member.name));
        }
        reasons.truncate(NAMED_MAX);
        let reasons = reasons.concat();
        Err(Trouble::Missing(format!("no node has sent the module{reasons}; deploy it again")))
    }

    fn check_pin(&self, plugin: &str, module: Module) -> Result<(), ModuleError> {
        let pinned = self.deployer.allowed.locked().get(plugin).and_then(|one| one.pinned);
        let Some(pinned) = pinned else { return Ok(()) };
        pinned.check(Sha256(module.sha256)).map_err(|error| match stock::which(pinned) {
            Some(name) => ModuleError::StockGrants {
                plugin: plugin.into(),
                stock: name,
                source: Box::new(error),
            },
            None => error.into(),
        })
    }

    /// Copies a module from another node to the disk.
    async fn fetch(&self, address: &str, module: Module) -> Result<(), Trouble> {
        let mut offset = 0;
        loop {
            let request = Request::Deploy(DeployRequest::Fetch { module, offset });
            let part = match ask_living(&self.local.peers, address, &request, PART_WITHIN).await {
                Ok(Response::Deploy(DeployAnswer::Part(part)))
                    if part.offset == offset && (part.is_last || !part.bytes.is_empty()) =>
                {
                    part
                }
                Ok(other) => return Err(Trouble::Missing(unexpected(&other).to_string())),
                Err(error) => return Err(Trouble::Missing(error.to_string())),
            };
            let is_last = part.is_last;
            offset += part.bytes.len() as u64;
            let written = self.deployer.modules.with(move |modules| modules.write(module, &part));
            written.await.map_err(refusal)?;
            if is_last {
                return Ok(());
            }
        }
    }

    async fn propose(&self, plugin: &str, what: DeployChange) {
        let step = Box::new(DeployStep { plugin: plugin.to_owned(), what });
        let outcome = self.joined.log.propose(Command::Deploy(step), DECIDE_WITHIN).await;
        if !matches!(outcome, Outcome::Committed { .. }) {
            tracing::debug!(plugin, ?outcome, "the log has not taken the answer to a deploy");
            sleep(AGAIN_AFTER).await;
        }
    }

    async fn sweep(&self) {
        let needed = self.deployer.needed(&self.joined.log.state().deploys());
        let plugins = self.deployer.names();
        let swept = self.deployer.modules.with(move |modules| modules.sweep(&needed, &plugins));
        if let Err(why) = swept.await {
            tracing::warn!(why = why.to_string(), "unused modules are not removed");
        }
    }

    /// Waits until the deploys differ from those at this index. Returns whether the log goes on.
    async fn until_changed(&self, mut index: u64, seen: &Arc<Deploys>) -> bool {
        let state = self.joined.log.state();
        while Arc::ptr_eq(&state.deploys(), seen) {
            match state.wait_for(index + 1, Duration::MAX).await {
                Ok(position) => index = position.index,
                Err(WaitError::Deadline { .. }) => {}
                Err(WaitError::Ended { .. }) => return false,
            }
        }
        true
    }

    async fn until(&self, time: Option<Nanos>) {
        match time {
            Some(time) => sleep(time.since(self.local.env.now())).await,
            None => pending().await,
        }
    }
}

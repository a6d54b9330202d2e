//! Deploys of plugins ([`zepto_cluster::topology::deploys`]): the requests about them. [`follow`]
//! runs what the log wants, and [`modules`] keeps it for the next start.

mod ends;
mod follow;
mod modules;

use crate::context::Joined;
use crate::journal::sync::left;
use crate::service::refusal::{catch_up, committed, refused};
use modules::{ModuleError, Modules};
use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;
use std::sync::Mutex;
use tokio::time::Instant;
use zepto_cluster::controllers::deploy::Probation;
use zepto_cluster::topology::Member;
use zepto_cluster::topology::deploys::{DeployChange, DeployStep, Deploys, Module};
use zepto_control::{Command, ControlLog, State};
use zepto_core::Refusal;
use zepto_core::lock::Lock;
use zepto_plugin::config::PluginConfig;
use zepto_plugin::file::Sha256;
use zepto_plugin::plugins::{Deployed, Plugins};
use zepto_protocol::message::{
    DeployAnswer, DeployNode, DeployReport, DeployRequest, ListedPlugin, ModulePart, PluginStatus,
    Response,
};
use zepto_rpc::HandlerError;
use zepto_rpc::Rejection;

pub(crate) use follow::follow;

/// Directory of the modules, below that of the plugins.
const DIRECTORY: &str = "deployed";

/// A plugin whose deploys this node allows.
#[derive(Clone, Default)]
struct Allowed {
    /// The only hash that its module may have.
    pinned: Option<Sha256>,
    /// The deployed version in service.
    runs: Option<Module>,
    probation: Option<Probation>,
    /// Why `runs` is not the version that the log wants.
    problem: Option<String>,
}

/// This node's part in deploys.
pub(crate) struct Deployer {
    modules: Modules,
    allowed: Mutex<BTreeMap<String, Allowed>>,
}

impl Deployer {
    /// A deployer for the plugins that allow deploys. `directory` has the data of all plugins.
    pub fn new(configs: &[PluginConfig], directory: &Path) -> Self {
        let allowed = configs.iter().filter(|config| config.deploy).map(|config| {
            (config.called(), Allowed { pinned: config.sha256, ..Allowed::default() })
        });
        let modules = Modules::new(&directory.join(DIRECTORY));
        Self { modules, allowed: Mutex::new(allowed.collect()) }
    }

    fn names(&self) -> BTreeSet<String> {
        self.allowed.locked().keys().cloned().collect()
    }

    /// The deployed versions that ran before this start, by the names of their plugins. The node
    /// has no log yet, and may need one of them to find its cluster.
    pub async fn last_run(&self, configs: &[PluginConfig]) -> BTreeMap<String, Deployed> {
        let mut all = BTreeMap::new();
        for config in configs.iter().filter(|config| config.deploy) {
            let plugin = config.called();
            let config = config.clone();
            match self.modules.with(move |modules| last_run(modules, &config)).await {
                Ok(Some((deployed, probation))) => {
                    let runs = Some(Module { sha256: deployed.file.sha256.0 });
                    self.show(&plugin, runs, probation, None);
                    all.insert(plugin, deployed);
                }
                Ok(None) => {}
                Err(why) => tracing::warn!(
                    plugin,
                    why = why.to_string(),
                    "starting with the configured file"
                ),
            }
        }
        all
    }

    /// Forgets the versions of [`Self::last_run`] that have failed to open.
    pub fn started(&self, plugins: &Plugins) {
        for plugin in self.names().iter().filter(|plugin| !plugins.is_deployed(plugin)) {
            self.show(plugin, None, None, None);
        }
    }

    /// Notes that no module has ended this node: it stops in order, or cannot start.
    pub async fn end_trials(&self) {
        for plugin in self.names() {
            self.end_trial(&plugin).await;
        }
    }

    async fn end_trial(&self, plugin: &str) {
        let name = plugin.to_owned();
        if let Err(why) = self.modules.with(move |modules| modules.end_trial(&name)).await {
            tracing::warn!(plugin, %why, "the next start may blame the module for the node's end");
        }
    }

    /// Notes which deployed version of a plugin is in service, and why not the wanted one.
    fn show(
        &self,
        plugin: &str,
        runs: Option<Module>,
        probation: Option<Probation>,
        problem: Option<&str>,
    ) {
        if let Some(allowed) = self.allowed.locked().get_mut(plugin) {
            *allowed = Allowed { runs, probation, problem: problem.map(str::to_owned), ..*allowed };
        }
    }

    /// Adds the deploy state to the status of a plugin.
    pub fn list(&self, status: PluginStatus) -> ListedPlugin {
        let allowed = self.allowed.locked().get(&status.name).cloned();
        let allows_deploy = allowed.is_some();
        let Allowed { runs, probation, problem, .. } = allowed.unwrap_or_default();
        // Without a log, the node has not noted a failed probation yet.
        let failed = probation.filter(|one| one.module.to_string() != status.sha256);
        let runs = failed.map_or(runs, |one| one.before);
        ListedPlugin { status, allows_deploy, is_deployed: runs.is_some(), deploy_error: problem }
    }

    /// The hashes of the modules that this node runs, or may have to run.
    fn needed(&self, deploys: &Deploys) -> BTreeSet<String> {
        let all = self.allowed.locked();
        let modules = all.iter().flat_map(|(plugin, allowed)| {
            let deploy = deploys.of(plugin);
            [
                allowed.runs,
                allowed.probation.and_then(|one| one.before),
                deploy.and_then(|one| one.module),
                deploy.and_then(|one| one.previous),
            ]
        });
        modules.flatten().map(|module| module.to_string()).collect()
    }

    /// Answers a request. Modules are given out even before the node is a member again.
    pub async fn answer(
        &self,
        joined: Result<&Joined, Rejection>,
        request: DeployRequest,
        until: Instant,
    ) -> Result<Response, HandlerError> {
        let malformed = |error: ModuleError| refused(Refusal::Malformed, &error.to_string());
        Ok(Response::Deploy(match request {
            DeployRequest::Fetch { module, offset } => {
                let part = self.modules.with(move |modules| modules.read(module, offset));
                DeployAnswer::Part(part.await.map_err(malformed)?)
            }
            DeployRequest::Upload { plugin, module, part } => {
                let deploys = joined?.log.state().deploys();
                self.upload(&deploys, &plugin, module, part).await.map_err(malformed)?;
                DeployAnswer::Uploaded
            }
            DeployRequest::Begin { plugin, module, asked_by } => {
                let log = &joined?.log;
                catch_up(log, left(until)).await?;
                let what = DeployChange::Begin { module, asked_by };
                let step = Box::new(DeployStep { plugin: plugin.clone(), what });
                let index = committed(log.propose(Command::Deploy(step), left(until)).await)?;
                report(log.state(), &plugin, index)?
            }
            DeployRequest::Report { plugin, after, wait_ms } => {
                let state = joined?.log.state();
                let wait = core::time::Duration::from_millis(wait_ms.into()).min(left(until) / 2);
                let reached = state.wait_for(after.saturating_add(1), wait).await;
                report(state, &plugin, reached.map_or(state.index(), |position| position.index))?
            }
        }))
    }

    async fn upload(
        &self,
        deploys: &Deploys,
        plugin: &str,
        module: Module,
        part: ModulePart,
    ) -> Result<(), ModuleError> {
        if !self.allowed.locked().contains_key(plugin) {
            return Err(ModuleError::NotAllowed(plugin.into()));
        }
        let mut needed = self.needed(deploys);
        needed.insert(module.to_string());
        let store = move |modules: &Modules| {
            modules.make_room(&needed)?;
            modules.write(module, &part)?;
            if part.is_last { modules.finish(module) } else { Ok(()) }
        };
        self.modules.with(store).await
    }
}

/// The deployed version that the disk has for a plugin, and its probation.
fn last_run(
    modules: &Modules,
    config: &PluginConfig,
) -> Result<Option<(Deployed, Option<Probation>)>, ModuleError> {
    let plugin = config.called();
    modules.count_end(&plugin)?;
    let Some(module) = modules.noted(&plugin)? else { return Ok(None) };
    let Some(file) = modules.open(module)? else { return Ok(None) };
    let mut probation = modules.probation(&plugin, module)?;
    let mut before = None;
    if let Some(probation) = &mut probation {
        // Without an intact copy of the earlier module, a failure returns to the configured file.
        let earlier = probation.before.map(|module| modules.open(module)).transpose()?.flatten();
        probation.before.take_if(|_| earlier.is_none());
        before = Some(earlier.map_or_else(|| config.file.clone(), |earlier| earlier.path));
    }
    let refusal = match probation.map(|_| modules.begin_trial(&plugin, module, None)) {
        Some(Err(barred @ ModuleError::Barred(_))) => Some(barred.to_string()),
        Some(Err(error)) => {
            tracing::warn!(plugin, %error, "a sudden end will not count against the module");
            None
        }
        _ => None,
    };
    Ok(Some((Deployed { file, before, refusal }, probation)))
}

/// The report about the last deploy of a plugin, which includes the entry with this index.
fn report(state: &State, plugin: &str, index: u64) -> Result<DeployAnswer, HandlerError> {
    let report = state.with_topology(|topology| {
        let deploy = topology.deploys.of(plugin)?;
        let node = |member: &Member| DeployNode {
            name: member.name.clone(),
            state: member.state,
            has_turn: deploy.is_turn_of(member.id),
            answer: deploy.answers.get(&member.id).copied(),
        };
        Some(DeployReport {
            id: deploy.id,
            index,
            module: deploy.module,
            previous: deploy.previous,
            asked_by: deploy.asked_by.clone(),
            stage: deploy.stage.clone(),
            nodes: topology.placement.members.iter().map(node).collect(),
        })
    });
    let unknown =
        || refused(Refusal::NotReady, &format!("this node knows no deploy of {plugin:?}"));
    report.map(|report| DeployAnswer::Report(Box::new(report))).ok_or_else(unknown)
}

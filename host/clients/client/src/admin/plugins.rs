//! The plugins of a node, and replacing one on all nodes.

use crate::connection::ask::{TRY_PAUSES, answer, impossible};
use crate::message::{
    DeployAnswer, DeployNode, DeployReport, DeployRequest, ListedPlugin, MemberStatus, ModulePart,
    PluginList, Request, Response,
};
use crate::{Client, ClientError};
use core::time::Duration;
use futures_util::future::join_all;
use sha2::{Digest, Sha256};
use zepto_cluster::topology::MemberState;
use zepto_cluster::topology::deploys::{Answer, Module, Stage};
use zepto_core::limits::{MODULE_PART_BYTES_MAX, PLUGIN_FILE_BYTES_MAX};

/// Nodes that get a module from the client, so that the deploy goes on if one of them dies.
const UPLOADS: usize = 2;
/// Timeout for a member's plugin list.
const LIST_WITHIN: Duration = Duration::from_secs(3);

/// One member's answer about a plugin. `plugin` is `Ok(None)` if the member has no such plugin.
struct Surveyed {
    name: String,
    client: Client,
    plugin: Result<Option<ListedPlugin>, ClientError>,
}

impl Surveyed {
    /// Why the member cannot take a module.
    fn obstacle(&self) -> Option<String> {
        let why = match &self.plugin {
            Ok(Some(plugin)) if plugin.allows_deploy => return None,
            Ok(Some(_)) => "does not allow it".to_owned(),
            Ok(None) => "has no such plugin".to_owned(),
            Err(error) => format!("does not answer ({error})"),
        };
        Some(format!("{} {why}", self.name))
    }
}

impl Client {
    /// The plugins of any node, also of one that has not joined a cluster yet.
    pub async fn plugins(&self) -> Result<PluginList, ClientError> {
        answer!(self.ask(Request::Plugins).await?, Response::Plugins(list) => list)
    }

    /// Replaces a plugin by a WebAssembly module on all nodes that allow it, one after the other.
    /// Nodes that are down or join later take it when they come. `progress` gets every new state,
    /// also the last one. The call waits while members do not answer, so give it a timeout; the
    /// deploy goes on without it, and another call with the same module waits for it again.
    ///
    /// ```no_run
    /// # async fn example(client: zepto_client::Client) -> Result<(), Box<dyn std::error::Error>> {
    /// let module = std::fs::read("mine.wasm")?;
    /// let done = client.deploy_plugin("mine", &module, "ann", |_| {}).await?;
    /// println!("{:?}", done.nodes);
    /// # Ok(()) }
    /// ```
    ///
    /// # Errors
    /// [`ClientError::Failed`] with the node and its reason, if one refuses the module; the others
    /// have then returned to the previous version. It is refused if no node allows it, while
    /// another version is being deployed, and until all nodes run a program that has deploys.
    pub async fn deploy_plugin(
        &self,
        plugin: &str,
        module: &[u8],
        asked_by: &str,
        progress: impl FnMut(&DeployReport),
    ) -> Result<DeployReport, ClientError> {
        if !module.starts_with(b"\0asm") {
            let text = "this is not a WebAssembly module, and native code is never deployed";
            return Err(impossible(text.into()));
        }
        if module.len() as u64 > PLUGIN_FILE_BYTES_MAX {
            return Err(impossible(format!("a module has up to {PLUGIN_FILE_BYTES_MAX} bytes")));
        }
        let members = self.members_for_deploy().await?;
        let named = Module { sha256: Sha256::digest(module).into() };
        self.upload(&members, plugin, named, module).await?;
        self.roll_out(&members, plugin, Some(named), asked_by, progress).await
    }

    /// Returns all nodes to the files in their configurations, like a deploy of those files.
    ///
    /// # Errors
    /// As for [`Client::deploy_plugin`].
    pub async fn undo_deploy(
        &self,
        plugin: &str,
        asked_by: &str,
        progress: impl FnMut(&DeployReport),
    ) -> Result<DeployReport, ClientError> {
        self.roll_out(&self.members_for_deploy().await?, plugin, None, asked_by, progress).await
    }

    /// The members that are not dead.
    async fn members_for_deploy(&self) -> Result<Vec<MemberStatus>, ClientError> {
        let mut members = self.status(self.timeout).await?.members;
        members.retain(|member| member.state != MemberState::Dead);
        Ok(members)
    }

    /// Asks all members about a plugin.
    async fn survey(
        &self,
        members: &[MemberStatus],
        plugin: &str,
    ) -> Result<Vec<Surveyed>, ClientError> {
        // Behind a forwarded port, this is the only node that the client reaches.
        let near = self.plugins().await?.node;
        let ask = async |member: &MemberStatus| {
            let client = if member.name == near { self.clone() } else { self.at(&member.address) };
            let list = client.within(LIST_WITHIN.min(self.timeout)).plugins().await;
            let is_it = |listed: &ListedPlugin| listed.status.name == plugin;
            let plugin = list.map(|list| list.plugins.into_iter().find(is_it));
            Surveyed { name: member.name.clone(), client, plugin }
        };
        Ok(join_all(members.iter().map(ask)).await)
    }

    /// Uploads a module to up to [`UPLOADS`] members that allow deploys of the plugin. The other
    /// members fetch the module from these members.
    async fn upload(
        &self,
        members: &[MemberStatus],
        plugin: &str,
        module: Module,
        bytes: &[u8],
    ) -> Result<(), ClientError> {
        let mut holders = 0;
        let mut reasons = Vec::new();
        let mut hint = format!("; start the nodes with --allow-deploy {plugin}");
        for member in self.survey(members, plugin).await? {
            if let Some(why) = member.obstacle() {
                reasons.push(why);
                continue;
            }
            hint.clear();
            match member.client.send_module(plugin, module, bytes).await {
                Ok(()) if holders + 1 == UPLOADS => return Ok(()),
                Ok(()) => holders += 1,
                Err(error) => reasons.push(format!("{} cannot keep it ({error})", member.name)),
            }
        }
        if holders > 0 {
            return Ok(());
        }
        Err(impossible(format!("no node takes plugin {plugin}: {}{hint}", reasons.join(", "))))
    }

    async fn send_module(
        &self,
        plugin: &str,
        module: Module,
        bytes: &[u8],
    ) -> Result<(), ClientError> {
        let parts = bytes.chunks(MODULE_PART_BYTES_MAX);
        for (part, offset) in parts.zip((0..).step_by(MODULE_PART_BYTES_MAX)) {
            let is_last = offset + part.len() == bytes.len();
            let part = ModulePart { offset: offset as u64, bytes: part.to_vec(), is_last };
            let upload = DeployRequest::Upload { plugin: plugin.into(), module, part };
            let response = self.ask(Request::Deploy(upload)).await?;
            answer!(response, Response::Deploy(DeployAnswer::Uploaded) => ())?;
        }
        Ok(())
    }

    async fn deploy_report(&self, request: DeployRequest) -> Result<DeployReport, ClientError> {
        let response = self.ask(Request::Deploy(request)).await?;
        answer!(response, Response::Deploy(DeployAnswer::Report(report)) => *report)
    }

    /// Begins a deploy, and follows it to its end.
    async fn roll_out(
        &self,
        members: &[MemberStatus],
        plugin: &str,
        module: Option<Module>,
        asked_by: &str,
        mut progress: impl FnMut(&DeployReport),
    ) -> Result<DeployReport, ClientError> {
        let begin =
            DeployRequest::Begin { plugin: plugin.into(), module, asked_by: asked_by.into() };
        let mut report = self.deploy_report(begin).await?;
        if report.stage == Stage::Done && report.id != report.index {
            let behind = self.refresh(members, plugin, &mut report).await?;
            progress(&report);
            return behind.map_or(Ok(report), |text| Err(ClientError::Failed(text)));
        }
        loop {
            progress(&report);
            if let Some(outcome) = outcome(plugin, &report) {
                return outcome.map(|()| report);
            }
            report = self.next_report(members, plugin, &report).await?;
        }
    }

    /// Updates the report of an already finished deploy with what the members run now. Returns an
    /// error message if a member has failed to load the deployed version.
    async fn refresh(
        &self,
        members: &[MemberStatus],
        plugin: &str,
        report: &mut DeployReport,
    ) -> Result<Option<String>, ClientError> {
        let surveyed = self.survey(members, plugin).await?;
        let mut behind = None;
        let sha256 = report.module.map(|module| module.to_string());
        for DeployNode { name, answer, .. } in &mut report.nodes {
            let told = surveyed.iter().find(|member| member.name == *name);
            *answer = match told.and_then(|member| member.plugin.as_ref().ok()) {
                None => None,
                Some(None) => Some(Answer::NoPlugin),
                Some(Some(ListedPlugin { allows_deploy: false, .. })) => Some(Answer::NotAllowed),
                Some(Some(ListedPlugin { deploy_error: Some(why), .. })) => {
                    behind = Some(format!(
                        "this version is deployed already, but node {name} does not run it and \
                         tries again: {why}"
                    ));
                    Some(Answer::Refused)
                }
                Some(Some(ListedPlugin { status, is_deployed, .. })) => {
                    (is_deployed.then_some(&status.sha256) == sha256.as_ref())
                        .then_some(Answer::Runs)
                }
            };
        }
        Ok(behind)
    }

    /// The next state of a deploy, from any member that answers.
    async fn next_report(
        &self,
        members: &[MemberStatus],
        plugin: &str,
        last: &DeployReport,
    ) -> Result<DeployReport, ClientError> {
        let after = last.index;
        let wait_ms = (self.timeout / 4).as_millis() as u32;
        loop {
            let others = members.iter().map(|member| self.at(&member.address));
            for client in [self.clone()].into_iter().chain(others) {
                let request = DeployRequest::Report { plugin: plugin.into(), after, wait_ms };
                match client.deploy_report(request).await {
                    Ok(report) if report.index <= after => {}
                    Ok(report) if report.id == last.id => return Ok(report),
                    Ok(report) => {
                        return Err(ClientError::Failed(format!(
                            "{} has deployed another version of {plugin} meanwhile",
                            report.asked_by
                        )));
                    }
                    Err(ClientError::Unreachable(_)) => {}
                    Err(error) if error.is_transient() => {}
                    Err(error) => return Err(error),
                }
            }
            tokio::time::sleep(TRY_PAUSES.first).await;
        }
    }
}

/// How a deploy has ended; `None` while nodes still change their version.
fn outcome(plugin: &str, report: &DeployReport) -> Option<Result<(), ClientError>> {
    let with = |answer| report.nodes.iter().filter(move |node| node.answer == Some(answer));
    match &report.stage {
        Stage::Rolling { .. } => None,
        Stage::Done => Some(Ok(())),
        Stage::Unwanted => {
            Some(Err(ClientError::Failed(format!("no running node allows deploys of {plugin}"))))
        }
        Stage::RolledBack { .. }
            if with(Answer::Runs).any(|node| node.state != MemberState::Dead) =>
        {
            None
        }
        Stage::RolledBack { node, why } => {
            let stuck: Vec<&str> = with(Answer::Stuck).map(|node| node.name.as_str()).collect();
            let rest = match stuck.join(", ").as_str() {
                "" => "all nodes have their previous version".to_owned(),
                names => format!("these nodes cannot return yet (see their plugin list): {names}"),
            };
            Some(Err(ClientError::Failed(format!(
                "node {node} refuses this version of {plugin}: {why}; {rest}"
            ))))
        }
    }
}

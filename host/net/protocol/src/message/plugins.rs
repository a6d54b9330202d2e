//! The plugins of a node, and deploys of them.

use super::PluginStatus;
use serde::{Deserialize, Serialize};
use zepto_cluster::topology::MemberState;
use zepto_cluster::topology::deploys::{Answer, Module, Stage};

/// The plugins of one node.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct PluginList {
    /// The node's text id.
    pub node: String,
    /// Its plugins.
    pub plugins: Vec<ListedPlugin>,
}

/// A plugin of a node, and its part in deploys.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct ListedPlugin {
    /// The version in service, and its counters.
    pub status: PluginStatus,
    /// Whether the node's configuration allows deploys of it.
    pub allows_deploy: bool,
    /// Whether the version in service is a deployed one.
    pub is_deployed: bool,
    /// Why the node does not run the version that the cluster has decided on.
    pub deploy_error: Option<String>,
}

/// A part of a module, of at most `MODULE_PART_BYTES_MAX` bytes.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ModulePart {
    /// Its position in the module.
    pub offset: u64,
    /// Its bytes.
    #[serde(with = "serde_bytes")]
    pub bytes: Vec<u8>,
    /// Whether the module ends with it.
    pub is_last: bool,
}

/// A request about a deploy.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum DeployRequest {
    /// Gives a module to a node that allows deploys of the plugin. Nothing is put into service.
    Upload {
        /// The name of the plugin.
        plugin: String,
        /// The module.
        module: Module,
        /// The next part.
        part: ModulePart,
    },
    /// Begins a deploy, unless this module is deployed or being deployed.
    Begin {
        /// The name of the plugin.
        plugin: String,
        /// The module; `None` for the file in the configuration of each node.
        module: Option<Module>,
        /// The operator.
        asked_by: String,
    },
    /// The last deploy of a plugin, once the index of the log is above `after` or the time is up.
    Report {
        /// The name of the plugin.
        plugin: String,
        /// The index that the sender has.
        after: u64,
        /// How long the answer may wait, in milliseconds.
        wait_ms: u32,
    },
    /// A part of a module that the node keeps.
    Fetch {
        /// The module.
        module: Module,
        /// Where the part begins.
        offset: u64,
    },
}

/// The answer to a [`DeployRequest`].
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum DeployAnswer {
    /// To [`DeployRequest::Upload`]. After the last part, the module is checked and on the disk.
    Uploaded,
    /// To [`DeployRequest::Begin`] and [`DeployRequest::Report`].
    Report(Box<DeployReport>),
    /// To [`DeployRequest::Fetch`].
    Part(ModulePart),
}

/// How far the last deploy of a plugin is.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct DeployReport {
    /// The index of the entry that began it.
    pub id: u64,
    /// An index of the log that the report includes.
    pub index: u64,
    /// The new version; `None` for the file in the configuration of each node.
    pub module: Option<Module>,
    /// The version before the deploy; `None` for the configured file.
    pub previous: Option<Module>,
    /// The operator who began it.
    pub asked_by: String,
    /// Its stage.
    pub stage: Stage,
    /// All members.
    pub nodes: Vec<DeployNode>,
}

/// The part of one member in a deploy.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct DeployNode {
    /// Its text id.
    pub name: String,
    /// Its state.
    pub state: MemberState,
    /// Whether the deploy waits for it.
    pub has_turn: bool,
    /// Its answer, if it had its turn.
    pub answer: Option<Answer>,
}

/// A command of an operator about plugins.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum PluginRequest {
    /// Starts a new version of a plugin.
    Reload {
        /// Name of the plugin.
        name: String,
        /// Its new file, on the node's machine.
        path: String,
    },
    /// Approves the removals that discovery has requested.
    Confirm,
}

//! `zepto-host plugin deploy`: replaces a plugin on all nodes.

use core::time::Duration;
use std::collections::BTreeMap;
use std::path::{Path, PathBuf};

use clap::Args;
use serde_json::{Value, json};
use tokio::time::timeout;
use zepto_client::message::{DeployNode, DeployReport};
use zepto_cluster::topology::deploys::{Answer, Module, Stage};
use zepto_console::argument::parse_wait;
use zepto_console::failure::Failure;
use zepto_console::format;
use zepto_console::remark;
use zepto_plugin::file::PluginFile;
use zepto_plugin::stock;

use crate::cluster::{ClusterArgs, DECIDE_WITHIN};
use crate::operate::operator;

const WHAT: &str = "plugin deploy";

/// The module and its plugin.
#[derive(Args, Clone, Debug)]
#[command(after_help = "\
Examples:
  zepto-host plugin deploy mine.wasm --at localhost:9000
  zepto-host plugin deploy mine-2.wasm --name mine --at localhost:9000
  zepto-host plugin deploy --undo mine --at localhost:9000

The nodes that run with --allow-deploy NAME take the module one after the other, each with its own
grants and configuration. If one refuses it, or it fails on one within ten minutes, all return to
the previous version. Nodes keep the module over restarts, and those that come later get it, too.")]
pub struct DeployArgs {
    /// WebAssembly module, on this machine
    #[arg(required_unless_present = "undo")]
    file: Option<PathBuf>,
    /// Name of the plugin on the nodes [default: the name of the file, without its extension]
    #[arg(long)]
    name: Option<String>,
    /// Return this plugin to the file in the configuration of each node
    #[arg(long, value_name = "NAME", conflicts_with_all = ["file", "name"])]
    undo: Option<String>,
    /// How long to wait; the nodes go on afterwards
    #[arg(long, value_name = "LENGTH", default_value = "10m", value_parser = parse_wait)]
    timeout: Duration,
    /// The cluster
    #[command(flatten)]
    cluster: ClusterArgs,
}

pub(super) async fn deploy(args: DeployArgs) -> Result<(), Failure> {
    let DeployArgs { file, name, undo, timeout: within, cluster } = args;
    let module = file.as_deref().map(read).transpose()?;
    let plugin = undo.or(name).or(file.as_deref().map(PluginFile::stem)).unwrap_or_default();
    let client = cluster.client()?.within(DECIDE_WITHIN);
    let asked_by = operator();
    let mut last = None;
    let mut shown = BTreeMap::new();
    let progress = |report: &DeployReport| {
        for node in report.nodes.iter().filter(|node| node.has_turn || node.answer.is_some()) {
            let (_, text) = state(node);
            if shown.insert(node.name.clone(), text) != Some(text) && !cluster.json {
                remark!("zepto-host: node {} {text}", node.name);
            }
        }
        last = Some(report.clone());
    };
    let deploying = async {
        match &module {
            Some(file) => client.deploy_plugin(&plugin, &file.bytes, &asked_by, progress).await,
            None => client.undo_deploy(&plugin, &asked_by, progress).await,
        }
    };
    let done = match timeout(within, deploying).await {
        Ok(done) => cluster.explain(WHAT, done),
        Err(_) => {
            let text = format!(
                "not done after {}; a deploy that has begun goes on, and the same command waits \
                 for it again",
                format::seconds(within)
            );
            Err(Failure::failed(&cluster.doing(WHAT), text))
        }
    };
    if let Some(report) = last.filter(|_| done.is_ok() || cluster.json) {
        cluster.print(&object(&plugin, &report), &sentences(&plugin, &report))?;
    }
    done.map(drop)
}

fn read(path: &Path) -> Result<PluginFile, Failure> {
    stock::open(path).map_err(|error| Failure::failed(WHAT, error))
}

/// The part of a node in a deploy: for JSON, and for people.
fn state(node: &DeployNode) -> (&'static str, &'static str) {
    match node.answer {
        None if node.has_turn => ("loading", "loads it"),
        None => ("later", "takes it later, if it allows that"),
        Some(Answer::Runs) => ("runs", "runs it"),
        Some(Answer::NotAllowed) => ("not_allowed", "does not allow deploys of it"),
        Some(Answer::NoPlugin) => ("no_plugin", "has no such plugin"),
        Some(Answer::Refused) => ("refused", "refuses it"),
        Some(Answer::Returned) => ("returned", "has returned to the previous version"),
        Some(Answer::Stuck) => ("stuck", "cannot return to the previous version yet"),
    }
}

fn object(plugin: &str, report: &DeployReport) -> Value {
    let (stage, why) = match &report.stage {
        Stage::Rolling { .. } => ("rolling", None),
        Stage::Done => ("done", None),
        Stage::RolledBack { why, .. } => ("rolled_back", Some(why)),
        Stage::Unwanted => ("unwanted", None),
    };
    let node = |node: &DeployNode| match node.answer {
        None if matches!(report.stage, Stage::RolledBack { .. }) => {
            json!({"name": node.name, "state": "not_reached"})
        }
        _ => json!({"name": node.name, "state": state(node).0}),
    };
    let hash = |module: Option<Module>| module.map(|module| module.to_string());
    json!({
        "plugin": plugin,
        "sha256": hash(report.module),
        "previous": hash(report.previous),
        "asked_by": report.asked_by,
        "index": report.id,
        "stage": stage,
        "error": why,
        "nodes": report.nodes.iter().map(node).collect::<Vec<_>>(),
    })
}

/// The result of a deploy that is done, and a line for each node that does not run it.
fn sentences(plugin: &str, report: &DeployReport) -> String {
    let version = report.module.map_or("the configured file".to_owned(), |one| one.to_string());
    let (runs, others): (Vec<_>, Vec<_>) =
        report.nodes.iter().partition(|node| node.answer == Some(Answer::Runs));
    let all = report.nodes.len();
    let mut text = format!("{plugin}: {version} is in service on {} of {all} nodes", runs.len());
    text.extend(others.iter().map(|node| format!("\nnode {} {}", node.name, state(node).1)));
    text
}

//! The Kubernetes plugin as in a real node: under a manager, with real time, real TLS and the
//! default limits.
#![expect(clippy::unwrap_used, reason = "tests, and clippy sees them only in #[test] functions")]

use crate::common::{RealEnv, loader, spawner, stock_module};
use serde_json::{Value, json};
use std::path::PathBuf;
use std::sync::Arc;
use tempfile::TempDir;
use tokio::sync::{oneshot, watch};
use tokio::task::JoinHandle;
use zepto_apiserver::{DEADLINE, Double};
use zepto_plugin::config::{Limits, PluginConfig};
use zepto_plugin::context::Setting;
use zepto_plugin::error::CommandError;
use zepto_plugin::file::PluginFile;
use zepto_plugin::grant::{Grant, Grants};
use zepto_plugin::manager::{Command, Handle, Manager, Parts, Report};
use zepto_plugin::runner::{Delivery, Opening};
use zepto_plugin::vet::Discovered;

/// The plugin's configuration, with short pauses.
fn configuration(double: &Double, more: &Value) -> String {
    let mut config = json!({
        "api": double.origin(),
        "namespace": "trading",
        "service": "zepto",
        "backoff_ms": [50, 400],
        "list_timeout_ms": 5_000,
    });
    let more = more.as_object().unwrap().clone();
    config.as_object_mut().unwrap().extend(more);
    config.to_string()
}

/// The node `zepto-0`, with nothing but its discovery plugin.
pub struct Node {
    handle: Handle,
    directory: TempDir,
    manager: JoinHandle<()>,
}

impl Node {
    /// A node that trusts the server and has its token.
    pub async fn start(double: &Double) -> Self {
        let token = double.store().token.clone();
        Self::start_with(double, &double.authority.pem, &token, &json!({})).await
    }

    /// A node that trusts this authority and has this token; `more` is added to its configuration.
    pub async fn start_with(double: &Double, authority: &str, token: &str, more: &Value) -> Self {
        Self::start_as(stock_module("k8s"), double, authority, token, more).await
    }

    /// The same with the plugin in another file.
    pub async fn start_as(
        file: PluginFile,
        double: &Double,
        authority: &str,
        token: &str,
        more: &Value,
    ) -> Self {
        let directory = tempfile::tempdir().unwrap();
        let ca = directory.path().join("ca.crt");
        let origin = double.origin();
        std::fs::write(&ca, authority).unwrap();
        let secret = directory.path().join("token");
        std::fs::write(&secret, token).unwrap();
        let ca = ca.display();
        let secret = secret.display();
        let slices = "apis/discovery.k8s.io/v1/namespaces/trading/endpointslices";
        let grants: Vec<Grant> = [
            format!("http=GET {origin}/{slices};ca={ca}"),
            format!("http=GET {origin}/api/v1/namespaces/trading/endpoints;ca={ca}"),
            format!("secret=token=file:{secret}@{origin}"),
        ]
        .iter()
        .map(|text| text.parse().unwrap())
        .collect();
        let setting = Setting {
            name: "k8s".into(),
            node_id: "zepto-0".into(),
            grants: Arc::new(Grants::of(&grants)),
            // A busy machine must not end the plugin.
            limits: Limits { event: core::time::Duration::from_secs(2), ..Limits::default() },
            env: RealEnv::new(),
            waker: Arc::new(|| {}),
            partitions: Default::default(),
        };
        let parts = Parts {
            config: PluginConfig::of("k8s".into(), PathBuf::from("k8s.wasm")),
            setting,
            opening: Opening { config: configuration(double, more), ..Opening::default() },
            loader: Arc::clone(loader()),
            spawn: spawner(),
            directory: directory.path().to_owned(),
            fail: watch::channel(None).0,
        };
        let (manager, handle) = Manager::open(parts, file).await.unwrap();
        Self { handle, directory, manager: tokio::spawn(manager.run()) }
    }

    /// Replaces the token in its file.
    pub fn rotate_token(&self, token: &str) {
        std::fs::write(self.directory.path().join("token"), token).unwrap();
    }

    /// The ids of the other nodes.
    pub fn others(&self) -> Vec<String> {
        without_own(&self.handle.nodes.borrow()).map(|node| node.id.clone()).collect()
    }

    /// Waits until `count` other nodes are known.
    pub async fn wait_count(&mut self, count: usize) -> Arc<Vec<Discovered>> {
        let waited = self.handle.nodes.wait_for(|nodes| without_own(nodes).count() == count);
        if let Ok(nodes) = tokio::time::timeout(DEADLINE, waited).await {
            return Arc::new(without_own(&nodes.unwrap()).cloned().collect());
        }
        panic!("{count} nodes: {:?} {:?}", self.others(), self.report());
    }

    /// Waits until exactly these other nodes are known.
    pub async fn wait_others(&mut self, want: &[&str]) -> Arc<Vec<Discovered>> {
        let waited = self.handle.nodes.wait_for(|nodes| {
            let ids = without_own(nodes).map(|node| node.id.as_str());
            ids.eq(want.iter().copied())
        });
        if let Ok(nodes) = tokio::time::timeout(DEADLINE, waited).await {
            return Arc::new(without_own(&nodes.unwrap()).cloned().collect());
        }
        panic!("{want:?}: {:?} {:?}", self.others(), self.report());
    }

    /// The report about the plugin.
    pub fn report(&self) -> Report {
        self.handle.report.borrow().clone()
    }

    /// Waits until the report fulfils a condition.
    pub async fn wait_report(&mut self, is_enough: impl Fn(&Report) -> bool) -> Report {
        let waited = self.handle.report.wait_for(|report| is_enough(report));
        if let Ok(report) = tokio::time::timeout(DEADLINE, waited).await {
            return report.unwrap().clone();
        }
        panic!("{:?}", self.report());
    }

    /// Requests a full answer, as the host does.
    pub async fn resync(&self) {
        let tell = Command::Deliver(Delivery::resync());
        assert!(self.handle.commands.send(tell).await.is_ok());
    }

    /// Passes another configuration to the plugin.
    pub async fn configure(&self, double: &Double, more: &Value) -> Result<(), CommandError> {
        let (reply, answer) = oneshot::channel();
        let configure = Command::Configure(configuration(double, more), reply);
        assert!(self.handle.commands.send(configure).await.is_ok());
        tokio::time::timeout(DEADLINE, answer).await.unwrap().unwrap()
    }

    /// Waits until another node has this address.
    pub async fn wait_address(&mut self, address: &str) {
        let waited = self.handle.nodes.wait_for(|nodes| {
            let mut addresses = nodes.iter().map(Discovered::address);
            addresses.any(|known| known == address)
        });
        tokio::time::timeout(DEADLINE, waited).await.expect(address).unwrap();
    }

    /// Stops the node. Its plugin must not have failed.
    pub async fn stop(self) -> Report {
        let (reply, stopped) = oneshot::channel();
        assert!(self.handle.commands.send(Command::Stop(reply)).await.is_ok());
        tokio::time::timeout(DEADLINE, stopped).await.unwrap().unwrap();
        self.manager.await.unwrap();
        let report = self.handle.report.borrow().clone();
        assert!(report.faults.is_empty() && report.restarts == 0, "{report:?}");
        assert!(report.refusals().values().all(|count| *count == 0), "{report:?}");
        report
    }
}

fn without_own(nodes: &[Discovered]) -> impl Iterator<Item = &Discovered> {
    nodes.iter().filter(|node| node.id != "zepto-0")
}

//! The real etcd, API server and controllers of Kubernetes, in their own network namespace.

use crate::access::put;
use serde_json::{Value, json};
use std::path::Path;
use std::process::Command;
use tempfile::TempDir;
use zepto_tests::harness::network::Network;
use zepto_tests::harness::{Ended, LONG, Process, eventually, skipped, system};

/// The address of the API server.
pub const ADDRESS: &str = "10.211.7.250";
pub const NAMESPACE: &str = "trading";
const TOKEN: &str = "the-token-of-the-administrator";

pub struct ControlPlane {
    /// Dropped before their namespace and directory.
    servers: Vec<Process>,
    pub network: Network,
    directory: TempDir,
}

impl ControlPlane {
    /// `None` if this machine lacks the programs, or allows no namespaces.
    pub fn start() -> Option<Self> {
        if !system::works("kube-apiserver", &["--version"]) {
            skipped("Kubernetes: `tests/run.sh long kubernetes` installs it");
            return None;
        }
        let network = Network::new()?;
        network.attach("api", ADDRESS);
        let directory = tempfile::tempdir().expect("a directory");
        let mut plane = Self { servers: Vec::new(), network, directory };
        plane.write_files();
        plane.serve("etcd --data-dir etcd --unsafe-no-fsync");
        plane.serve(&format!(
            "kube-apiserver --etcd-servers http://127.0.0.1:2379 --advertise-address {ADDRESS} \
             --cert-dir . --token-auth-file tokens --authorization-mode RBAC \
             --service-account-issuer https://kubernetes.default.svc \
             --service-account-key-file accounts.pub --service-account-signing-key-file accounts.key \
             --service-cluster-ip-range 10.96.0.0/24"
        ));
        eventually("the API server is ready", LONG, || {
            for server in &mut plane.servers {
                assert!(server.is_running(), "{}", server.stderr());
            }
            plane.try_kubectl("get --raw /readyz").status.success().then_some(())
        });
        plane.serve(
            "kube-controller-manager --kubeconfig config --leader-elect=false --secure-port 0 \
             --controllers statefulset,endpointslice,serviceaccount,garbagecollector,disruption",
        );
        let labels = json!({ "pod-security.kubernetes.io/enforce": "restricted" });
        let metadata = json!({ "name": NAMESPACE, "labels": labels });
        plane.create(&json!({ "apiVersion": "v1", "kind": "Namespace", "metadata": metadata }));
        Some(plane)
    }

    fn write_files(&self) {
        put(&self.path().join("tokens"), &format!("{TOKEN},admin,admin,system:masters\n"));
        let key = rcgen::KeyPair::generate().expect("a key");
        put(&self.path().join("accounts.key"), &key.serialize_pem());
        put(&self.path().join("accounts.pub"), &key.public_key_pem());
        let server = format!("https://{ADDRESS}:6443");
        let cluster = json!({ "server": server, "certificate-authority": "apiserver.crt" });
        let context = json!({ "cluster": "it", "user": "it", "namespace": NAMESPACE });
        let config = json!({
            "apiVersion": "v1", "kind": "Config", "current-context": "it",
            "clusters": [{ "name": "it", "cluster": cluster }],
            "users": [{ "name": "it", "user": { "token": TOKEN } }],
            "contexts": [{ "name": "it", "context": context }],
        });
        put(&self.path().join("config"), &config.to_string());
    }

    pub fn path(&self) -> &Path {
        self.directory.path()
    }

    /// A command beside the API server; its arguments begin with the program.
    pub fn command(&self) -> Command {
        let mut command = self.network.command("api");
        command.current_dir(self.path()).env("HOME", self.path()).env("KUBECONFIG", "config");
        command.env("no_proxy", "*").env("NO_PROXY", "*");
        command
    }

    pub fn spawn(&self, line: &str) -> Process {
        let mut command = self.command();
        command.args(line.split_whitespace());
        Process::spawn(command)
    }

    fn serve(&mut self, line: &str) {
        self.servers.push(self.spawn(line));
    }

    pub fn try_kubectl(&self, line: &str) -> Ended {
        self.spawn(&format!("kubectl {line}")).wait(LONG)
    }

    #[track_caller]
    pub fn kubectl(&self, line: &str) -> Ended {
        self.try_kubectl(line).code(0)
    }

    #[track_caller]
    pub fn create(&self, object: &Value) {
        put(&self.path().join("object.json"), &object.to_string());
        self.kubectl("create -f object.json");
    }

    /// All objects of a kind.
    #[track_caller]
    pub fn list(&self, kind: &str) -> Vec<Value> {
        let list = self.kubectl(&format!("get {kind} -o json")).json();
        list["items"].as_array().expect("a list").clone()
    }
}

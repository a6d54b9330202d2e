//! Kubernetes: `zepto-host --plugin k8s.wasm` in namespaces that look like pods, with the mounts
//! and variables of a pod, beside a fake API server. Discovery needs no other configuration.

mod control_plane;
mod kubelet;
mod real;

use crate::access::certificates::Authority;
use crate::access::{SECRET, put};
use crate::upgrade::released::FIFTH;
use crate::upgrade::{assert_refused, wait_balanced_with};
use rustix::process::Signal;
use std::fs;
use std::net::TcpListener;
use std::path::{Path, PathBuf};
use std::process::Command;
use tempfile::TempDir;
use tokio::runtime::Runtime;
use zepto_apiserver::{Double, Pod, Resource, Slice};
use zepto_tests::harness::process::zepto_host;
use zepto_tests::harness::{
    Host, LONG, Process, SOON, binary, cluster, data, eventually, skipped, system,
};

const TOKEN: &str = "eyJhbGciOiJSUzI1NiJ9.pod";
/// Sets the host name, mounts the service account with its file `hosts`, and runs a command. The
/// machine is unchanged, since the shell runs in its own namespaces.
const POD: &str = r#"set -e
echo "$1" > /proc/sys/kernel/hostname
mount -t tmpfs none /run
mkdir -p /run/secrets/kubernetes.io
cp -r "$2" /run/secrets/kubernetes.io/serviceaccount
mount --bind "$2/hosts" /etc/hosts
shift 2
exec "$@""#;

/// A fake API server, and pods whose ports are chosen before they start.
struct Cluster {
    runtime: Runtime,
    double: Double,
    account: TempDir,
    data: TempDir,
    ports: Vec<u16>,
    /// The program of the pods that start from now on.
    program: PathBuf,
}

impl Cluster {
    /// Starts an API server that lists these pods; `None` if this machine allows no namespaces.
    fn new(pods: usize) -> Option<Self> {
        let makes_namespaces = system::works("unshare", &["--mount", "--uts", "true"]);
        if !system::is_root() || !makes_namespaces {
            skipped("pods: they need root, unshare and namespaces");
            return None;
        }
        let held: Vec<TcpListener> =
            (0..pods).map(|_| TcpListener::bind("127.0.0.1:0").expect("a port")).collect();
        let ports: Vec<u16> =
            held.iter().map(|held| held.local_addr().expect("an address").port()).collect();
        let slices: Vec<(String, Slice)> = ports
            .iter()
            .enumerate()
            .map(|(i, port)| (format!("zepto-{i}abcd"), pod(i, *port)))
            .collect();
        let slices: Vec<(&str, Slice)> =
            slices.iter().map(|(name, slice)| (name.as_str(), slice.clone())).collect();
        let runtime = Runtime::new().expect("a runtime");
        let double = runtime.block_on(Double::start(TOKEN, &slices));
        let account = tempfile::tempdir().expect("a directory");
        let files = [("token", TOKEN), ("ca.crt", &double.authority.pem), ("namespace", "trading")];
        for (name, text) in files {
            fs::write(account.path().join(name), text).expect("a file");
        }
        let names = String::from_iter((0..pods).map(|i| format!(" zepto-{i}.zepto.trading.svc")));
        put(&account.path().join("hosts"), &format!("127.0.0.1 localhost{names}\n"));
        let data = tempfile::tempdir().expect("a directory");
        let certificate = Authority::new("firm").issue(&["zepto"], 2200);
        let files = [
            ("key", SECRET),
            ("access.toml", "format = 1"),
            ("tls.crt", &certificate),
            ("tls.key", &certificate),
        ];
        files.iter().for_each(|(name, text)| put(&data.path().join(name), text));
        Some(Self { runtime, double, account, data, ports, program: binary::path() })
    }

    /// Starts the node of a pod without waiting, since it needs the other nodes to serve.
    fn start(&self, i: usize) -> Process {
        let name = format!("zepto-{i}");
        let data_dir = self.data.path().join(&name).to_string_lossy().into_owned();
        let listen = format!("127.0.0.1:{}", self.ports[i]);
        let arguments = ["--plugin", "k8s.wasm", "--expect", "3", "--listen", &listen];
        self.run(&name, arguments.into_iter().chain(["--data-dir", &data_dir]))
    }

    /// The same with the arguments of the manifest, in a pod with the network and the name of its
    /// machine. Its volume is the root of an ext4 file system.
    fn start_by_manifest(&self, i: usize) -> Process {
        let name = format!("zepto-{i}");
        let volume = self.data.path().join(&name);
        fs::create_dir_all(volume.join("lost+found")).expect("a directory");
        let manifest = manifest("zepto.yaml");
        let arguments = manifest.lines().filter_map(|line| line.trim().strip_prefix("- --"));
        // The test reads the announcement from standard output.
        let arguments = arguments.filter(|it| *it != "audit-file=-").map(|argument| {
            let argument = argument.replace("$(POD_NAME)", &name).replace(":9900", ":0");
            let argument = argument.replace("$(POD_NAMESPACE)", "trading");
            let argument = argument.replace(":9000", &format!(":{}", self.ports[i]));
            let argument =
                argument.replace("/etc/zepto/access", &self.data.path().to_string_lossy());
            format!("--{}", argument.replace("/var/lib/zepto", &volume.to_string_lossy()))
        });
        // The manifest is not for UCX, which no secret protects.
        let more = [self.secret(), "--transport=shm".into()];
        let arguments: Vec<String> = arguments.chain(more).collect();
        assert!(arguments.len() > 5 && !manifest.contains("--insecure-bind"), "{arguments:?}");
        self.run("worker-1", arguments.iter().map(String::as_str))
    }

    /// The flag for the secret of the manifest.
    fn secret(&self) -> String {
        format!("--secret-file={}", self.data.path().join("key").display())
    }

    fn serving_by_manifest(&self, i: usize, process: Process) -> Host {
        let key = Some(self.data.path().join("key").display().to_string());
        Host { key, ..self.serving(i, process) }
    }

    fn run<'a>(&self, host_name: &str, arguments: impl Iterator<Item = &'a str>) -> Process {
        let flags = ["--profile", "fast", "--announce", "--exit-with-stdin"];
        self.in_pod(host_name, flags.into_iter().chain(arguments))
    }

    fn in_pod<'a>(&self, host_name: &str, arguments: impl Iterator<Item = &'a str>) -> Process {
        let program = zepto_host(arguments);
        let mut command = Command::new("unshare");
        command.args(["--mount", "--uts", "sh", "-c", POD, "sh", host_name]);
        command.arg(self.account.path()).arg(&self.program).args(program.get_args());
        command.env("KUBERNETES_SERVICE_HOST", "127.0.0.1");
        command.env("KUBERNETES_SERVICE_PORT", self.double.address.port().to_string());
        Process::spawn(command)
    }

    fn serving(&self, i: usize, process: Process) -> Host {
        Host::serving(&format!("zepto-{i}"), process)
    }
}

fn manifest(name: &str) -> String {
    let deploy = Path::new(env!("CARGO_MANIFEST_DIR")).join("../plugins/k8s/deploy");
    fs::read_to_string(deploy.join(name)).expect("a manifest")
}

/// An EndpointSlice with one pod on this machine.
fn pod(i: usize, port: u16) -> Slice {
    Slice::of([Pod::new(&format!("zepto-{i}"), "127.0.0.1")]).on(port)
}

/// Three pods form a cluster, and a fourth one joins it. An old Kubernetes has no EndpointSlices.
fn form_cluster(is_old: bool) {
    let Some(pods) = Cluster::new(4) else { return };
    // The fourth pod starts later.
    pods.double.remove("zepto-3abcd");
    pods.double.store().has_slices = !is_old;
    let starting: Vec<Process> = (0..3).map(|i| pods.start(i)).collect();
    let nodes: Vec<Host> =
        starting.into_iter().enumerate().map(|(i, process)| pods.serving(i, process)).collect();
    for node in &nodes {
        cluster::wait_balanced(node, 3);
        let status = node.status();
        assert_eq!(status["plugins"][0]["nodes"], 2, "{status}");
        assert_eq!(status["cluster"], nodes[0].status()["cluster"]);
        assert!(node.process.stderr().contains("granted to the stock module"));
        assert!(!node.process.stderr().contains(TOKEN), "a secret in the log");
    }
    let asked = if is_old { Resource::Endpoints } else { Resource::EndpointSlices };
    let watches = |seen: &zepto_apiserver::Seen| {
        seen.is_watch && seen.code == 200 && seen.resource == Some(asked)
    };
    pods.runtime.block_on(pods.double.wait_seen("a watch of each", |seen| {
        seen.iter().filter(|seen| watches(seen)).count() >= 3
    }));

    pods.double.put("zepto-3abcd", pod(3, pods.ports[3]));
    let fourth = pods.serving(3, pods.start(3));
    cluster::wait_balanced(&fourth, 4);
    // A pod that is no longer listed stays a member. One answer may not remove one of three nodes,
    // so the removal waits for a confirmation.
    let discovery = |node: &Host| node.status()["plugins"][0].clone();
    let knows = |node: &Host, count| (discovery(node)["nodes"] == count).then_some(());
    eventually("discovery lists three other nodes", SOON, || knows(&nodes[0], 3));
    pods.double.remove("zepto-3abcd");
    let is_held = || (!discovery(&nodes[0])["held"].is_null()).then_some(());
    eventually("the removal is held", SOON, is_held);
    pods.double.end_watches();
    let members = nodes[0].status()["members"].clone();
    let members = members.as_array().expect("members");
    assert_eq!(members.len(), 4);
    assert!(members.iter().all(|member| member["state"] == "ACTIVE"), "{members:?}");
    for node in nodes.into_iter().chain([fourth]) {
        node.process.signal(Signal::TERM);
        node.process.wait(SOON).code(0);
    }
}

#[test]
fn pods_of_service_form_cluster() {
    form_cluster(false);
}

#[test]
fn pods_form_cluster_without_endpoint_slices() {
    form_cluster(true);
}

/// What an operator sets lasts; the rest comes from Kubernetes.
#[test]
fn manifest_works_with_host_network_and_new_volumes() {
    let Some(pods) = Cluster::new(3) else { return };
    let starting: Vec<Process> = (0..3).map(|i| pods.start_by_manifest(i)).collect();
    let mut nodes: Vec<Host> = starting
        .into_iter()
        .enumerate()
        .map(|(i, process)| pods.serving_by_manifest(i, process))
        .collect();
    let settings = |node: &Host, name: &str| {
        let member = node.member(name).filter(|member| member["state"] == "ACTIVE")?;
        Some((member["weight"].as_u64()?, member["zone"].as_str()?.to_owned()))
    };
    let is = |node: &Host, name: &str, weight: u64, zone: &str| {
        eventually(&format!("{name} has weight {weight} and zone {zone}"), SOON, || {
            (settings(node, name)? == (weight, zone.to_owned())).then_some(())
        });
    };
    for name in ["zepto-0", "zepto-1", "zepto-2"] {
        is(&nodes[0], name, 100, "eu-central-1a");
    }
    nodes[0].run(&["weight", "zepto-1", "200"]).code(0);
    nodes[0].run(&["zone", "zepto-1", "rack-2"]).code(0);
    for i in [1, 2] {
        cluster::wait_balanced(&nodes[0], 3);
        nodes.remove(i).stop(LONG).code(0);
        nodes.insert(i, pods.serving_by_manifest(i, pods.start_by_manifest(i)));
    }
    is(&nodes[0], "zepto-1", 200, "rack-2");
    is(&nodes[0], "zepto-2", 100, "eu-central-1a");
}

/// All pods are stopped in the evening, or killed, and their volumes keep the ticks.
#[test]
fn manifest_keeps_its_ticks_over_several_nights() {
    let Some(pods) = Cluster::new(3) else { return };
    let file = pods.data.path().join("ticks.csv");
    let mut rows = 0;
    for signal in [Signal::TERM, Signal::KILL, Signal::TERM, Signal::TERM] {
        let starting: Vec<Process> = (0..3).map(|i| pods.start_by_manifest(i)).collect();
        let nodes: Vec<Host> = starting
            .into_iter()
            .enumerate()
            .map(|(i, process)| pods.serving_by_manifest(i, process))
            .collect();
        nodes.iter().for_each(|node| cluster::wait_balanced(node, 3));
        assert_eq!(nodes[0].summary(), data::made_summary(0..rows));
        rows += 5_000;
        data::write_made(&file, 0..rows);
        let feed = ["feed", file.to_str().expect("a path"), "--json", "--to", &nodes[0].address];
        let feeding = pods.in_pod("client", feed.into_iter().chain([&*pods.secret()]));
        assert_eq!(feeding.wait(LONG).code(0).acknowledged(), 5_000);
        nodes.iter().for_each(|node| node.process.signal(signal));
        for node in nodes {
            let ended = node.process.wait(LONG);
            assert_eq!(ended.status.success(), signal == Signal::TERM, "{ended:?}");
            assert!(!ended.stderr.contains("DATA LOST"), "{}", ended.stderr);
        }
    }
}

/// A plain `kubectl apply` replaces the last pod first, and waits for it. The operator then scales
/// the StatefulSet to zero, and up again.
#[test]
fn rolling_apply_stops_at_its_first_pod_and_scaling_to_zero_upgrades() {
    let (Some(old), Some(mut pods)) = (FIFTH.program(), Cluster::new(3)) else { return };
    let scale_up = |pods: &Cluster| {
        let starting = Vec::from_iter((0..3).map(|i| (i, pods.start_by_manifest(i))));
        Vec::from_iter(starting.into_iter().map(|(i, it)| pods.serving_by_manifest(i, it)))
    };
    let at = format!("127.0.0.1:{}", pods.ports[0]);
    let secret = pods.secret();
    let run = |pods: &Cluster, command: &[&str]| {
        pods.in_pod("client", command.iter().copied().chain([&*at, "--json", &secret])).wait(LONG)
    };
    let file = pods.data.path().join("ticks.csv");
    let feed = |pods: &Cluster, rows| {
        data::write_made(&file, 0..rows);
        let fed = run(pods, &["feed", file.to_str().expect("a path"), "--to"]);
        assert_eq!(fed.code(0).acknowledged(), 5_000);
    };
    pods.program.clone_from(&old);
    let mut nodes = scale_up(&pods);
    wait_balanced_with(|| run(&pods, &["status", "--at"]));
    feed(&pods, 5_000);

    nodes.remove(2).stop(LONG).code(0);
    pods.program = binary::path();
    // The kubelet starts a container again that has failed.
    (0..2).for_each(|_| assert_refused(pods.start_by_manifest(2).wait(LONG), FIFTH));
    pods.program = old;
    feed(&pods, 10_000);

    nodes.iter().for_each(|node| node.process.signal(Signal::TERM));
    nodes.into_iter().for_each(|node| drop(node.process.wait(LONG).code(0)));
    pods.program = binary::path();
    let nodes = scale_up(&pods);
    nodes.iter().for_each(|node| cluster::wait_balanced(node, 3));
    assert_eq!(nodes[2].summary(), data::made_summary(0..10_000));
    feed(&pods, 15_000);
}

/// `kubectl apply` fails if a cluster does not know a version of the API.
#[test]
fn manifests_need_only_versions_that_clusters_have() {
    let everywhere = ["v1", "apps/v1", "rbac.authorization.k8s.io/v1"];
    let others = |name: &str| -> Vec<String> {
        let manifest = manifest(name);
        let versions = manifest.lines().filter_map(|line| line.strip_prefix("apiVersion: "));
        versions.filter(|version| !everywhere.contains(version)).map(str::to_owned).collect()
    };
    assert!(others("zepto.yaml").is_empty());
    assert_eq!(others("disruption-budget.yaml"), ["policy/v1"], "from 1.21 on");
    assert_eq!(others("endpoints.yaml"), ["policy/v1beta1"], "until 1.24");
}

#[test]
fn missing_service_account_is_named() {
    let directory = tempfile::tempdir().expect("a directory");
    let mut command = zepto_host(["--plugin", "k8s.wasm", "--node-id", "zepto-0"]);
    command.arg("--data-dir").arg(directory.path().join("data"));
    command.env("KUBERNETES_SERVICE_HOST", "127.0.0.1").env("KUBERNETES_SERVICE_PORT", "1");
    if Path::new("/var/run/secrets/kubernetes.io").exists() {
        skipped("a pod without a service account: this machine is a pod with one");
        return;
    }
    Process::spawn(command)
        .wait(SOON)
        .code(2)
        .reports(&["serviceaccount/namespace", "outside a pod"]);
}

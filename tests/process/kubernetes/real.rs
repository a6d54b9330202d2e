//! The manifests under a real Kubernetes, whose kubelet is a script.

use super::control_plane::{ControlPlane, NAMESPACE};
use super::kubelet::Kubelet;
use super::manifest;
use crate::access::certificates::Authority;
use crate::access::{SECRET, put};
use crate::upgrade::released::{FIFTH, NEW};
use core::time::Duration;
use serde_json::Value;
use std::fs;
use std::path::PathBuf;
use zepto_tests::harness::{Ended, LONG, Process, binary, data, now, pause};

const IMAGE: &str = concat!("zepto:", env!("CARGO_PKG_VERSION"));
const EARLIER_IMAGE: &str = "zepto:earlier";

struct Cluster {
    kubelet: Kubelet,
    plane: ControlPlane,
    rows: u64,
    /// The program of the commands beside the cluster.
    program: PathBuf,
}

/// The manifest with little memory, so that few ticks are a long history.
fn small_manifest() -> String {
    manifest("zepto.yaml").replace("--memory=1GiB", "--memory=64MiB")
}

impl Cluster {
    /// Creates the secrets, and applies a manifest.
    fn new(manifest_text: &str) -> Option<Self> {
        let plane = ControlPlane::start()?;
        let mut kubelet = Kubelet::default();
        let earlier = FIFTH.program().unwrap_or_else(binary::path);
        kubelet.images = [(IMAGE.into(), binary::path()), (EARLIER_IMAGE.into(), earlier)].into();
        let authority = Authority::new("firm");
        let names = format!("*.zepto.{NAMESPACE}.svc");
        let certificate = authority.issue(&["zepto", &names], 2200);
        for (name, text) in [
            ("zepto/key", SECRET),
            ("zepto-access/tls.crt", &certificate),
            ("zepto-access/tls.key", &certificate),
            ("zepto-access/ca.crt", &authority.pem),
        ] {
            let path = plane.path().join(name);
            fs::create_dir_all(path.parent().expect("a directory")).expect("a directory");
            put(&path, text);
        }
        let add =
            "access add nodes --role node --certificate zepto --file zepto-access/access.toml";
        plane.spawn(&format!("{} {add}", binary::path().display())).wait(LONG).code(0);
        for name in ["zepto", "zepto-access"] {
            plane.kubectl(&format!("create secret generic {name} --from-file={name}"));
        }
        let cluster = Self { kubelet, plane, rows: 0, program: binary::path() };
        cluster.apply(&manifest("disruption-budget.yaml"));
        cluster.apply(manifest_text);
        cluster.kubelet.register(&cluster.plane);
        Some(cluster)
    }

    fn apply(&self, text: &str) {
        put(&self.plane.path().join("manifest.yaml"), text);
        self.plane.kubectl("apply --validate=strict --warnings-as-errors -f manifest.yaml");
    }

    /// Starts a command beside the cluster, with the names that the pods know.
    fn spawn(&self, line: &str) -> Process {
        let mut command = self.plane.command();
        let shell = r#"mount --bind account/hosts /etc/hosts && exec "$@""#;
        command.args(["unshare", "--ipc", "sh", "-c", shell, "sh"]).arg(&self.program);
        command.args(line.split(' ')).arg("--secret-file=zepto/key");
        let flag = if line.starts_with("feed") { "--to" } else { "--at" };
        command.args((0..3).map(|pod| format!("{flag}=zepto-{pod}.zepto.{NAMESPACE}.svc:9000")));
        Process::spawn(command)
    }

    /// Runs a command while the kubelet works.
    fn run(&mut self, line: &str) -> Ended {
        let mut process = self.spawn(line);
        self.until(line, |_| (!process.is_running()).then_some(()));
        process.wait(LONG)
    }

    #[track_caller]
    fn until<T>(&mut self, what: &str, mut check: impl FnMut(&mut Self) -> Option<T>) -> T {
        let end = now() + 2 * LONG;
        loop {
            self.kubelet.work(&self.plane);
            if let Some(found) = check(self) {
                return found;
            }
            assert!(now() < end, "timed out, waiting for: {what}");
            pause(Duration::from_millis(200));
        }
    }

    fn status(&mut self) -> Option<Value> {
        let ended = self.run("status --json");
        ended.status.success().then(|| ended.json())
    }

    fn feed(&mut self, rows: u64) {
        data::write_made(&self.plane.path().join("ticks.csv"), self.rows..self.rows + rows);
        self.rows += rows;
        self.run("feed ticks.csv").code(0);
    }

    fn is_rolled_out(&self) -> bool {
        self.plane.try_kubectl("rollout status sts/zepto --watch=false").stdout.contains("complete")
    }

    /// Waits until so many nodes are a healthy cluster. They must have each tick once.
    #[track_caller]
    fn wait_healthy(&mut self, nodes: usize) -> Value {
        let status = self.until("a healthy cluster", |cluster| {
            let status = cluster.is_rolled_out().then(|| cluster.status())??;
            let members = status["members"].as_array()?;
            let are_all =
                members.len() == nodes && members.iter().all(|it| it["state"] == "ACTIVE");
            (are_all && status["problem"].is_null() && status["moving"] == 0).then_some(status)
        });
        let summary = self.run("query summary --json").code(0).json();
        assert_eq!(summary, data::made_summary(0..self.rows));
        status
    }
}

/// A rolling apply stops at its first pod. Scaling to zero and up again completes the upgrade.
#[test]
fn real_kubernetes_upgrades_by_scaling_to_zero() {
    let Some(old) = FIFTH.program() else { return };
    let text = small_manifest();
    let Some(mut cluster) = Cluster::new(&text.replace(IMAGE, EARLIER_IMAGE)) else { return };
    cluster.program = old;
    cluster.wait_healthy(3);
    cluster.feed(1_600_000);

    cluster.apply(&text);
    cluster.until("the first new pod fails", |it| (it.kubelet.restarts.len() > 1).then_some(()));
    let log = cluster.kubelet.restarts[0].to_lowercase();
    assert!([NEW, FIFTH.name, "stop all nodes"].iter().all(|it| log.contains(it)), "{log}");
    cluster.feed(1_000);
    let is_old = |pod: &&Value| pod["spec"]["containers"][0]["image"] == EARLIER_IMAGE;
    assert_eq!(cluster.plane.list("pods").iter().filter(is_old).count(), 2);

    cluster.plane.kubectl("scale sts/zepto --replicas=0");
    cluster.until("the pods are gone", |it| it.plane.list("pods").is_empty().then_some(()));
    cluster.kubelet.restarts.clear();
    cluster.program = binary::path();
    // The manifest has three replicas.
    cluster.apply(&text);
    cluster.wait_healthy(3);
    assert_eq!(cluster.kubelet.restarts, [""; 0]);
}

#[test]
fn real_kubernetes_forms_rolls_waits_and_scales() {
    let text = small_manifest();
    let is_old = |line: &&str| !line.contains("- --advertise") && !line.contains("- --audit-file");
    let earlier = String::from_iter(text.split_inclusive('\n').filter(is_old));
    let Some(mut cluster) = Cluster::new(&earlier) else { return };
    cluster.wait_healthy(3);
    cluster.feed(1_600_000);

    cluster.apply(&text);
    cluster.until("the new arguments", |cluster| {
        cluster.feed(1_000);
        cluster.is_rolled_out().then_some(())
    });
    let member = cluster.wait_healthy(3)["members"].take();
    let member = member.as_array().unwrap().iter().find(|it| it["name"] == "zepto-2").unwrap();
    assert_eq!(member["address"], "zepto-2.zepto.trading.svc:9000");
    assert_eq!(member["zone"], "zone-2");

    cluster.kubelet.pending.insert("zepto-2".into());
    cluster.plane.kubectl("delete pod zepto-2 --wait=false");
    let end = now() + Duration::from_secs(75);
    cluster.until("the pod was Pending for long", |cluster| {
        cluster.feed(1_000);
        (now() > end).then_some(())
    });
    let status = cluster.status().expect("a status");
    assert!(status["problem"].to_string().contains("start node zepto-2 again"), "{status}");
    cluster.kubelet.pending.clear();
    let members = cluster.wait_healthy(3)["members"].take();
    assert!(members.as_array().unwrap().iter().any(|it| it["node"] == member["node"]));

    cluster.plane.kubectl("scale sts/zepto --replicas=5");
    cluster.wait_healthy(5);
    assert_eq!(cluster.kubelet.restarts, [""; 0]);
    cluster.run("drain zepto-4").code(0);
    cluster.plane.kubectl("scale sts/zepto --replicas=4");
    cluster.wait_healthy(4);
    // Without a drain.
    cluster.plane.kubectl("scale sts/zepto --replicas=3");
    cluster.until("the pod is gone", |it| (it.plane.list("pods").len() == 3).then_some(()));
    cluster.run("member remove zepto-3").code(0);
    cluster.wait_healthy(3);
    assert!(cluster.kubelet.output().contains(r#""event":"command""#), "the audit log");
}

#[test]
fn real_kubernetes_forms_a_cluster_with_mutual_tls() {
    let flags = [
        "--tls-ca=/etc/zepto/access/ca.crt",
        "--tls-mode=connect",
        r#"'--plugin-config=k8s={"names": true}'"#,
        "--expect=3",
    ];
    let text = small_manifest().replace("--expect=3", &flags.join("\n            - "));
    let Some(mut cluster) = Cluster::new(&text) else { return };
    cluster.wait_healthy(3);
    cluster.feed(10_000);
    // All get new addresses at once.
    cluster.plane.kubectl("delete pods --all --wait=false");
    cluster.until("the pods stop", |cluster| (!cluster.is_rolled_out()).then_some(()));
    cluster.wait_healthy(3);
    assert_eq!(cluster.kubelet.restarts, [""; 0]);
}

//! Plays the scheduler, the kubelet and the name server: runs the pods that the controllers create,
//! each with a new address in its own namespace.

use super::POD;
use super::control_plane::{ADDRESS, ControlPlane, NAMESPACE};
use crate::access::put;
use core::time::Duration;
use rustix::process::Signal;
use serde_json::{Value, json};
use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::fs;
use std::os::unix::fs::FileExt;
use std::path::PathBuf;
use std::time::Instant;
use zepto_tests::harness::{Process, SOON, now};

/// Time for which the name server still tells an old answer.
const CACHED_FOR: Duration = Duration::from_secs(5);

struct Running {
    process: Process,
    /// The last part of its address, which names its namespace.
    number: u8,
    is_ready: Option<bool>,
    is_stopping: bool,
}

/// The text of `/etc/hosts` from some time on.
struct Names {
    from: Instant,
    text: String,
}

#[derive(Default)]
pub struct Kubelet {
    running: BTreeMap<String, Running>,
    /// The program of each image.
    pub images: BTreeMap<String, PathBuf>,
    /// The pods that stay Pending.
    pub pending: BTreeSet<String>,
    /// What the containers have logged that ended without being asked to.
    pub restarts: Vec<String>,
    started: u8,
    names: VecDeque<Names>,
}

fn text(value: &Value) -> &str {
    value.as_str().expect("a text")
}

fn all(value: &Value) -> impl Iterator<Item = &Value> {
    value.as_array().into_iter().flatten()
}

fn address(number: u8) -> String {
    format!("10.211.7.{number}")
}

impl Kubelet {
    /// Creates a machine in each of three zones, and the service account's files.
    pub fn register(&self, plane: &ControlPlane) {
        for zone in 0..3 {
            let labels = json!({ "topology.kubernetes.io/zone": format!("zone-{zone}") });
            let metadata = json!({ "name": format!("worker-{zone}"), "labels": labels });
            plane.create(&json!({ "apiVersion": "v1", "kind": "Node", "metadata": metadata }));
        }
        let account = plane.path().join("account");
        fs::create_dir(&account).expect("a directory");
        fs::copy(plane.path().join("apiserver.crt"), account.join("ca.crt")).expect("a file");
        put(&account.join("token"), plane.kubectl("create token zepto").stdout.trim());
        put(&account.join("namespace"), NAMESPACE);
        put(&account.join("hosts"), "");
    }

    /// Takes the next step of each pod.
    pub fn work(&mut self, plane: &ControlPlane) {
        for pod in plane.list("pods") {
            let name = text(&pod["metadata"]["name"]);
            if !pod["metadata"]["deletionTimestamp"].is_null() {
                self.stop(plane, name);
            } else if self.running.contains_key(name) {
                self.watch(plane, &pod);
            } else if !self.pending.contains(name) {
                self.start(plane, &pod);
            }
        }
        self.serve_names(plane);
    }

    fn start(&mut self, plane: &ControlPlane, pod: &Value) {
        let name = text(&pod["metadata"]["name"]);
        let ordinal: u8 = name.trim_start_matches("zepto-").parse().expect("an ordinal");
        plane.create(&json!({
            "apiVersion": "v1", "kind": "Binding", "metadata": { "name": name },
            "target": { "kind": "Node", "name": format!("worker-{}", ordinal % 3) },
        }));
        self.started += 1;
        let number = self.started;
        plane.network.attach(&number.to_string(), &address(number));
        let process = self.run(plane, pod, number);
        let running = Running { process, number, is_ready: None, is_stopping: false };
        self.running.insert(name.into(), running);
    }

    /// Starts the container. A secret is the directory of its name beside the API server.
    fn run(&self, plane: &ControlPlane, pod: &Value, number: u8) -> Process {
        let spec = &pod["spec"];
        let container = &spec["containers"][0];
        let mut replacements = BTreeMap::new();
        for mount in all(&container["volumeMounts"]) {
            let volume = all(&spec["volumes"]).find(|it| it["name"] == mount["name"]);
            let volume = volume.expect("a volume");
            let claim = volume["persistentVolumeClaim"]["claimName"].as_str();
            let Some(name) = claim.or(volume["secret"]["secretName"].as_str()) else { continue };
            let directory = plane.path().join(name);
            fs::create_dir_all(&directory).expect("a directory");
            replacements.insert(text(&mount["mountPath"]).into(), directory.display().to_string());
        }
        let expand = |replacements: &BTreeMap<String, String>, value: &Value| {
            replacements.iter().fold(text(value).to_owned(), |it, (from, to)| it.replace(from, to))
        };
        let mut command = plane.network.command(&number.to_string());
        for variable in all(&container["env"]) {
            let value = match variable["valueFrom"]["fieldRef"]["fieldPath"].as_str() {
                Some(path) => &pod["metadata"][path.trim_start_matches("metadata.")],
                None => &variable["value"],
            };
            let value = expand(&replacements, value);
            command.env(text(&variable["name"]), &value);
            replacements.insert(format!("$({})", text(&variable["name"])), value);
        }
        command.env("KUBERNETES_SERVICE_HOST", ADDRESS).env("KUBERNETES_SERVICE_PORT", "6443");
        command.args(["unshare", "--mount", "--uts", "--ipc", "sh", "-c", POD, "sh"]);
        command.arg(text(&pod["metadata"]["name"])).arg(plane.path().join("account"));
        command.arg(&self.images[text(&container["image"])]).arg("--exit-with-stdin");
        command.args(all(&container["args"]).map(|argument| expand(&replacements, argument)));
        Process::spawn(command)
    }

    /// Starts a container again that has ended, and reports its readiness.
    fn watch(&mut self, plane: &ControlPlane, pod: &Value) {
        let name = text(&pod["metadata"]["name"]);
        let mut running = self.running.remove(name).expect("a running pod");
        if !running.process.is_running() {
            self.restarts.push(running.process.stderr());
            running.process = self.run(plane, pod, running.number);
        }
        let ip = address(running.number);
        let probe = plane.spawn(&format!("curl -fsk -m 2 https://{ip}:9900/readyz")).wait(SOON);
        let is_ready = probe.status.success();
        if running.is_ready.replace(is_ready) != Some(is_ready) {
            let ready =
                json!({ "type": "Ready", "status": if is_ready { "True" } else { "False" } });
            let status = json!({ "status": {
                "phase": "Running", "podIP": ip, "podIPs": [{ "ip": ip }], "conditions": [ready],
            }});
            plane.kubectl(&format!("patch pod {name} --subresource=status -p {status}"));
        }
        self.running.insert(name.into(), running);
    }

    fn stop(&mut self, plane: &ControlPlane, name: &str) {
        if let Some(running) = self.running.get_mut(name)
            && running.process.is_running()
        {
            if !core::mem::replace(&mut running.is_stopping, true) {
                running.process.signal(Signal::TERM);
            }
            return;
        }
        if let Some(Running { process, number, is_ready, .. }) = self.running.remove(name) {
            let ended = process.wait(SOON);
            // A container that fails again and again may do so while its pod is deleted.
            if is_ready != Some(true) && !ended.status.success() {
                self.restarts.push(ended.stderr);
            } else {
                ended.code(0);
            }
            plane.network.detach(&number.to_string());
        }
        plane.kubectl(&format!("delete pod {name} --force --grace-period=0 --wait=false"));
    }

    /// Gives the pods the names in the EndpointSlices, some time after they have changed.
    fn serve_names(&mut self, plane: &ControlPlane) {
        let slices = plane.list("endpointslices");
        let lines = slices.iter().flat_map(|slice| all(&slice["endpoints"])).map(|endpoint| {
            let [ip, host] = [&endpoint["addresses"][0], &endpoint["hostname"]].map(text);
            format!("{ip} {host}.zepto.{NAMESPACE}.svc\n")
        });
        self.names.push_back(Names { from: now() + CACHED_FOR, text: lines.collect() });
        while let Some(Names { text, .. }) = self.names.pop_front_if(|it| it.from <= now()) {
            // The pods have mounted this very file, and must never find it empty.
            let hosts = fs::File::options().write(true).open(plane.path().join("account/hosts"));
            let padded = format!("{text:\n<1024}");
            hosts.and_then(|file| file.write_all_at(padded.as_bytes(), 0)).expect("a file");
        }
    }

    /// What the running containers have written to standard output.
    pub fn output(&self) -> String {
        self.running.values().map(|running| running.process.stdout()).collect()
    }
}

impl Drop for Kubelet {
    fn drop(&mut self) {
        for (name, running) in self.running.iter().filter(|_| std::thread::panicking()) {
            eprintln!("--- the log of {name}\n{}", running.process.stderr());
        }
    }
}

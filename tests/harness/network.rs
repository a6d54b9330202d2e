//! Network namespaces on a bridge, like machines on a switch. They reach nothing else.

use super::{SOON, eventually, skipped, system};
use std::process::Command;
use std::sync::atomic::{AtomicU32, Ordering};

/// The names of all namespaces begin with this prefix.
const PREFIX: &str = "zt";

/// The bridge, in the namespace `hub`. Dropping it removes its namespaces.
#[derive(Debug)]
pub struct Network {
    /// Prefix, process id and number.
    tag: String,
}

/// Runs `ip`, and returns its output.
#[track_caller]
pub fn ip(line: &str) -> String {
    let output = Command::new("ip").args(line.split(' ')).output().expect("iproute2");
    assert!(output.status.success(), "ip {line}: {}", String::from_utf8_lossy(&output.stderr));
    String::from_utf8_lossy(&output.stdout).into_owned()
}

/// Removes some namespaces, with their devices.
fn remove(is_due: impl Fn(&str) -> bool) {
    let all = ip("netns list");
    for name in all.lines().filter_map(|line| line.split(' ').next()).filter(|it| is_due(it)) {
        // Another test may be faster.
        system::works("ip", &["netns", "del", name]);
    }
}

impl Network {
    /// Makes the bridge, or reports why this machine cannot. Removes the namespaces of killed runs.
    pub fn new() -> Option<Self> {
        static MADE: AtomicU32 = AtomicU32::new(0);
        if !system::is_root() || !system::works("ip", &["-V"]) {
            skipped("network namespaces: they need root and iproute2");
            return None;
        }
        remove(|name| {
            let pid = name.strip_prefix(PREFIX).and_then(|rest| rest.split('-').next());
            pid.and_then(|pid| pid.parse().ok()).is_some_and(|pid| !system::is_running(pid))
        });
        let number = MADE.fetch_add(1, Ordering::Relaxed);
        let network = Self { tag: format!("{PREFIX}{}-{number}", std::process::id()) };
        let hub = network.namespace("hub");
        if !system::works("ip", &["netns", "add", &hub]) {
            skipped("network namespaces: this machine does not allow them");
            return None;
        }
        ip(&format!("-n {hub} link add br0 type bridge"));
        ip(&format!("-n {hub} link set br0 up"));
        Some(network)
    }

    /// The namespace of a machine.
    pub fn namespace(&self, name: &str) -> String {
        format!("{}-{name}", self.tag)
    }

    /// Adds a machine with the device `eth0`. Its cable is the device `port-NAME` of the hub.
    #[track_caller]
    pub fn attach(&self, name: &str, address: &str) {
        let [hub, space] = ["hub", name].map(|name| self.namespace(name));
        ip(&format!("netns add {space}"));
        ip(&format!("-n {space} link set lo up"));
        ip(&format!("-n {hub} link add port-{name} type veth peer name eth0 netns {space}"));
        ip(&format!("-n {hub} link set port-{name} master br0 up"));
        ip(&format!("-n {space} addr add {address}/24 dev eth0"));
        ip(&format!("-n {space} link set eth0 up"));
        // UCX uses only devices that are up when it is loaded.
        eventually("the network device is up", SOON, || {
            ip(&format!("-n {space} link show eth0")).contains("LOWER_UP").then_some(())
        });
    }

    /// Removes a machine.
    #[track_caller]
    pub fn detach(&self, name: &str) {
        ip(&format!("netns del {}", self.namespace(name)));
    }

    /// A command on a machine; its arguments begin with the program.
    pub fn command(&self, name: &str) -> Command {
        let mut command = Command::new("ip");
        command.args(["netns", "exec", &self.namespace(name)]);
        command
    }
}

impl Drop for Network {
    fn drop(&mut self) {
        remove(|name| name.starts_with(&self.namespace("")));
    }
}

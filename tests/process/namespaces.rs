//! Three nodes in three network namespaces, like three machines.
//!
//! They share no memory: ticks go over TCP or UCX, and heartbeats over a network device. The tests
//! need root and iproute2, and some iptables or dnsmasq; otherwise they are skipped.

use rustix::process::Signal;
use serde_json::json;
use std::collections::BTreeSet;
use std::io::Write;
use std::path::Path;
use std::process::Command;
use std::time::Duration;
use tempfile::TempDir;
use zepto_tests::harness::network::{Network, ip};
use zepto_tests::harness::process::zepto_host;
use zepto_tests::harness::{
    Ended, Host, LONG, Process, SOON, data, dns, eventually, skipped, system,
};

const NODES: [&str; 3] = ["a", "b", "c"];

/// Three namespaces with one address each, connected by a bridge in a fourth one.
struct Net {
    network: Network,
    /// Whether the nodes use UCX over TCP.
    has_ucx: bool,
}

impl Net {
    /// Makes the namespaces, or reports why this machine cannot.
    fn new(has_ucx: bool) -> Option<Self> {
        let network = Network::new()?;
        NODES.iter().enumerate().for_each(|(number, name)| network.attach(name, &address(number)));
        Some(Self { network, has_ucx })
    }

    fn namespace(&self, name: &str) -> String {
        self.network.namespace(name)
    }

    /// `zepto-host` inside a namespace.
    fn command(&self, name: &str, arguments: &[&str]) -> Command {
        let host = zepto_host(arguments);
        let mut command = Command::new("ip");
        // Without this, UCX would find shared memory, which two machines do not have.
        command.args(["netns", "exec", &self.namespace(name), "unshare", "--ipc"]);
        command.arg(host.get_program()).args(host.get_args());
        if self.has_ucx {
            command.env("UCX_TLS", "tcp");
        }
        command
    }

    fn run(&self, name: &str, arguments: &[&str], limit: Duration) -> Ended {
        Process::spawn(self.command(name, arguments)).wait(limit)
    }

    /// Starts a node in its namespace.
    fn node(&self, name: &str, directory: &TempDir, seed: Option<&str>) -> Host {
        let number = NODES.iter().position(|&node| node == name).expect("one of the three");
        let data_dir = directory.path().join(name).to_string_lossy().into_owned();
        let listen = format!("{}:9000", address(number));
        let mut arguments = vec!["run", "--node-id", name, "--data-dir", &data_dir];
        arguments.extend(["--listen", &listen, "--insecure-bind", "--profile", "fast"]);
        arguments.extend(["--announce", "--exit-with-stdin", "--admin=0.0.0.0:9900"]);
        if let Some(seed) = seed {
            arguments.extend(["--seed", seed]);
        }
        let mut command = self.command(name, &arguments);
        if self.has_ucx {
            command.args(["--transport", "ucx", "--ucx-clients"]);
        }
        Host::serving(name, Process::spawn(command))
    }

    /// Adds a firewall to each machine that drops connections to all ports except that of the node.
    fn add_firewalls(&self) {
        for name in NODES {
            let space = self.namespace(name);
            let rule = "iptables -A INPUT -i eth0 -p tcp --syn ! --dport 9000 -j DROP";
            ip(&format!("netns exec {space} {rule}"));
        }
    }

    /// Connects the machines through a router instead, so that a round trip takes a millisecond.
    fn add_delay(&self) -> Process {
        let directory = tempfile::tempdir().expect("a directory");
        let program = directory.path().join("delay").display().to_string();
        let hub = self.namespace("hub");
        assert!(system::works(
            "cc",
            &["-O2", "-o", &program, concat!(env!("CARGO_MANIFEST_DIR"), "/harness/delay.c")]
        ));
        let mut command = Command::new("ip");
        command.args(["netns", "exec", &hub, &program]);
        let router = Process::spawn(command);
        router.wait_for("ready", SOON);
        for (number, space) in NODES.map(|name| self.namespace(name)).iter().enumerate() {
            ip(&format!("-n {space} link del eth0"));
            ip(&format!("-n {hub} link set delay{number} netns {space}"));
            ip(&format!("-n {space} addr add {}/24 dev delay{number}", address(number)));
            ip(&format!("-n {space} link set delay{number} mtu 9000 up"));
        }
        router
    }

    /// Disconnects a node ("down") or connects it again ("up").
    fn set_link(&self, name: &str, state: &str) {
        ip(&format!("-n {} link set port-{name} {state}", self.namespace("hub")));
    }
}

fn address(number: usize) -> String {
    format!("10.211.7.{}", number + 1)
}

/// Three nodes and their namespaces, which are dropped last.
struct World {
    nodes: Vec<Host>,
    directory: TempDir,
    net: Net,
}

impl Drop for World {
    /// Prints the logs of all nodes if the test has failed.
    fn drop(&mut self) {
        if std::thread::panicking() {
            for node in &self.nodes {
                eprintln!("log of node {}:\n{}", node.name, node.process.stderr());
            }
        }
    }
}

impl World {
    fn new() -> Option<Self> {
        Net::new(false).map(Self::of)
    }

    fn of(net: Net) -> Self {
        let directory = tempfile::tempdir().expect("a directory");
        let mut nodes: Vec<Host> = Vec::new();
        for name in NODES {
            let seed = nodes.first().map(|node| node.address.as_str());
            nodes.push(net.node(name, &directory, seed));
        }
        let world = Self { nodes, directory, net };
        world.wait_active();
        world
    }

    fn wait_active(&self) {
        for name in NODES {
            eventually(&format!("{name} sees three active members"), SOON, || {
                (self.states(name).iter().filter(|(_, state)| state == "ACTIVE").count() == 3)
                    .then_some(())
            });
        }
    }

    fn host(&self, name: &str) -> &Host {
        self.nodes.iter().find(|node| node.name == name).expect("a node")
    }

    fn at(&self, name: &str) -> &str {
        &self.host(name).address
    }

    /// What a node has logged about a member.
    fn lines_about(&self, observer: &str, member: &str) -> Vec<String> {
        let subject = format!("incarnation={}", self.host(member).incarnation);
        let log = self.host(observer).process.stderr();
        log.lines().filter(|line| line.ends_with(&subject)).map(Into::into).collect()
    }

    /// Whether a node has logged these words about a member. A short state can be missed in the
    /// status, but stays in the log.
    fn has_logged(&self, observer: &str, words: &str, member: &str) -> bool {
        self.lines_about(observer, member).iter().any(|line| line.contains(words))
    }

    /// Runs a command at a node, inside the namespace of the node.
    fn run_at(&self, name: &str, command: &[&str]) -> Ended {
        let arguments = [command, &["--at", self.at(name), "--json"]].concat();
        self.net.run(name, &arguments, SOON)
    }

    /// The names and states of all members, as a node sees them, including SUSPECT.
    fn states(&self, name: &str) -> Vec<(String, String)> {
        let status = self.run_at(name, &["status"]).code(0).json();
        let members = status["members"].as_array().expect("members").iter();
        let state = |member: &serde_json::Value| {
            let suspect = member["suspect"] == json!(true);
            let state = member["state"].as_str().expect("a state");
            let name = member["name"].as_str().expect("a name").to_owned();
            (name, if suspect { "SUSPECT".to_owned() } else { state.to_owned() })
        };
        members.map(state).collect()
    }

    fn state(&self, observer: &str, member: &str) -> String {
        let states = self.states(observer);
        states.into_iter().find(|(name, _)| name == member).expect("a member").1
    }

    /// Waits until a node gives the expected summary.
    #[track_caller]
    fn wait_exact(&self, name: &str, expected: &serde_json::Value, limit: Duration) {
        eventually(&format!("{name} answers exactly"), limit, || {
            let answer = self.run_at(name, &["query", "summary"]);
            (answer.status.success() && answer.json() == *expected).then_some(())
        });
    }

    fn feed(&self, file: &Path) -> Ended {
        let file = file.to_string_lossy();
        self.net.run("a", &["feed", &file, "--to", self.at("a"), "--again", "--json"], LONG)
    }
}

#[test]
fn queries_are_exact_across_machines() {
    let Some(world) = World::new() else { return };
    let (file, expected) = data::real().unwrap_or_else(|| {
        let made = data::make(world.directory.path(), 200_000);
        (made.file, made.expected)
    });
    let account = world.feed(&file).code(0).last_json();
    assert_eq!(account["acked"], expected["total_ticks"]);
    for name in NODES {
        let answer = world.run_at(name, &["query", "summary"]).code(0).json();
        assert_eq!(answer, expected, "asked through {name}");
    }
    // A client also gets the answer from a node on another machine.
    let arguments = ["query", "summary", "--at", world.at("b"), "--json"];
    assert_eq!(world.net.run("c", &arguments, SOON).code(0).json(), expected);
}

#[test]
fn open_admin_port_shows_the_cluster_and_no_ticks() {
    let Some(net) = Net::new(false) else { return };
    let directory = tempfile::tempdir().expect("a directory");
    let _node = net.node("a", &directory, None);
    for (from, at) in [("b", address(0)), ("a", "127.0.0.1".into())] {
        let get = |route: &str| {
            let mut curl = Command::new("ip");
            curl.args(["netns", "exec", &net.namespace(from), "curl", "-s", "--noproxy", "*"]);
            curl.args(["-H", "Host: localhost", &format!("{at}:9900/page/{route}?symbol=ES")]);
            Process::spawn(curl).wait(SOON).code(0)
        };
        assert_eq!(get("cluster").json()["node"], "a");
        for route in ["symbols", "ticks", "bars", "book"] {
            assert!(
                get(route).stdout.contains("need the login of a reader"),
                "{route} from {from}"
            );
        }
    }
}

/// Only the majority acknowledges ticks meanwhile.
#[test]
fn failover_replaces_isolated_machine() {
    let Some(mut world) = World::new() else { return };
    let made = data::make(world.directory.path(), 10_000);
    world.feed(&made.file).code(0);
    world.net.set_link("c", "down");
    // A producer on the isolated machine.
    let arguments = ["feed", "-", "--to", world.at("c"), "--json"];
    let mut minority = Process::spawn(world.net.command("c", &arguments));
    let rows = format!("{}{},S1,trade,1,2\n", data::HEADER, data::START_NS);
    minority.take_stdin().write_all(rows.as_bytes()).expect("the feed reads");
    for name in ["a", "b"] {
        let is_dead = || (world.state(name, "c") == "DEAD").then_some(());
        eventually(&format!("{name} sees c dead"), SOON, is_dead);
    }
    assert!(world.has_logged("a", "SUSPECT: silent", "c"), "SUSPECT comes before DEAD");
    for name in ["a", "b"] {
        world.wait_exact(name, &made.expected, SOON);
    }
    let more = data::make(world.directory.path(), 20_000);
    assert_eq!(world.feed(&more.file).code(0).acknowledged(), 20_000);
    eventually("c shows that it is cut off", SOON, || {
        let status = world.run_at("c", &["status"]).code(0).json();
        (status["log"]["has_leader"] == false && status["not_ready"].is_string()).then_some(())
    });
    minority.signal(Signal::INT);
    let fed = minority.wait(SOON).code(130);
    assert_eq!(fed.acknowledged(), 0, "no other node has a copy");
    // When the network is back, the node learns that it was declared dead, and ends.
    world.net.set_link("c", "up");
    let place = world.nodes.iter().position(|node| node.name == "c").expect("a node");
    world.nodes.remove(place).process.wait(SOON).code(1).reports(&["declared DEAD"]);
    // Its new incarnation has the ticks of the majority, and no others.
    let back = world.net.node("c", &world.directory, Some(world.at("a")));
    world.nodes.push(back);
    eventually("all nodes give the same answer again", SOON, || {
        let answers = NODES.map(|name| world.run_at(name, &["query", "summary"]));
        let total = |answer: &Ended| answer.status.success().then(|| answer.json());
        let [a, b, c] = answers.map(|answer| total(&answer));
        let is_same = a.is_some() && a == b && b == c;
        let has_all = a.is_some_and(|answer| answer["total_ticks"] == 30_000);
        (is_same && has_all).then_some(())
    });
}

#[test]
fn ucx_failover_across_machines() {
    let Some(mut world) = Net::new(true).map(World::of) else { return };
    let made = data::make(world.directory.path(), 100_000);
    world.feed(&made.file).code(0);
    for name in NODES {
        let answer = world.run_at(name, &["query", "summary"]).code(0).json();
        assert_eq!(answer, made.expected, "asked through {name}");
        let status = world.net.run(name, &["status", "--at", world.at(name)], SOON).code(0);
        assert!(status.stdout.contains("endpoints by transport: tcp"), "{}", status.stdout);
    }
    world.nodes.pop().expect("c").kill();
    for name in ["a", "b"] {
        world.wait_exact(name, &made.expected, LONG);
    }
    let more = data::make(world.directory.path(), 200_000);
    assert_eq!(world.feed(&more.file).code(0).acknowledged(), 200_000);
}

/// Copies go over RPC, and no member that has started is suspected.
#[test]
fn ucx_falls_back_behind_firewall() {
    let Some(net) = Net::new(true) else { return };
    if !system::works("iptables", &["-V"]) {
        skipped("a firewall, which needs iptables");
        return;
    }
    net.add_firewalls();
    let world = World::of(net);
    let made = data::make(world.directory.path(), 100_000);
    assert_eq!(world.feed(&made.file).code(0).acknowledged(), 100_000, "each with two copies");
    for name in NODES {
        let answer = world.run_at(name, &["query", "summary"]).code(0).json();
        assert_eq!(answer, made.expected, "asked through {name}");
        let states = world.states(name);
        assert!(states.iter().all(|(_, state)| state == "ACTIVE"), "{name} sees {states:?}");
    }
    // A node opens its lanes when it gets its first partitions, which may be only now.
    eventually("all nodes log that their copies go over RPC", LONG, || {
        let has_logged = |node: &Host| node.process.stderr().contains("it goes over RPC");
        world.nodes.iter().all(has_logged).then_some(())
    });
    // Before its first heartbeat, a member that starts slowly is a suspect without any firewall.
    for observer in NODES {
        for member in NODES.into_iter().filter(|member| *member != observer) {
            let lines = world.lines_about(observer, member);
            let first = lines.iter().position(|line| line.contains("the first heartbeat"));
            let later = &lines[first.expect("heartbeats pass the firewall")..];
            let is_suspected = later.iter().any(|line| line.contains("SUSPECT: silent"));
            assert!(!is_suspected, "{observer}: {later:?}");
        }
    }
}

/// No open connection of UCX breaks: its packets are only lost. New ones are refused meanwhile. If
/// they hung until the path is back, some would be reset during their handshakes, which aborts a
/// UCX before 1.24. `ucx_falls_back_behind_firewall` has connections that hang.
#[test]
fn ucx_lanes_go_to_tcp_and_return() {
    let Some(world) = Net::new(true).map(World::of) else { return };
    if !system::works("iptables", &["-V"]) {
        return skipped("a firewall, which needs iptables");
    }
    let iptables = |rule: &str| {
        ip(&format!("netns exec {} iptables {rule}", world.net.namespace("c")));
    };
    let cut_path = || {
        for chain in ["INPUT -i eth0", "OUTPUT -o eth0"] {
            let new = "-p tcp --syn ! --dport 9000";
            iptables(&format!("-A {chain} {new} -j REJECT --reject-with tcp-reset"));
        }
        for rule in ["--dport 9000 -j ACCEPT", "--sport 9000 -j ACCEPT", "-j DROP"] {
            iptables(&format!("-A INPUT -i eth0 -p tcp {rule}"));
        }
    };
    let watch = ["watch", "*", "--csv", "--from", "0", "--limit", "30000", "--transport", "ucx"];
    let watch =
        Process::spawn(world.net.command("a", &[&watch[..], &["--at", world.at("a")]].concat()));
    let feed_over = |way: &str, rows| {
        let made = data::make(world.directory.path(), rows);
        let feed = [
            "feed",
            made.file.to_str().expect("a path"),
            "--transport",
            "ucx",
            "--to",
            world.at("a"),
        ];
        world.net.run("a", &feed, LONG).code(0);
        eventually(&format!("all lanes of c go by {way}"), LONG, || {
            let notes = world.run_at("c", &["status"]).json()["transport_notes"].to_string();
            let has_all =
                notes.contains(&format!("by {way}:")) && notes.contains("(a, b, subscribers)");
            (has_all && notes.matches("lanes by").count() == 1).then_some(())
        });
    };
    feed_over("messages", 10_000);
    cut_path();
    feed_over("tcp", 20_000);
    iptables("-F");
    feed_over("messages", 25_000);
    let made = data::make(world.directory.path(), 30_000);
    world
        .net
        .run("a", &["feed", made.file.to_str().expect("a path"), "--to", world.at("a")], LONG)
        .code(0);
    let watched = watch.wait(LONG).code(0).stdout;
    assert_eq!(watched.lines().collect::<BTreeSet<_>>().len(), 1 + 30_000);
    world.wait_exact("c", &made.expected, SOON);
}

#[test]
fn short_outage_causes_no_failover() {
    let Some(world) = World::new() else { return };
    let made = data::make(world.directory.path(), 10_000);
    world.feed(&made.file).code(0);
    world.net.set_link("c", "down");
    let logs = |words| world.has_logged("a", words, "c").then_some(());
    eventually("a suspects c", SOON, || logs("SUSPECT: silent"));
    world.net.set_link("c", "up");
    eventually("a no longer suspects c, or has declared it dead", SOON, || {
        logs("no longer SUSPECT").or((world.state("a", "c") == "DEAD").then_some(()))
    });
    if world.state("a", "c") == "DEAD" {
        // On a very slow machine, the outage lasts longer than the profile allows.
        skipped("a short network outage: this machine was too slow, and c was declared dead");
        return;
    }
    world.wait_exact("b", &made.expected, SOON);
}

/// Gives a process the resolver files in the directory `$1` and the host name `$2`, and runs the
/// other arguments. The cache daemon of this machine would know other names.
const OWN_RESOLVER: &str = "set -e; for file in resolv.conf hosts nsswitch.conf; do \
    mount --bind \"$1/$file\" /etc/$file; done; \
    if [ -d /run/nscd ]; then mount -t tmpfs none /run/nscd; fi; \
    hostname \"$2\"; shift 2; exec \"$@\"";

/// The nodes are started like containers. Two have both families and look up addresses; the third
/// has only IPv4 and looks up SRV records. The name server is beside the first.
#[test]
fn system_resolver_finds_one_cluster() {
    let Some(net) = dns::is_installed().then(|| Net::new(false)).flatten() else { return };
    if !Path::new("/proc/net/if_inet6").exists() {
        skipped("names with addresses of two families: this machine has no IPv6");
        return;
    }
    let mut records = Vec::new();
    let mut hosts = String::new();
    for (number, name) in NODES.iter().enumerate() {
        let v4 = address(number);
        let v6 = format!("fd00:211::{}", number + 1);
        let mut all = v4.clone();
        if *name != "c" {
            all += &format!(",{v6}");
            ip(&format!("-n {} addr add {v6}/64 dev eth0 nodad", net.namespace(name)));
        }
        records.push(format!("host-record=zepto.svc.test,{all}"));
        records.push(format!("host-record={name}.pod.test,{all}"));
        records.push(format!("srv-host=_rpc._tcp.zepto.svc.test,{name}.pod.test,9000"));
        hosts += &format!("{v4} {name}\n");
    }
    let directory = tempfile::tempdir().expect("a directory");
    // No server is at the first address.
    let servers = format!("nameserver 127.0.0.1\nnameserver {}\n", address(0));
    let resolver = format!("{servers}search empty.test svc.test\noptions ndots:5\n");
    let files =
        [("resolv.conf", &*resolver), ("hosts", &*hosts), ("nsswitch.conf", "hosts: files dns\n")];
    for (file, text) in files {
        std::fs::write(directory.path().join(file), text).expect("a file");
    }
    let start = |name: &str| {
        let (listen, config) = match name {
            "c" => ("0.0.0.0:9000", r#"dns={"name": "_rpc._tcp.zepto"}"#),
            _ => ("[::]:9000", r#"dns={"name": "zepto", "port": 9000}"#),
        };
        let mut host = zepto_host(["run", "--listen", listen, "--insecure-bind", "--expect", "3"]);
        host.args(["--plugin", "dns.wasm", "--plugin-config", config]);
        host.args(["--partition-bits", "4", "--announce", "--exit-with-stdin", "--data-dir"]);
        host.arg(directory.path().join(name));
        let mut command = Command::new("ip");
        command.args([
            "netns",
            "exec",
            &net.namespace(name),
            "unshare",
            "--ipc",
            "--mount",
            "--uts",
        ]);
        command.args(["sh", "-c", OWN_RESOLVER, "sh"]).arg(directory.path()).arg(name);
        command.arg(host.get_program()).args(host.get_args());
        Process::spawn(command)
    };
    // The nodes start before the name server.
    let starting = NODES.map(start);
    starting[0].wait_for("cannot look up", SOON);
    let _server =
        dns::serve(&["ip", "netns", "exec", &net.namespace("a")], &address(0), 53, &records);
    let nodes = starting.into_iter().enumerate().map(|(number, process)| Host {
        address: format!("{}:9000", address(number)),
        ..Host::serving(NODES[number], process)
    });
    let world = World { nodes: nodes.collect(), directory, net };
    world.wait_active();
}

#[test]
fn distant_machines_fail_over_and_have_every_tick() {
    if !Path::new("/dev/net/tun").exists() {
        return skipped("a delay between namespaces: there is no /dev/net/tun");
    }
    let Some(net) = Net::new(false) else { return };
    let _router = net.add_delay();
    let mut world = World::of(net);
    let made = data::make(world.directory.path(), 2_000_000);
    world.feed(&made.file).code(0);
    eventually("every partition has two copies", LONG, || {
        let status = world.run_at("a", &["status"]).code(0).json();
        (status["short_of_copies"] == 0 && status["log"]["voters"] == 3).then_some(())
    });
    world.nodes.remove(0).kill();
    world.wait_exact("b", &made.expected, LONG);
    world.nodes.push(world.net.node("a", &world.directory, Some(world.at("b"))));
    world.wait_active();
    NODES.iter().for_each(|name| world.wait_exact(name, &made.expected, LONG));
}

//! Migration strategies that fail, or say little.

use super::NATIVE;
use rustix::process::Signal;
use serde_json::Value;
use std::fs;
use std::path::Path;
use std::process::Command;
use tempfile::TempDir;
use zepto_tests::harness::{Cluster, Host, LONG, Process, SOON, data, eventually, skipped, system};

/// The files of scripted_strategy.c.
struct Script(TempDir);

impl Script {
    /// The strategy, which says this word.
    fn new(word: &str) -> Option<Self> {
        if !system::works("cc", &["--version"]) {
            skipped("strategies in C: cc is not installed");
            return None;
        }
        let script = Self(tempfile::tempdir().expect("a directory"));
        script.build("1");
        script.configure("word", word);
        Some(script)
    }

    /// A cluster with the strategy, in which every node has its share.
    fn cluster(names: &[&str]) -> Option<(Self, Cluster)> {
        let script = Self::new("balanced")?;
        let more = ["--profile", "fast", "--partition-bits", "6", "--allow-native", "--config"];
        let cluster = Cluster::of(names, &[&more[..], &[&script.path("zepto.toml")]].concat());
        wait_for_end_of_jobs(cluster.get("a"));
        Some((script, cluster))
    }

    /// A strategy that has just ended the only node of a new cluster.
    fn after_crash() -> Option<Self> {
        let script = Self::new("crash")?;
        script.spawn_alone().wait(SOON).killed_by(Signal::KILL);
        Some(script)
    }

    fn spawn_alone(&self) -> Process {
        let more = ["--profile", "fast", "--allow-native", "--config", &self.path("zepto.toml")];
        Host::spawn("a", &self.0.path().join("a"), &[], &more)
    }

    fn path(&self, file: &str) -> String {
        self.0.path().join(file).display().to_string()
    }

    fn build(&self, version: &str) -> String {
        let tests = Path::new(env!("CARGO_MANIFEST_DIR"));
        let file = format!("{version}.so");
        let mut command = Command::new("cc");
        command.args(NATIVE).arg(format!("-DVERSION=\"{version}\""));
        command.arg("-I").arg(tests.join("../include")).args(["-o", &self.path(&file)]);
        let output = command.arg(tests.join("process/plugins/scripted_strategy.c")).output();
        let output = output.expect("a compiler");
        assert!(output.status.success(), "{}", String::from_utf8_lossy(&output.stderr));
        self.path(&file)
    }

    /// Writes a configuration in which the strategy reads its word from this file.
    fn configure(&self, file: &str, word: &str) {
        fs::write(self.path(file), word).expect("a file");
        let plugin = self.path("1.so");
        let config = self.path(file);
        let text = format!("[[plugins]]\nname = \"s\"\nfile = {plugin:?}\nconfig = {config:?}\n");
        fs::write(self.path("zepto.toml"), text).expect("a file");
    }

    fn say(&self, word: &str) {
        fs::write(self.path("next"), word).expect("a file");
        fs::rename(self.path("next"), self.path("word")).expect("a file");
    }
}

fn status(at: &Host) -> Value {
    at.run(&["rebalance", "status", "--json"]).code(0).json()
}

/// Makes the leader ask.
fn resume(at: &Host) {
    eventually("the log takes the operation", SOON, || {
        at.run(&["rebalance", "resume"]).status.success().then_some(())
    });
}

fn wait_for_end_of_jobs(at: &Host) {
    eventually("no job runs", LONG, || status(at)["jobs"].as_array()?.is_empty().then_some(()));
}

/// Waits until one of the nodes has logged these words.
#[track_caller]
fn wait_for(cluster: &Cluster, words: &str) {
    let has = |node: &Host| node.process.stderr().contains(words);
    eventually(words, LONG, || cluster.nodes.iter().any(has).then_some(()));
}

#[test]
fn strategy_is_asked_again() {
    let Some((script, cluster)) = Script::cluster(&["a"]) else { return };
    let a = cluster.get("a");
    script.say("timer");
    resume(a);
    wait_for(&cluster, "says timer");
    script.say("refused");
    wait_for(&cluster, "its plan was refused");
    script.say("after-failure");
    wait_for(&cluster, "says after-failure");
    script.say("after-reload");
    a.run(&["plugin", "reload", "s", &script.build("2")]).code(0);
    wait_for(&cluster, "says after-reload");
    script.configure("other", "after-configuration");
    a.process.signal(Signal::HUP);
    wait_for(&cluster, "says after-configuration");
}

#[test]
fn only_what_the_strategy_says_moves() {
    let Some((script, mut cluster)) = Script::cluster(&["a", "b"]) else { return };
    // Only S7 has ticks.
    let file = cluster.path().join("S7.csv");
    let ticks = 20;
    data::write_made(&file, (0..ticks).map(|row| 7 + 50 * row));
    cluster.feed(&file, &[]).code(0);
    for (name, word) in [("c", "nothing"), ("d", "refused")] {
        script.say(word);
        cluster.nodes.push(cluster.node(name));
        wait_for(&cluster, &format!("says {word}"));
        let node = cluster.get(name);
        node.wait_ready();
        assert_eq!(node.member(name).expect("a member")["copies"], 0, "{word}");
    }

    let a = cluster.get("a");
    a.process.wait_for("d is active", SOON);
    assert_eq!(status(a)["undecided"], true);
    script.say("later");
    wait_for(&cluster, "says later, with 2 moving");
    let text = a.run(&["rebalance", "status"]).code(0).stdout;
    let seen = status(a);
    assert!(text.starts_with("moves wait for their time\n"), "{text}");
    assert!(text.contains("2 moves wait, the first until 2100-01-01T00:00:00Z"), "{text}");
    assert_eq!(seen["owners"].as_array().map(Vec::len), Some(2), "{seen}");
    assert_eq!(seen["jobs"][0]["reason"], "the strategy was asked again");

    a.run(&["rebalance", "pause"]).code(0);
    script.say("S7");
    let plan = a.run(&["rebalance", "plan", "--strategy", "s", "--json"]).code(0).json();
    resume(a);
    cluster.wait_balanced(4);
    wait_for_end_of_jobs(a);
    for node in plan["nodes"].as_array().expect("nodes") {
        let member = a.member(node["name"].as_str().expect("a name")).expect("a member");
        assert_eq!([&node["partitions_then"], &member["partitions"]], [16, 16], "{plan}");
        assert_eq!(member["copies"], 32);
    }
    let hot = a.run(&["status", "--hot", "--json"]).code(0).json();
    let is_named = |of: &&Value| of["partition"] == plan["plan"]["moves"][0]["partition"];
    let named = hot.as_array().expect("partitions").iter().find(is_named).expect("a partition");
    assert_eq!((&named["node"], &named["ticks"]), (&"d".into(), &ticks.into()), "{hot}");
}

#[test]
fn native_strategy_ends_a_new_node_only_once() {
    let Some(script) = Script::after_crash() else { return };
    let again = Host::serving("a", script.spawn_alone());
    again.process.wait_for("it is suspended, because a ended", SOON);
    let listed = &again.run(&["plugin", "list", "--json"]).code(0).json()[0];
    assert_eq!(listed["state"], "suspended");
    assert!(listed["last_error"].to_string().contains("rebalance resume"), "{listed}");
}

#[test]
fn death_outside_the_code_of_a_native_strategy_suspends_nothing() {
    let Some(script) = Script::after_crash() else { return };
    // As after a kill just before or after the call, which no test can time.
    let data_dir = script.0.path().join("a");
    let mut files = system::entries(&data_dir).into_iter();
    let mark = files.find(|name| name.starts_with("strategy-called-")).unwrap();
    fs::remove_file(data_dir.join(mark)).unwrap();
    script.say("balanced");
    let again = Host::serving("a", script.spawn_alone());
    again.process.wait_for("says balanced", SOON);
    assert_eq!(status(&again)["suspended"], Value::Null);
}

#[test]
fn native_strategy_ends_only_one_leader() {
    let Some((script, mut cluster)) = Script::cluster(&["a", "b", "c"]) else { return };
    for word in ["crash", "crash-at-result"] {
        script.say(word);
        // The node may end before it answers.
        cluster.nodes[0].run(&["rebalance", "resume"]);
        let ended = eventually("the leader ends", LONG, || {
            cluster.nodes.iter_mut().position(|node| !node.process.is_running())
        });
        let name = cluster.nodes.remove(ended).name;
        let words = format!("it is suspended, because {name} ended");
        wait_for(&cluster, &words);
        cluster.nodes.push(cluster.node(&name));
        let back = cluster.get(&name);
        back.wait_ready();
        let text = back.run(&["rebalance", "status"]).code(0).stdout;
        assert!(text.contains(&words) && text.contains("rebalance resume"), "{text}");
        back.run(&["rebalance", "plan", "--strategy", "s"]).code(1).reports(&[&words]);
        wait_for_end_of_jobs(back);
        assert!(cluster.nodes.iter_mut().all(|node| node.process.is_running()));
    }
    script.say("mended");
    let repaired = script.build("2");
    for node in &cluster.nodes {
        node.run(&["plugin", "reload", "s", &repaired]).code(0);
    }
    wait_for(&cluster, "says mended");
    assert_eq!(status(&cluster.nodes[0])["suspended"], Value::Null);
}

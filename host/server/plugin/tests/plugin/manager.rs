//! Plugins under their manager: crashes, hangs, restarts, reloads, probation and stored values. The
//! last good answer must stay in use all the time.

#![expect(clippy::unwrap_used, reason = "a test, and clippy sees tests only in #[test] functions")]

use crate::common::{RealEnv, body, build, call, loader, spawner, targets};
use core::time::Duration;
use std::net::UdpSocket;
use std::path::Path;
use std::sync::Arc;
use tempfile::TempDir;
use tokio::sync::{oneshot, watch};
use tokio::time::timeout;
use zepto_abi::plugin::{EV_HEALTH, EV_SNAP_BEGIN, EV_SNAP_RESTORE};
use zepto_core::limits::PLUGIN_UDP_SOCKETS_MAX;
use zepto_plugin::config::PluginConfig;
use zepto_plugin::context::Setting;
use zepto_plugin::error::CommandError;
use zepto_plugin::file::{PluginFile, Target};
use zepto_plugin::grant::Grants;
use zepto_plugin::instance::FaultKind;
use zepto_plugin::manager::{Command, Handle, HeldReport, Manager, NoReply, Parts, Report, State};
use zepto_plugin::runner::{Delivery, Opening};

/// Longer than any step takes, even on a slow machine.
const DEADLINE: Duration = Duration::from_secs(30);
/// A policy with quick restarts.
const QUICK: &str = "backoff=10ms..20ms;max=3/10m";

struct Case {
    handle: Handle,
    directory: TempDir,
    failed: watch::Receiver<Option<String>>,
    target: Target,
}

fn variant(target: Target, defines: &[&str]) -> PluginFile {
    PluginFile::read(&build("puppet.c", target, defines)).unwrap()
}

/// What a manager needs, and the receiver of the error that stops the node.
fn parts(
    policy: &str,
    grants: &[&str],
    directory: &Path,
) -> (Parts, watch::Receiver<Option<String>>) {
    let mut config = PluginConfig::of("puppet".into(), "puppet".into());
    config.on_failure = policy.parse().unwrap();
    config.grants = grants.iter().map(|text| text.parse().unwrap()).collect();
    let (fail, failed) = watch::channel(None);
    let setting = Setting {
        name: "puppet".into(),
        node_id: "n0".into(),
        grants: Arc::new(Grants::of(&config.grants)),
        limits: config.limits,
        env: RealEnv::new(),
        waker: Arc::new(|| {}),
        partitions: Default::default(),
    };
    let parts = Parts {
        config,
        setting,
        opening: Opening::default(),
        loader: Arc::clone(loader()),
        spawn: spawner(),
        directory: directory.to_owned(),
        fail,
    };
    (parts, failed)
}

/// The number of nodes other than the plugin's own.
fn others(nodes: &[zepto_plugin::vet::Discovered]) -> usize {
    nodes.iter().filter(|node| node.id != "n0").count()
}

impl Case {
    async fn with(target: Target, policy: &str, grants: &[&str], directory: TempDir) -> Self {
        let (parts, failed) = parts(policy, grants, directory.path());
        let (manager, handle) = Manager::open(parts, variant(target, &[])).await.unwrap();
        tokio::spawn(manager.run());
        let case = Self { handle, directory, failed, target };
        case.nodes(1).await;
        case
    }

    async fn new(target: Target, policy: &str) -> Self {
        Self::with(target, policy, &[], tempfile::tempdir().unwrap()).await
    }

    /// Waits until this number of other nodes is known.
    async fn nodes(&self, count: usize) {
        let mut nodes = self.handle.nodes.clone();
        let known = timeout(DEADLINE, nodes.wait_for(|nodes| others(nodes) == count)).await;
        known.unwrap_or_else(|_| panic!("{:?}", self.report())).unwrap();
    }

    fn report(&self) -> Report {
        self.handle.report.borrow().clone()
    }

    async fn wait_report(&self, holds: impl FnMut(&Report) -> bool) -> Report {
        let mut report = self.handle.report.clone();
        let held = timeout(DEADLINE, report.wait_for(holds)).await;
        held.unwrap_or_else(|_| panic!("{:?}", self.report())).unwrap().clone()
    }

    /// Lets the plugin call a host function.
    async fn call(&self, number: u32, numbers: [u64; 3], first: &[u8], second: &[u8]) {
        let delivery = Delivery::notice(0x900 + number, 0, 0, body(numbers, first, second));
        self.handle.commands.send(Command::Deliver(delivery)).await.ok().unwrap();
    }

    /// Waits until the last error contains a text.
    async fn wait_error(&self, words: &str) {
        self.wait_counters(|report| report.tally.error.contains(words)).await;
    }

    /// Like `wait_report`, for counters: they are read once a second without a notification.
    async fn wait_counters(&self, holds: impl Fn(&Report) -> bool) {
        let counted = async {
            while !holds(&self.report()) {
                tokio::time::sleep(Duration::from_millis(20)).await;
            }
        };
        let counted = timeout(DEADLINE, counted).await;
        counted.unwrap_or_else(|_| panic!("{:?}", self.report()));
    }

    async fn send_event(&self, kind: u32) {
        let delivery = Delivery::notice(kind, 0, 0, vec![0; 32]);
        self.handle.commands.send(Command::Deliver(delivery)).await.ok().unwrap();
    }

    async fn ask(&self, kind: u32) -> Result<Vec<u8>, NoReply> {
        let (reply, answer) = oneshot::channel();
        let ask = Command::Ask(Delivery::question(kind, Vec::new()), reply);
        self.handle.commands.send(ask).await.ok().unwrap();
        timeout(DEADLINE, answer).await.unwrap().unwrap()
    }

    async fn reload(&self, defines: &[&str]) -> Result<String, CommandError> {
        let (reply, answer) = oneshot::channel();
        let file = Box::new(variant(self.target, defines));
        self.handle.commands.send(Command::Reload(file, reply)).await.ok().unwrap();
        timeout(DEADLINE, answer).await.unwrap().unwrap()
    }

    async fn configure(&self, json: &str) -> Result<(), CommandError> {
        let (reply, answer) = oneshot::channel();
        self.handle.commands.send(Command::Configure(json.into(), reply)).await.ok().unwrap();
        timeout(DEADLINE, answer).await.unwrap().unwrap()
    }

    async fn go_back(&self, defines: &[&str]) {
        let (reply, answer) = oneshot::channel();
        let file = variant(self.target, defines);
        let sha256 = file.sha256.to_string();
        self.handle.commands.send(Command::GoBack(Box::new(file), reply)).await.ok().unwrap();
        timeout(DEADLINE, answer).await.unwrap().unwrap().unwrap();
        assert_eq!((self.report().sha256, self.report().state), (sha256, State::Running));
    }

    async fn stop(self) -> TempDir {
        let (reply, stopped) = oneshot::channel();
        self.handle.commands.send(Command::Stop(reply)).await.ok().unwrap();
        timeout(DEADLINE, stopped).await.unwrap().unwrap();
        self.wait_report(|report| report.state == State::Stopped).await;
        self.directory
    }
}

/// The target for tests with traps. In a native plugin a trap would end the process.
fn sandboxed() -> Option<Target> {
    targets().contains(&Target::Wasm).then_some(Target::Wasm)
}

#[tokio::test(flavor = "multi_thread")]
async fn crashed_plugin_restarts_with_answer_kept() {
    let Some(target) = sandboxed() else { return };
    let case = Case::new(target, QUICK).await;
    case.send_event(0xA01).await;
    let report = case.wait_report(|report| report.restarts == 1).await;
    assert_eq!(report.faults[&FaultKind::Trap], 1);
    case.wait_report(|report| report.state == State::Running).await;
    assert_eq!(others(&case.handle.nodes.borrow()), 1);
    assert!(case.ask(EV_HEALTH).await.is_ok());
    case.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn crash_loop_ends_with_answer_kept() {
    let Some(target) = sandboxed() else { return };
    let case = Case::new(target, QUICK).await;
    for restarts in 1..=3 {
        case.send_event(0xA01).await;
        let up = |report: &Report| report.restarts == restarts && report.state == State::Running;
        case.wait_report(up).await;
    }
    case.send_event(0xA01).await;
    let report = case.wait_report(|report| report.state == State::Failed).await;
    assert_eq!((report.restarts, report.faults[&FaultKind::Trap]), (3, 4));
    assert!(report.last_error.contains("unreachable"), "{}", report.last_error);
    assert_eq!(others(&case.handle.nodes.borrow()), 1, "the last good answer");
    assert_eq!(case.ask(EV_HEALTH).await, Err(NoReply::Ended(report.last_error)));
    assert_eq!(*case.failed.borrow(), None, "the node continues");
    // A new version may start all the same.
    case.reload(&["NODES=3"]).await.unwrap();
    case.nodes(2).await;
    case.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn failed_plugin_can_stop_the_node() {
    let Some(target) = sandboxed() else { return };
    let mut case = Case::new(target, "max=0/10m;then=abort").await;
    case.send_event(0xA01).await;
    let failed = timeout(DEADLINE, case.failed.wait_for(Option::is_some)).await.unwrap();
    assert!(failed.unwrap().as_ref().unwrap().contains("plugin puppet failed"));
}

/// In both targets, even if the plugin catches its own panic.
#[tokio::test(flavor = "multi_thread")]
async fn panicked_plugin_restarts() {
    for target in targets() {
        let case = Case::new(target, QUICK).await;
        case.send_event(0xA0F).await;
        let report = case.wait_report(|report| report.restarts == 1).await;
        assert_eq!(report.faults[&FaultKind::Trap], 1);
        assert!(report.last_error.contains("test panic"), "{}", report.last_error);
        case.wait_report(|report| report.state == State::Running).await;
        // A new instance has no state of the previous one, not even in native code.
        let handled = case.ask(EV_HEALTH).await.unwrap();
        assert!(u64::from_le_bytes(handled.try_into().unwrap()) <= 3);
        case.stop().await;
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn wakeup_reaches_only_its_instance() {
    for target in targets() {
        let one = Case::new(target, QUICK).await;
        let other = Case::new(target, QUICK).await;
        let before = one.report().events;
        let others = other.report().events;
        // From another thread where that is possible.
        match target {
            Target::Native => one.send_event(0xA0E).await,
            Target::Wasm => one.call(call::WAKE, [0; 3], b"", b"").await,
        }
        one.wait_error("woken").await;
        assert_eq!(one.report().events, before + 2, "the event that wakes, and the wakeup");
        assert_eq!(other.report().events, others);
        // The end of one instance does not remove the waker of the other.
        other.stop().await;
        one.ask(EV_HEALTH).await.unwrap();
        one.call(call::WAKE, [0; 3], b"", b"").await;
        one.wait_error("woken").await;
        one.stop().await;
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn hung_native_plugin_is_replaced() {
    let case = Case::new(Target::Native, QUICK).await;
    case.send_event(0xA0D).await;
    let report = case.wait_report(|report| report.restarts == 1).await;
    assert_eq!(report.faults[&FaultKind::Hung], 1);
    assert_eq!(others(&case.handle.nodes.borrow()), 1, "the last good answer");
    case.wait_report(|report| report.state == State::Running).await;
    assert!(case.ask(EV_HEALTH).await.is_ok());
    case.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn question_without_reply_times_out() {
    for target in targets() {
        let case = Case::new(target, QUICK).await;
        assert_eq!(case.ask(EV_SNAP_BEGIN).await, Ok(b"first".to_vec()));
        assert_eq!(case.ask(EV_SNAP_RESTORE).await, Err(NoReply::Late));
        assert_eq!(case.report().unanswered, 1);
        assert!(matches!(case.ask(0x999).await, Err(NoReply::Refused { .. })), "refused at once");
        case.stop().await;
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn reload_hands_over_the_state() {
    for target in targets() {
        let case = Case::new(target, QUICK).await;
        for _ in 0..5 {
            case.ask(EV_HEALTH).await.unwrap();
        }
        let handled = case.ask(EV_HEALTH).await.unwrap();
        let text = case.reload(&["NODES=3"]).await.unwrap();
        assert!(text.starts_with("puppet 0.1.0 "), "{text}");
        case.nodes(2).await;
        let report = case.report();
        assert_eq!((report.reloads, report.state), (1, State::Probation));
        let after = case.ask(EV_HEALTH).await.unwrap();
        let count = |bytes: &[u8]| u64::from_le_bytes(bytes.try_into().unwrap());
        assert!(count(&after) > count(&handled), "{handled:?} {after:?}");
        // The same file again changes nothing.
        assert!(case.reload(&["NODES=3"]).await.unwrap().contains("already"));
        case.stop().await;
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn reload_refuses_unhealthy_version() {
    for target in targets() {
        let case = Case::new(target, QUICK).await;
        let before = case.report().sha256;
        let why = case.reload(&["SICK"]).await.unwrap_err().to_string();
        assert!(why.contains("health check failed"), "{why}");
        let again = case.reload(&["SICK"]).await.unwrap_err().to_string();
        assert!(again.contains("quarantine"), "{again}");
        let kinds = case.reload(&["OTHER_KINDS"]).await.unwrap_err().to_string();
        assert!(kinds.contains("kinds"), "{kinds}");
        let report = case.report();
        assert_eq!((report.sha256, report.reloads, report.state), (before, 0, State::Running));
        assert!(case.ask(EV_HEALTH).await.is_ok());
        case.stop().await;
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn crash_on_probation_is_rolled_back() {
    let Some(target) = sandboxed() else { return };
    let case = Case::new(target, QUICK).await;
    let before = case.report().sha256;
    let why = case.reload(&["TRAPS"]).await.unwrap_err().to_string();
    assert!(why.contains("rolled back") && why.contains("unreachable"), "{why}");
    let report = case.report();
    assert_eq!((report.sha256, report.rollbacks), (before.clone(), 1));
    case.wait_report(|report| report.state == State::Running).await;
    assert_eq!(others(&case.handle.nodes.borrow()), 1);
    assert!(case.ask(EV_HEALTH).await.is_ok());
    let again = case.reload(&["TRAPS"]).await.unwrap_err().to_string();
    assert!(again.contains("quarantine"), "{again}");
    // A crash later in the probation has the same result.
    case.reload(&["NODES=3"]).await.unwrap();
    case.nodes(2).await;
    case.send_event(0xA01).await;
    case.wait_report(|report| report.rollbacks == 2 && report.sha256 == before).await;
    case.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn way_back_has_neither_quarantine_nor_probation() {
    let Some(target) = sandboxed() else { return };
    let case = Case::new(target, QUICK).await;
    case.reload(&["NODES=3"]).await.unwrap();
    case.go_back(&[]).await;
    // The version that was left is not in quarantine until it fails.
    case.reload(&["NODES=3"]).await.unwrap();
    case.send_event(0xA01).await;
    case.wait_report(|report| report.rollbacks == 2).await;
    case.go_back(&["NODES=3"]).await;
    case.send_event(0xA01).await;
    let report = case.wait_report(|report| report.restarts == 1).await;
    assert_eq!(report.rollbacks, 2);
    case.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn rollback_keeps_a_changed_configuration() {
    for target in targets() {
        let case = Case::new(target, QUICK).await;
        case.reload(&["CONFIGURABLE"]).await.unwrap();
        case.configure("4").await.unwrap();
        case.go_back(&[]).await;
        case.nodes(3).await;
        case.reload(&["CONFIGURABLE"]).await.unwrap();
        case.configure("6").await.unwrap();
        case.send_event(0xA0F).await;
        case.nodes(5).await;
        assert_eq!(case.report().rollbacks, 2);
        case.stop().await;
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn rollback_says_when_the_configuration_does_not_fit() {
    let case = Case::new(Target::Native, QUICK).await;
    case.reload(&["CONFIGURABLE"]).await.unwrap();
    case.configure(r#""fail""#).await.unwrap();
    case.send_event(0xA0F).await;
    let why = case.wait_report(|report| report.rollbacks == 1).await.last_error;
    assert!(why.contains("test panic") && why.contains("its earlier configuration"), "{why}");
    case.configure(r#""fail""#).await.unwrap_err();
    case.send_event(0xA0F).await;
    case.wait_report(|report| report.restarts == 1 && report.state == State::Running).await;
    case.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn rolled_back_version_can_bind_again() {
    let Some(target) = sandboxed() else { return };
    let grants = ["udp=bind 127.0.0.1:0 peers 127.0.0.1/32"];
    let case = Case::with(target, QUICK, &grants, tempfile::tempdir().unwrap()).await;
    let bind_all = async || {
        for _ in 0..PLUGIN_UDP_SOCKETS_MAX {
            case.call(call::UDP_BIND, [0; 3], b"127.0.0.1:0", b"").await;
        }
        case.ask(EV_HEALTH).await.unwrap();
        case.report().errors
    };
    assert_eq!(bind_all().await, 0);
    case.call(call::UDP_BIND, [0; 3], b"127.0.0.1:0", b"").await;
    case.wait_report(|report| report.errors == 1).await;
    case.reload(&["TRAPS"]).await.unwrap_err();
    assert_eq!(case.report().rollbacks, 1);
    assert_eq!(bind_all().await, 1, "no further bind was refused");
    case.stop().await;
}

/// Nodes that a version emits before START are refused with an error.
#[tokio::test(flavor = "multi_thread")]
async fn only_version_in_service_emits_nodes() {
    for target in targets() {
        let case = Case::new(target, QUICK).await;
        case.reload(&["EAGER", "NODES=3"]).await.unwrap();
        case.nodes(2).await;
        // While it imported the state.
        case.wait_counters(|report| report.refusals().get("not_serving") == Some(&1)).await;
        let refused = case.report();
        assert_eq!((refused.rollbacks, refused.state), (0, State::Probation));
        case.stop().await;
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn reload_respects_the_pinned_hash() {
    let Some(target) = sandboxed() else { return };
    let directory = tempfile::tempdir().unwrap();
    let (mut parts, _) = parts(QUICK, &[], directory.path());
    let file = variant(target, &[]);
    parts.config.sha256 = Some(file.sha256);
    let (manager, handle) = Manager::open(parts, file).await.unwrap();
    tokio::spawn(manager.run());
    let (reply, answer) = oneshot::channel();
    let other = Box::new(variant(target, &["NODES=3"]));
    handle.commands.send(Command::Reload(other, reply)).await.ok().unwrap();
    let why = timeout(DEADLINE, answer).await.unwrap().unwrap().unwrap_err();
    assert!(why.to_string().contains("ZP-LOAD-001"), "{why}");
    assert_eq!(handle.report.borrow().reloads, 0);
}

/// During the probation both versions use the same values.
#[tokio::test(flavor = "multi_thread")]
async fn stored_values_survive_a_rollback() {
    let Some(target) = sandboxed() else { return };
    let case = Case::with(target, QUICK, &["kv"], tempfile::tempdir().unwrap()).await;
    case.call(call::KV_PUT, [0; 3], b"old", b"of the old").await;
    case.reload(&["NODES=3"]).await.unwrap();
    case.call(call::KV_PUT, [0; 3], b"new", b"of the new").await;
    case.send_event(0xA01).await;
    case.wait_report(|report| report.rollbacks == 1 && report.state == State::Running).await;
    case.call(call::KV_PUT, [0; 3], b"more", b"").await;
    for (key, value) in [("old", "of the old"), ("new", "of the new")] {
        case.call(call::KV_GET, [0, 100, 0], key.as_bytes(), b"").await;
        case.wait_error(value).await;
    }
    case.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn timers_do_not_starve_other_events() {
    for target in targets() {
        let port = UdpSocket::bind("127.0.0.1:0").unwrap().local_addr().unwrap().port();
        let address = format!("127.0.0.1:{port}");
        let grant = format!("udp=bind 127.0.0.1:{port} peers 127.0.0.1/32");
        let case = Case::with(target, QUICK, &[&grant], tempfile::tempdir().unwrap()).await;
        case.call(call::UDP_BIND, [0; 3], address.as_bytes(), b"").await;
        case.ask(EV_HEALTH).await.unwrap();
        // Each timer is set again when it expires.
        case.send_event(0xA10).await;
        case.wait_report(|report| report.events > 200).await;
        UdpSocket::bind("127.0.0.1:0").unwrap().send_to(b"hello", &address).unwrap();
        case.wait_error("received").await;
        case.stop().await;
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn large_removal_on_probation_is_rolled_back() {
    for target in targets() {
        let case = Case::new(target, QUICK).await;
        case.reload(&["NODES=9"]).await.unwrap();
        case.nodes(8).await;
        let before = case.report().sha256;
        let why = case.reload(&["NODES=4"]).await.unwrap_err().to_string();
        assert!(why.contains("removes too many"), "{why}");
        let report = case.report();
        assert_eq!((report.sha256, report.rollbacks, report.held), (before, 1, 1));
        assert_eq!(
            report.discovery.unwrap().held,
            None,
            "the held answer is dropped with its version"
        );
        assert_eq!(others(&case.handle.nodes.borrow()), 8);
        case.stop().await;
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn operator_confirms_the_held_answer() {
    for target in targets() {
        let case = Case::new(target, QUICK).await;
        let confirm = async || {
            let (reply, answer) = oneshot::channel();
            case.handle.commands.send(Command::Confirm(reply)).await.ok().unwrap();
            answer.await.unwrap()
        };
        assert_eq!(confirm().await, None, "nothing is held");
        // An answer without other nodes.
        let nobody = zepto_message::write_nodes(9, zepto_message::Mode::Full, &[], &[]);
        case.call(call::EMIT, [0; 3], &nobody, b"").await;
        let held = |r: &Report| {
            r.discovery.as_ref().is_some_and(|d| {
                d.held == Some(HeldReport { removes: 1, known: 1, wants_operator: true })
            })
        };
        case.wait_report(held).await;
        assert_eq!(others(&case.handle.nodes.borrow()), 1);
        assert_eq!(confirm().await, Some("1 removed, 0 added".into()));
        case.nodes(0).await;
        case.stop().await;
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn stored_values_survive_a_node_restart() {
    for target in targets() {
        let grants = ["kv"];
        let case = Case::with(target, QUICK, &grants, tempfile::tempdir().unwrap()).await;
        case.call(call::KV_PUT, [0; 3], b"key", b"kept").await;
        case.ask(EV_HEALTH).await.unwrap();
        let directory = case.stop().await;

        let case = Case::with(target, QUICK, &grants, directory).await;
        case.call(call::KV_GET, [0, 100, 0], b"key", b"").await;
        case.wait_error("kept").await;
        let directory = case.stop().await;

        let path = directory.path().join("puppet.kv");
        std::fs::write(&path, b"damaged").unwrap();
        let opened = Manager::open(parts(QUICK, &grants, directory.path()).0, variant(target, &[]));
        let error = opened.await.err().unwrap().to_string();
        assert!(error.contains("damaged"), "{error}");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn datagrams_are_dropped_without_a_grant() {
    for target in targets() {
        let port = UdpSocket::bind("127.0.0.1:0").unwrap().local_addr().unwrap().port();
        let grant = format!("udp=bind 127.0.0.1:{port} peers 127.0.0.1/32");
        let directory = tempfile::tempdir().unwrap();
        let case = Case::with(target, QUICK, &[&grant], directory).await;
        let address = format!("127.0.0.1:{port}");
        case.call(call::UDP_BIND, [0; 3], address.as_bytes(), b"").await;
        case.ask(EV_HEALTH).await.unwrap();
        let good = UdpSocket::bind("127.0.0.1:0").unwrap();
        let stranger = UdpSocket::bind("127.0.0.2:0").unwrap();
        let before = case.report().events;
        stranger.send_to(b"stranger", &address).unwrap();
        good.send_to(&[0; 1401], &address).unwrap();
        good.send_to(b"hello", &address).unwrap();
        case.wait_report(|report| report.events > before).await;
        case.wait_error("hello").await;
        assert_eq!(case.report().dropped, 2);
        case.stop().await;
    }
}

//! The manager of one plugin. It delivers events one after the other, asks questions with a
//! deadline, restarts a failed plugin, keeps new versions on probation, and publishes the nodes
//! that discovery finds.

mod ask;
mod discovery;
mod failure;
mod handle;
mod live;
mod quarantine;
mod reload;
mod report;
mod restarts;
mod timers;
mod worker;

pub use ask::NoReply;
pub use handle::Handle;
pub use report::{DiscoveryReport, HeldReport, Report, State};
pub use worker::Spawn;

use crate::config::PluginConfig;
use crate::context::Setting;
use crate::context::new_generation;
use crate::error::{CommandError, LoadError};
use crate::file::PluginFile;
use crate::kv::Kv;
use crate::loader::{Loaded, Loader};
use crate::runner::{Delivery, Opening};
use crate::vet::{Discovered, Roster};
use ask::{Reply, answer_of, ask_and_wait, refused};
use core::time::Duration;
use live::{Live, Outcome, PluginReply, kv_path};
use quarantine::Quarantine;
use restarts::Restarts;
use std::collections::BTreeMap;
use std::path::PathBuf;
use std::sync::Arc;
use tokio::sync::{mpsc, oneshot, watch};
use zepto_abi::plugin::{KIND_DECODER, KIND_DISCOVERY, PluginStatus, STOP_NODE};
use zepto_core::env::Env;
use zepto_core::limits::PLUGIN_STOP_MS;
use zepto_core::time::Nanos;

/// Time between two reads of an instance's counters.
const TALLY_EVERY_NS: u64 = 1_000_000_000;
/// Begins the last error of a plugin that has faulted at its `STOP`.
const AT_STOP: &str = "at its stop: ";
const MS: u64 = 1_000_000;

/// Refusals because of limits and grants. Other refusals show that a plugin violates the interface.
const HARMLESS_REFUSALS: [&str; 12] = [
    "log_lines",
    "http_busy",
    "udp_busy",
    "timer",
    "metric",
    "kv",
    "too_much",
    "not_granted",
    "not_serving",
    "http_url",
    "dns_name",
    "udp_address",
];

/// A command for the manager of a plugin.
pub enum Command {
    /// Replace the plugin by a new version.
    Reload(Box<PluginFile>, oneshot::Sender<Result<String, CommandError>>),
    /// Return to an earlier version, for good.
    GoBack(Box<PluginFile>, oneshot::Sender<Result<String, CommandError>>),
    /// Apply the list of nodes that is in quarantine, because an operator has confirmed it.
    Confirm(oneshot::Sender<Option<String>>),
    /// So many other members of the cluster are active.
    Members(usize),
    /// Use another configuration, JSON.
    Configure(String, oneshot::Sender<Result<(), CommandError>>),
    /// Ask a question.
    Ask(Delivery, Reply),
    /// Deliver an event.
    Deliver(Delivery),
    /// Say whether the plugin waits for the answer to a request.
    IsRequesting(oneshot::Sender<bool>),
    /// Stop the plugin.
    Stop(oneshot::Sender<()>),
}

/// What a manager needs.
pub struct Parts {
    /// The plugin's configuration.
    pub config: PluginConfig,
    /// The environment of its instances. Each gets a waker of its own.
    pub setting: Setting,
    /// What its instances learn about the node when they open.
    pub opening: Opening,
    /// Loads new versions.
    pub loader: Arc<Loader>,
    /// Starts threads.
    pub spawn: Spawn,
    /// Directory of its stored values.
    pub directory: PathBuf,
    /// Receives the error of a failed plugin whose policy is to stop the node.
    pub fail: watch::Sender<Option<String>>,
}

/// The manager of one plugin.
pub struct Manager {
    parts: Parts,
    env: Arc<dyn Env>,
    live: Option<Live>,
    /// Set while the version in service is on probation.
    previous: Option<Previous>,
    loaded: Loaded,
    kv: Kv,
    roster: Option<Roster>,
    /// By token.
    questions: BTreeMap<u64, OpenQuestion>,
    restarts: Restarts,
    restart_at: Option<Nanos>,
    resync_at: Option<Nanos>,
    tally_at: Nanos,
    /// Holds back an answer of discovery that removes too many nodes.
    quarantine: Quarantine,
    commands: mpsc::Receiver<Command>,
    report: watch::Sender<Report>,
    nodes: watch::Sender<Arc<Vec<Discovered>>>,
}

/// The previous version of a plugin, which stays open for a rollback.
struct Previous {
    live: Live,
    /// The end of the probation.
    until: Nanos,
}

/// A question to which the plugin has not replied yet.
struct OpenQuestion {
    due: Nanos,
    reply: Reply,
}

/// Commands that may wait for one manager.
const COMMANDS_MAX: usize = 64;

impl Manager {
    /// Loads and opens a plugin. [`Self::run`] puts it into service.
    ///
    /// # Errors
    /// The reason why it does not open. Nothing is left behind.
    pub async fn open(parts: Parts, file: PluginFile) -> Result<(Self, Handle), LoadError> {
        let loader = Arc::clone(&parts.loader);
        let setting = parts.setting.clone();
        let loading = tokio::task::spawn_blocking(move || loader.load(&file, &setting));
        let loaded = loading.await.map_err(|error| LoadError::System(error.to_string()))??;
        if loaded.info.kinds & !crate::direct::KINDS == 0 {
            let (kind, command) = match loaded.info.kinds & (1 << KIND_DECODER) {
                0 => ("transform", "transform run"),
                _ => ("decoder", "feed --decoder"),
            };
            return Err(LoadError::Kind(format!(
                "it is a {kind}, which runs in no node; give it to `{command}`, or try it with \
                 `plugin try --input FILE`"
            )));
        }
        let env = Arc::clone(&parts.setting.env);
        let is_discovery = loaded.info.kinds & (1 << KIND_DISCOVERY) != 0;
        let roster =
            is_discovery.then(|| Roster::new(&parts.setting.node_id).at(&parts.opening.address));
        let mut first = Report { name: parts.setting.name.clone(), ..Report::default() };
        first.set_loaded(&loaded);
        let (commands, waiting) = mpsc::channel(COMMANDS_MAX);
        let (report, told) = watch::channel(first);
        let (nodes, known) = watch::channel(Arc::default());
        let mut manager = Self {
            restarts: Restarts::new(parts.config.on_failure),
            env,
            live: None,
            previous: None,
            kv: load_kv(&parts).await?,
            roster,
            questions: BTreeMap::new(),
            restart_at: None,
            resync_at: None,
            tally_at: Nanos(0),
            quarantine: Quarantine::default(),
            commands: waiting,
            report,
            nodes,
            loaded,
            parts,
        };
        let (live, outcome) = manager.open_instance(&manager.loaded.clone()).await?;
        manager.live = Some(live);
        manager.handle_outcome(outcome).await;
        let kinds = manager.loaded.info.kinds;
        let message_bytes_max = manager.parts.setting.limits.message.0;
        let handle = Handle { commands, report: told, nodes: known, kinds, message_bytes_max };
        Ok((manager, handle))
    }

    /// Opens an instance of a version.
    async fn open_instance(&mut self, loaded: &Loaded) -> Result<(Live, Outcome), LoadError> {
        Live::open(loaded, &self.parts, new_generation(), self.kv.clone()).await
    }

    /// Runs the plugin until it is stopped.
    pub async fn run(mut self) {
        self.begin().await;
        loop {
            let due = self.due();
            let pause = Duration::from_nanos(due.0.saturating_sub(self.env.now().0));
            let env = Arc::clone(&self.env);
            let next = async {
                match &mut self.live {
                    Some(live) => live.next(&env).await,
                    None => core::future::pending().await,
                }
            };
            tokio::select! {
                // Scheduled work comes before events, so that a busy plugin cannot delay it.
                biased;
                command = self.commands.recv() => match command {
                    Some(Command::Stop(reply)) => {
                        self.end().await;
                        let _gone = reply.send(());
                        return;
                    }
                    None => return self.end().await,
                    Some(command) => self.execute(command).await,
                },
                () = tokio::time::sleep(pause) => self.tick().await,
                delivery = next => self.deliver(delivery).await,
            }
        }
    }

    /// Puts the instance into service.
    async fn begin(&mut self) {
        let state = if self.previous.is_some() { State::Probation } else { State::Running };
        self.report.send_modify(|report| report.state = state);
        self.deliver(Delivery::start()).await;
    }

    async fn execute(&mut self, command: Command) {
        // The receiver of a reply may be gone.
        match command {
            Command::Reload(file, reply) => drop(reply.send(self.reload(*file).await)),
            Command::GoBack(file, reply) => drop(reply.send(self.go_back(*file).await)),
            Command::Confirm(reply) => drop(reply.send(self.confirm())),
            Command::Members(active) => self.set_members(active),
            Command::Configure(json, reply) => drop(reply.send(self.configure(json).await)),
            Command::Ask(delivery, reply) => self.ask(delivery, reply).await,
            Command::Deliver(delivery) => self.deliver(delivery).await,
            Command::IsRequesting(reply) => {
                let _gone = reply.send(self.live.as_ref().is_some_and(Live::is_requesting));
            }
            Command::Stop(_) => {}
        }
    }

    /// Delivers an event and handles its outcome.
    async fn deliver(&mut self, delivery: Delivery) {
        let Some(live) = self.live.as_mut() else { return };
        match live.deliver(delivery).await {
            Ok(outcome) => self.handle_outcome(outcome).await,
            Err(fault) => self.fault(&fault).await,
        }
    }

    async fn handle_outcome(&mut self, outcome: Outcome) {
        if let Some(status) = outcome.status {
            let is_error = status < 0 && status != PluginStatus::Unsupported.code();
            self.report.send_modify(|report| {
                report.events += 1;
                report.event_ns += outcome.took_ns;
                report.event_ns_max = report.event_ns_max.max(outcome.took_ns);
                if is_error {
                    report.errors += 1;
                    let why = refused(status, &outcome.error, Vec::new());
                    report.set_error(why.to_string(), &*self.env);
                }
            });
        }
        for PluginReply { token, status, bytes } in outcome.replies {
            let Some(OpenQuestion { reply, .. }) = self.questions.remove(&token) else { continue };
            // The receiver may be gone.
            drop(reply.send(answer_of(status, &outcome.error, bytes)));
        }
        let from = self.generation();
        for answer in outcome.answers {
            // A rollback after an earlier answer may have replaced the instance.
            if self.generation() != from {
                return;
            }
            self.offer(&answer).await;
        }
    }

    /// The number of the instance in service.
    fn generation(&self) -> Option<u32> {
        self.live.as_ref().map(|live| live.generation)
    }

    /// The time of the next scheduled work.
    fn due(&self) -> Nanos {
        let questions = self.questions.values().map(|question| question.due);
        let probation = self.previous.as_ref().map(|previous| previous.until);
        let times = [self.restart_at, self.resync_at, probation, Some(self.tally_at)];
        questions.chain(times.into_iter().flatten()).min().unwrap_or(self.tally_at)
    }

    /// Does the scheduled work that is due.
    async fn tick(&mut self) {
        let now = self.env.now();
        self.expire_questions(now).await;
        if self.restart_at.is_some_and(|at| at <= now) {
            self.restart().await;
        }
        if self.resync_at.is_some_and(|at| at <= now) {
            self.resync_at = None;
            self.deliver(Delivery::resync()).await;
        }
        if self.previous.as_ref().is_some_and(|previous| previous.until <= now) {
            self.end_probation().await;
        }
        if self.tally_at <= now {
            self.tally_at = Nanos(now.0 + TALLY_EVERY_NS);
            self.read_counters().await;
            self.check_held(now).await;
        }
    }

    /// Reads the counters of the instance. Rolls back a new version that violates the interface.
    async fn read_counters(&mut self) {
        let Some(live) = &self.live else { return };
        let Some(tally) = live.tally().await else { return };
        let dropped = live.dropped();
        let broken =
            tally.refusals.keys().find(|reason| !HARMLESS_REFUSALS.contains(reason)).copied();
        self.report.send_if_modified(|report| {
            report.dropped = dropped;
            if report.last_error.is_empty() && tally.error != report.tally.error {
                report.error_ms = self.env.wall_ms();
            }
            report.tally = tally;
            false
        });
        if let Some(reason) = broken.filter(|_| self.previous.is_some()) {
            self.roll_back(&format!("the host refuses its calls or answers: {reason}")).await;
        }
    }

    async fn end(&mut self) {
        if let Some(Previous { live, .. }) = self.previous.take() {
            live.close().await;
        }
        if let Some(live) = self.live.take() {
            self.stop_instance(live, STOP_NODE).await;
        }
        self.report.send_modify(|report| report.state = State::Stopped);
    }

    /// Stops an instance and closes it.
    async fn stop_instance(&mut self, mut live: Live, reason: i32) {
        self.send_stop(&mut live, reason).await;
        live.close().await;
    }

    /// Sends STOP to an instance and waits a short time for the reply. Then ends its timers,
    /// requests and sockets.
    async fn send_stop(&mut self, live: &mut Live, reason: i32) {
        let until = Nanos(self.env.now().0 + PLUGIN_STOP_MS * MS);
        // Outcomes of other events no longer matter.
        let mut outcomes = Vec::new();
        let stopped =
            ask_and_wait(live, &self.env, Delivery::stop(reason), until, &mut outcomes).await;
        let plugin = &self.parts.setting.name;
        match stopped {
            Err(NoReply::Refused { status, why: fault, .. })
                if status == PluginStatus::Panic.code() =>
            {
                tracing::error!(plugin, "{AT_STOP}{fault}");
                self.report.send_modify(|report| {
                    report.set_error(format!("{AT_STOP}{fault}"), &*self.env);
                    report.has_faulted_at_stop = true;
                });
            }
            Err(why) => tracing::debug!(plugin, %why, "no reply to STOP"),
            Ok(_) => {}
        }
        live.release().await;
    }
}

/// Reads the stored values of a plugin.
async fn load_kv(parts: &Parts) -> Result<Kv, LoadError> {
    let Some(limit) = parts.setting.grants.kv_bytes else { return Ok(Kv::default()) };
    let path = kv_path(&parts.directory, &parts.setting.name);
    let read = tokio::task::spawn_blocking(move || {
        Kv::read(&path, limit)
            .map_err(|error| LoadError::System(format!("{}: {error}", path.display())))
    });
    read.await.map_err(|error| LoadError::System(error.to_string()))?
}

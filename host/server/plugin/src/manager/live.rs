//! A running instance with its timers, requests and sockets, which end with the instance.

use super::Parts;
use super::timers::Timers;
use super::worker::{self, Job};
use crate::context::{Effect, Setting};
use crate::dns::{self, Lookup};
use crate::error::LoadError;
use crate::grant::UdpGrant;
use crate::http::{Client, Part, Prepared, perform};
use crate::instance::{Fault, FaultKind};
use crate::kv::{Kv, replace};
use crate::loader::Loaded;
use crate::runner::{Delivered, Delivery, Runner, Tally};
use crate::vet::Answer;
use core::sync::atomic::{AtomicU64, Ordering};
use core::time::Duration;
use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use tokio::net::UdpSocket;
use tokio::sync::{Notify, mpsc, oneshot};
use tokio::task::JoinHandle;
use tokio::time::timeout;
use zepto_core::env::Env;
use zepto_core::limits::{
    PLUGIN_HTTP_QUEUE_MAX, PLUGIN_HUNG_AFTER_MS, PLUGIN_QUEUE_MAX, PLUGIN_UDP_BYTES_MAX,
};

/// Both ends of a bounded channel, through which tasks pass events to the instance.
struct Queue<T> {
    sender: mpsc::Sender<T>,
    receiver: mpsc::Receiver<T>,
}

impl<T> Queue<T> {
    fn new(capacity: usize) -> Self {
        let (sender, receiver) = mpsc::channel(capacity);
        Self { sender, receiver }
    }
}

/// A datagram that the socket with this token has received.
struct Datagram {
    token: u64,
    from: SocketAddr,
    bytes: Vec<u8>,
}

/// A task that ends with its owner.
struct Task(JoinHandle<()>);

impl Task {
    /// Ends the task and waits until it has released everything.
    async fn end(mut self) {
        self.0.abort();
        if let Err(error) = (&mut self.0).await
            && error.is_panic()
        {
            tracing::error!("a task of a plugin panicked");
        }
    }
}

impl Drop for Task {
    fn drop(&mut self) {
        self.0.abort();
    }
}

/// The part of a delivery's result that the manager handles.
#[derive(Debug, Default)]
pub(super) struct Outcome {
    /// The plugin's status; `None` if the event was not delivered.
    pub status: Option<i32>,
    /// The token of the question, if it was one.
    pub question: Option<u64>,
    /// Answers about nodes, in order.
    pub answers: Vec<Answer>,
    /// Replies to questions, in order.
    pub replies: Vec<PluginReply>,
    /// The last error during the event, or empty.
    pub error: String,
    /// Duration of the handler, ns.
    pub took_ns: u64,
}

/// A plugin's reply to the question with this token. A negative status is a refusal.
#[derive(Debug)]
pub(super) struct PluginReply {
    pub token: u64,
    pub status: i32,
    pub bytes: Vec<u8>,
}

/// A running instance.
pub(super) struct Live {
    /// The version that it runs.
    pub loaded: Loaded,
    /// Its number, which is unique in this process.
    pub generation: u32,
    /// The configuration that it has accepted last, JSON.
    pub config: String,
    /// Whether an event has ended in a fault, after which it takes no other.
    pub has_failed: bool,
    setting: Setting,
    jobs: mpsc::Sender<Job>,
    wake: Arc<Notify>,
    timers: Timers,
    /// Whether the last event was a timer: then other events come first.
    was_timer: bool,
    client: Arc<Client>,
    requests: BTreeMap<u64, Task>,
    sockets: BTreeMap<u64, (Arc<UdpSocket>, Task)>,
    parts: Queue<(u64, Part)>,
    answers: Queue<Delivery>,
    datagrams: Queue<Datagram>,
    /// Sockets that could not be bound. The plugin still has to get an event for each.
    failed_sockets: Vec<u64>,
    dropped: Arc<AtomicU64>,
    kv_path: PathBuf,
}

/// The file with the stored values of a plugin.
pub(super) fn kv_path(directory: &Path, name: &str) -> PathBuf {
    directory.join(format!("{name}.kv"))
}

impl Live {
    /// Opens an instance on a new thread.
    pub async fn open(
        loaded: &Loaded,
        parts: &Parts,
        generation: u32,
        kv: Kv,
    ) -> Result<(Self, Outcome), LoadError> {
        let Parts { directory, spawn, opening, .. } = parts;
        let mut setting = parts.setting.clone();
        let wake = Arc::new(Notify::new());
        let waker = Arc::clone(&wake);
        setting.waker = Arc::new(move || waker.notify_one());
        let version = loaded.clone();
        let runner_setting = setting.clone();
        // Instantiating runs the start function, which may take until its deadline.
        let made = tokio::task::spawn_blocking(move || {
            Runner::new(&version, runner_setting, generation, kv)
        });
        let runner = made.await.map_err(|error| LoadError::System(error.to_string()))??;
        let jobs = worker::start(spawn, &setting.name, runner);
        let jobs = jobs.map_err(|error| LoadError::System(format!("no thread: {error}")))?;
        let mut live = Self {
            loaded: loaded.clone(),
            generation,
            config: opening.config.clone(),
            has_failed: false,
            kv_path: kv_path(directory, &setting.name),
            jobs,
            wake,
            timers: Timers::default(),
            was_timer: false,
            client: Arc::default(),
            requests: BTreeMap::new(),
            sockets: BTreeMap::new(),
            parts: Queue::new(PLUGIN_HTTP_QUEUE_MAX),
            answers: Queue::new(PLUGIN_HTTP_QUEUE_MAX),
            datagrams: Queue::new(PLUGIN_QUEUE_MAX),
            failed_sockets: Vec::new(),
            dropped: Arc::default(),
            setting,
        };
        let within = live.setting.limits.open();
        let opening = opening.clone();
        let opened = live.ask(within, |reply| Job::Open(opening, reply)).await;
        let done = opened.map_err(|fault| LoadError::Open(fault.to_string()))??;
        let outcome = live.carry_out(done).await;
        Ok((live, outcome))
    }

    /// Sends a job to the thread and waits for the reply, with a deadline.
    async fn ask<R>(
        &self,
        within: Duration,
        job: impl FnOnce(oneshot::Sender<R>) -> Job,
    ) -> Result<R, Fault> {
        let (reply, answer) = oneshot::channel();
        let within = within + Duration::from_millis(PLUGIN_HUNG_AFTER_MS);
        let asked = async {
            self.jobs.send(job(reply)).await.ok()?;
            answer.await.ok()
        };
        match timeout(within, asked).await {
            Ok(Some(answer)) => Ok(answer),
            Ok(None) => Err(Fault::new(FaultKind::Broken, "its thread has ended".into())),
            Err(_) => {
                let text = format!("the call did not return within {} ms", within.as_millis());
                Err(Fault::new(FaultKind::Hung, text))
            }
        }
    }

    /// Delivers an event and carries out its effects.
    pub async fn deliver(&mut self, delivery: Delivery) -> Result<Outcome, Fault> {
        let within = delivery.within(&self.setting.limits);
        let done = self.ask(within, |reply| Job::Deliver(delivery, reply)).await.flatten();
        self.has_failed |= done.is_err();
        Ok(self.carry_out(done?).await)
    }

    /// The counters of the instance.
    pub async fn tally(&self) -> Option<Tally> {
        self.ask(self.setting.limits.event, Job::Tally).await.ok()
    }

    /// The number of datagrams that were dropped or not sent.
    pub fn dropped(&self) -> u64 {
        self.dropped.load(Ordering::Relaxed)
    }

    /// Forgets a question whose reply is no longer expected.
    pub async fn forget_question(&self, token: u64) {
        // If the thread has ended, there is nothing to forget.
        drop(self.jobs.send(Job::ForgetQuestion(token)).await);
    }

    /// Ends all timers, requests and sockets, so that another instance may bind the same addresses.
    /// This instance may be put into service again.
    pub async fn release(&mut self) {
        // If the thread has ended, there is nothing to forget.
        drop(self.jobs.send(Job::ForgetAll).await);
        self.timers = Timers::default();
        self.requests.clear();
        for (_, (socket, task)) in core::mem::take(&mut self.sockets) {
            drop(socket);
            task.end().await;
        }
        self.failed_sockets.clear();
        self.parts = Queue::new(PLUGIN_HTTP_QUEUE_MAX);
        self.answers = Queue::new(PLUGIN_HTTP_QUEUE_MAX);
        self.datagrams = Queue::new(PLUGIN_QUEUE_MAX);
    }

    /// Closes the instance. Its values are already stored.
    pub async fn close(mut self) {
        self.release().await;
        let within = self.setting.limits.event;
        let closed = self.ask(within, |reply| Job::Close(within, reply)).await;
        if let Err(fault) = closed {
            tracing::warn!(plugin = self.setting.name, %fault, "the plugin did not close");
        }
    }

    /// The next event from its timers, requests, sockets and threads. Cancel-safe.
    pub async fn next(&mut self, env: &Arc<dyn Env>) -> Delivery {
        loop {
            if let Some(token) = self.failed_sockets.pop() {
                return Delivery::socket_failed(token);
            }
            if core::mem::take(&mut self.was_timer)
                && let Some(waiting) = self.waiting()
            {
                return waiting;
            }
            let now = env.now();
            if let Some((id, repeats)) = self.timers.pop(now) {
                self.was_timer = true;
                return Delivery::timer(id, repeats);
            }
            let due = self.timers.next().map(|due| due.0.saturating_sub(now.0));
            let pause = Duration::from_nanos(due.unwrap_or(u64::MAX)).min(SLEEP_MAX);
            tokio::select! {
                () = tokio::time::sleep(pause) => {}
                () = self.wake.notified() => return Delivery::wake(),
                // `self` has a sender for each queue, so no queue ends.
                Some((token, part)) = self.parts.receiver.recv() => {
                    return Delivery::http(token, &part);
                }
                Some(answer) = self.answers.receiver.recv() => return answer,
                Some(Datagram { token, from, bytes }) = self.datagrams.receiver.recv() => {
                    return Delivery::datagram(token, &from.to_string(), &bytes);
                }
            }
        }
    }

    /// An event that has already arrived.
    fn waiting(&mut self) -> Option<Delivery> {
        if let Ok((token, part)) = self.parts.receiver.try_recv() {
            return Some(Delivery::http(token, &part));
        }
        if let Ok(answer) = self.answers.receiver.try_recv() {
            return Some(answer);
        }
        let Datagram { token, from, bytes } = self.datagrams.receiver.try_recv().ok()?;
        Some(Delivery::datagram(token, &from.to_string(), &bytes))
    }

    async fn carry_out(&mut self, done: Delivered) -> Outcome {
        if let Some(bytes) = done.kv_file {
            self.store_values(bytes).await;
        }
        let Delivered { status, question, error, took_ns, effects, .. } = done;
        let mut outcome = Outcome { status, question, error, took_ns, ..Outcome::default() };
        for effect in effects {
            match effect {
                Effect::Nodes(answer) => outcome.answers.push(answer),
                // Only an event that no node sends has this effect.
                Effect::Batch(_) => {}
                Effect::Reply { token, status, bytes } => {
                    outcome.replies.push(PluginReply { token, status, bytes });
                }
                Effect::Timer { id, delay_ns, period_ns } => {
                    self.timers.set(id, self.setting.env.now(), delay_ns, period_ns);
                }
                Effect::Cancel(token) => {
                    self.timers.cancel(token);
                    self.requests.remove(&token);
                    if let Some((socket, task)) = self.sockets.remove(&token) {
                        drop(socket);
                        task.end().await;
                    }
                }
                Effect::Http { token, request } => self.request(token, request),
                Effect::Resolve { token, lookup } => self.resolve(token, lookup),
                Effect::Bind { token, address, grant } => self.bind(token, address, grant).await,
                Effect::Send { token, to, bytes } => self.send(token, to, &bytes),
            }
        }
        outcome
    }

    /// Writes the file with stored values. If that fails, the log has the error and the plugin
    /// continues.
    async fn store_values(&self, bytes: Vec<u8>) {
        let path = self.kv_path.clone();
        let written = tokio::task::spawn_blocking(move || replace(&path, &bytes)).await;
        let error = match written {
            Ok(Ok(())) => return,
            Ok(Err(error)) => error.to_string(),
            Err(error) => error.to_string(),
        };
        let path = self.kv_path.display();
        let plugin = &self.setting.name;
        tracing::error!(plugin, %path, error, "cannot store the values of a plugin");
    }

    fn request(&mut self, token: u64, request: Box<Prepared>) {
        let client = Arc::clone(&self.client);
        let queue = self.parts.sender.clone();
        self.spawn(token, async move { perform(&client, &request, token, &queue).await });
    }

    fn resolve(&mut self, token: u64, lookup: Box<Lookup>) {
        let queue = self.answers.sender.clone();
        self.spawn(token, async move {
            let answer = dns::resolve(&lookup).await;
            // The instance may have ended.
            drop(queue.send(Delivery::dns(token, &answer)).await);
        });
    }

    fn spawn(&mut self, token: u64, work: impl Future<Output = ()> + Send + 'static) {
        self.requests.retain(|_, task| !task.0.is_finished());
        self.requests.insert(token, Task(tokio::spawn(work)));
    }

    /// Whether a request or a lookup runs, or its answer waits.
    pub fn is_requesting(&self) -> bool {
        self.requests.values().any(|task| !task.0.is_finished())
            || !self.parts.receiver.is_empty()
            || !self.answers.receiver.is_empty()
    }

    async fn bind(&mut self, token: u64, address: SocketAddr, grant: UdpGrant) {
        let socket = match UdpSocket::bind(address).await {
            Ok(socket) => Arc::new(socket),
            Err(error) => {
                tracing::error!(plugin = self.setting.name, %address, %error, "cannot bind");
                self.failed_sockets.push(token);
                return;
            }
        };
        // Tokio sends only after the system has reported the socket as writable, and the same
        // handler may already have requested a datagram.
        if timeout(WRITABLE_WITHIN, socket.writable()).await.is_err() {
            tracing::debug!(plugin = self.setting.name, %address, "not writable yet");
        }
        let receiver = Arc::clone(&socket);
        let queue = self.datagrams.sender.clone();
        let dropped = Arc::clone(&self.dropped);
        let task = tokio::spawn(async move {
            let mut buffer = [0; PLUGIN_UDP_BYTES_MAX + 1];
            loop {
                // An error is about a datagram that was sent earlier to a missing receiver.
                let Ok((length, from)) = receiver.recv_from(&mut buffer).await else { continue };
                let fits = length <= PLUGIN_UDP_BYTES_MAX && grant.allows_peer(from.ip());
                let bytes = buffer.get(..length).unwrap_or_default().to_vec();
                if !fits || queue.try_send(Datagram { token, from, bytes }).is_err() {
                    dropped.fetch_add(1, Ordering::Relaxed);
                }
            }
        });
        self.sockets.insert(token, (socket, Task(task)));
    }

    /// Sends a datagram, or drops it if the socket is not ready.
    fn send(&self, token: u64, to: SocketAddr, bytes: &[u8]) {
        let Some((socket, _)) = self.sockets.get(&token) else { return };
        if let Err(error) = socket.try_send_to(bytes, to) {
            tracing::debug!(plugin = self.setting.name, %to, %error, "datagram not sent");
            self.dropped.fetch_add(1, Ordering::Relaxed);
        }
    }
}

/// Time for the system to report a new socket as writable.
const WRITABLE_WITHIN: Duration = Duration::from_millis(100);
/// Longest sleep before the timers are checked again.
const SLEEP_MAX: Duration = Duration::from_secs(3600);

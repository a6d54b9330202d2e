//! A node in this process. Its shards run on their own threads, or the program polls them.

use crate::client::zepto_client;
use crate::error::{Failure, zepto_error};
use crate::handle::{HandleState, Out, call, catch_panic, get, not_in_callback};
use crate::polled::{self, IDLE_PAUSE, Polled};
use crate::signals;
use crate::status::*;
use crate::text::{zepto_str, zepto_text};
use ::zepto_node::config::Config;
use ::zepto_node::plugins::preset::{self, Environment};
use ::zepto_node::{CoreSet, Node, StartError};
use core::time::Duration;
use std::panic::resume_unwind;
use std::sync::{Arc, OnceLock};
use std::thread::available_parallelism;
use tokio::runtime::{Builder, Runtime};
use tokio::sync::Mutex;
use tokio::sync::watch::Receiver;
use tokio::task::{JoinError, JoinHandle};
use tokio::time::timeout;

/// Time for the library's threads to end.
const END_WITHIN: Duration = Duration::from_secs(5);

/// A node. Free it with `zepto_node_free`.
pub struct zepto_node {
    state: Arc<HandleState>,
    address: String,
    secret: Option<::zepto_client::ClusterSecret>,
    inner: Arc<Inner>,
    /// The shards of a polled node.
    rounds: Option<Arc<Polled>>,
    runtime: Option<Runtime>,
}

/// Shared by the handle and the task that watches for failures.
struct Inner {
    running: Mutex<Option<Node>>,
    /// Why the node stopped unexpectedly.
    failed: OnceLock<String>,
}

impl Inner {
    /// Stops the node once. A concurrent second call waits for the first.
    async fn stop(&self) {
        if let Some(running) = self.running.lock().await.take() {
            // Only a process that exits needs the report.
            let _report = running.stop().await;
        }
    }
}

/// Starts a node with a TOML configuration, as `zepto-host --config FILE` reads it. The node joins
/// the cluster of its seeds, or founds one. `node_id` and `data_dir` are required. The library
/// installs no signal handlers; log lines go to `zepto_log`. [any thread] [not callback-safe]
///
/// With `transport = 'ucx'` the process loads UCX and keeps it until it exits. Set these variables
/// before the program starts:
/// - `UCX_LOG_FILE`: a file or `stderr`; otherwise UCX logs to stdout.
/// - `UCX_MEM_EVENTS=n`: otherwise UCX patches `mmap` and similar functions.
/// - `UCX_SYSV_HUGETLB_MODE=n`: otherwise UCX takes huge pages that the machine has reserved.
/// - `UCX_TCP_CONN_NB=y`: otherwise a peer behind a firewall that drops packets blocks for up to
///   two minutes.
///
/// UCX sockets stay open across exec, and a forked child cannot open a node with UCX.
/// `zepto-host status` shows the transport in use.
///
/// # Safety
/// `toml` must be readable, `out` writable, `error` NULL or writable.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn zepto_node_open(
    toml: zepto_str,
    out: *mut *mut zepto_node,
    error: *mut *mut zepto_error,
) -> zepto_status {
    // SAFETY: guaranteed by the caller.
    unsafe { open_as(false, toml, out, error) }
}

/// Like `zepto_node_open`, but the program provides the thread that appends ticks: it calls
/// `zepto_node_poll` in a loop. While the thread that has polled last, or else has opened the node,
/// waits for a request, a scan or a subscriber, the library polls in its place.
/// [any thread] [not callback-safe]
///
/// # Safety
/// Same as `zepto_node_open`.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn zepto_node_open_polled(
    toml: zepto_str,
    out: *mut *mut zepto_node,
    error: *mut *mut zepto_error,
) -> zepto_status {
    // SAFETY: guaranteed by the caller.
    unsafe { open_as(true, toml, out, error) }
}

/// # Safety
/// Same as `zepto_node_open`.
unsafe fn open_as(
    polled: bool,
    toml: zepto_str,
    out: *mut *mut zepto_node,
    error: *mut *mut zepto_error,
) -> zepto_status {
    let body = || {
        // SAFETY: guaranteed by the caller.
        let out = unsafe { Out::clear(out, "out") }?;
        // SAFETY: guaranteed by the caller.
        let text = unsafe { toml.read("toml") }?;
        not_in_callback()?;
        out.put(open(text, polled)?)
    };
    // SAFETY: guaranteed by the caller.
    unsafe { call(None, error, body) }
}

fn open(toml: &str, polled: bool) -> Result<zepto_node, Failure> {
    let mut config = Config::parse(toml).map_err(Failure::invalid)?;
    if config.node_id.is_empty() || config.data_dir.as_os_str().is_empty() {
        return Err(Failure::invalid("the configuration must set node_id and data_dir"));
    }
    config.embedded = true;
    config.polled = polled;
    let var = |name: &str| std::env::var(name).ok();
    preset::apply(&mut config, &Environment::of_process(&var)).map_err(Failure::invalid)?;
    config.check().map_err(Failure::invalid)?;
    let others = config.cores.as_ref().map(CoreSet::beside).transpose();
    let runtime = runtime_on(others.map_err(Failure::invalid)?)?;
    // The node's threads inherit the cores and the signal mask of the thread that starts it.
    let started = runtime.block_on(runtime.spawn(Node::start(config)));
    let running = match started.unwrap_or_else(|error| resume_unwind(error.into_panic())) {
        Ok(running) => running,
        Err(error) => {
            runtime.shutdown_background();
            return Err(start_failure(&error));
        }
    };
    let state = Arc::new(HandleState::new());
    let address = running.advertised().to_owned();
    let failure = running.failure();
    let secret = running.secret();
    let rounds = polled
        .then(|| Polled::new(running.take_rounds(), Arc::clone(&state), runtime.handle().clone()));
    let running = Mutex::new(Some(running));
    let inner = Arc::new(Inner { running, failed: OnceLock::new() });
    runtime.spawn(watch(failure, Arc::clone(&state), Arc::clone(&inner)));
    Ok(zepto_node { state, address, secret, inner, rounds, runtime: Some(runtime) })
}

/// The runtime of a node, on these cores or on those of this thread.
fn runtime_on(cores: Option<CoreSet>) -> Result<Runtime, Failure> {
    let mut threads = Builder::new_multi_thread();
    if let Some(cores) = cores {
        threads.worker_threads(cores.count().min(available_parallelism().map_or(1, usize::from)));
    }
    threads.thread_name("zepto-node").on_thread_start(move || {
        signals::set_library_mask();
        if let Some(Err(error)) = cores.as_ref().map(CoreSet::enter) {
            tracing::warn!(%error, "a thread of the node may run on the core of a shard");
        }
    });
    threads.enable_io().enable_time();
    signals::blocked(|| threads.build()).map_err(|error| Failure::new(ZEPTO_E_IO, error))
}

/// Stops a node that has failed: it was declared dead while it was suspended, or lost its log.
async fn watch(mut failure: Receiver<Option<String>>, state: Arc<HandleState>, inner: Arc<Inner>) {
    let Ok(text) = failure.wait_for(Option::is_some).await.map(|text| text.clone()) else { return };
    // This is the only place that sets it.
    let _first = inner.failed.set(text.unwrap_or_default());
    state.close();
    inner.stop().await;
}

fn start_failure(error: &StartError) -> Failure {
    let status = match error {
        StartError::Config(_)
        | StartError::Secret(_)
        | StartError::Access(_)
        | StartError::Advertise(_) => ZEPTO_E_INVALID,
        StartError::Insecure(_)
        | StartError::InsecureAdmin(_)
        | StartError::InsecureTransport(_) => ZEPTO_E_DENIED,
        StartError::Plugin(_) => ZEPTO_E_REFUSED,
        StartError::Join(_) => ZEPTO_E_TIMEOUT,
        _ => ZEPTO_E_IO,
    };
    Failure::new(status, error)
}

/// Returns the address of the node, `host:port`; empty for NULL. The text is valid until the node
/// is freed. [any thread] [callback-safe]
///
/// # Safety
/// `node` must be NULL or a valid handle.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn zepto_node_address(node: *const zepto_node) -> zepto_str {
    // SAFETY: guaranteed by the caller.
    let node = unsafe { node.as_ref() };
    node.map_or(zepto_str::EMPTY, |node| zepto_str::of(&node.address))
}

/// Returns why the node stopped unexpectedly: for example, it was declared dead while it was
/// suspended. `ZEPTO_E_NOT_FOUND` if it has not failed. Free the text with `zepto_text_free`. To
/// continue, open a new node. [any thread] [callback-safe]
///
/// # Safety
/// `node` must be a valid handle, `out` writable.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn zepto_node_failed(
    node: *const zepto_node,
    out: *mut *mut zepto_text,
) -> zepto_status {
    let body = || {
        // SAFETY: guaranteed by the caller.
        let out = unsafe { Out::clear(out, "out") }?;
        // SAFETY: guaranteed by the caller.
        let node = unsafe { get(node, "node") }?;
        let text = node.inner.failed.get();
        let text =
            text.ok_or_else(|| Failure::new(ZEPTO_E_NOT_FOUND, "the node has not failed"))?;
        out.put(zepto_text(text.clone()))
    };
    // SAFETY: `error` may be NULL.
    unsafe { call(None, core::ptr::null_mut(), body) }
}

/// Opens a client of the node's cluster. Free it separately, with `zepto_client_free`.
/// [any thread] [not callback-safe]
///
/// # Safety
/// `node` must be a valid handle, `out` writable, `error` NULL or writable.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn zepto_node_client(
    node: *const zepto_node,
    out: *mut *mut zepto_client,
    error: *mut *mut zepto_error,
) -> zepto_status {
    let body = |node: &zepto_node| {
        // SAFETY: guaranteed by the caller.
        let out = unsafe { Out::clear(out, "out") }?;
        out.put(zepto_client::of_node(&node.address, node.secret.clone())?)
    };
    // SAFETY: guaranteed by the caller.
    unsafe { with_node(node, error, body) }
}

/// Runs one bounded step of a polled node: takes ticks, acknowledges them and answers queries.
/// `work`, which may be NULL, receives the amount of work done. After 0 the thread may do something
/// else for a short time: without a poll between two heartbeats the node sends none, and other
/// members finally declare it dead. [one thread at a time] [not callback-safe]
///
/// # Safety
/// `node` must be a valid handle, `work` NULL or writable, `error` NULL or writable.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn zepto_node_poll(
    node: *mut zepto_node,
    work: *mut u64,
    error: *mut *mut zepto_error,
) -> zepto_status {
    let body = |node: &zepto_node| {
        not_in_callback()?;
        let done = node.poll()?;
        if !work.is_null() {
            // SAFETY: guaranteed by the caller.
            unsafe { work.write(done as u64) };
        }
        Ok(())
    };
    // SAFETY: guaranteed by the caller.
    unsafe { with_node(node.cast_const(), error, body) }
}

/// Stops a node. It first hands over ticks that no other node has, for up to `stop_timeout_ms` of
/// its configuration (default 10 minutes). [any thread] [not callback-safe]
///
/// # Safety
/// `node` must be a valid handle, `error` NULL or writable.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn zepto_node_stop(
    node: *mut zepto_node,
    error: *mut *mut zepto_error,
) -> zepto_status {
    let body = |node: &zepto_node| {
        not_in_callback()?;
        node.stop();
        Ok(())
    };
    // SAFETY: guaranteed by the caller.
    unsafe { with_node(node.cast_const(), error, body) }
}

impl zepto_node {
    fn stop(&self) {
        if let Some(runtime) = &self.runtime {
            let inner = Arc::clone(&self.inner);
            let stopping = runtime.spawn(async move { inner.stop().await });
            let ended = polled::meanwhile(|| match self.rounds {
                Some(_) => self.poll_until(runtime, stopping),
                None => runtime.block_on(stopping),
            });
            if let Err(error) = ended
                && error.is_panic()
            {
                resume_unwind(error.into_panic());
            }
        }
        self.state.close();
    }

    /// Polls the shards until the node has stopped, because they hand over its partitions.
    fn poll_until(&self, runtime: &Runtime, mut end: JoinHandle<()>) -> Result<(), JoinError> {
        loop {
            let is_idle = !matches!(self.poll(), Ok(work) if work > 0);
            let pause = if is_idle { IDLE_PAUSE } else { Duration::ZERO };
            let waited = runtime.block_on(async { timeout(pause, &mut end).await });
            if let Ok(ended) = waited {
                return ended;
            }
        }
    }

    fn poll(&self) -> Result<usize, Failure> {
        let rounds = self.rounds.as_ref().ok_or_else(|| {
            let text =
                "the node has its own threads; to poll it, open it with zepto_node_open_polled";
            Failure::new(ZEPTO_E_UNSUPPORTED, text)
        })?;
        rounds.poll()
    }

    fn check(&self) -> Result<(), Failure> {
        match self.inner.failed.get() {
            Some(text) if self.state.is_same_process() => {
                Err(Failure::new(ZEPTO_E_BAD_STATE, text))
            }
            _ => Ok(()),
        }
    }
}

/// Runs the body of a function that takes a node.
///
/// # Safety
/// `node` must be NULL or a valid handle, `error` NULL or writable.
unsafe fn with_node(
    node: *const zepto_node,
    error: *mut *mut zepto_error,
    body: impl FnOnce(&zepto_node) -> Result<(), Failure>,
) -> zepto_status {
    // SAFETY: guaranteed by the caller.
    let node = match unsafe { get(node, "node") } {
        Ok(node) => node,
        // SAFETY: guaranteed by the caller.
        Err(failure) => return unsafe { failure.hand_out(error) },
    };
    match node.check() {
        // SAFETY: guaranteed by the caller.
        Ok(()) => unsafe { call(Some(&node.state), error, || body(node)) },
        // SAFETY: guaranteed by the caller.
        Err(failure) => unsafe { failure.hand_out(error) },
    }
}

/// Stops a running node and frees it. [any thread] [not callback-safe]
///
/// # Safety
/// `node` must be NULL or a valid handle, and must not be used afterwards.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn zepto_node_free(node: *mut zepto_node) -> zepto_status {
    if node.is_null() {
        return ZEPTO_OK;
    }
    if let Err(failure) = not_in_callback() {
        return failure.status;
    }
    // SAFETY: guaranteed by the caller; the pointer comes from `Box::into_raw`.
    let mut node = unsafe { Box::from_raw(node) };
    if !node.state.is_same_process() {
        // A forked child has none of its threads.
        core::mem::forget(node);
        return ZEPTO_OK;
    }
    let freed = catch_panic(None, move || {
        node.stop();
        if let Some(runtime) = node.runtime.take() {
            runtime.shutdown_timeout(END_WITHIN);
        }
    });
    freed.map_or(ZEPTO_E_PANIC, |()| ZEPTO_OK)
}

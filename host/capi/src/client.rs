//! A client: routes ticks and runs queries, but owns no partition.

use crate::error::{Failure, zepto_error};
use crate::handle::{self, HandleState, Out, call, get, not_in_callback};
use crate::polled;
use crate::request::answer_as_json;
use crate::signals;
use crate::sized::{self, extensible};
use crate::status::*;
use crate::text::{zepto_str, zepto_text};
use crate::version::ZEPTO_ABI_MAJOR;
use ::zepto_client::{Client, ClientOptions, ClusterSecret};
use core::future::Future;
use core::time::Duration;
use serde::Deserialize;
use std::path::PathBuf;
use std::sync::Arc;
use tokio::runtime::{Builder, Handle, Runtime};
use zepto_core::limits::SEEDS_MAX;

/// Do not use shared memory, even with nodes on this machine.
pub const ZEPTO_CLIENT_NO_SHARED_MEMORY: u32 = 1;
/// Producers and subscribers use UCX with nodes that allow it. Only this loads UCX into a client;
/// `zepto_node_open` names the variables to set. Since 1.12.
pub const ZEPTO_CLIENT_UCX: u32 = 2;
/// Reads give what there is instead of `ZEPTO_E_GONE`, if their ticks may be lost or their book has
/// a gap, a mixture or no beginning. `zepto_gaps_get` and the `ZEPTO_FLAW_*` tell. Since 1.18.
pub const ZEPTO_CLIENT_ALLOW_GAPS: u32 = 4;

/// Default time to find a member that answers.
const CONNECT_WITHIN: Duration = Duration::from_secs(10);
/// Time for the library's threads to end.
const END_WITHIN: Duration = Duration::from_secs(5);
/// Threads of a client. They open lanes and send requests; ticks do not pass through them.
const THREADS: usize = 2;

/// Options of a client. Zero the struct and set the fields you need.
#[derive(Clone, Copy)]
#[repr(C)]
pub struct zepto_client_options {
    /// `sizeof` of this struct.
    pub struct_size: u32,
    /// `ZEPTO_ABI_VERSION`.
    pub abi_version: u32,
    /// Addresses of members, `host:port`. One reachable member is enough.
    pub seeds: *const zepto_str,
    /// Number of seeds.
    pub seeds_len: u32,
    /// `ZEPTO_CLIENT_*`.
    pub flags: u32,
    /// Name of this client in the members' logs.
    pub name: zepto_str,
    /// File with the cluster secret, if the cluster has one.
    pub secret_file: zepto_str,
    /// Time to find a member that answers, ns; 0 is 10 seconds.
    pub connect_timeout_ns: u64,
    /// Must be 0.
    pub reserved: u64,
}
extensible!(zepto_client_options = 72);

/// A connection to the cluster. Free it with `zepto_client_free`.
pub struct zepto_client {
    pub(crate) state: HandleState,
    pub(crate) shared: Arc<Shared>,
}

/// Shared by a client, its producers and its watches. Dropping the last reference ends the threads.
pub(crate) struct Shared {
    pub client: Client,
    pub handle: Handle,
    _threads: Arc<Threads>,
}

/// The runtime of a client, and of the clients that were made from it.
struct Threads(Option<Runtime>);

impl Shared {
    /// The handle of another client on the same threads.
    pub fn with(&self, client: Client) -> zepto_client {
        let _threads = Arc::clone(&self._threads);
        let shared = Self { client, handle: self.handle.clone(), _threads };
        zepto_client { state: HandleState::new(), shared: Arc::new(shared) }
    }

    /// Blocks until a future is done. Fails in a callback.
    pub fn block_on<R>(&self, future: impl Future<Output = R>) -> Result<R, Failure> {
        not_in_callback()?;
        Ok(polled::meanwhile(|| self.handle.block_on(future)))
    }

    /// The client of the member at this address, or of any member for an empty one.
    pub fn member(&self, address: &str) -> Client {
        if address.is_empty() { self.client.clone() } else { self.client.at(address) }
    }
}

impl Drop for Threads {
    fn drop(&mut self) {
        if let Some(runtime) = self.0.take() {
            runtime.shutdown_timeout(END_WITHIN);
        }
    }
}

/// Drops a reference to the shared part. A forked child leaks it, because it has no such threads.
pub(crate) fn release(state: &HandleState, shared: Arc<Shared>) {
    if state.is_same_process() {
        drop(shared);
    } else {
        core::mem::forget(shared);
    }
}

struct Connect {
    options: ClientOptions,
    within: Duration,
    has_ucx: bool,
    allows_gaps: bool,
}

impl Connect {
    /// # Safety
    /// Same as `zepto_client_open`.
    unsafe fn read(options: *const zepto_client_options) -> Result<Self, Failure> {
        // SAFETY: guaranteed by the caller.
        let options = unsafe { sized::read(options) }?;
        if options.abi_version >> 16 != ZEPTO_ABI_MAJOR {
            let major = options.abi_version >> 16;
            let text = format!("abi_version has major {major}, this library {ZEPTO_ABI_MAJOR}");
            return Err(Failure::new(ZEPTO_E_VERSION, text));
        }
        let count = options.seeds_len as usize;
        if count > SEEDS_MAX {
            return Err(Failure::invalid(format!("{count} seeds, must be 1 to {SEEDS_MAX}")));
        }
        // SAFETY: the caller guarantees `seeds_len` elements.
        let seeds = unsafe { zepto_str::read_all(options.seeds, count, "seeds") }?;
        // SAFETY: guaranteed by the caller.
        let name = unsafe { options.name.read("name") }?;
        // SAFETY: guaranteed by the caller.
        let secret_file = unsafe { options.secret_file.read("secret_file") }?;
        if options.flags
            & !(ZEPTO_CLIENT_NO_SHARED_MEMORY | ZEPTO_CLIENT_UCX | ZEPTO_CLIENT_ALLOW_GAPS)
            != 0
            || options.reserved != 0
        {
            let text = "flags or reserved fields that this version of the library does not know";
            return Err(Failure::new(ZEPTO_E_UNSUPPORTED, text));
        }
        let shared_memory = options.flags & ZEPTO_CLIENT_NO_SHARED_MEMORY == 0;
        let within = match options.connect_timeout_ns {
            0 => CONNECT_WITHIN,
            ns => Duration::from_nanos(ns),
        };
        let has_ucx = options.flags & ZEPTO_CLIENT_UCX != 0;
        let allows_gaps = options.flags & ZEPTO_CLIENT_ALLOW_GAPS != 0;
        Ok(Self {
            has_ucx,
            allows_gaps,
            ..Self::new(seeds, name, shared_memory, secret_file, within)?
        })
    }

    fn new(
        seeds: Vec<String>,
        name: &str,
        shared_memory: bool,
        secret_file: &str,
        within: Duration,
    ) -> Result<Self, Failure> {
        if seeds.is_empty() {
            return Err(Failure::invalid("no seeds; name at least one member as host:port"));
        }
        if seeds.len() > SEEDS_MAX {
            return Err(Failure::invalid(format!(
                "{} seeds, must be 1 to {SEEDS_MAX}",
                seeds.len()
            )));
        }
        let secret =
            (!secret_file.is_empty()).then(|| ClusterSecret::open(&PathBuf::from(secret_file)));
        let secret = secret.transpose().map_err(Failure::invalid)?;
        let name = if name.is_empty() { "libzepto" } else { name };
        let options = ClientOptions { seeds, name: name.into(), shared_memory, secret };
        Ok(Self { options, within, has_ucx: false, allows_gaps: false })
    }

    fn connect(self) -> Result<zepto_client, Failure> {
        not_in_callback()?;
        let mut threads = Builder::new_multi_thread();
        threads
            .worker_threads(THREADS)
            .thread_name("zepto-client")
            .on_thread_start(signals::set_library_mask)
            .enable_io()
            .enable_time();
        let runtime = signals::blocked(|| threads.build());
        let runtime = runtime.map_err(|error| Failure::new(ZEPTO_E_IO, error))?;
        let connected = async {
            let client = Client::connect_patiently(self.options, self.within).await?;
            let client = if self.allows_gaps { client.allowing_gaps() } else { client };
            if self.has_ucx { client.over_ucx().await } else { Ok(client) }
        };
        let client = match runtime.block_on(signals::blocked_in_polls(connected)) {
            Ok(client) => client,
            Err(error) => {
                // A slow name lookup may still hold one of its threads.
                runtime.shutdown_background();
                return Err(error.into());
            }
        };
        let handle = runtime.handle().clone();
        let shared = Shared { client, handle, _threads: Arc::new(Threads(Some(runtime))) };
        Ok(zepto_client { state: HandleState::new(), shared: Arc::new(shared) })
    }
}

impl zepto_client {
    /// Opens a client of a node in this process.
    pub(crate) fn of_node(address: &str, secret: Option<ClusterSecret>) -> Result<Self, Failure> {
        let seeds = vec![address.to_owned()];
        let mut connect = Connect::new(seeds, "libzepto", true, "", CONNECT_WITHIN)?;
        connect.options.secret = secret;
        connect.connect()
    }
}

/// Opens a client: connects to a member and follows the topology from then on. Blocks for at most
/// `connect_timeout_ns`. [any thread] [not callback-safe]
///
/// # Safety
/// `options` and what it points to must be readable, `out` writable, `error` NULL or writable.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn zepto_client_open(
    options: *const zepto_client_options,
    out: *mut *mut zepto_client,
    error: *mut *mut zepto_error,
) -> zepto_status {
    let body = || {
        // SAFETY: guaranteed by the caller.
        let out = unsafe { Out::clear(out, "out") }?;
        // SAFETY: guaranteed by the caller.
        let request = unsafe { Connect::read(options) }?;
        out.put(request.connect()?)
    };
    // SAFETY: guaranteed by the caller.
    unsafe { call(None, error, body) }
}

/// Opens a client from a TOML configuration: `seeds = ["host:port"]`, and optionally `name`,
/// `secret_file`, `shared_memory`, `ucx` and `connect_timeout_ms`. [any thread]
/// [not callback-safe]
///
/// # Safety
/// `toml` must be readable, `out` writable, `error` NULL or writable.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn zepto_client_open_toml(
    toml: zepto_str,
    out: *mut *mut zepto_client,
    error: *mut *mut zepto_error,
) -> zepto_status {
    let body = || {
        // SAFETY: guaranteed by the caller.
        let out = unsafe { Out::clear(out, "out") }?;
        // SAFETY: guaranteed by the caller.
        let text = unsafe { toml.read("toml") }?;
        let config: ClientConfig = toml::from_str(text).map_err(Failure::invalid)?;
        let within = config.connect_timeout_ms.map_or(CONNECT_WITHIN, Duration::from_millis);
        let request = Connect::new(
            config.seeds,
            &config.name,
            config.shared_memory,
            &config.secret_file,
            within,
        )?;
        out.put(
            Connect { has_ucx: config.ucx, allows_gaps: config.allow_gaps, ..request }.connect()?,
        )
    };
    // SAFETY: guaranteed by the caller.
    unsafe { call(None, error, body) }
}

/// The TOML configuration of a client.
#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct ClientConfig {
    seeds: Vec<String>,
    #[serde(default)]
    name: String,
    #[serde(default)]
    secret_file: String,
    #[serde(default = "default_true")]
    shared_memory: bool,
    #[serde(default)]
    ucx: bool,
    #[serde(default)]
    allow_gaps: bool,
    connect_timeout_ms: Option<u64>,
}

fn default_true() -> bool {
    true
}

/// Replaces a plugin of the node at `address` by a new version from a file on the node's machine.
/// `out`, which may be NULL, receives a text about the result. [any thread] [not callback-safe]
///
/// # Safety
/// `client` must be a valid handle, the texts readable, `out` NULL or writable, `error` NULL or
/// writable.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn zepto_plugin_load(
    client: *const zepto_client,
    address: zepto_str,
    name: zepto_str,
    path: zepto_str,
    timeout_ns: u64,
    out: *mut *mut zepto_text,
    error: *mut *mut zepto_error,
) -> zepto_status {
    let body = |client: &zepto_client| {
        // SAFETY: guaranteed by the caller.
        let out = unsafe { Out::clear(out, "out") }.ok();
        // SAFETY: guaranteed by the caller.
        let address = unsafe { address.read("address") }?;
        // SAFETY: guaranteed by the caller.
        let name = unsafe { name.read("name") }?;
        // SAFETY: guaranteed by the caller.
        let path = unsafe { path.read("path") }?;
        let shared = &client.shared;
        let within = Duration::from_nanos(timeout_ns);
        let done = shared
            .block_on(shared.client.at(address).within(within).reload_plugin(name, path))??;
        out.map_or(Ok(()), |out| out.put(zepto_text(done)))
    };
    // SAFETY: guaranteed by the caller.
    unsafe { with_client(client, error, body) }
}

/// Closes and frees a client. Its producers work until they are freed. Freeing the last handle
/// waits for the library's threads to end. In a callback the call is refused and frees nothing.
/// [any thread] [not callback-safe]
///
/// # Safety
/// `client` must be NULL or a valid handle, and must not be used afterwards.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn zepto_client_free(client: *mut zepto_client) -> zepto_status {
    if client.is_null() {
        return ZEPTO_OK;
    }
    if let Err(failure) = not_in_callback() {
        return failure.status;
    }
    // SAFETY: guaranteed by the caller; the pointer comes from `Box::into_raw`.
    let zepto_client { state, shared } = *unsafe { Box::from_raw(client) };
    handle::catch_panic(None, || release(&state, shared)).map_or(ZEPTO_E_PANIC, |()| ZEPTO_OK)
}

/// Returns the status of a member and its view of the cluster as a JSON object, like
/// `zepto-host status --json`. An empty `address` selects any member. Free the text with
/// `zepto_text_free`. [any thread] [not callback-safe]
///
/// # Safety
/// `client` must be a valid handle, `address` readable, `out` writable, `error` NULL or writable.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn zepto_status_json(
    client: *const zepto_client,
    address: zepto_str,
    timeout_ns: u64,
    out: *mut *mut zepto_text,
    error: *mut *mut zepto_error,
) -> zepto_status {
    let ask = |shared: &Shared, within| {
        // SAFETY: guaranteed by the caller.
        let address = unsafe { address.read("address") }?;
        Ok(shared.block_on(shared.member(address).status(within))??)
    };
    // SAFETY: guaranteed by the caller.
    unsafe { answer_as_json(client, timeout_ns, out, error, ask) }
}

/// Runs the body of a function that takes a client.
///
/// # Safety
/// `client` must be NULL or a valid handle, `error` NULL or writable.
pub(crate) unsafe fn with_client(
    client: *const zepto_client,
    error: *mut *mut zepto_error,
    body: impl FnOnce(&zepto_client) -> Result<(), Failure>,
) -> zepto_status {
    // SAFETY: guaranteed by the caller.
    match unsafe { get(client, "client") } {
        // SAFETY: guaranteed by the caller.
        Ok(client) => unsafe { call(Some(&client.state), error, || body(client)) },
        // SAFETY: guaranteed by the caller.
        Err(failure) => unsafe { failure.hand_out(error) },
    }
}

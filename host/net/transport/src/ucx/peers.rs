//! Endpoints to other workers: one for each worker, shared by all lanes to it.
//!
//! Endpoints use `UCP_ERR_HANDLING_MODE_PEER`, which reports when a peer is gone. In UCX 1.13, such
//! an endpoint sends no messages over shared memory. This is an advantage: a process that is killed
//! in the middle of such a message blocks the receiver's queue for all senders. The other error
//! mode also fails over TCP: a process that is killed while it connects ends the other process. So
//! it is used only where no other works, as with `UCX_TLS=shm`. None of this concerns mapped
//! memory.
//!
//! In UCX 1.13, a closed endpoint leaves resources behind until its worker is destroyed: a
//! descriptor at both ends over TCP, and mappings over shared memory. So endpoints without a lane
//! are kept for later lanes, up to a limit.

use super::context::Context;
use super::printed;
use super::sys::{self, IN_PROGRESS, OK, Outcome, Status};
use crate::shm::now;
use crate::transport::TransportError;
use core::ffi::c_void;
use core::ptr::null_mut;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, Instant};
use zepto_core::limits::UCX_IDLE_PEERS_MAX;

/// Time for a worker to connect to itself over RDMA.
const CONNECT_WITHIN: Duration = Duration::from_secs(10);

/// Another worker, with the endpoint to it.
pub struct Peer {
    /// The worker of this process.
    pub worker: sys::WorkerHandle,
    pub endpoint: sys::Endpoint,
    /// The peer receives nothing any more. UCX's error handler sets this, too.
    failed: Arc<AtomicBool>,
    /// How to close the endpoint: at once if it detects failures, else after everything is sent.
    close: sys::RequestParams,
    /// Names of the transports that the endpoint uses.
    pub lanes: BTreeSet<String>,
    /// Whether a device does its puts, in order.
    pub has_puts: bool,
    created: Instant,
}

impl Peer {
    /// Whether the peer receives nothing any more.
    pub fn has_failed(&self) -> bool {
        self.failed.load(Ordering::Acquire)
    }

    /// Whether the endpoint must not be closed yet. If the peer connects at the same time, UCX 1.13
    /// would answer with a second endpoint, and that aborts the peer's process.
    fn is_connecting(&self, context: &Context) -> bool {
        !self.has_failed()
            && now() < self.created + context.options.close_timeout
            && printed::is_connecting(&describe(context, self.endpoint))
    }

    pub fn fail(&self) {
        self.failed.store(true, Ordering::Release);
    }
}

/// UCX's error handler: marks a peer as failed.
///
/// # Safety
/// Only for UCX, with the flag of an endpoint that is not closed yet.
unsafe extern "C" fn note_failure(failed: *mut c_void, _: sys::Endpoint, _: Status) {
    // SAFETY: the caller passes the flag of an open endpoint, which is alive.
    unsafe { &*failed.cast::<AtomicBool>() }.store(true, Ordering::Release);
}

// SAFETY: the endpoint is only passed to UCX, under its worker's lock.
unsafe impl Send for Peer {}
// SAFETY: as above.
unsafe impl Sync for Peer {}

/// The peers of one worker. Used under its lock.
pub struct Peers {
    mode: ErrorMode,
    by_address: BTreeMap<Vec<u8>, Arc<Peer>>,
    /// Failed peers that still have lanes.
    failed: Vec<Arc<Peer>>,
    /// Endpoints that are being closed, with the requests to close them.
    closing: Vec<(*mut c_void, Arc<Peer>)>,
}

impl Peers {
    pub fn new(mode: ErrorMode) -> Self {
        Self { mode, by_address: BTreeMap::new(), failed: Vec::new(), closing: Vec::new() }
    }

    /// Returns the peer at an address. Creates an endpoint if there is none that works.
    pub fn get(
        &mut self,
        context: &Context,
        worker: sys::WorkerHandle,
        address: &[u8],
    ) -> Result<Arc<Peer>, TransportError> {
        let known = self.by_address.get(address);
        if let Some(peer) = known.filter(|peer| !peer.has_failed()) {
            return Ok(Arc::clone(peer));
        }
        self.failed.extend(self.by_address.remove(address));
        self.sweep(context);
        let created = create(context, worker, address, self.mode);
        let peer = created.map_err(|status| match status {
            sys::UNREACHABLE => TransportError::Unreachable,
            _ => context.failed("ucp_ep_create", status),
        })?;
        let peer = Arc::new(peer);
        self.by_address.insert(address.to_vec(), Arc::clone(&peer));
        Ok(peer)
    }

    /// Closes endpoints without a lane if they have failed or exceed the limit.
    pub fn sweep(&mut self, context: &Context) {
        let is_unused = |peer: &Arc<Peer>| Arc::strong_count(peer) == 1;
        let mut kept = 0;
        let mut over = Vec::new();
        self.by_address.retain(|_, peer| {
            let is_kept = !peer.has_failed() && kept < UCX_IDLE_PEERS_MAX;
            if is_unused(peer) && !is_kept && !peer.is_connecting(context) {
                over.push(Arc::clone(peer));
                return false;
            }
            kept += usize::from(is_unused(peer));
            true
        });
        let (unused, failed): (Vec<_>, Vec<_>) = self.failed.drain(..).partition(is_unused);
        self.failed = failed;
        for peer in over.into_iter().chain(unused) {
            self.close(context, peer);
        }
    }

    fn close(&mut self, context: &Context, peer: Arc<Peer>) {
        let close = context.ucp.functions.ucp_ep_close_nbx;
        // SAFETY: the endpoint is not used after this.
        match Outcome::of(unsafe { close(peer.endpoint, &raw const peer.close) }) {
            Outcome::Done => {}
            Outcome::Request(request) => self.closing.push((request, peer)),
            // The endpoint may still exist and report a failure, so its flag is never freed.
            Outcome::Failed(_) => core::mem::forget(peer),
        }
    }

    /// Closes an endpoint whose peer takes no messages any more. Messages in transit are lost, and
    /// all other channels to this peer find that it has failed.
    pub fn abort(&mut self, context: &Context, peer: &Arc<Peer>) {
        // With `ErrorMode::None`, endpoints can be closed only after everything is sent.
        if self.mode == ErrorMode::None || peer.is_connecting(context) {
            return;
        }
        peer.fail();
        let is_other = |other: &Arc<Peer>| !Arc::ptr_eq(other, peer);
        let known = self.by_address.len() + self.failed.len();
        self.by_address.retain(|_, other| is_other(other));
        self.failed.retain(is_other);
        // Close it only once: several channels to this peer may time out.
        if self.by_address.len() + self.failed.len() < known {
            self.close(context, Arc::clone(peer));
        }
    }

    /// Frees the requests of endpoints that are closed by now.
    pub fn progress(&mut self, context: &Context) {
        let functions = &context.ucp.functions;
        self.closing.retain(|&(request, _)| {
            // SAFETY: the request was not freed.
            let is_open = unsafe { (functions.ucp_request_check_status)(request) } == IN_PROGRESS;
            if !is_open {
                // SAFETY: as above; the request is removed from the list.
                unsafe { (functions.ucp_request_free)(request) };
            }
            is_open
        });
    }

    /// Closes all endpoints before their worker is destroyed. Returns the peers that are still open
    /// after `rounds` calls to UCX: keep them until the worker is destroyed, which closes them.
    pub fn close_all(
        &mut self,
        context: &Context,
        worker: sys::WorkerHandle,
        rounds: usize,
    ) -> Vec<Arc<Peer>> {
        let functions = &context.ucp.functions;
        let all = core::mem::take(&mut self.by_address).into_values();
        let (connecting, others): (Vec<_>, Vec<_>) = all.partition(|it| it.is_connecting(context));
        for peer in others.into_iter().chain(core::mem::take(&mut self.failed)) {
            self.close(context, peer);
        }
        for _ in 0..rounds {
            if self.closing.is_empty() {
                break;
            }
            // SAFETY: the worker is not destroyed yet.
            unsafe { (functions.ucp_worker_progress)(worker) };
            self.progress(context);
        }
        [connecting, self.abandon(context)].concat()
    }

    /// Frees the requests of endpoints that are still open, because a worker with requests cannot
    /// be destroyed. Destroying the worker closes these endpoints.
    fn abandon(&mut self, context: &Context) -> Vec<Arc<Peer>> {
        let left = self.closing.drain(..).map(|(request, peer)| {
            // SAFETY: the request was not freed.
            unsafe { (context.ucp.functions.ucp_request_free)(request) };
            peer
        });
        left.collect()
    }

    pub fn lanes(&self) -> impl Iterator<Item = &String> {
        self.by_address.values().flat_map(|peer| &peer.lanes)
    }
}

/// How endpoints handle the failure of a peer.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ErrorMode {
    /// They report it.
    Peer,
    /// They do not notice it.
    None,
}

impl ErrorMode {
    /// Finds the error mode that this worker supports, by connecting the worker to itself.
    pub fn find(
        context: &Context,
        worker: sys::WorkerHandle,
        address: &[u8],
    ) -> Result<Self, TransportError> {
        match create(context, worker, address, Self::Peer) {
            Ok(peer) => {
                if peer.lanes.iter().any(|transport| printed::is_rdma(transport))
                    && let Err(error) = connect(context, &peer)
                {
                    // UCX may still use its flag.
                    core::mem::forget(peer);
                    return Err(error);
                }
                let mut peers = Peers::new(Self::Peer);
                peers.close(context, Arc::new(peer));
                // An endpoint that is still open may use its flag until its worker is destroyed.
                peers.abandon(context).into_iter().for_each(core::mem::forget);
                Ok(Self::Peer)
            }
            Err(sys::UNREACHABLE) => Ok(Self::None),
            Err(status) => Err(context.failed("ucp_ep_create", status)),
        }
    }
}

/// Waits until an endpoint of a worker to itself has connected.
fn connect(context: &Context, peer: &Peer) -> Result<(), TransportError> {
    let functions = &context.ucp.functions;
    let params = sys::RequestParams::default();
    // SAFETY: the endpoint is open.
    let flushed = unsafe { (functions.ucp_ep_flush_nbx)(peer.endpoint, &raw const params) };
    let status = match Outcome::of(flushed) {
        Outcome::Done => OK,
        Outcome::Failed(status) => status,
        Outcome::Request(request) => {
            let until = now() + CONNECT_WITHIN;
            let mut status = IN_PROGRESS;
            while status == IN_PROGRESS && now() < until {
                std::thread::yield_now();
                // SAFETY: the worker is open, and no other thread knows it yet.
                unsafe { (functions.ucp_worker_progress)(peer.worker) };
                // SAFETY: the request was not freed.
                status = unsafe { (functions.ucp_request_check_status)(request) };
            }
            // SAFETY: as above.
            unsafe { (functions.ucp_request_free)(request) };
            status
        }
    };
    let why = match status {
        OK => return Ok(()),
        IN_PROGRESS => format!("no answer in {} s", CONNECT_WITHIN.as_secs()),
        status => context.ucp.text(status),
    };
    let reason = format!("this machine cannot reach itself over RDMA ({why})");
    Err(TransportError::Ucx { call: "ucp_ep_flush_nbx", reason })
}

fn create(
    context: &Context,
    worker: sys::WorkerHandle,
    address: &[u8],
    mode: ErrorMode,
) -> Result<Peer, Status> {
    let failed = Arc::new(AtomicBool::new(false));
    let (error_mode, handler, flags) = match mode {
        ErrorMode::Peer => {
            (sys::ERROR_MODE_PEER, sys::ENDPOINT_PARAM_ERROR_HANDLER, sys::CLOSE_FORCE)
        }
        ErrorMode::None => (sys::ERROR_MODE_NONE, 0, 0),
    };
    let params = sys::EndpointParams {
        field_mask: sys::ENDPOINT_PARAM_ADDRESS | sys::ENDPOINT_PARAM_ERROR_MODE | handler,
        address: address.as_ptr().cast(),
        error_mode,
        error_handler: note_failure,
        error_argument: Arc::as_ptr(&failed).cast_mut().cast(),
        room: Default::default(),
    };
    let close = sys::RequestParams { mask: sys::REQUEST_FLAGS, flags, ..Default::default() };
    let mut endpoint = null_mut();
    let create = context.ucp.functions.ucp_ep_create;
    // SAFETY: the worker is open. The address is as a worker gave it: the checksum of the region
    // address was correct, and peers that may open lanes are trusted not to forge one. The flag
    // lives until the endpoint is closed.
    let status = unsafe { create(worker, &raw const params, &raw mut endpoint) };
    if status != OK {
        return Err(status);
    }
    let info = describe(context, endpoint);
    // With `ErrorMode::None`, a put with a revoked key ends the process.
    let has_puts = mode == ErrorMode::Peer && printed::has_ordered_puts(&info, context.ucp.release);
    Ok(Peer {
        worker,
        endpoint,
        failed,
        close,
        lanes: printed::transports(&info),
        has_puts,
        created: now(),
    })
}

/// What UCX says about an open endpoint.
fn describe(context: &Context, endpoint: sys::Endpoint) -> String {
    // SAFETY: the endpoint and the stream are open.
    printed::text(|to| unsafe { (context.ucp.functions.ucp_ep_print_info)(endpoint, to) })
}

//! A worker: its address, its channels, and the messages that arrive at it.
//!
//! One thread opens a lane and another uses it, so a lock protects the worker. A thread takes the
//! lock once in each duty cycle and once for each message. Mapped memory needs no messages.

use super::Way;
use super::arrivals::{Arrivals, Word, on_message};
use super::channel::{Channel, Sent, Staging};
use super::context::Context;
use super::gate::{self, Pass};
use super::locked::Locked;
use super::memory::Key;
use super::peers::{ErrorMode, Peer, Peers};
use super::queue::Op;
use super::region_address::RegionAddress;
use super::sys::{self, OK, THREAD_MODE_SERIALIZED};
use crate::lines::SharedLine;
use crate::transport::TransportError;
use core::ffi::c_uint;
use core::ptr::{NonNull, null_mut};
use core::sync::atomic::{AtomicBool, Ordering::Relaxed};
use core::time::Duration;
use std::os::fd::RawFd;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError, TryLockError};
use zepto_core::limits::UCX_CHANNELS_MAX;
use zepto_core::lock::Lock;

/// Id of the message handler. There is only one kind of message for UCX.
pub const HANDLER: c_uint = 1;
/// Calls of [`Worker::progress`] that skip UCX while all memory is mapped: over TCP, each call to
/// UCX would be a useless system call.
const ROUNDS_SKIPPED: u32 = 15;
/// Calls to UCX that endpoints have to close before their worker is destroyed.
const CLOSE_ROUNDS: usize = 10_000;
/// Attempts in a row to arm a worker, after which its thread takes short sleeps. UCX has no event
/// for some things that it waits for.
const ARM_ATTEMPTS: u32 = 4;
const SHORT_SLEEP: Duration = Duration::from_millis(1);
/// Most calls to UCX in one [`Worker::help`].
const HELP_ROUNDS: usize = 1024;

pub struct Worker {
    pub context: &'static Context,
    /// The address by which peers reach the worker.
    pub address: Vec<u8>,
    pub arrivals: Arc<Arrivals>,
    /// Readable after [`Self::arm`], once there is work.
    pub descriptor: RawFd,
    inner: Mutex<Inner>,
    _locked: Locked,
}

struct Inner {
    handle: sys::WorkerHandle,
    peers: Peers,
    channels: Channels,
    /// Channels with a message in transit or queued.
    busy: Vec<usize>,
    /// A channel was closed since unused endpoints were last closed.
    needs_sweep: bool,
    /// Consecutive calls of [`Worker::progress`] that skipped UCX.
    skipped: u32,
    /// Consecutive calls of [`Worker::arm`] that UCX has refused without work.
    unarmed: u32,
}

// SAFETY: any thread may use a worker, one at a time (`THREAD_MODE_SERIALIZED`), which the lock
// around this struct ensures. Requests in channels belong to UCX and move with the worker.
unsafe impl Send for Inner {}

impl Worker {
    pub fn open(context: &'static Context, locked: Locked) -> Result<Self, TransportError> {
        let params = sys::WorkerParams {
            field_mask: sys::WORKER_PARAM_THREAD_MODE,
            thread_mode: THREAD_MODE_SERIALIZED,
            ..Default::default()
        };
        let _pass = gate::enter().ok_or_else(|| gate::too_late("ucp_worker_create"))?;
        let mut handle = null_mut();
        let create = context.ucp.functions.ucp_worker_create;
        // SAFETY: the context is open, and the parameters are as `sys` declares them.
        let status = unsafe { create(context.handle, &raw const params, &raw mut handle) };
        if status != OK {
            return Err(context.failed("ucp_worker_create", status));
        }
        gate::register_worker(handle, context.ucp.functions.ucp_worker_destroy);
        let inner = Mutex::new(Inner {
            handle,
            peers: Peers::new(ErrorMode::None),
            channels: Channels::default(),
            busy: Vec::new(),
            needs_sweep: false,
            skipped: 0,
            unarmed: 0,
        });
        // From here on, dropping `worker` destroys it.
        let mut worker = Self {
            context,
            address: Vec::new(),
            arrivals: Arc::default(),
            descriptor: -1,
            inner,
            _locked: locked,
        };
        let query = context.ucp.functions.ucp_worker_get_efd;
        // SAFETY: the worker is open.
        let status = unsafe { query(handle, &raw mut worker.descriptor) };
        context.check("ucp_worker_get_efd", status)?;
        worker.register_handler(handle)?;
        worker.address = worker.query_address(handle)?;
        // Without a path, the worker gets no endpoints, and UCX would log an error for this one.
        if context.check_path().is_ok() {
            let peers = Peers::new(ErrorMode::find(context, handle, &worker.address)?);
            worker.inner.get_mut().unwrap_or_else(PoisonError::into_inner).peers = peers;
        }
        Ok(worker)
    }

    /// Registers the handler for messages.
    fn register_handler(&self, handle: sys::WorkerHandle) -> Result<(), TransportError> {
        let params = sys::HandlerParams {
            field_mask: sys::HANDLER_FIELDS,
            id: HANDLER,
            flags: sys::HANDLER_WHOLE_MESSAGES,
            handler: on_message,
            argument: Arc::as_ptr(&self.arrivals).cast_mut().cast(),
            room: Default::default(),
        };
        let set = self.context.ucp.functions.ucp_worker_set_am_recv_handler;
        // SAFETY: the worker is open. It calls the handler only until it is destroyed, and the
        // arrivals live longer than that.
        match unsafe { set(handle, &raw const params) } {
            OK => Ok(()),
            status => Err(self.context.failed("ucp_worker_set_am_recv_handler", status)),
        }
    }

    fn query_address(&self, handle: sys::WorkerHandle) -> Result<Vec<u8>, TransportError> {
        let functions = &self.context.ucp.functions;
        let mut address = null_mut();
        let mut bytes = 0;
        let query = functions.ucp_worker_get_address;
        // SAFETY: the worker is open.
        let status = unsafe { query(handle, &raw mut address, &raw mut bytes) };
        if status != OK {
            return Err(self.context.failed("ucp_worker_get_address", status));
        }
        // SAFETY: the call has written `bytes` bytes there.
        let copy = unsafe { core::slice::from_raw_parts(address.cast::<u8>(), bytes) }.to_vec();
        // SAFETY: the address comes from the call above, and was copied.
        unsafe { (functions.ucp_worker_release_address)(handle, address) };
        Ok(copy)
    }

    /// Locks the worker; `None` once the process exits.
    fn lock(&self) -> Option<(MutexGuard<'_, Inner>, Pass)> {
        let pass = gate::enter()?;
        Some((self.inner.locked(), pass))
    }

    /// Drives outstanding work, unless another thread is doing so.
    pub fn progress(&self) -> usize {
        let mut inner = match self.inner.try_lock() {
            Ok(inner) => inner,
            Err(TryLockError::Poisoned(inner)) => inner.into_inner(),
            Err(TryLockError::WouldBlock) => return 0,
        };
        let is_quiet = inner.is_idle() && !self.arrivals.awaits_messages();
        if is_quiet && inner.skipped < ROUNDS_SKIPPED {
            inner.skipped += 1;
            return 0;
        }
        gate::enter().map_or(0, |_pass| inner.progress(self.context))
    }

    /// The same after a sleep, which a message may have ended.
    pub fn resume(&self) -> usize {
        self.lock().map_or(0, |(mut inner, _pass)| inner.progress(self.context))
    }

    /// Does all outstanding work outside of the rounds of the worker's thread, and wakes that
    /// thread for what has arrived.
    pub fn help(&self) {
        if (0..HELP_ROUNDS).take_while(|_| self.resume() > 0).count() > 0 {
            self.wake();
        }
    }

    pub fn wake(&self) {
        if let Some((inner, _pass)) = self.lock() {
            // SAFETY: the worker is open.
            let status = unsafe { (self.context.ucp.functions.ucp_worker_signal)(inner.handle) };
            debug_assert_eq!(status, OK, "an eventfd takes every signal");
        }
    }

    /// Lets the next event make the descriptor readable. Returns how long a thread may sleep on it.
    pub fn arm(&self) -> Duration {
        let Some((mut inner, _pass)) = self.lock() else { return Duration::MAX };
        // SAFETY: the worker is open and locked.
        let is_armed = unsafe { (self.context.ucp.functions.ucp_worker_arm)(inner.handle) } == OK;
        // A device may have no event for what it completed just before.
        let has_worked = inner.progress(self.context) > 0;
        inner.unarmed = if is_armed || has_worked { 0 } else { inner.unarmed.saturating_add(1) };
        match inner.unarmed {
            0 if !has_worked => Duration::MAX,
            ..ARM_ATTEMPTS => Duration::ZERO,
            _ => SHORT_SLEEP,
        }
    }

    /// The address of a region at this worker.
    pub fn region_address(&self, number: u64, lines: usize, segment: Option<i32>) -> RegionAddress {
        let place = self.context.place();
        let worker = self.address.clone();
        RegionAddress { number, place, lines: lines as u64, segment, worker }
    }

    /// Opens a channel to the region at an address.
    pub fn open_channel(
        self: &Arc<Self>,
        region_address: &RegionAddress,
        key: Option<&Key>,
        staging: Staging,
    ) -> Result<ChannelHandle, TransportError> {
        let locked = self.lock().ok_or_else(|| gate::too_late("ucp_ep_create"));
        let (mut inner, _pass) = locked?;
        if inner.channels.count >= UCX_CHANNELS_MAX {
            return Err(TransportError::Busy);
        }
        let handle = inner.handle;
        let peer = inner.peers.get(self.context, handle, &region_address.worker)?;
        let channel = Channel::open(self.context, Arc::clone(&peer), region_address, key, staging)?;
        let direct = channel.direct();
        let way = channel.way().unwrap_or(Way::Messages);
        let index = inner.channels.add(channel);
        Ok(ChannelHandle {
            worker: Arc::clone(self),
            index,
            direct,
            way,
            has_news: false.into(),
            is_behind: false.into(),
            peer: Some(peer),
        })
    }

    pub fn regions(&self, way: Way) -> usize {
        self.lock().map_or(0, |(inner, _pass)| inner.channels.ways[way as usize])
    }

    pub fn lanes(&self) -> Vec<String> {
        let Some((inner, _pass)) = self.lock() else { return Vec::new() };
        inner.peers.lanes().cloned().collect()
    }
}

/// Open channels. The index of a channel never changes.
#[derive(Default)]
struct Channels {
    places: Vec<Option<Channel>>,
    count: usize,
    /// Channels with lines, by their way.
    ways: [usize; Way::ALL.len()],
}

impl Channels {
    fn add(&mut self, channel: Channel) -> usize {
        self.count += 1;
        channel.way().into_iter().for_each(|way| self.ways[way as usize] += 1);
        let free = self.places.iter().position(Option::is_none);
        let place = free.unwrap_or_else(|| {
            self.places.push(None);
            self.places.len() - 1
        });
        self.places[place] = Some(channel);
        place
    }

    fn get(&mut self, place: usize) -> Option<&mut Channel> {
        self.places.get_mut(place)?.as_mut()
    }

    fn close(&mut self, place: usize) {
        let Some(channel) = self.places.get_mut(place).and_then(Option::take) else { return };
        self.count -= 1;
        channel.way().into_iter().for_each(|way| self.ways[way as usize] -= 1);
    }
}

impl Inner {
    /// Whether all channels are mapped and no endpoint has to be closed.
    fn is_idle(&self) -> bool {
        let sending = [Way::Puts, Way::Messages].map(|way| self.channels.ways[way as usize]);
        self.busy.is_empty() && !self.needs_sweep && sending == [0, 0]
    }

    /// Calls UCX once. The caller holds a pass.
    fn progress(&mut self, context: &Context) -> usize {
        self.skipped = 0;
        // SAFETY: the worker is open and locked.
        let done = unsafe { (context.ucp.functions.ucp_worker_progress)(self.handle) };
        self.peers.progress(context);
        if core::mem::take(&mut self.needs_sweep) {
            self.peers.sweep(context);
        }
        done as usize + self.pump(context)
    }

    /// Sends the queued messages of every channel. Removes closing channels once they are empty.
    fn pump(&mut self, context: &Context) -> usize {
        let mut work = 0;
        let mut overdue = Vec::new();
        let Self { channels, busy, needs_sweep, .. } = self;
        busy.retain(|&index| {
            let Some(channel) = channels.get(index) else { return false };
            work += channel.pump();
            let is_done = channel.is_done();
            if channel.is_overdue() {
                overdue.push(Arc::clone(&channel.peer));
            }
            if is_done && channel.is_closing() {
                channels.close(index);
                *needs_sweep = true;
            }
            !is_done
        });
        overdue.iter().for_each(|peer| self.peers.abort(context, peer));
        work
    }

    /// Returns whether operations of the channel wait.
    fn push(&mut self, index: usize, op: Op) -> bool {
        let Some(channel) = self.channels.get(index) else { return false };
        let was_busy = !channel.is_done();
        channel.push(op);
        channel.pump();
        if !was_busy && !channel.is_done() {
            self.busy.push(index);
        }
        !channel.is_done()
    }
}

impl Drop for Worker {
    fn drop(&mut self) {
        let inner = self.inner.get_mut().unwrap_or_else(PoisonError::into_inner);
        let Some(_pass) = gate::enter() else {
            // Dropping channels would call UCX, and the worker may use the rest until the process
            // ends.
            core::mem::forget(core::mem::take(&mut inner.channels));
            core::mem::forget(core::mem::replace(&mut inner.peers, Peers::new(ErrorMode::None)));
            core::mem::forget(Arc::clone(&self.arrivals));
            return;
        };
        // Queued messages are not sent. Endpoints are closed before the worker is destroyed; the
        // data of messages in transit is freed after that.
        let mut channels: Vec<Channel> = inner.channels.places.drain(..).flatten().collect();
        channels.iter_mut().for_each(Channel::release);
        let closing = inner.peers.close_all(self.context, inner.handle, CLOSE_ROUNDS);
        gate::unregister_worker(inner.handle);
        // SAFETY: nothing uses the worker any more.
        unsafe { (self.context.ucp.functions.ucp_worker_destroy)(inner.handle) };
        drop((closing, channels));
    }
}

/// A handle of an open channel.
pub struct ChannelHandle {
    pub way: Way,
    /// Set with each cursor that is stored, and cleared by the link that wakes the peer.
    pub has_news: AtomicBool,
    /// Whether the last operation had to wait.
    pub is_behind: AtomicBool,
    pub worker: Arc<Worker>,
    index: usize,
    /// First line of the peer's memory, if it is mapped here.
    direct: Option<NonNull<SharedLine>>,
    /// `None` only during the drop.
    peer: Option<Arc<Peer>>,
}

// SAFETY: the peer's memory is mapped for every thread as long as the channel is open.
unsafe impl Send for ChannelHandle {}
// SAFETY: as above, and that memory is made of atomics.
unsafe impl Sync for ChannelHandle {}

impl ChannelHandle {
    /// A line of the peer's memory, if it is mapped here.
    #[inline(always)]
    pub fn direct(&self, line: usize) -> Option<&SharedLine> {
        let first = self.direct?;
        // SAFETY: the caller checks that the line belongs to the region or is its status line, and
        // a segment with fewer lines is never attached.
        let line = unsafe { first.add(line) };
        // SAFETY: the line is aligned, and mapped as long as the channel is open. It is made of
        // atomics, so the peer may read it meanwhile.
        Some(unsafe { line.as_ref() })
    }

    /// Sends an operation through UCX, or queues it.
    pub fn push(&self, op: Op) {
        if let Some((mut inner, _pass)) = self.worker.lock() {
            self.is_behind.store(inner.push(self.index, op), Relaxed);
        }
    }

    /// Stores a word of the region or of its status line.
    #[inline]
    pub fn store(&self, word: Word) {
        match self.direct(word.line) {
            Some(mirror) => mirror.store(word.word, word.value),
            None => self.push(Op::Store(word)),
        }
    }

    /// Sends a last message. No put follows it.
    pub fn shut(&self, last: Word) {
        if let Some((mut inner, _pass)) = self.worker.lock() {
            inner.push(self.index, Op::Tell(Some(last)));
            inner.channels.get(self.index).into_iter().for_each(|channel| channel.is_shut = true);
        }
    }

    /// Drops what waits. Closes the endpoint, and so all channels to this peer.
    pub fn abort(&self) {
        if let (Some((mut inner, _pass)), Some(peer)) = (self.worker.lock(), &self.peer) {
            inner.channels.get(self.index).into_iter().for_each(Channel::cancel);
            inner.peers.abort(self.worker.context, peer);
        }
    }

    pub fn sent(&self) -> Sent {
        let Some((mut inner, _pass)) = self.worker.lock() else { return Sent::default() };
        inner.channels.get(self.index).map(|channel| channel.sent).unwrap_or_default()
    }

    /// Whether the endpoint could do puts.
    pub fn has_puts(&self) -> bool {
        self.peer.as_ref().is_some_and(|peer| peer.has_puts)
    }

    /// Whether the peer is known to be gone.
    pub fn is_left(&self) -> bool {
        self.peer.as_ref().is_none_or(|peer| peer.has_failed())
    }
}

impl Drop for ChannelHandle {
    fn drop(&mut self) {
        let Some((mut inner, _pass)) = self.worker.lock() else { return };
        self.peer = None;
        inner.needs_sweep = true;
        if let Some(channel) = inner.channels.get(self.index) {
            channel.close();
            if channel.is_done() {
                inner.channels.close(self.index);
            }
        }
    }
}

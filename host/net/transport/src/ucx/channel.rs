//! A channel to one region of a peer: through memory that is mapped here, by puts, or by messages.
//!
//! UCX copies most operations at once. While it cannot, it keeps one and reads its data later, and
//! the others wait in a queue.

use super::Way;
use super::arrivals::{Head, Word};
use super::context::Context;
use super::memory::Key;
use super::peers::Peer;
use super::queue::{Next, Op, Queue};
use super::region_address::RegionAddress;
use super::segment::Segment;
use super::sys::{self, IN_PROGRESS, OK, Outcome};
use super::worker::HANDLER;
use crate::lines::SharedLine;
use crate::shm::now;
use crate::transport::{Line, TransportError};
use core::ffi::c_void;
use core::ops::Range;
use core::ptr::{NonNull, null_mut};
use std::sync::Arc;
use std::time::Instant;

/// Lines that puts and messages are sent from.
pub type Staging = Arc<[SharedLine]>;

pub fn staging(lines: usize) -> Staging {
    core::iter::repeat_with(SharedLine::default).take(lines).collect()
}

/// The operations that a channel has given to UCX.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Sent {
    /// One-sided puts.
    pub puts: u64,
    /// Messages.
    pub messages: u64,
}

/// The peer's memory as a put names it.
#[derive(Clone, Copy)]
struct PutTarget {
    /// The start of the region in the peer's address space.
    address: u64,
    key: sys::RemoteKey,
}

/// A channel. Used under its worker's lock.
pub struct Channel {
    context: &'static Context,
    pub peer: Arc<Peer>,
    /// Number of the region at the peer.
    number: u64,
    /// Number of the next message with lines.
    sequence: u64,
    /// The region's memory, if it is mapped here.
    mapped: Option<Segment>,
    /// Set if lines reach the region by puts.
    target: Option<PutTarget>,
    pub sent: Sent,
    /// Whether it takes no more operations.
    pub is_shut: bool,
    staging: Staging,
    queue: Queue,
    in_transit: Option<*mut c_void>,
    /// Data of the message in transit, besides staged lines.
    head: Box<Line>,
    /// Set while the channel is closing: the time when that began, or when the peer last took a
    /// message.
    closing: Option<Instant>,
}

impl Channel {
    /// Opens a channel to the region at an address.
    pub fn open(
        context: &'static Context,
        peer: Arc<Peer>,
        region_address: &RegionAddress,
        key: Option<&Key>,
        staging: Staging,
    ) -> Result<Self, TransportError> {
        let number = region_address.number;
        let segment =
            region_address.segment.filter(|_| context.can_share_with(region_address.place));
        let mapped =
            segment.map(|it| Segment::attach(it, region_address.lines, number)).transpose()?;
        let key = key.filter(|_| peer.has_puts && mapped.is_none());
        let target = key.map(|key| unpack(context, &peer, key)).transpose()?;
        Ok(Self {
            target,
            sent: Sent::default(),
            is_shut: false,
            context,
            peer,
            number,
            sequence: 0,
            mapped,
            staging,
            queue: Queue::default(),
            in_transit: None,
            head: Box::new([0; 8]),
            closing: None,
        })
    }

    /// First line of the peer's memory, if it is mapped here.
    pub fn direct(&self) -> Option<NonNull<SharedLine>> {
        self.mapped.as_ref().map(Segment::lines)
    }

    /// Queues an operation to be sent as soon as possible.
    pub fn push(&mut self, op: Op) {
        if !self.is_shut && !self.queue.push(op) {
            // A peer that lets the queue fill up counts as gone.
            self.fail();
        }
    }

    /// Sends nothing more.
    pub fn cancel(&mut self) {
        self.queue.clear();
        self.is_shut = true;
    }

    fn fail(&mut self) {
        self.queue.clear();
        self.peer.fail();
    }

    /// How lines are sent; `None` if there are none. Never changes.
    pub fn way(&self) -> Option<Way> {
        let way = match (&self.mapped, self.target) {
            (Some(_), _) => Way::Mapped,
            (None, Some(_)) => Way::Puts,
            (None, None) => Way::Messages,
        };
        (!self.staging.is_empty()).then_some(way)
    }

    /// Closes the channel once its queue is empty.
    pub fn close(&mut self) {
        self.closing = Some(now());
    }

    pub fn is_closing(&self) -> bool {
        self.closing.is_some()
    }

    /// Whether the channel is closing and its peer has taken no message within the timeout.
    pub fn is_overdue(&self) -> bool {
        let timeout = self.context.options.close_timeout;
        let is_over = |since| now().duration_since(since) > timeout;
        self.in_transit.is_some() && self.closing.is_some_and(is_over)
    }

    /// Whether no message is in transit or queued.
    pub fn is_done(&self) -> bool {
        self.in_transit.is_none() && self.queue.is_empty()
    }

    /// Sends queued messages until one has to wait. Returns how many were sent.
    pub fn pump(&mut self) -> usize {
        let mut work = 0;
        loop {
            if let Some(request) = self.in_transit {
                // SAFETY: the request was not freed.
                let status =
                    unsafe { (self.context.ucp.functions.ucp_request_check_status)(request) };
                if status == IN_PROGRESS {
                    return work;
                }
                self.free_request();
                self.closing = self.closing.map(|_| now());
                if status != OK {
                    self.fail();
                }
            }
            if self.peer.has_failed() {
                self.queue.clear();
            }
            let Some(next) = self.queue.next(self.target.is_none()) else { return work };
            work += 1;
            match self.send(next) {
                Outcome::Done => {}
                Outcome::Request(request) => self.in_transit = Some(request),
                Outcome::Failed(_) => self.fail(),
            }
        }
    }

    fn send(&mut self, next: Next) -> Outcome {
        match (next, self.target) {
            (Next::Tell(store), _) => self.message_with(0..0, store),
            (Next::Lines(lines, store), None) => self.message_with(lines, store),
            (Next::Lines(lines, None), Some(target)) => {
                let offset = lines.start * size_of::<Line>();
                let lines = &self.staging[lines];
                self.put(target, offset, lines.as_ptr().cast(), size_of_val(lines))
            }
            (Next::Lines(_, Some(Word { line, word, value })), Some(target)) => {
                self.head[0] = value;
                let offset = line * size_of::<Line>() + word * size_of::<u64>();
                // SAFETY: the worker is open and locked.
                match unsafe { (self.context.ucp.functions.ucp_worker_fence)(self.peer.worker) } {
                    OK => self.put(target, offset, self.head.as_ptr().cast(), size_of::<u64>()),
                    status => Outcome::Failed(status),
                }
            }
        }
    }

    fn put(
        &mut self,
        target: PutTarget,
        offset: usize,
        data: *const c_void,
        bytes: usize,
    ) -> Outcome {
        self.sent.puts += 1;
        let put = self.context.ucp.functions.ucp_put_nbx;
        let params = sys::RequestParams::default();
        let to = target.address.wrapping_add(offset as u64);
        // SAFETY: the endpoint is open, and the channel keeps key and data until the request is
        // done. The peer's device checks the target.
        Outcome::of(unsafe {
            put(self.peer.endpoint, data, bytes, to, target.key, &raw const params)
        })
    }

    fn message_with(&mut self, lines: Range<usize>, store: Option<Word>) -> Outcome {
        let number = self.number;
        let sequence = self.sequence;
        self.sequence += 1;
        let head = Head { number, sequence, first: lines.start, count: lines.len(), store };
        let lines = &self.staging[lines];
        self.message(head, lines.as_ptr().cast(), size_of_val(lines))
    }

    fn message(&mut self, head: Head, data: *const c_void, bytes: usize) -> Outcome {
        self.sent.messages += 1;
        *self.head = head.to_line();
        let head = core::ptr::from_ref(&*self.head).cast();
        let mask = sys::REQUEST_FLAGS;
        let flags = sys::MESSAGE_EAGER;
        let params = sys::RequestParams { mask, flags, ..Default::default() };
        let send = self.context.ucp.functions.ucp_am_send_nbx;
        let endpoint = self.peer.endpoint;
        let head_bytes = size_of::<Line>();
        // SAFETY: the endpoint is open. Head and data do not change until the request is done: no
        // other message is started before that, and the channel keeps both.
        Outcome::of(unsafe {
            send(endpoint, HANDLER, head, head_bytes, data, bytes, &raw const params)
        })
    }

    /// Frees the request of the message in transit.
    fn free_request(&mut self) {
        if let Some(request) = self.in_transit.take() {
            // SAFETY: the request was not freed.
            unsafe { (self.context.ucp.functions.ucp_request_free)(request) };
        }
    }

    /// Frees the request and unmaps the region. Data of a message in transit stays until the drop.
    pub fn release(&mut self) {
        self.free_request();
        self.mapped = None;
        if let Some(PutTarget { key, .. }) = self.target.take() {
            // SAFETY: no put waits for the key: all are done, or the endpoint is closed next.
            unsafe { (self.context.ucp.functions.ucp_rkey_destroy)(key) };
        }
    }
}

fn unpack(context: &Context, peer: &Peer, key: &Key) -> Result<PutTarget, TransportError> {
    let unpack = context.ucp.functions.ucp_ep_rkey_unpack;
    let mut unpacked = null_mut();
    // SAFETY: the endpoint is open. The key is as UCX has packed it: the checksum of its grant was
    // correct, and peers that may open lanes are trusted not to forge one.
    let status = unsafe { unpack(peer.endpoint, key.packed.as_ptr().cast(), &raw mut unpacked) };
    context
        .check("ucp_ep_rkey_unpack", status)
        .map(|()| PutTarget { address: key.address, key: unpacked })
}

impl Drop for Channel {
    fn drop(&mut self) {
        self.release();
    }
}

//! The receivers' ends of the lanes of a connection, which shards or a subscriber read.
//!
//! One of their threads, the *watcher*, reads the socket, and fills all rings. It is chosen at
//! random, so that the connections of a node spread over its shards. Each thread sends its own
//! credit. A thread never blocks on the socket's lock: if another thread holds it, the next pass of
//! the polling loop tries again.

use super::sink::{Reader, Ring, refusal, sink};
use crate::real::random_128;
use std::collections::BTreeMap;
use std::io;
use std::sync::atomic::{AtomicU64, Ordering::Relaxed};
use std::sync::{Arc, Mutex, TryLockError};
use std::task::Waker;
use zepto_core::hash::mix;
use zepto_core::lock::Lock;
use zepto_rpc::Rejection;
use zepto_rpc::lane::FIRST_LANE;
use zepto_rpc::{LaneEnd, LaneSink, OfferedLane, ReceivingConnection};
use zepto_transport::Shm;
use zepto_transport::mailbox::{LaneReceiver, Link};
use zepto_transport::waiting::{Carries, Poller, Watched};

/// Takes a lane that has joined a connection, with the number of its shard. It must not wait.
pub type TakeLane = Box<dyn Fn(u16, LaneReceiver<Shm>) + Send + Sync>;

/// Accepts the first lane of a connection. `None` if it had to be refused. Further lanes may join
/// if `take` is given.
pub fn accept_lane(
    offered: OfferedLane,
    slots: u32,
    take: Option<TakeLane>,
) -> Option<LaneReceiver<Shm>> {
    match sink(slots).map_err(refusal) {
        Ok((sink, ring)) => {
            let further = take.map(|take| FurtherLanes { take, slots });
            Some(receiver(offered.accept(sink)?, ring, further))
        }
        Err(Rejection { reason, text }) => {
            offered.refuse(reason, &text);
            None
        }
    }
}

/// The receiving end of the first lane of a connection, with the ring of its [`sink`].
pub(super) fn receiver(
    connection: ReceivingConnection,
    ring: Ring,
    further: Option<FurtherLanes>,
) -> LaneReceiver<Shm> {
    let socket = Socket {
        connection: Watched::new(connection, Carries::Data),
        readers: BTreeMap::new(),
        has_ended: false,
    };
    let watcher = AtomicU64::new(FIRST_LANE);
    let seed = random_128() as u64;
    let shared = Shared { socket: Mutex::new(socket), watcher, seed, further };
    FromSocket::receiver(Arc::new(shared), FIRST_LANE, ring)
}

/// What the lanes of a connection have in common.
struct Shared {
    socket: Mutex<Socket>,
    /// The lane whose thread reads the socket. It changes only under the lock.
    watcher: AtomicU64,
    /// The watcher is the lane whose id has the highest hash with this random number.
    seed: u64,
    /// `None` if no lane may join the connection.
    further: Option<FurtherLanes>,
}

struct Socket {
    connection: Watched<ReceivingConnection>,
    /// By lane id: the readers of the lanes that a thread watches already.
    readers: BTreeMap<u64, Arc<Reader>>,
    has_ended: bool,
}

/// How a connection accepts the lanes that join it.
pub(super) struct FurtherLanes {
    take: TakeLane,
    /// The capacity of each ring.
    slots: u32,
}

/// A lane that has joined, before it is handed to its shard.
struct Joined {
    lane: u64,
    shard: u16,
    ring: Ring,
}

impl Socket {
    /// Runs `first` and sends the credit. An error ends the connection; after that, this does
    /// nothing.
    fn run(&mut self, first: impl FnOnce(&mut ReceivingConnection) -> Result<(), LaneEnd>) {
        if self.has_ended {
            return;
        }
        let connection = &mut self.connection;
        let done = first(connection).and_then(|()| connection.answer()).and_then(|()| {
            let is_blocked = connection.is_blocked();
            connection.want_room(is_blocked).map_err(super::failed)
        });
        if let Err(end) = done {
            self.end(&end);
        }
    }

    fn end(&mut self, end: &LaneEnd) {
        self.connection.close(end);
        self.connection.unwatch();
        self.has_ended = true;
    }
}

impl Shared {
    fn join(&self, lane: u64, open: &[u8]) -> Result<(Box<dyn LaneSink>, Joined), LaneEnd> {
        let refused = || LaneEnd::Protocol("a lane that cannot join this connection".to_owned());
        let further = self.further.as_ref().ok_or_else(refused)?;
        let shard = u16::from_le_bytes(open.try_into().map_err(|_| refused())?);
        let (sink, ring) = sink(further.slots).map_err(super::failed)?;
        Ok((sink, Joined { lane, shard, ring }))
    }

    /// Chooses the watcher again, because a lane has come or gone.
    fn choose_watcher(&self, socket: &mut Socket) -> io::Result<()> {
        let chosen = socket.readers.iter().max_by_key(|(lane, _)| mix(self.seed ^ **lane));
        if let Some((&lane, reader)) = chosen.filter(|_| !socket.has_ended)
            && let Some(poller) = reader.poller.get()
            && (self.watcher.swap(lane, Relaxed) != lane || !socket.connection.is_watched())
        {
            let watched = socket.connection.watch(poller);
            reader.signal();
            return watched.inspect_err(|error| socket.end(&super::failed(error)));
        }
        Ok(())
    }
}

struct FromSocket {
    shared: Arc<Shared>,
    lane: u64,
    reader: Arc<Reader>,
    /// Whether credit waits, because another thread had the socket.
    has_credit: bool,
    /// Whether the sender is still to learn that the lane has reached its thread.
    is_unconfirmed: bool,
}

impl FromSocket {
    fn receiver(shared: Arc<Shared>, lane: u64, ring: Ring) -> LaneReceiver<Shm> {
        let Ring { receiver, reader } = ring;
        let is_unconfirmed = lane != FIRST_LANE;
        LaneReceiver::new(
            receiver,
            Self { shared, lane, reader, has_credit: is_unconfirmed, is_unconfirmed },
        )
    }

    fn is_watcher(&self) -> bool {
        self.shared.watcher.load(Relaxed) == self.lane
    }

    /// Sends the credit that waits; with `may_read`, reads the socket first if it is ready.
    fn exchange(&mut self, may_read: bool) {
        let Self { shared, lane, has_credit, is_unconfirmed, .. } = self;
        let mut socket = match shared.socket.try_lock() {
            Ok(socket) => socket,
            Err(TryLockError::Poisoned(poisoned)) => poisoned.into_inner(),
            Err(TryLockError::WouldBlock) => return,
        };
        if core::mem::take(is_unconfirmed) {
            socket.connection.confirm(*lane);
        }
        let had_credit = core::mem::take(has_credit);
        let mut joined = Vec::new();
        let join = |lane, open: &[u8]| {
            let (sink, lane) = shared.join(lane, open)?;
            joined.push(lane);
            Ok(sink)
        };
        if may_read && socket.connection.take_ready() {
            socket.run(|connection| connection.receive(join));
        } else if had_credit {
            socket.run(|_| Ok(()));
        }
        // Unlock before `take`: watching or dropping a lane locks the socket again.
        drop(socket);
        if let Some(FurtherLanes { take, .. }) = &shared.further {
            for Joined { lane, shard, ring } in joined {
                take(shard, Self::receiver(Arc::clone(shared), lane, ring));
            }
        }
    }
}

impl Link for FromSocket {
    fn rest(&mut self, waker: Waker) -> bool {
        let Ok(mut socket) = self.shared.socket.try_lock() else { return false };
        !self.has_credit
            && (!self.is_watcher() || socket.connection.rest(Arc::clone(&self.reader).into()))
            && self.reader.rest(waker)
    }

    fn published(&mut self, _: bool) {
        // The receiver has advanced its cursors, so the sender is owed credit.
        self.has_credit = true;
        self.exchange(false);
    }

    fn receive(&mut self) {
        let is_watcher = self.is_watcher();
        if is_watcher || self.has_credit {
            self.exchange(is_watcher);
        }
    }

    fn needs_polling(&self) -> bool {
        self.has_credit
    }

    fn is_left(&self) -> bool {
        self.reader.is_left()
    }

    fn watch(&mut self, poller: &Arc<Poller>) -> io::Result<()> {
        self.reader.poller.get_or_init(|| Arc::clone(poller));
        let mut socket = self.shared.socket.locked();
        socket.readers.insert(self.lane, Arc::clone(&self.reader));
        self.shared.choose_watcher(&mut socket)
    }
}

impl Drop for FromSocket {
    fn drop(&mut self) {
        if Arc::strong_count(&self.shared) == 1 {
            // This is the last lane, so the connection closes. Nothing is flushed: the peer must
            // not get a LaneOpened frame for a lane that no thread has read.
            return;
        }
        let mut socket = self.shared.socket.locked();
        socket.readers.remove(&self.lane);
        if socket.readers.is_empty() {
            socket.connection.unwatch();
        }
        socket.run(|connection| connection.answer().map(|()| connection.leave(self.lane)));
        if let Err(error) = self.shared.choose_watcher(&mut socket) {
            tracing::error!(%error, "cannot watch the socket of some lanes; they are closed");
        }
    }
}

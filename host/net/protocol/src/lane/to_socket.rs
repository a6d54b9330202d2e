//! The senders' ends of the lanes of a connection: rings that are emptied into its socket.
//!
//! One thread owns all these lanes. The first one that it polls reads the socket for all.

use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::sync::{Arc, Mutex, Weak};
use zepto_core::lock::Lock;
use zepto_rpc::lane::{FIRST_LANE, FRAME_SLOTS, Sending};
use zepto_rpc::{LaneEnd, SendingConnection};
use zepto_transport::mailbox::{LaneSender, Link};
use zepto_transport::waiting::{Carries, Poller, Watched};
use zepto_transport::{LaneError, Receiver, Sender, Shm};

type Ends = (Sender<Shm>, Receiver<Shm>);

/// The sending end of the first lane of a connection, and the way to add others.
pub(super) fn sender(
    connection: SendingConnection,
) -> Result<(LaneSender<Shm>, Joinable), LaneError> {
    let ring = super::ring(u32::try_from(connection.window()).unwrap_or(0))?;
    Ok(with_ring(connection, ring))
}

/// As [`sender`], with an existing ring. Its capacity must be the connection's window.
pub(super) fn with_ring(connection: SendingConnection, ring: Ends) -> (LaneSender<Shm>, Joinable) {
    let (sender, receiver) = ring;
    let slots = connection.window() as u32;
    let socket = Arc::new(Mutex::new(Socket {
        connection: Watched::new(connection, Carries::Data),
        rings: [(FIRST_LANE, receiver)].into(),
        refusing: BTreeSet::new(),
        has_ended: false,
    }));
    let joinable = Joinable { socket: Arc::downgrade(&socket), slots };
    let link = ToSocket { socket, lane: FIRST_LANE, joined_for: None, is_left: false };
    (LaneSender::new(sender, link), joinable)
}

/// A connection to a node, for as long as it has lanes.
#[derive(Default)]
pub(super) struct Joinable {
    socket: Weak<Mutex<Socket>>,
    slots: u32,
}

impl Joinable {
    /// Whether the connection still works.
    pub fn is_open(&self) -> bool {
        self.socket.upgrade().is_some_and(|socket| !socket.locked().has_ended)
    }

    /// A lane to another shard. `None` if the connection has ended, or if that shard has closed a
    /// lane here: only the answer to a new connection tells whether it takes any.
    pub fn join(&self, shard: u16) -> Result<Option<LaneSender<Shm>>, LaneError> {
        let Some(shared) = self.socket.upgrade() else { return Ok(None) };
        let (sender, ring) = super::ring(self.slots)?;
        let mut socket = shared.locked();
        if socket.has_ended || socket.refusing.contains(&shard) {
            return Ok(None);
        }
        let lane = socket.connection.join(&shard.to_le_bytes());
        socket.rings.insert(lane, ring);
        socket.run(|socket| socket.connection.flush().map(drop));
        drop(socket);
        let link = ToSocket { socket: shared, lane, joined_for: Some(shard), is_left: false };
        Ok(Some(LaneSender::new(sender, link)))
    }
}

struct Socket {
    connection: Watched<SendingConnection>,
    /// By lane id: the rings' receiving ends, from which the socket takes the slots.
    rings: BTreeMap<u64, Receiver<Shm>>,
    /// The shards that have closed a lane that had joined.
    refusing: BTreeSet<u16>,
    has_ended: bool,
}

impl Socket {
    /// Sends the slots in the ring of `lane`. With `None`, reads the socket first, and sends for
    /// all lanes.
    fn exchange(&mut self, lane: Option<u64>) -> Result<(), LaneEnd> {
        let Self { connection, rings, .. } = self;
        let received = if lane.is_none() { connection.receive() } else { Ok(()) };
        let lanes = lane.map_or(0..=u64::MAX, |lane| lane..=lane);
        for (&lane, ring) in rings.range_mut(lanes.clone()) {
            ring.load().map_err(super::failed)?;
            connection.sending(lane).into_iter().for_each(|sending| forward(sending, ring));
        }
        received?;
        if lane.is_some() && connection.is_blocked() {
            return Ok(());
        }
        rings.range(lanes).try_for_each(|(&lane, ring)| {
            connection.send(lane, ring.tail(), |index| {
                let mut bytes = [0; 64];
                bytes.copy_from_slice(ring.slot(index).map(u64::to_le_bytes).as_flattened());
                bytes
            })
        })
    }

    /// Runs `work`. An error ends the connection; after that, this does nothing.
    fn run(&mut self, work: impl FnOnce(&mut Self) -> Result<(), LaneEnd>) {
        if self.has_ended {
            return;
        }
        let done = work(self).and_then(|()| {
            let is_blocked = self.connection.is_blocked();
            self.connection.want_room(is_blocked).map_err(super::failed)
        });
        if let Err(end) = done {
            tracing::debug!(%end, "a connection for lanes ended");
            self.connection.close(&end);
            self.connection.unwatch();
            self.has_ended = true;
        }
    }
}

/// Passes the peer's refusals to the ring as far as it has room. The consumed and settled positions
/// follow only after all refusals, or refused slots would look acknowledged.
fn forward(sending: &mut Sending, ring: &mut Receiver<Shm>) {
    let refusals = &mut sending.refusals;
    while refusals.pop_front_if(|it| ring.refuse(it.first, it.count, it.reason).is_ok()).is_some() {
    }
    if refusals.is_empty() {
        ring.consume(sending.consumed() - ring.consumed());
        ring.settle(sending.settled());
    }
    ring.publish_synced(sending.synced());
}

struct ToSocket {
    socket: Arc<Mutex<Socket>>,
    lane: u64,
    /// The lane's shard; `None` for the first lane of the connection.
    joined_for: Option<u16>,
    is_left: bool,
}

impl ToSocket {
    fn run(&mut self, work: impl FnOnce(&mut Socket) -> Result<(), LaneEnd>) {
        let mut socket = self.socket.locked();
        socket.run(work);
        self.is_left = socket.has_ended || !socket.connection.is_open(self.lane);
    }
}

impl Link for ToSocket {
    fn published(&mut self, _: bool) {
        let lane = self.lane;
        self.run(|socket| socket.exchange(Some(lane)));
    }

    /// Sends only if the lane is idle or a frame is full: a system call for every part would take
    /// most of the time of a busy thread.
    fn published_part(&mut self, _: bool) {
        let lane = self.lane;
        self.run(|socket| {
            let both = socket.connection.sending(lane).zip(socket.rings.get_mut(&lane));
            let is_due = both.is_some_and(|(sending, ring)| {
                let is_idle = sending.sent() == sending.settled();
                ring.load().is_err() || is_idle || ring.tail() - sending.sent() >= FRAME_SLOTS
            });
            if is_due { socket.exchange(Some(lane)) } else { Ok(()) }
        });
    }

    fn receive(&mut self) {
        self.run(
            |socket| if socket.connection.take_ready() { socket.exchange(None) } else { Ok(()) },
        );
    }

    fn is_left(&self) -> bool {
        self.is_left
    }

    /// Only the first call has an effect, since all lanes of a connection have the same poller.
    fn watch(&mut self, poller: &Arc<Poller>) -> io::Result<()> {
        let mut socket = self.socket.locked();
        let is_due = !socket.has_ended && !socket.connection.is_watched();
        if is_due { socket.connection.watch(poller) } else { Ok(()) }
    }
}

impl Drop for ToSocket {
    fn drop(&mut self) {
        let mut socket = self.socket.locked();
        socket.rings.remove(&self.lane);
        if !socket.connection.is_open(self.lane) {
            socket.refusing.extend(self.joined_for);
        }
        // The last lane closes the connection instead.
        socket.has_ended |= socket.rings.is_empty();
        socket.run(|socket| {
            socket.connection.leave(self.lane);
            socket.connection.flush().map(drop)
        });
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use zepto_core::limits::LANE_REFUSALS;

    /// If there are more refusals than the ring holds, the others follow once the producer has read
    /// the first ones.
    #[test]
    fn excess_refusals_follow_after_wakeup() {
        let count = LANE_REFUSALS as u64 + 100;
        let slots = (2 * count).next_power_of_two();
        let (mut sender, mut ring) = super::super::ring(slots as u32).unwrap();
        let mut sending = Sending::new(&slots.to_le_bytes()).unwrap();
        for _ in 0..2 * count {
            sender.push(&[0; 8]).unwrap();
        }
        assert!(!sender.publish(), "the ring never sleeps");
        assert_eq!(sending.take(2 * count, slots), 0..2 * count);
        let refusals = (0..count).flat_map(|n| [2 * n, 1 | 7 << 32]);
        let credit = [2 * count; 2].into_iter().chain(refusals).flat_map(u64::to_le_bytes);
        sending.credit(&credit.collect::<Vec<u8>>()).unwrap();
        let mut read = |sender: &mut Sender<Shm>| {
            ring.load().unwrap();
            forward(&mut sending, &mut ring);
            sender.poll().unwrap();
            std::iter::from_fn(|| sender.next_refusal().unwrap()).count() as u64
        };
        let first = read(&mut sender);
        assert!(first < count && sender.cursors().settled == 0, "{first}");
        assert_eq!(first + read(&mut sender), count);
        assert_eq!(sender.cursors().settled, 2 * count);
    }
}

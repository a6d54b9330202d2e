//! The sender's end of a lane over TCP: a ring that is emptied into the socket.

use std::io;
use std::sync::Arc;
use zepto_rpc::lane::{FRAME_SLOTS, Sending};
use zepto_rpc::{LaneEnd, OutgoingLane};
use zepto_transport::mailbox::{LaneSender, Link};
use zepto_transport::waiting::{Carries, Poller, Watched};
use zepto_transport::{LaneError, Receiver, Sender, Shm};

/// The sending end of an open lane.
pub(super) fn sender(mut lane: OutgoingLane) -> Result<LaneSender<Shm>, LaneError> {
    let ring = super::ring(u32::try_from(lane.sending().window()).unwrap_or(0))?;
    Ok(join(lane, ring))
}

/// The same with a ring of the size of its window.
pub(super) fn join(lane: OutgoingLane, ring: (Sender<Shm>, Receiver<Shm>)) -> LaneSender<Shm> {
    let lane = Watched::new(lane, Carries::Data);
    LaneSender::new(ring.0, ToSocket { lane, ring: ring.1, is_left: false })
}

struct ToSocket {
    lane: Watched<OutgoingLane>,
    ring: Receiver<Shm>,
    is_left: bool,
}

impl ToSocket {
    /// Sends what the ring has; with `is_ready`, reads the socket first.
    fn exchange(&mut self, is_ready: bool) -> Result<(), LaneEnd> {
        let Self { lane, ring, .. } = self;
        let received = if is_ready { lane.receive() } else { Ok(()) };
        ring.load().map_err(|error| LaneEnd::Failed(error.to_string()))?;
        forward(lane.sending(), ring);
        received?;
        if is_ready || !lane.is_blocked() {
            lane.send(ring.tail(), |index| {
                let mut bytes = [0; 64];
                bytes.copy_from_slice(ring.slot(index).map(u64::to_le_bytes).as_flattened());
                bytes
            })?;
        }
        let is_blocked = lane.is_blocked();
        lane.want_room(is_blocked).map_err(|error| LaneEnd::Failed(error.to_string()))
    }

    fn run(&mut self, is_ready: bool) {
        if !self.is_left
            && let Err(end) = self.exchange(is_ready)
        {
            tracing::debug!(%end, "a lane over TCP ended");
            self.lane.close(&end);
            self.lane.unwatch();
            self.is_left = true;
        }
    }
}

/// Passes refusals to the ring as far as it has room, and then the positions beyond them.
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

impl Link for ToSocket {
    fn published(&mut self, _: bool) {
        self.run(false);
    }

    /// A system call for every part would take most of the time of a busy thread.
    fn published_part(&mut self, _: bool) {
        let sending = self.lane.sending();
        let is_idle = sending.sent() == sending.settled();
        if self.ring.load().is_err() || is_idle || self.ring.tail() - sending.sent() >= FRAME_SLOTS
        {
            self.run(false);
        }
    }

    fn receive(&mut self) {
        if self.lane.take_ready() {
            self.run(true);
        }
    }

    fn is_left(&self) -> bool {
        self.is_left
    }

    fn watch(&mut self, poller: &Arc<Poller>) -> io::Result<()> {
        self.lane.watch(poller)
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

//! The receiver's side of a lane: passes slots to a sink and returns its credit.
//!
//! Slots go directly from the connection's read buffer into the sink. The window is checked against
//! the settled index that was last sent to the peer, because the peer may not know a newer one. The
//! sink is notified exactly once that the lane ended.

use std::sync::{Arc, Mutex};
use std::time::Duration;

use tokio::sync::{Notify, Semaphore};
use zepto_core::limits::LANE_REFUSALS;
use zepto_core::lock::Lock;

use crate::frame::{Kind, SLOT_BYTES};
use crate::lane::{Credit, Idle, LaneEnd, LaneSink, RefusedRange};
use crate::outbox::{Class, Hold, OutFrame, Outbox};

/// One lane of a server's connection.
pub(crate) struct LaneReceiver<S> {
    state: Mutex<State<S>>,
    /// Signalled when slots arrive or the lane ends.
    arrived: Notify,
}

struct State<S> {
    sink: S,
    window: u64,
    received: u64,
    /// The indices that were last sent to the peer.
    consumed: u64,
    settled: u64,
    over: bool,
}

/// The next step for the credit of a lane.
#[derive(Debug, PartialEq, Eq)]
enum Step {
    /// Send these indices, with the collected refusals.
    Send { consumed: u64, settled: u64 },
    /// Poll again: slots are unsettled, but nothing has changed.
    Poll,
    /// Everything is settled: wait for slots.
    Idle,
    /// The lane ended.
    Over,
}

impl<S: LaneSink> LaneReceiver<S> {
    pub(crate) fn new(sink: S) -> LaneReceiver<S> {
        let window = sink.capacity();
        LaneReceiver {
            state: Mutex::new(State {
                sink,
                window,
                received: 0,
                consumed: 0,
                settled: 0,
                over: false,
            }),
            arrived: Notify::new(),
        }
    }

    pub(crate) fn window(&self) -> u64 {
        self.state.locked().window
    }

    /// Handles the payload of a LaneData frame. After an error, the caller must end the lane.
    pub(crate) fn data(&self, payload: &[u8]) -> Result<(), LaneEnd> {
        self.state.locked().data(payload)?;
        self.arrived.notify_one();
        Ok(())
    }

    /// Notifies the sink that the lane ended. Only the first call has an effect.
    pub(crate) fn close(&self, end: &LaneEnd) {
        let mut state = self.state.locked();
        if !std::mem::replace(&mut state.over, true) {
            state.sink.closed(end);
        }
        drop(state);
        self.arrived.notify_one();
    }

    /// Returns credit until the lane ends (`Ok`) or must be ended (`Err`).
    pub(crate) async fn return_credit(
        &self,
        id: u64,
        outbox: &Outbox,
        interval: Duration,
    ) -> Result<(), LaneEnd> {
        let gate = Arc::new(Semaphore::new(1));
        let mut idle = Idle::new(interval, self.state.locked().sink.wake());
        let mut refusals = Vec::new();
        loop {
            let before = self.state.locked().reported();
            let step = self.state.locked().step(&mut refusals)?;
            match step {
                Step::Send { consumed, settled } => {
                    idle.reset();
                    let mut rest = refusals.as_slice();
                    // The last refusals go with the new indices; all others are sent before.
                    while let Some((some, more)) = rest.split_at_checked(LANE_REFUSALS)
                        && !more.is_empty()
                    {
                        send_credit(id, outbox, &gate, Credit::encode(before.0, before.1, some))
                            .await;
                        rest = more;
                    }
                    send_credit(id, outbox, &gate, Credit::encode(consumed, settled, rest)).await;
                    refusals.clear();
                }
                Step::Poll => tokio::select! {
                    () = self.arrived.notified() => {}
                    () = idle.pause() => {}
                },
                Step::Idle => self.arrived.notified().await,
                Step::Over => return Ok(()),
            }
        }
    }
}

impl<S: LaneSink> State<S> {
    fn data(&mut self, payload: &[u8]) -> Result<(), LaneEnd> {
        if self.over {
            return Ok(());
        }
        let Some((first, slots)) = payload.split_first_chunk::<8>() else {
            return Err(LaneEnd::Protocol("a data frame without an index".to_owned()));
        };
        let first = u64::from_le_bytes(*first);
        let count = (slots.len() / SLOT_BYTES) as u64;
        if count == 0 || slots.len() % SLOT_BYTES != 0 {
            return Err(LaneEnd::Protocol(format!("invalid slot data of {} bytes", slots.len())));
        }
        if first != self.received {
            let expected = self.received;
            return Err(LaneEnd::Protocol(format!("received slot {first}, expected {expected}")));
        }
        let unsettled = self.received - self.settled + count;
        if unsettled > self.window {
            let window = self.window;
            return Err(LaneEnd::Protocol(format!(
                "{unsettled} unsettled slots in a window of {window}"
            )));
        }
        let taken = self.sink.push(slots).map_err(|failure| LaneEnd::Failed(failure.0))?;
        if taken as u64 != count {
            return Err(LaneEnd::Failed(format!("the sink took {taken} of {count} slots")));
        }
        self.received += count;
        Ok(())
    }

    fn step(&mut self, refusals: &mut Vec<RefusedRange>) -> Result<Step, LaneEnd> {
        if self.over {
            return Ok(Step::Over);
        }
        let credit =
            self.sink.poll_credit(refusals).map_err(|failure| LaneEnd::Failed(failure.0))?;
        let (consumed, settled) = credit.unwrap_or(self.reported());
        let ordered = settled <= consumed && consumed <= self.received;
        if !ordered || consumed < self.consumed || settled < self.settled {
            let text =
                format!("invalid credit of the sink: consumed {consumed}, settled {settled}");
            return Err(LaneEnd::Failed(text));
        }
        if (consumed, settled) != self.reported() || !refusals.is_empty() {
            (self.consumed, self.settled) = (consumed, settled);
            return Ok(Step::Send { consumed, settled });
        }
        Ok(if self.settled == self.received { Step::Idle } else { Step::Poll })
    }

    fn reported(&self) -> (u64, u64) {
        (self.consumed, self.settled)
    }
}

/// Queues a credit frame once the previous one is written.
async fn send_credit(id: u64, outbox: &Outbox, gate: &Arc<Semaphore>, payload: Vec<u8>) {
    let Ok(permit) = Arc::clone(gate).acquire_owned().await else {
        return;
    };
    let mut frame = OutFrame::new(Kind::LaneCredit, id, payload);
    frame.hold = Hold::Permit(permit);
    if outbox.push(Class::Control, frame).is_err() {
        tracing::trace!(lane = id, "dropped credit: the connection has ended");
    }
}

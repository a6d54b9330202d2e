//! The receiver's end of a lane that shares its connection with requests and other lanes, as those
//! of earlier releases do. Tasks pass its slots on and return its credit.
//!
//! The sink is notified exactly once that the lane ended.

use std::sync::{Arc, Mutex};

use tokio::sync::{Notify, Semaphore};
use zepto_core::lock::Lock;

use super::LaneEnd;
use super::receiving::{Receiving, encode_credit};
use crate::connection::outbox::{Class, Hold, OutFrame, Outbox};
use crate::frame::Kind;

/// One lane of a server's connection.
pub(crate) struct SharedLane {
    /// `None` once the lane has ended.
    receiving: Mutex<Option<Receiving>>,
    /// Signalled when the credit changes or the lane ends.
    changed: Arc<Notify>,
}

impl SharedLane {
    pub(crate) fn new(receiving: Receiving, changed: Arc<Notify>) -> SharedLane {
        SharedLane { receiving: Mutex::new(Some(receiving)), changed }
    }

    /// Handles the payload of a LaneData frame. After an error, the caller must end the lane.
    pub(crate) fn data(&self, payload: &[u8]) -> Result<(), LaneEnd> {
        self.receiving.locked().as_mut().map_or(Ok(()), |receiving| receiving.data(payload))
    }

    /// Notifies the sink that the lane ended. Only the first call has an effect.
    pub(crate) fn close(&self, end: &LaneEnd) {
        if let Some(mut receiving) = self.receiving.locked().take() {
            receiving.close(end);
        }
        self.changed.notify_one();
    }

    /// Returns credit until the lane ends (`Ok`) or must be ended (`Err`).
    pub(crate) async fn return_credit(&self, id: u64, outbox: &Outbox) -> Result<(), LaneEnd> {
        let gate = Arc::new(Semaphore::new(1));
        loop {
            let mut payloads = Vec::new();
            match self.receiving.locked().as_mut() {
                Some(receiving) => receiving.credit(|cursors, refusals| {
                    encode_credit(cursors, refusals, payloads.push_mut(Vec::new()));
                })?,
                None => return Ok(()),
            }
            for payload in payloads {
                send_credit(id, outbox, &gate, payload).await;
            }
            self.changed.notified().await;
        }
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

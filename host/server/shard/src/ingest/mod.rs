//! The lanes from all producers of a shard.
//!
//! A round visits every lane that is awake. If there are many lanes, idle lanes *rest*: they are
//! not polled until their producers signal, which costs such a producer one system call.

mod binding;
pub(crate) mod lane;
mod replay;

use crate::fetch::Errands;
use crate::ingest::lane::{IngestLane, Progress};
use crate::ledger::Ledger;
use crate::replicate::send::SendLanes;
use crate::run::RunBuffer;
use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::mpsc::{Receiver, Sender, channel};
use std::task::Wake;
use zepto_cluster::view::View;
use zepto_core::time::Nanos;
use zepto_transport::Transport;

/// Lanes rest only if there are more than this. Polling so many takes about as long as one look at
/// the sockets of resting lanes.
const AWAKE_MIN: usize = 8;

pub(crate) struct IngestLanes<T: Transport> {
    pub awake: Vec<IngestLane<T>>,
    pub may_rest: bool,
    /// The resting lanes, by number. They have no unsettled slot.
    resting: BTreeMap<u32, IngestLane<T>>,
    /// The numbers of the resting lanes that have work again, each at most once.
    roused: Receiver<u32>,
    rouse: Sender<u32>,
}

/// Tells the shard that the producer of a resting lane has signalled.
struct Rouser {
    lane: u32,
    rouse: Sender<u32>,
}

impl Wake for Rouser {
    fn wake(self: Arc<Self>) {
        if self.rouse.send(self.lane).is_err() {
            tracing::debug!("the shard of a resting lane has ended");
        }
    }
}

impl<T: Transport> IngestLanes<T> {
    pub fn new() -> Self {
        let (rouse, roused) = channel();
        Self { awake: Vec::new(), may_rest: false, resting: BTreeMap::new(), roused, rouse }
    }

    pub fn count(&self) -> usize {
        self.awake.len() + self.resting.len()
    }

    pub fn all(&self) -> impl Iterator<Item = &IngestLane<T>> {
        self.awake.iter().chain(self.resting.values())
    }

    /// The number of lanes whose producers wait for a place. None of them rests.
    pub fn waiting_producers(&self) -> usize {
        self.awake.iter().filter(|lane| lane.awaits_place()).count()
    }

    pub fn install(&mut self, view: &View) {
        self.awake.iter_mut().chain(self.resting.values_mut()).for_each(|lane| lane.install(view));
    }

    /// Takes a batch of ticks from each producer; drops lanes that ended.
    pub fn drain(
        &mut self,
        buffer: &mut RunBuffer,
        ledger: &mut Ledger,
        send_lanes: &mut SendLanes<T>,
        errands: &mut Option<Errands>,
        now: Nanos,
    ) -> usize {
        let mut work = 0;
        while !self.resting.is_empty()
            && let Ok(number) = self.roused.try_recv()
        {
            let Some(mut lane) = self.resting.remove(&number) else { continue };
            lane.set_parked(false);
            self.awake.push(lane);
            // Count this as work, so that the shard does not sleep: it may have announced its sleep
            // only on the lanes that were awake before.
            work += 1;
        }
        self.awake.retain_mut(|lane| match lane.drain(buffer, ledger, send_lanes, now) {
            Ok(done) => {
                lane.send_errand(errands);
                work += done;
                true
            }
            Err(end) => {
                ledger.close_lane(&end, lane.bound(), now);
                let Progress { taken, settled, .. } = lane.progress();
                ledger.counters_mut().slots_taken += taken;
                ledger.counters_mut().slots_settled += settled;
                work += 1;
                false
            }
        });
        work
    }

    /// Wakes the resting lanes that have to end.
    pub fn rouse_ended(&mut self) {
        for (_, mut lane) in self.resting.extract_if(.., |_, lane| lane.is_left()) {
            lane.set_parked(false);
            self.awake.push(lane);
        }
    }

    /// Lets lanes rest that have had no slot since the last call. The last round before a sleep
    /// never calls this function, because that round reuses the timestamp of the previous round.
    pub fn rest_quiet(&mut self) {
        if self.may_rest && self.count() > AWAKE_MIN {
            let rouse = |lane| Arc::new(Rouser { lane, rouse: self.rouse.clone() }).into();
            let quiet = self.awake.extract_if(.., |lane| lane.rest_if_quiet(rouse));
            self.resting.extend(quiet.map(|lane| (lane.number, lane)));
        }
    }
}

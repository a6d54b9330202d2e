//! Ticks whose symbol id is newer than all that the producer knows: another client may have been
//! given it a moment ago. Owners do not check ids, so such a tick stops its partition until the
//! cluster has told how many ids it has issued.

use super::parked::Waiting;
use super::{IngestError, Lanes, NO_LANE, Producer};
use zepto_core::limits::SYMBOLS_MAX;
use zepto_core::slot::{self, Slot};
use zepto_core::{Kind, Refusal};

impl<L: Lanes> Producer<L> {
    /// Whether the cluster may have issued the unknown id of a tick. A feed gets its ids itself.
    pub(crate) fn may_be_issued(&self, tick: &Slot) -> bool {
        slot::series_of(tick).1 < SYMBOLS_MAX && self.feed.is_none()
    }

    /// Whether a question about symbol ids is not answered yet.
    pub(crate) fn is_asking(&self) -> bool {
        self.symbols_asked_at.is_some()
    }

    /// Takes a tick whose symbol id may be issued. It is sent if that is so, and otherwise refused.
    pub(crate) fn ingest_unconfirmed(&mut self, tick: &Slot) -> Result<(), IngestError> {
        let (table, symbol) = slot::series_of(tick);
        if slot::tick_of(tick).kind == Kind::CONTROL {
            return Err(IngestError::Malformed);
        }
        self.install();
        let partition = self.installed.partition(table, symbol);
        self.park(partition, *tick)?;
        let lane = core::mem::replace(&mut self.streams[partition.0 as usize].lane, NO_LANE);
        if lane != NO_LANE {
            // Earlier ticks are in this lane, and a next owner must not overtake them.
            self.parked.entry(partition).or_default().sending_lane = Some(lane);
        }
        self.account.parked_for = Some(Refusal::UnknownSymbol);
        self.ask_for_symbol(symbol);
        Ok(())
    }

    /// Asks whether an id is issued, unless a question is open. A later poll reads the answer.
    pub(crate) fn ask_for_symbol(&mut self, symbol: u32) {
        if self.symbols_asked_at.is_none() {
            self.symbols_asked_at = Some(self.account.accepted);
            self.lanes.count_symbols(symbol);
        }
    }

    /// Reads the answer of the cluster, and refuses the ticks whose ids it has not issued.
    pub(super) fn confirm_symbols(&mut self) -> u64 {
        let Some(last) = self.symbols_asked_at else { return 0 };
        let Some(issued) = self.lanes.poll_symbols() else { return 0 };
        self.symbols_asked_at = None;
        self.know_symbols(issued);
        let mut refused = Vec::new();
        let mut highest = None;
        for parked in self.parked.values_mut() {
            parked.fresh.retain(|tick: &Waiting| {
                let symbol = slot::series_of(&tick.slot).1;
                // The answer may be older than the id of a tick that was taken after the question.
                let is_refused = symbol >= self.symbols && tick.ticket <= last;
                if is_refused {
                    refused.push(*tick);
                } else if symbol >= self.symbols {
                    highest = highest.max(Some(symbol));
                }
                !is_refused
            });
        }
        self.parked_count -= refused.len();
        refused.iter().for_each(|tick| self.refuse(tick, Refusal::UnknownSymbol));
        if let Some(symbol) = highest {
            self.ask_for_symbol(symbol);
        }
        refused.len() as u64 + 1
    }
}

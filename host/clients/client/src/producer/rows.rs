//! The account of a producer in rows with fields, of which a wide one has several ticks.
//!
//! The ticks of a row go to one partition, in order and with the head last. So a row is refused if
//! any of its ticks is, and otherwise has the outcome of its head.

use super::{Account, Lanes, Producer};
use std::collections::BTreeMap;
use zepto_core::slot::{self, Slot};
use zepto_core::{Refusal, Tick};
use zepto_rows::{is_later_in_row, is_part};

/// What happened to every row that a producer has taken.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct RowAccount {
    /// The outcomes.
    pub account: Account,
    /// The parked rows that never left this process whole, and so are certainly not stored.
    pub never_sent: u64,
}

/// Tells which refused ticks belong to one row.
#[derive(Debug, Default)]
pub(super) struct RefusedRows {
    /// By reason: the ticks of which an earlier one of the same row was refused.
    later_ticks: BTreeMap<Refusal, u64>,
    /// By table and symbol: the last refused tick, if that is a part.
    last_parts: BTreeMap<(u16, u32), Tick>,
}

impl RefusedRows {
    pub fn add(&mut self, tick: &Tick, reason: Refusal) {
        if self.has_row_of(tick) {
            *self.later_ticks.entry(reason).or_default() += 1;
        }
        if is_part(tick) {
            self.last_parts.insert((tick.table, tick.symbol), *tick);
        } else {
            self.last_parts.remove(&(tick.table, tick.symbol));
        }
    }

    /// Whether an earlier tick of this one's row was refused.
    fn has_row_of(&self, tick: &Tick) -> bool {
        let last = self.last_parts.get(&(tick.table, tick.symbol));
        last.is_some_and(|part| is_later_in_row(tick, part))
    }

    /// Whether this part or an earlier one of its row was refused.
    fn includes(&self, part: &Tick) -> bool {
        let last = self.last_parts.get(&(part.table, part.symbol));
        self.has_row_of(part) || last.is_some_and(|it| it.user == part.user && it.kind == part.kind)
    }

    /// The number of heads among some ticks without an answer, apart from those of refused rows.
    fn open_rows(&self, slots: impl Iterator<Item = Slot>) -> u64 {
        let is_open = |tick: &Tick| !is_part(tick) && !self.has_row_of(tick);
        slots.map(|slot| slot::tick_of(&slot)).filter(is_open).count() as u64
    }
}

impl<L: Lanes> Producer<L> {
    /// [`Self::account`] in rows. `parts` of the accepted ticks were parts. `unfinished` is the
    /// last accepted tick, if that is a part; its row counts only if it was refused.
    pub(super) fn row_account(&self, parts: u64, unfinished: Option<Tick>) -> RowAccount {
        let mut account = self.account();
        if parts == 0 {
            return RowAccount { account, never_sent: self.never_sent() };
        }
        let rows = &self.refused_rows;
        for (reason, count) in &mut account.refused {
            *count -= rows.later_ticks.get(reason).unwrap_or(&0);
        }
        account.refused.retain(|_, count| *count > 0);
        let fresh = self.parked.values().flat_map(|it| &it.fresh).chain(&self.backlog);
        let never_sent = rows.open_rows(fresh.map(|it| it.slot));
        let sent = self.parked.values().flat_map(|it| &it.sent);
        account.parked = never_sent + rows.open_rows(sent.map(|it| it.slot));
        account.in_flight =
            rows.open_rows(self.windows.iter().flatten().flat_map(|it| it.unsettled()));
        account.accepted += u64::from(unfinished.is_some_and(|part| rows.includes(&part)));
        account.accepted -= parts;
        let failed = account.refused_total() + account.in_flight + account.parked;
        account.settled = account.accepted.saturating_sub(failed);
        RowAccount { account, never_sent }
    }
}

//! How many bytes retention keeps: only new ticks push old ones out.
//!
//! Copies that come from other nodes or from the journal raise the byte limit by their size; this
//! addition is the *credit*. The credit shrinks when copies leave. If they stay, each new tick
//! *repays* a little of it. The *ceiling* is the hard limit set by the memory budget: at the
//! ceiling a new copy waits, unless new ticks depend on that copy.

use zepto_core::reserve::ceiling;

use crate::series::{SERIES_BYTES, WIDE_BYTES};
use crate::write::lifecycle::SLOT_BYTES;
use crate::{Store, StoreError};

/// Time after the last copied row from which new ticks repay the credit. The delay gives a
/// restarting node time to take its copies back.
const REPAY_AFTER_NS: u64 = 15 * 60 * 1_000_000_000;
/// Credit that a new tick repays: about its own size.
const REPAID_BYTES: u64 = 32;
/// Time after a new tick in which more are expected.
const BUSY_FOR_NS: u64 = 10 * 1_000_000_000;
/// About the bytes of a series without segments, with its places in the table of its partition.
const OVERHEAD_BYTES: u64 = (SERIES_BYTES + SLOT_BYTES + 48) as u64;
/// About the bytes of an open partition without series.
const PARTITION_BYTES: u64 = 256;

#[derive(Debug, Default)]
pub(crate) struct Allowance {
    credit: u64,
    /// Rows that were copied, or have repaid their part.
    counted: u64,
    /// When the credit last grew, unless it is being repaid.
    lent_ns: Option<u64>,
    /// When room was last needed for new ticks, unless that is long ago.
    busy_ns: Option<u64>,
}

impl Store {
    /// The bytes that count for retention: segments and series, but not what only readers hold.
    #[inline]
    pub(crate) fn held(&self) -> u64 {
        self.expiry.bytes
            + (self.cursors.len() - self.free.len()) as u64 * OVERHEAD_BYTES
            + (self.wide * WIDE_BYTES) as u64
    }

    /// The most bytes that can be held with room left for new ticks.
    pub(crate) fn ceiling(&self) -> u64 {
        let memory = self.shared.budget.max();
        let kept = self.shared.retention().bytes_max;
        ceiling(memory, kept).map_or(u64::MAX, |ceiling| ceiling.saturating_sub(self.fixed_bytes()))
    }

    /// About the bytes in use that are not held, and that dropping ticks would not free.
    pub(crate) fn fixed_bytes(&self) -> u64 {
        let unused = self.cursors.capacity() - self.cursors.len() + self.free.len();
        (unused * SLOT_BYTES) as u64 + self.partitions.len() as u64 * PARTITION_BYTES
    }

    /// Counts the new ticks since the last call, and returns the bytes that may be held.
    pub(crate) fn allowed(&mut self, limit: u64) -> u64 {
        let held = self.held();
        let ceiling = self.ceiling();
        let now_ns = self.expiry.now_ns;
        let Allowance { credit, counted, lent_ns, busy_ns } = &mut self.expiry.allowance;
        let new = self.appended - core::mem::replace(counted, self.appended);
        if lent_ns.take_if(|at| now_ns.abs_diff(*at) >= REPAY_AFTER_NS).is_some() {
            *credit = held.saturating_sub(limit).min(*credit);
        }
        if lent_ns.is_none() {
            *credit = credit.saturating_sub(new * REPAID_BYTES);
        }
        let is_recent = |at: &u64| now_ns.abs_diff(*at) < BUSY_FOR_NS;
        *busy_ns = if new > 0 { Some(now_ns) } else { busy_ns.filter(is_recent) };
        limit.saturating_add(*credit).min(busy_ns.map_or(u64::MAX, |_| ceiling))
    }

    /// Makes a change by which a copy comes or leaves, so that it pushes no other ticks out.
    #[inline]
    pub(crate) fn on_credit<T>(&mut self, change: impl FnOnce(&mut Self) -> T) -> T {
        let before = self.held();
        let appended = self.appended;
        let result = change(self);
        let after = self.held();
        let allowance = &mut self.expiry.allowance;
        allowance.counted += self.appended - appended;
        allowance.credit = (allowance.credit + after).saturating_sub(before);
        if after > before {
            allowance.lent_ns = Some(self.expiry.now_ns);
        }
        result
    }

    /// Grants enough credit that all stored ticks stay until new ticks arrive.
    pub(crate) fn allow_all(&mut self) {
        let limit = self.shared.retention().bytes_max.unwrap_or(u64::MAX);
        let credit = self.held().saturating_sub(limit);
        let counted = self.appended;
        self.expiry.allowance = Allowance { credit, counted, ..Allowance::default() };
    }

    /// For some seconds, retention by bytes makes room for copies, as it does while new ticks come.
    pub fn make_room_for_copies(&mut self) {
        self.expiry.allowance.busy_ns = Some(self.expiry.now_ns);
    }

    /// Whether the store can take `bytes` of a new copy, and then still new ticks.
    pub fn has_room_for(&self, bytes: u64) -> bool {
        match (self.ceiling(), self.expiry.allowance.busy_ns) {
            _ if self.has_history() => !self.is_full(),
            (u64::MAX, _) => self.shared.budget.has_room_for(bytes),
            (ceiling, Some(_)) => !self.is_full() && bytes < ceiling,
            (ceiling, None) => !self.is_full() && self.held().saturating_add(bytes) < ceiling,
        }
    }

    /// Refuses a row of a new copy if there is no room for it. Only a full store counts the
    /// refusal.
    ///
    /// # Errors
    /// `Full`.
    pub fn check_room_for_copy(&self) -> Result<(), StoreError> {
        self.check_room()?;
        if self.has_room_for(0) { Ok(()) } else { Err(StoreError::Full) }
    }
}

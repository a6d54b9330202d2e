//! Access control: which series the client of a lane may write or subscribe to.
//!
//! Ticks carry symbol ids, but access rights refer to symbol names. The node knows both, so a shard
//! asks the node whether a series is allowed, and caches the answer (the *verdict*).

use core::sync::atomic::{AtomicU64, Ordering::Relaxed};
use std::sync::Arc;
use zepto_core::dedupe::IdentityKey;
use zepto_core::slot::{self, Slot};
use zepto_core::{ProducerId, Refusal};

/// The number of entries in the cache of verdicts, which is direct-mapped by symbol id.
const PLACES: usize = 1 << 16;
/// Set in a cache entry if access to its series is denied.
const DENIED: u64 = 1 << 63;

/// The rights of a client. The calls run on the thread of a shard, and only read memory.
pub trait Rights: Send {
    /// Whether the client may access a series; `None` until this node knows the name of the symbol.
    fn has_series(&self, table: u16, symbol: u32) -> Option<bool>;

    /// Whether the client may send ticks under this producer id.
    fn has_producer(&self, producer: ProducerId) -> bool;

    /// The identity whose share of a shard's producers the client uses.
    fn identity(&self) -> IdentityKey;

    /// Takes note of a tick that is refused; returns the reason that the client understands.
    fn deny(&mut self) -> Refusal;
}

/// The verdicts about series, which all lanes with the same rights share.
#[derive(Clone)]
pub struct Verdicts(Arc<[AtomicU64; PLACES]>);

impl Default for Verdicts {
    fn default() -> Self {
        let all: Arc<[_]> = (0..PLACES).map(|_| AtomicU64::new(u64::MAX)).collect();
        Self(all.try_into().unwrap_or_else(|_| unreachable!("it has that length")))
    }
}

impl Verdicts {
    /// The cache entry for a series, and the value of that entry which means "this series is
    /// allowed".
    #[inline(always)]
    fn place(&self, table: u16, symbol: u32) -> (&AtomicU64, u64) {
        (&self.0[symbol as usize % PLACES], u64::from(table) << 32 | u64::from(symbol))
    }
}

/// Checks the ticks of one lane.
pub struct Guard {
    /// The access rights of the lane's client.
    pub rights: Box<dyn Rights>,
    /// The cached verdicts; `None` if the client may access all series.
    pub verdicts: Option<Verdicts>,
}

impl Guard {
    /// As [`Rights::has_series`].
    pub(super) fn has_series(&self, table: u16, symbol: u32) -> Option<bool> {
        let Some(verdicts) = &self.verdicts else { return Some(true) };
        let (place, allowed) = verdicts.place(table, symbol);
        let known = place.load(Relaxed);
        if known & !DENIED == allowed {
            return Some(known == allowed);
        }
        let has = self.rights.has_series(table, symbol)?;
        place.store(if has { allowed } else { allowed | DENIED }, Relaxed);
        Some(has)
    }

    /// How many of the first slots of a producer may be taken, or why the first one is refused.
    #[inline(never)]
    pub(super) fn admit(&mut self, slots: &[Slot]) -> Result<usize, Refusal> {
        let Some(verdicts) = &self.verdicts else { return Ok(slots.len()) };
        let differences = slots.iter().fold(0, |all, slot| {
            let (table, symbol) = slot::series_of(slot);
            let (place, allowed) = verdicts.place(table, symbol);
            all | place.load(Relaxed) ^ allowed
        });
        if differences == 0 {
            return Ok(slots.len());
        }
        for (at, tick) in slots.iter().enumerate().filter(|(_, it)| !slot::is_control(it)) {
            let (table, symbol) = slot::series_of(tick);
            match self.has_series(table, symbol) {
                Some(true) => {}
                _ if at > 0 => return Ok(at),
                Some(false) => return Err(self.rights.deny()),
                // This node does not know the symbol's name yet. The producer resends the tick.
                None => return Err(Refusal::UnknownSymbol),
            }
        }
        Ok(slots.len())
    }
}

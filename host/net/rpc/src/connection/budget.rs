//! A budget in bytes that all connections of a server share, and the charges against it.
//!
//! Charges for clients never take the sum above the limit. A reserve above it is kept for nodes, so
//! that clients cannot hold up consensus and copies. A dropped charge returns its bytes. A charge
//! is granted or refused at once; callers never wait.

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, AtomicUsize, Ordering};

use crate::counters::BudgetCounters;
use crate::hello::Role;

#[derive(Debug)]
pub(crate) struct ByteBudget {
    used_bytes: AtomicUsize,
    bytes_max: usize,
    reserve_bytes: usize,
    refused: AtomicU64,
}

impl ByteBudget {
    pub(crate) fn new(bytes_max: usize, reserve_bytes: usize) -> Arc<ByteBudget> {
        let used_bytes = AtomicUsize::new(0);
        let refused = AtomicU64::new(0);
        Arc::new(ByteBudget { used_bytes, bytes_max, reserve_bytes, refused })
    }

    pub(crate) fn charge(self: &Arc<Self>, bytes: usize, peer: Role) -> Option<Charge> {
        let mut charge = Charge { budget: Arc::clone(self), bytes: 0, peer };
        charge.raise_to(bytes).then_some(charge)
    }

    pub(crate) fn counters(&self) -> BudgetCounters {
        BudgetCounters {
            limit_bytes: self.bytes_max as u64,
            used_bytes: self.used_bytes.load(Ordering::Relaxed) as u64,
            refused: self.refused.load(Ordering::Relaxed),
        }
    }

    fn take(&self, bytes: usize, peer: Role) -> bool {
        let bytes_max = match peer {
            Role::Client => self.bytes_max,
            Role::Node => self.bytes_max.saturating_add(self.reserve_bytes),
        };
        // Relaxed: the counter protects no other memory.
        let taken = self.used_bytes.try_update(Ordering::Relaxed, Ordering::Relaxed, |used| {
            used.checked_add(bytes).filter(|sum| *sum <= bytes_max)
        });
        if taken.is_err() {
            self.refused.fetch_add(1, Ordering::Relaxed);
        }
        taken.is_ok()
    }
}

#[derive(Debug)]
pub(crate) struct Charge {
    budget: Arc<ByteBudget>,
    bytes: usize,
    peer: Role,
}

impl Charge {
    /// Raises the charge to `bytes` in total. Without room, returns false and changes nothing.
    pub(crate) fn raise_to(&mut self, bytes: usize) -> bool {
        let more = bytes.saturating_sub(self.bytes);
        let granted = more == 0 || self.budget.take(more, self.peer);
        if granted {
            self.bytes += more;
        }
        granted
    }
}

impl Drop for Charge {
    fn drop(&mut self) {
        let before = self.budget.used_bytes.fetch_sub(self.bytes, Ordering::Relaxed);
        debug_assert!(before >= self.bytes, "released more than was charged");
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Dropped charges return their bytes.
    #[test]
    fn charges_stay_within_limit() {
        let budget = ByteBudget::new(100, 50);
        let mut first = budget.charge(60, Role::Client).expect("room");
        assert!(budget.charge(41, Role::Client).is_none());
        let second = budget.charge(40, Role::Client).expect("exactly full");
        assert!(!first.raise_to(61), "no room to grow");
        drop(second);
        assert!(first.raise_to(100));
        drop(first);
        assert!(budget.charge(100, Role::Client).is_some());
        assert_eq!(budget.counters().refused, 2);
    }

    #[test]
    fn clients_leave_room_for_nodes() {
        let budget = ByteBudget::new(100, 50);
        let _clients = budget.charge(100, Role::Client).expect("exactly full");
        let mut node = budget.charge(49, Role::Node).expect("the reserve");
        assert!(budget.charge(1, Role::Client).is_none());
        assert!(node.raise_to(50) && !node.raise_to(51));
    }
}

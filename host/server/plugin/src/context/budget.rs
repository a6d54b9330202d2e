//! A limit for the number of actions in a second.

use zepto_core::time::Nanos;

const SECOND: u64 = 1_000_000_000;

/// The actions of the current second.
#[derive(Clone, Copy, Debug)]
pub(super) struct PerSecond {
    limit: u32,
    begun: Nanos,
    taken: u32,
    refused: u64,
}

impl PerSecond {
    pub fn new(limit: u32) -> Self {
        Self { limit, begun: Nanos(0), taken: 0, refused: 0 }
    }

    /// Counts an action. Returns `false` if the limit of this second is reached.
    pub fn take(&mut self, now: Nanos) -> bool {
        if now.0.saturating_sub(self.begun.0) >= SECOND {
            self.begun = now;
            self.taken = 0;
        }
        let has_room = self.taken < self.limit;
        if has_room {
            self.taken += 1;
        } else {
            self.refused += 1;
        }
        has_room
    }

    /// Forgets the actions of the current second.
    pub fn renew(&mut self) {
        self.taken = 0;
    }

    /// The number of actions refused since the last call.
    pub fn take_refused(&mut self) -> u64 {
        core::mem::take(&mut self.refused)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn budget_renews_every_second() {
        let mut budget = PerSecond::new(2);
        let taken =
            |budget: &mut PerSecond, now| (0..5).filter(|_| budget.take(Nanos(now))).count();
        assert_eq!(taken(&mut budget, SECOND), 2);
        assert_eq!(taken(&mut budget, 2 * SECOND - 1), 0);
        assert_eq!(budget.take_refused(), 8);
        assert_eq!(taken(&mut budget, 2 * SECOND), 2);
    }
}

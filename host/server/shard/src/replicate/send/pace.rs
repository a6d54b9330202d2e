//! How fast copies may be sent that only balance the nodes. Missing copies, and those of nodes that
//! leave, are never held back. A tick counts with the bytes of a slot, however it travels.

use zepto_core::slot::SLOT_BYTES;
use zepto_core::time::Nanos;

/// Longest time for which unused allowance is kept.
const KEPT_NS: u64 = 100_000_000;

/// An allowance that grows with time.
#[derive(Debug, Default)]
pub(crate) struct Pace {
    /// Zero without a limit.
    bytes_per_s: u64,
    /// Allowed and not sent yet, in bytes times nanoseconds per second.
    allowance: u128,
    at: Nanos,
}

impl Pace {
    pub fn set(&mut self, bytes_per_s: u64) {
        self.bytes_per_s = bytes_per_s;
        self.allowance = 0;
    }

    pub fn is_limited(&self) -> bool {
        self.bytes_per_s > 0
    }

    /// Adds the allowance for the time since the last call.
    pub fn advance(&mut self, now: Nanos) {
        let passed = now.since(self.at).as_nanos().min(KEPT_NS.into());
        self.at = now;
        let most = self.most();
        self.allowance = (self.allowance + u128::from(self.bytes_per_s) * passed).min(most);
    }

    /// The largest allowance. It is enough for one tick, however low the limit is.
    fn most(&self) -> u128 {
        let least = u128::from(SLOT_BYTES) * 1_000_000_000;
        (u128::from(self.bytes_per_s) * u128::from(KEPT_NS)).max(least)
    }

    /// Ticks that may be sent now.
    pub fn ticks(&self) -> usize {
        if !self.is_limited() {
            return usize::MAX;
        }
        (self.allowance / (u128::from(SLOT_BYTES) * 1_000_000_000)) as usize
    }

    /// Takes up to `wanted` ticks from the allowance, for one page. `None` while the allowance is
    /// too small to be worth a page.
    pub fn take_page(&mut self, wanted: u64) -> Option<u64> {
        let ticks = wanted.min(self.ticks() as u64);
        let is_worth = ticks == wanted || ticks > 0 && self.allowance >= self.most() / 2;
        is_worth.then(|| {
            self.spend(ticks as usize);
            ticks
        })
    }

    /// Notes that ticks were sent.
    pub fn spend(&mut self, ticks: usize) {
        let spent = ticks as u128 * u128::from(SLOT_BYTES) * 1_000_000_000;
        self.allowance = self.allowance.saturating_sub(spent);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn allowance_follows_the_limit() {
        let mut pace = Pace::default();
        assert_eq!(pace.ticks(), usize::MAX);
        for bytes_per_s in [1_000, 1 << 20, 1 << 30] {
            pace.set(bytes_per_s);
            let mut sent = 0;
            let mut now = 1_000_000_000;
            pace.advance(Nanos(now));
            for step in 0..100_000 {
                now += 50_000 + step % 7 * 1000;
                pace.advance(Nanos(now));
                let ticks = pace.ticks();
                pace.spend(ticks);
                sent += ticks as u64 * SLOT_BYTES;
            }
            let allowed = bytes_per_s * (now - 1_000_000_000) / 1_000_000_000;
            let fits = sent <= allowed + bytes_per_s / 10 + SLOT_BYTES;
            assert!(fits && sent > allowed * 9 / 10, "{sent} of {allowed}");
        }
    }
}

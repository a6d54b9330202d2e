//! Where in its ring a slot is.
//!
//! A ring has 64 pages. If they were used in turn, a single tick a second would in time touch them
//! all. So the sender of a sparse ring continues in the lowest page that is free, and the ring
//! takes only the memory of its longest backlog. A table tells the receiver: one byte for each
//! page, which is its number XOR that of the page that stands in for it. An entry does not change
//! while it has a slot that is not released.

use super::layout::{PAGE_TABLE, SLOTS};
use crate::{Region, Remote};

/// Pages of a ring. A ring with fewer slots has no table.
pub(super) const PAGES: u64 = 64;

/// The table as one end knows it.
#[derive(Debug)]
pub(super) struct Pages {
    /// By page: the bits in which the place of a slot differs from its index.
    flips: [u32; PAGES as usize],
    /// A page has 2^shift slots.
    shift: u32,
    mask: u64,
    /// The table is right for the slots below this.
    end: u64,
}

impl Pages {
    pub fn new(slots: u32, has_table: bool) -> Self {
        let mask = u64::from(slots) - 1;
        let end = if has_table { 0 } else { u64::MAX };
        let shift = slots.ilog2().saturating_sub(PAGES.ilog2());
        Self { flips: [0; _], shift, mask, end }
    }

    pub fn has_table(&self) -> bool {
        self.end != u64::MAX
    }

    #[inline(always)]
    pub fn line(&self, index: u64) -> usize {
        let flips = self.flips[((index >> self.shift) % PAGES) as usize];
        SLOTS + ((index ^ u64::from(flips)) & self.mask) as usize
    }

    /// The slots from an index up to the returned one are in consecutive lines.
    #[inline]
    pub fn run_end(&self, index: u64) -> u64 {
        (index | if self.has_table() { (1 << self.shift) - 1 } else { self.mask }) + 1
    }

    /// Chooses the pages of the slots below `end` (sender only).
    #[inline]
    pub fn assign(&mut self, released: u64, end: u64, region: &mut impl Region) {
        while self.end < end {
            let first = released >> self.shift;
            let next = self.end >> self.shift;
            // If the window spans all pages, none is free. The entry then stays, and new slots
            // replace those of the last lap as they are released.
            if next - first < PAGES {
                let place = |page| (self.line(page << self.shift) - SLOTS) >> self.shift;
                let used = (first..next).fold(0u64, |used, page| used | 1 << place(page));
                let entry = (next % PAGES) as usize;
                self.flips[entry] = (used.trailing_ones() ^ entry as u32) << self.shift;
                let bytes = self.flips.as_chunks().0[entry / 8].map(|it| (it >> self.shift) as u8);
                region.store(PAGE_TABLE, entry / 8, u64::from_le_bytes(bytes));
            }
            self.end += 1 << self.shift;
        }
    }

    /// Learns the pages of the slots below a `tail` that was loaded before (receiver only).
    #[inline]
    pub fn follow(&mut self, tail: u64, remote: &impl Remote) {
        while self.end < tail {
            let entry = ((self.end >> self.shift) % PAGES) as usize;
            let byte = remote.load(PAGE_TABLE, entry / 8).to_le_bytes()[entry % 8];
            self.flips[entry] = u32::from(byte) << self.shift;
            self.end += 1 << self.shift;
        }
    }
}

#[cfg(all(test, not(loom)))]
mod tests {
    use crate::{LaneSpec, SparseShm, mailbox};
    use zepto_core::hash::mix;

    #[test]
    fn sparse_ring_keeps_every_slot_of_its_window() {
        for (seed, slots) in (0..40u64).zip([64, 128, 1024, 16_384].into_iter().cycle()) {
            let (mut sender, mut receiver) =
                mailbox::lane(&SparseShm, &SparseShm, LaneSpec { nonce: 1, slots })
                    .expect("a lane");
            let mut draws =
                (seed << 32..).map(|it| (mix(it) % (2 * u64::from(slots))) >> (mix(!it) % 8));
            for _ in 0..100 {
                for _ in 0..sender.room().min(draws.next().expect("a number")) {
                    sender.push(&[sender.head(); 8]).expect("room");
                }
                assert!(!sender.publish());
                receiver.load().expect("a tail");
                for index in receiver.settled()..sender.head() {
                    assert_eq!(
                        [Some(receiver.slot(index)), sender.slot(index)],
                        [Some([index; 8]); 2],
                        "seed {seed}"
                    );
                }
                receiver.consume(
                    (receiver.tail() - receiver.consumed()).min(draws.next().expect("a number")),
                );
                receiver.settle(receiver.consumed());
                receiver.publish();
                let settled = sender.poll().expect("cursors").settled;
                sender.release(settled);
            }
        }
    }
}

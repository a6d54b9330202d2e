//! The arrivals of a worker with one region, without UCX, for tests that send arbitrary messages.

use super::arrivals::{Arrivals, Lines};
use crate::lines::SharedLine;
use crate::transport::Line;
use core::fmt;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

/// Handles messages for one region.
pub struct Inbox {
    arrivals: Arrivals,
    lines: Arc<Lines>,
    is_broken: Arc<AtomicBool>,
    /// The region's number.
    pub number: u64,
}

impl Inbox {
    /// Creates a region of `lines` zeroed lines.
    pub fn new(lines: usize) -> Self {
        let arrivals = Arrivals::default();
        let plain = core::iter::repeat_with(SharedLine::default).take(lines).collect();
        let lines = Arc::new(Lines::Plain(plain));
        let is_broken = Arc::default();
        let number = arrivals.expect_lines(&lines, &is_broken).unwrap_or(0);
        Self { arrivals, lines, is_broken, number }
    }

    /// Handles one message.
    pub fn take(&self, head: &Line, data: &[u8]) {
        self.arrivals.take(head, data);
    }

    /// The contents of the region.
    pub fn lines(&self) -> Vec<Line> {
        self.lines.iter().map(SharedLine::read).collect()
    }

    /// Whether the writer broke the protocol.
    pub fn is_broken(&self) -> bool {
        self.is_broken.load(Ordering::Acquire)
    }
}

impl fmt::Debug for Inbox {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "Inbox {} of {} lines", self.number, self.lines.len())
    }
}

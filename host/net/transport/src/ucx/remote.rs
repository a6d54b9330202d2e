//! The reader's side of a region.

use super::arrivals::Lines;
use super::memory::{Key, Memory};
use super::paired::{Grant, Grants};
use super::region_address::RegionAddress;
use super::worker::{ChannelHandle, Worker};
use super::{CLOSED, READY, REGION_NUMBER, UcxAddress, channel};
use crate::lines::SharedLine;
use crate::transport::{Line, Remote, TransportError, checked_bytes};
use std::cell::Cell;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

/// Lines that a peer writes into this process's memory. `Send`.
pub struct UcxRemote {
    pub(super) mirror: Arc<Mirror>,
    is_ready: Cell<bool>,
    is_broken: Arc<AtomicBool>,
    /// Keeps the endpoint to the writer open, and tells when it fails.
    back: ChannelHandle,
    takes_puts: bool,
}

/// The memory of a region at its reader. Its key is valid, and messages reach it, until the drop.
pub struct Mirror {
    worker: Arc<Worker>,
    /// The region's lines and the status line.
    pub(super) lines: Arc<Lines>,
    pub number: u64,
}

impl Mirror {
    #[inline]
    pub(super) fn status(&self) -> &SharedLine {
        &self.lines[self.lines.len() - 1]
    }
}

impl Drop for Mirror {
    fn drop(&mut self) {
        self.worker.arrivals.forget_lines(self.number);
    }
}

impl UcxRemote {
    pub(super) fn new(
        worker: &Arc<Worker>,
        address: &UcxAddress,
        count: usize,
        grants: &Grants,
    ) -> Result<Self, TransportError> {
        let expected = checked_bytes(count)? as u64;
        // The channel to the writer maps no memory, even if the address names a segment.
        let writer = RegionAddress { segment: None, ..RegionAddress::decode(&address.0)? };
        if writer.lines != count as u64 {
            let found = writer.lines.saturating_mul(size_of::<Line>() as u64);
            return Err(TransportError::WrongSize { expected, found });
        }
        let back = worker.open_channel(&writer, None, channel::staging(0))?;
        let (lines, key) = allocate(worker, &writer, back.has_puts())?;
        let segment = if let Lines::Mapped(memory) = &lines { memory.segment } else { None };
        let lines = Arc::new(lines);
        let is_broken = Arc::default();
        let number = worker.arrivals.expect_lines(&lines, &is_broken)?;
        let mirror = Arc::new(Mirror { worker: Arc::clone(worker), lines, number });
        mirror.status().store(REGION_NUMBER, number);
        let takes_puts = key.is_some();
        let reader = worker.region_address(number, count, segment);
        grants.issue(&Grant { region: writer.number, reader, key })?;
        Ok(Self { mirror, is_ready: false.into(), is_broken, back, takes_puts })
    }

    /// The region's lines, which never move.
    #[inline]
    pub(crate) fn memory(&self) -> &[SharedLine] {
        &self.mirror.lines[..self.mirror.lines.len() - 1]
    }
}

/// The memory for a writer's region, for the best way that is open to it.
fn allocate(
    worker: &Worker,
    writer: &RegionAddress,
    has_puts: bool,
) -> Result<(Lines, Option<Key>), TransportError> {
    let context = worker.context;
    let count = writer.lines as usize + 1;
    if context.can_share_with(writer.place) {
        let memory = Memory::allocate(context, count)?;
        if memory.segment.is_some() {
            return Ok((Lines::Mapped(memory), None));
        }
        // Otherwise no peer can map it, and UCX may have taken it uncleared from the heap.
    }
    // If no more memory can be locked, messages do.
    if has_puts && let Ok((memory, key)) = Memory::register(context, count) {
        return Ok((Lines::Mapped(memory), Some(key)));
    }
    Ok((Lines::Plain(core::iter::repeat_with(SharedLine::default).take(count).collect()), None))
}

impl Remote for UcxRemote {
    #[inline]
    fn lines(&self) -> usize {
        self.memory().len()
    }

    #[inline]
    fn get(&self, line: usize) -> Line {
        self.memory()[line].read()
    }

    /// Zero until everything has arrived that was written before the channel opened.
    #[inline]
    fn load(&self, line: usize, word: usize) -> u64 {
        let line = &self.memory()[line];
        if !self.is_ready.get() {
            self.is_ready.set(self.mirror.status().load(READY) != 0);
        }
        if self.is_ready.get() { line.load(word) } else { 0 }
    }

    fn needs_proof(&self) -> bool {
        self.takes_puts
    }

    fn is_left(&self) -> bool {
        self.back.is_left()
            || self.is_broken.load(Ordering::Acquire)
            || self.mirror.status().load(CLOSED) != 0
    }
}

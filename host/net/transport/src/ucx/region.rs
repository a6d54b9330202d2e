//! The writer's side of a region.

use super::arrivals::Word;
use super::channel::{self, Staging};
use super::memory::Key;
use super::paired::Grants;
use super::queue::Op;
use super::region_address::RegionAddress;
use super::worker::{ChannelHandle, Worker};
use super::{CLOSED, READY, UcxAddress, Way};
use crate::lines::SharedLine;
use crate::transport::{Line, Region, TransportError, checked_bytes};
use core::ops::Range;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use zepto_core::limits::UCX_MESSAGE_LINES_MAX;

/// Lines that this process writes. `Send`, one writer.
pub struct UcxRegion {
    worker: Arc<Worker>,
    staging: Staging,
    state: State,
    number: u64,
    /// Where its grant arrives.
    grants: Arc<Grants>,
}

enum State {
    /// Waits for the reader's address. The lines below `written` are sent then.
    Waiting {
        written: usize,
    },
    Open(Arc<ChannelHandle>),
    /// The reader cannot be reached; nothing is sent any more.
    Unreachable,
}

impl UcxRegion {
    pub(super) fn new(
        worker: &Arc<Worker>,
        lines: usize,
        grants: Arc<Grants>,
    ) -> Result<(Self, UcxAddress), TransportError> {
        checked_bytes(lines)?;
        let number = grants.next_number();
        // A network that loses only large packets must not seem to work.
        let state = State::Waiting { written: lines.min(UCX_MESSAGE_LINES_MAX) };
        let staging = channel::staging(lines);
        let region = Self { worker: Arc::clone(worker), staging, state, number, grants };
        Ok((region, UcxAddress(worker.region_address(number, lines, None).encode()?)))
    }

    /// The local lines, which never move.
    pub(crate) fn memory(&self) -> &[SharedLine] {
        &self.staging
    }

    pub(super) fn channel(&self) -> Option<&Arc<ChannelHandle>> {
        if let State::Open(channel) = &self.state { Some(channel) } else { None }
    }

    /// Opens the channel if the reader's address has arrived.
    #[cold]
    fn try_open(&mut self) {
        let State::Waiting { written } = self.state else { return };
        let Some(grant) = self.grants.take(self.number) else { return };
        let opened = self.open(&grant.reader, grant.key.as_ref(), written);
        self.state = opened.map_or(State::Unreachable, |channel| State::Open(Arc::new(channel)));
    }

    fn open(
        &self,
        reader: &RegionAddress,
        key: Option<&Key>,
        written: usize,
    ) -> Result<ChannelHandle, TransportError> {
        if reader.lines != self.lines() as u64 {
            return Err(TransportError::NoAddress);
        }
        let channel = self.worker.open_channel(reader, key, Arc::clone(&self.staging))?;
        if channel.way == Way::Puts {
            // UCX keeps the first operation until it has connected. The key may be void by then.
            channel.push(Op::Tell(None));
        }
        self.send(&channel, 0..written);
        let ready = Word { line: self.lines(), word: READY, value: channel.way as u64 + 1 };
        // As a message, because wakeups must arrive, too.
        channel.push(Op::Tell(Some(ready)));
        Ok(channel)
    }

    /// Sends staged lines to the peer.
    #[inline]
    fn send(&self, to: &ChannelHandle, lines: Range<usize>) {
        for line in lines.clone() {
            match to.direct(line) {
                Some(mirror) => mirror.write(&self.staging[line].read()),
                None => return to.push(Op::Put(lines)),
            }
        }
    }

    /// Remembers to send the lines below `end` once the channel is open.
    fn remember(&mut self, end: usize) {
        if let State::Waiting { written } = &mut self.state {
            *written = end.max(*written);
        }
        self.try_open();
    }
}

impl Region for UcxRegion {
    #[inline(always)]
    fn lines(&self) -> usize {
        self.staging.len()
    }

    #[inline(always)]
    fn write(&mut self, line: usize, value: &Line) {
        self.staging[line].write(value);
    }

    #[inline]
    fn read(&self, line: usize) -> Line {
        self.staging[line].read()
    }

    fn put(&mut self, lines: Range<usize>) {
        assert!(lines.start <= lines.end && lines.end <= self.lines());
        match &self.state {
            State::Open(channel) => self.send(channel, lines),
            State::Waiting { .. } => self.remember(lines.end),
            State::Unreachable => {}
        }
    }

    #[inline]
    fn fence(&mut self) {
        // The channel orders each store after all earlier writes.
    }

    fn store(&mut self, line: usize, word: usize, value: u64) {
        assert!(line < self.lines() && word < 8);
        match &self.state {
            State::Open(channel) => {
                channel.store(Word { line, word, value });
                channel.has_news.store(true, Ordering::Relaxed);
            }
            State::Waiting { .. } => {
                self.staging[line].store(word, value);
                self.remember(line + 1);
            }
            State::Unreachable => {}
        }
    }

    fn is_left(&self) -> bool {
        match &self.state {
            State::Open(channel) => channel.is_left(),
            State::Waiting { .. } => false,
            State::Unreachable => true,
        }
    }

    fn needs_proof(&self) -> bool {
        self.channel().is_some_and(|channel| channel.way == Way::Puts)
    }

    /// A store at each sleep would wake the peer, and the peer's next sleep this end.
    fn wakes(&self) -> bool {
        false
    }

    #[inline(always)]
    fn advance(&mut self) {
        if matches!(self.state, State::Waiting { .. }) {
            self.try_open();
        }
    }
}

impl Drop for UcxRegion {
    fn drop(&mut self) {
        // A reader whose grant has arrived must learn that this region is closed.
        self.try_open();
        if let State::Open(channel) = &self.state {
            close(channel, self.lines());
        }
    }
}

/// Tells the reader of a region of so many lines that nothing more comes. Its key may be void.
pub fn close(channel: &ChannelHandle, lines: usize) {
    channel.shut(Word { line: lines, word: CLOSED, value: 1 });
}

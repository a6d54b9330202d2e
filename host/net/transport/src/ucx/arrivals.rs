//! Messages from peers: writes their lines into regions.
//!
//! A peer that has mapped a region or has its key sends no lines. Each message
//! is checked before any part of it is written: a message changes nothing if its region is gone,
//! its lines are outside the region, or it is out of order. Puts that UCX emulates have no such
//! check. In 1.13, one to memory that is gone ends the reader's process, and so does a killed
//! writer, to which UCX cannot deliver the confirmation.

use super::memory::Memory;
use super::sys::{MESSAGE_RENDEZVOUS, MessageParams, OK, Status};
use crate::lines::SharedLine;
use crate::transport::{Line, TransportError};
use core::ffi::c_void;
use core::hash::BuildHasher;
use core::ops::Deref;
use std::collections::BTreeMap;
use std::hash::RandomState;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex, MutexGuard};
use zepto_core::limits::{UCX_MESSAGE_LINES_MAX, UCX_REGIONS_MAX};
use zepto_core::lock::Lock;

/// Lines of a region in its reader's memory.
pub(super) enum Lines {
    /// In memory that a peer may map, or put into.
    Mapped(Memory),
    Plain(Box<[SharedLine]>),
}

impl Deref for Lines {
    type Target = [SharedLine];

    #[inline(always)]
    fn deref(&self) -> &[SharedLine] {
        match self {
            Self::Mapped(memory) => memory.lines(),
            Self::Plain(lines) => lines,
        }
    }
}

/// The head of a message, one line long. Lines follow, and perhaps a word to store after them.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Head {
    /// Number of the region at its reader.
    pub number: u64,
    /// Number of earlier messages for the region.
    pub sequence: u64,
    /// First line in the region.
    pub first: usize,
    /// Number of lines.
    pub count: usize,
    /// The word to store.
    pub store: Option<Word>,
}

/// A word of a region and its new value.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Word {
    /// Line in the region.
    pub line: usize,
    /// Word in the line, 0 to 7.
    pub word: usize,
    /// The new value.
    pub value: u64,
}

const LINES: u64 = 2;
const LINES_AND_WORD: u64 = 3;

impl Head {
    /// Encodes the head.
    pub fn to_line(self) -> Line {
        let Self { number, sequence, first, count, store } = self;
        let kind = if store.is_some() { LINES_AND_WORD } else { LINES };
        let Word { line, word, value } = store.unwrap_or(Word { line: 0, word: 0, value: 0 });
        let [first, count, line, word] = [first, count, line, word].map(|it| it as u64);
        [kind, number, sequence, first, count, line, word, value]
    }

    fn read(line: &Line) -> Option<Self> {
        let [kind, number, sequence, first, count, line, word, value] = *line;
        let place = |word| usize::try_from(word).ok();
        let store = match kind {
            LINES => None,
            LINES_AND_WORD => Some(Word { line: place(line)?, word: place(word)?, value }),
            _ => return None,
        };
        Some(Self { number, sequence, first: place(first)?, count: place(count)?, store })
    }
}

/// A region that a peer writes.
struct Incoming {
    lines: Arc<Lines>,
    /// Number of the next message.
    sequence: u64,
    /// Set when the writer breaks the protocol; all its later messages are ignored.
    is_broken: Arc<AtomicBool>,
}

#[derive(Default)]
struct Tables {
    /// Makes numbers unpredictable, because any process on the network can send to a worker.
    secret: RandomState,
    /// Numbers given out so far.
    numbers: u64,
    regions: BTreeMap<u64, Incoming>,
    /// Entries of `regions` that are written by message.
    plain: usize,
}

impl Tables {
    fn fresh_number(&mut self) -> u64 {
        loop {
            self.numbers += 1;
            let number = self.secret.hash_one(self.numbers);
            if !self.regions.contains_key(&number) {
                return number;
            }
        }
    }

    fn close(&mut self, number: u64) {
        if let Some(Incoming { lines, .. }) = self.regions.remove(&number) {
            self.plain -= usize::from(matches!(*lines, Lines::Plain(_)));
        }
    }
}

/// The regions of a worker that peers write.
#[derive(Default)]
pub struct Arrivals(Mutex<Tables>);

impl Arrivals {
    fn lock(&self) -> MutexGuard<'_, Tables> {
        self.0.locked()
    }

    /// Whether the lines of any region arrive as messages.
    pub fn awaits_messages(&self) -> bool {
        self.lock().plain > 0
    }

    /// Registers a region that a peer writes, and returns its number. The flag is set if the writer
    /// breaks the protocol.
    pub(super) fn expect_lines(
        &self,
        lines: &Arc<Lines>,
        is_broken: &Arc<AtomicBool>,
    ) -> Result<u64, TransportError> {
        let mut tables = self.lock();
        if tables.regions.len() >= UCX_REGIONS_MAX {
            return Err(TransportError::Busy);
        }
        let number = tables.fresh_number();
        tables.plain += usize::from(matches!(**lines, Lines::Plain(_)));
        let lines = Arc::clone(lines);
        let is_broken = Arc::clone(is_broken);
        tables.regions.insert(number, Incoming { lines, sequence: 0, is_broken });
        Ok(number)
    }

    /// Removes a region that a peer writes. Later messages for it are dropped.
    pub fn forget_lines(&self, number: u64) {
        self.lock().close(number);
    }

    /// Handles one message.
    pub fn take(&self, head: &Line, data: &[u8]) {
        let Some(head) = Head::read(head) else { return };
        let mut tables = self.lock();
        let Some(region) = tables.regions.get_mut(&head.number) else { return };
        if region.take(head, data).is_none() {
            region.is_broken.store(true, Ordering::Release);
            tables.close(head.number);
        }
    }
}

impl Incoming {
    /// Writes the lines and the word of a message. If it is invalid, writes nothing and returns
    /// `None`.
    fn take(&mut self, head: Head, data: &[u8]) -> Option<()> {
        let Head { sequence, first, count, store, .. } = head;
        let (chunks, rest) = data.as_chunks::<{ size_of::<Line>() }>();
        let lines = self.lines.get(first..first.checked_add(count)?)?;
        let is_complete =
            rest.is_empty() && chunks.len() == count && count <= UCX_MESSAGE_LINES_MAX;
        let place = store.map(|it| Some((self.lines.get(it.line)?, it)));
        if sequence != self.sequence || !is_complete || matches!(place, Some(None)) {
            return None;
        }
        if store.is_some_and(|it| it.word >= size_of::<Line>() / size_of::<u64>()) {
            return None;
        }
        for (line, chunk) in lines.iter().zip(chunks) {
            let (words, _) = chunk.as_chunks::<8>();
            line.write(&core::array::from_fn(|i| {
                words.get(i).map_or(0, |word| u64::from_ne_bytes(*word))
            }));
        }
        if let Some(Some((line, word))) = place {
            line.store(word.word, word.value);
        }
        self.sequence += 1;
        Some(())
    }
}

/// UCX's callback for messages; calls [`Arrivals::take`].
///
/// # Safety
/// Only for UCX, with valid parameters and a pointer to live arrivals.
pub unsafe extern "C" fn on_message(
    arrivals: *mut c_void,
    head: *const c_void,
    head_bytes: usize,
    data: *mut c_void,
    bytes: usize,
    params: *const MessageParams,
) -> Status {
    // SAFETY: the caller passes valid parameters.
    let flags = unsafe { &raw const (*params).flags };
    // SAFETY: as above.
    let flags = unsafe { flags.read() };
    // Our messages always carry their data and have a head of one line.
    if flags & MESSAGE_RENDEZVOUS != 0 || head_bytes != size_of::<Line>() {
        return OK;
    }
    // SAFETY: the caller passes a pointer to live arrivals.
    let arrivals = unsafe { &*arrivals.cast::<Arrivals>() };
    // SAFETY: the head has the size of a line, and the read needs no alignment.
    let head = unsafe { head.cast::<Line>().read_unaligned() };
    let data = if bytes == 0 {
        &[]
    } else {
        // SAFETY: UCX keeps `bytes` bytes there until this function returns.
        unsafe { core::slice::from_raw_parts(data.cast::<u8>(), bytes) }
    };
    arrivals.take(&head, data);
    OK
}

#[cfg(test)]
mod tests {
    use super::super::inbox::Inbox;
    use super::*;

    impl Inbox {
        fn send(&self, sequence: u64, first: usize, data: &[Line], store: Option<Word>) -> bool {
            let number = self.number;
            let count = data.len();
            let head = Head { number, sequence, first, count, store }.to_line();
            let data: Vec<u8> = data.iter().flatten().flat_map(|word| word.to_ne_bytes()).collect();
            self.take(&head, &data);
            !self.is_broken()
        }
    }

    #[test]
    fn message_writes_lines_and_word() {
        let inbox = Inbox::new(4);
        let store = Some(Word { line: 0, word: 3, value: 7 });
        assert!(inbox.send(0, 1, &[[1; 8], [2; 8]], store));
        assert!(inbox.send(1, 3, &[[3; 8]], None));
        assert_eq!(inbox.lines(), [[0, 0, 0, 7, 0, 0, 0, 0], [1; 8], [2; 8], [3; 8]]);
    }

    #[test]
    fn invalid_message_writes_nothing() {
        let bad_word = |line, word| Some(Word { line, word, value: 1 });
        for (sequence, first, count, store) in [
            (1, 0, 1, None),
            (0, 4, 1, None),
            (0, 3, 2, None),
            (0, usize::MAX, 1, None),
            (0, 0, 1, bad_word(4, 0)),
            (0, 0, 1, bad_word(0, 8)),
        ] {
            let inbox = Inbox::new(4);
            assert!(!inbox.send(sequence, first, &vec![[9; 8]; count], store));
            assert_eq!(inbox.lines(), [[0; 8]; 4]);
            // The next message is ignored, too: a broken region takes nothing any more.
            inbox.send(0, 0, &[[9; 8]], None);
            assert_eq!(inbox.lines(), [[0; 8]; 4]);
        }
    }

    #[test]
    fn truncated_message_breaks_region() {
        let inbox = Inbox::new(4);
        let number = inbox.number;
        let head = Head { number, sequence: 0, first: 0, count: 2, store: None };
        inbox.take(&head.to_line(), &[0; 64]);
        assert!(inbox.is_broken());
    }

    #[test]
    fn region_numbers_cannot_be_guessed() {
        let numbers = || {
            let mut tables = Tables::default();
            [(); 3].map(|()| tables.fresh_number())
        };
        let ours = numbers();
        let theirs = numbers();
        assert!(ours.iter().all(|number| !theirs.contains(number)));
        assert_ne!(ours[1].wrapping_sub(ours[0]), ours[2].wrapping_sub(ours[1]));
    }

    #[test]
    fn unknown_message_is_dropped() {
        let inbox = Inbox::new(4);
        inbox.take(&[u64::MAX; 8], b"noise");
        assert_eq!(inbox.lines(), [[0; 8]; 4]);
    }
}

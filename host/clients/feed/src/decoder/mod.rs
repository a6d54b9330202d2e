//! Feeds in a format that a plugin decodes.
//!
//! This module keeps the bytes that the decoder has not consumed, and checks its replies. It does
//! not know how a plugin runs. Positions count rows, because a decoder has state: a feed resumes by
//! decoding its input again, and only if that gives the same rows.

use std::collections::BTreeSet;
use std::{fmt, io};

use zepto_core::limits::{DECODER_NOTES_MAX, DECODER_RECORD_BYTES_MAX, DECODER_TEXT_BYTES_MAX};
use zepto_message::{Input, Note, Refusal, Ticks};

use crate::buffer::Buffer;
use crate::error::{BadRow, DecoderError, Fault, FeedError, HeaderError, Place, clip_to};
use crate::file::{Account, Fact, FileFeed, Format, Step};
use crate::source::Source;
use crate::{Options, Position, Proposal, Row, Rules};
use rows::Rows;

mod rows;

/// Bytes that a decoder gets at a time, unless a record needs more. They and their ticks stay in
/// the processor's cache.
const WINDOW_BYTES: usize = 32 << 10;

/// Why a plugin does not open, or gives no reply.
pub type PluginFailure = Box<dyn core::error::Error + Send + Sync>;

/// A plugin that decodes a format. It is displayed as its name and version.
pub trait Decoder: fmt::Debug + fmt::Display + Send + Sync {
    /// An instance for one reading of one input.
    ///
    /// # Errors
    /// The plugin does not open.
    fn open(&self) -> Result<Box<dyn Decoding>, PluginFailure>;
}

/// An instance of a [`Decoder`].
pub trait Decoding: Send {
    /// The plugin's reply to some bytes: a message of [`Ticks`], not yet checked.
    ///
    /// # Errors
    /// The plugin has failed.
    fn decode(&mut self, input: &Input<'_>) -> Result<Vec<u8>, PluginFailure>;
}

/// Starts the feed of a source through a decoder.
pub(crate) fn start(
    source: Source,
    decoder: &dyn Decoder,
    options: &Options,
) -> Result<FileFeed<Decoded>, FeedError> {
    if options.has_fields() {
        return Err(FeedError::header(source.file, HeaderError::DecoderGivesTicks));
    }
    if let Some(flag) = options.not_for_decoders() {
        return Err(FeedError::header(source.file, HeaderError::OptionNotForDecoder { flag }));
    }
    let account = Account::new(source.file.clone(), options.on_bad_row);
    let decoding =
        decoder.open().map_err(|why| account.undecodable(0, DecoderError::Plugin(why)))?;
    let decoded = Decoded {
        name: decoder.to_string(),
        decoding,
        buffer: Buffer::new(DECODER_RECORD_BYTES_MAX),
        offset: 0,
        window: WINDOW_BYTES,
        to_skip: 0,
        next: Next::Read,
        noted: BTreeSet::new(),
        rows: Rows::new(account, options),
        ready: Vec::new(),
        given: 0,
    };
    Ok(FileFeed::new(source, decoded))
}

/// What happens when all rows so far are given out.
enum Next {
    Decode,
    Read,
    Fail(FeedError),
    End,
}

/// The reader of a feed with a decoder.
pub(crate) struct Decoded {
    name: String,
    decoding: Box<dyn Decoding>,
    buffer: Buffer,
    /// The offset in the input of the buffer's first byte.
    offset: u64,
    /// The most bytes that the decoder gets next.
    window: usize,
    /// Bytes of a skipped record that are still to be dropped.
    to_skip: usize,
    next: Next,
    /// The texts of the decoder's notes.
    noted: BTreeSet<String>,
    rows: Rows,
    /// The rows of the last reply, and how many of them are given out.
    ready: Vec<Row>,
    given: usize,
}

impl Decoded {
    /// Gives the decoder the next bytes, and makes its rows ready, also those before an error.
    fn decode(&mut self) -> Result<Next, FeedError> {
        let skipped = self.to_skip.min(self.buffer.held().len());
        self.advance(skipped);
        self.to_skip -= skipped;
        let held = self.buffer.held();
        if held.is_empty() && !self.buffer.has_ended() {
            return Ok(Next::Read);
        }
        if self.to_skip > 0 {
            return Err(self.failure(DecoderError::Cut));
        }
        let data = &held[..held.len().min(self.window)];
        let given = data.len();
        let is_all = given == held.len();
        let is_end = is_all && self.buffer.has_ended();
        let reply = self.decoding.decode(&Input { offset: self.offset, data, is_end });
        let reply = reply.map_err(|why| self.failure(DecoderError::Plugin(why)))?;
        let ticks = Ticks::read(&reply).map_err(|why| self.failure(why.into()))?;
        let consumed = ticks.consumed;
        if consumed > given {
            return Err(self.failure(DecoderError::Overrun { consumed, given }));
        }
        if consumed == 0 && given > 0 && ticks.ticks().len() > 0 {
            return Err(self.failure(DecoderError::NothingConsumed));
        }
        self.rows.take(&ticks, self.offset, &mut self.ready)?;
        for note in ticks.notes() {
            note.map_err(DecoderError::from)
                .and_then(|note| self.note(note))
                .map_err(|why| self.failure(why))?;
        }
        self.advance(consumed);
        if let Some(refusal) = ticks.refusal {
            return self.refuse(refusal).map(|()| Next::Decode);
        }
        self.window = if consumed == 0 && !is_all { 2 * self.window } else { WINDOW_BYTES };
        if consumed > 0 || !is_all {
            Ok(Next::Decode)
        } else if is_end {
            if given > 0 { Err(self.failure(DecoderError::Cut)) } else { Ok(Next::End) }
        } else if given == DECODER_RECORD_BYTES_MAX {
            Err(self.failure(DecoderError::RecordTooLong))
        } else {
            Ok(Next::Read)
        }
    }

    /// Skips the record at the start of the buffer, if the decoder and the user allow it.
    #[cold]
    fn refuse(&mut self, Refusal { why, bytes }: Refusal<'_>) -> Result<(), FeedError> {
        let why = clip_to(why.as_bytes(), DECODER_TEXT_BYTES_MAX);
        if bytes == 0 {
            return Err(self.failure(DecoderError::Refused(why)));
        }
        let bad = BadRow { place: self.place(), fault: Fault::RefusedByDecoder, field: why };
        self.rows.account.refuse_row(bad)?;
        self.to_skip = bytes;
        Ok(())
    }

    fn note(&mut self, Note { what, count }: Note<'_>) -> Result<(), DecoderError> {
        let what = clip_to(what.as_bytes(), DECODER_TEXT_BYTES_MAX);
        if count > 0 {
            self.rows.account.notes.add(&what, count);
            self.noted.insert(what);
        }
        if self.noted.len() > DECODER_NOTES_MAX { Err(DecoderError::TooManyNotes) } else { Ok(()) }
    }

    fn advance(&mut self, bytes: usize) {
        self.buffer.take(bytes);
        self.offset += bytes as u64;
    }

    #[cold]
    fn failure(&self, reason: DecoderError) -> FeedError {
        self.rows.account.undecodable(self.offset, reason)
    }
}

impl Format for Decoded {
    fn step(&mut self, out: &mut Vec<Row>) -> Result<Step, FeedError> {
        while self.given == self.ready.len() {
            self.ready.clear();
            self.given = 0;
            self.next = match core::mem::replace(&mut self.next, Next::End) {
                Next::Decode => self.decode().unwrap_or_else(Next::Fail),
                Next::Read => {
                    self.next = Next::Read;
                    return Ok(Step::More);
                }
                Next::Fail(error) => return Err(error),
                Next::End => return Ok(Step::End),
            };
        }
        self.run(out, 1);
        Ok(Step::Taken)
    }

    fn run(&mut self, out: &mut Vec<Row>, room: usize) {
        let count = room.min(self.ready.len() - self.given);
        out.extend_from_slice(&self.ready[self.given..][..count]);
        self.given += count;
    }

    fn fill(&mut self, read: &mut dyn FnMut(&mut [u8]) -> io::Result<usize>) -> io::Result<()> {
        self.next = Next::Decode;
        self.buffer.fill(read)
    }

    fn place(&self) -> Place {
        Place::Byte(self.offset)
    }

    fn account(&self) -> &Account {
        &self.rows.account
    }

    fn position(&mut self) -> Option<Position> {
        None
    }

    fn reading(&self) -> u64 {
        Rules::Current.reading(false)
    }

    fn proposal(&self) -> Proposal {
        Proposal::default()
    }

    fn may_cancel_trades(&self) -> bool {
        true
    }

    fn facts(&self) -> Vec<Fact> {
        let format = ("format", format!("decoded by {}", self.name));
        [format].into_iter().chain(self.rows.facts()).collect()
    }
}

//! Feeds in a format that a plugin decodes.
//!
//! A [thread](worker) gets the decoder's [replies], and that of the feed makes [rows] of them.
//! Neither knows how a plugin runs. Positions count rows, because a decoder has state: a feed
//! resumes by decoding its input again, and only if that gives the same rows.

use std::collections::BTreeSet;
use std::{fmt, io};

use zepto_core::limits::{DECODER_NOTES_MAX, DECODER_TEXT_BYTES_MAX};
use zepto_message::{Input, Note, Refusal, Ticks};

use crate::error::{BadRow, DecoderError, Fault, FeedError, HeaderError, Place, clip_to};
use crate::file::{Account, Fact, FileFeed, Format, Step};
use crate::source::Source;
use crate::{Options, Position, Proposal, Row, Rules};
use replies::{Replies, Reply, Stop};
use rows::Rows;
use worker::{Event, Worker};

mod replies;
mod rows;
mod worker;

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
    let failed = |why| account.undecodable(0, why);
    let decoding = decoder.open().map_err(|why| failed(DecoderError::Plugin(why)))?;
    let decoded = Decoded {
        name: decoder.to_string(),
        worker: Worker::start().map_err(|why| failed(DecoderError::Thread(why)))?,
        offset: 0,
        next: Next::Read(Box::new(Replies::new(decoding, options.on_bad_row))),
        noted: BTreeSet::new(),
        rows: Rows::new(account, options),
        ready: Vec::new(),
        given: 0,
    };
    Ok(FileFeed::new(source, decoded))
}

/// What happens when all rows so far are given out.
enum Next {
    /// The worker has the decoder, and reports what it gives.
    Event,
    Read(Box<Replies>),
    Fail(FeedError),
    End,
}

/// The reader of a feed with a decoder.
pub(crate) struct Decoded {
    name: String,
    worker: Worker,
    /// The offset in the input up to which rows are made.
    offset: u64,
    next: Next,
    /// The texts of the decoder's notes.
    noted: BTreeSet<String>,
    rows: Rows,
    /// The rows of the last reply, and how many of them are given out.
    ready: Vec<Row>,
    given: usize,
}

impl Decoded {
    /// Waits for the worker's next event, and follows it.
    fn follow(&mut self) -> Result<Next, FeedError> {
        match self.worker.next() {
            Event::Reply(reply) => self.take(&reply).map(|()| Next::Event),
            Event::Stopped { replies, reason } => {
                self.offset = replies.offset();
                Ok(match reason.map_err(|why| self.failure(why))? {
                    Stop::Read => Next::Read(replies),
                    Stop::End => Next::End,
                })
            }
        }
    }

    /// Makes the rows of a reply ready, also those before an error.
    fn take(&mut self, reply: &Reply) -> Result<(), FeedError> {
        self.offset = reply.offset;
        let ticks = Ticks::read(&reply.message).map_err(|why| self.failure(why.into()))?;
        self.rows.take(&ticks, self.offset, &mut self.ready)?;
        for note in ticks.notes() {
            note.map_err(DecoderError::from)
                .and_then(|note| self.note(note))
                .map_err(|why| self.failure(why))?;
        }
        self.offset += ticks.consumed as u64;
        // The worker reports a refused record without a length as an error.
        let Some(Refusal { why, bytes: 1.. }) = ticks.refusal else { return Ok(()) };
        let field = clip_to(why.as_bytes(), DECODER_TEXT_BYTES_MAX);
        let bad = BadRow { place: self.place(), fault: Fault::RefusedByDecoder, field };
        self.rows.account.refuse_row(bad)
    }

    fn note(&mut self, Note { what, count }: Note<'_>) -> Result<(), DecoderError> {
        let what = clip_to(what.as_bytes(), DECODER_TEXT_BYTES_MAX);
        if count > 0 {
            self.rows.account.notes.add(&what, count);
            self.noted.insert(what);
        }
        if self.noted.len() > DECODER_NOTES_MAX { Err(DecoderError::TooManyNotes) } else { Ok(()) }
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
                Next::Event => self.follow().unwrap_or_else(Next::Fail),
                read @ Next::Read(_) => {
                    self.next = read;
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
        match core::mem::replace(&mut self.next, Next::Event) {
            Next::Read(mut replies) => {
                replies.fill(read).inspect_err(|_| self.next = Next::End)?;
                self.worker.lend(replies);
            }
            other => self.next = other,
        }
        Ok(())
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

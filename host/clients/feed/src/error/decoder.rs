//! Why a feed with a decoder cannot go on. Skipping helps with none of these.

use thiserror::Error;
use zepto_core::limits::{DECODER_NOTES_MAX, DECODER_RECORD_BYTES_MAX};
use zepto_message::{Malformed, MalformedTick};

use crate::{Flag, PluginFailure};

/// The reason why decoding has ended.
#[derive(Debug, Error)]
#[non_exhaustive]
pub enum DecoderError {
    /// The decoder refuses a record, and cannot find the next one. Its text is escaped and clipped.
    #[error("{0}")]
    Refused(String),
    /// The decoder leaves bytes at the end, of which nobody knows how many records they hold.
    #[error("the file ends within the record")]
    Cut,
    /// It gives ticks for bytes that it would get again.
    #[error("the decoder gives ticks, but consumes no bytes")]
    NothingConsumed,
    /// The plugin does not open, traps, or gives no reply.
    #[error("the decoder has failed: {0}")]
    Plugin(#[source] PluginFailure),
    /// The system refuses its thread.
    #[error("cannot start the thread of the decoder: {0}")]
    Thread(#[source] std::io::Error),
    /// Its reply is no message of ticks.
    #[error("the decoder's reply is malformed: {0}")]
    Reply(#[from] Malformed),
    /// An element of its reply is no tick.
    #[error("the decoder's reply is malformed: {0}")]
    Tick(#[from] MalformedTick),
    /// It claims more bytes than it got.
    #[error("the decoder has consumed {consumed} bytes, but got only {given}")]
    Overrun {
        /// The bytes that it claims.
        consumed: usize,
        /// The bytes that it got.
        given: usize,
    },
    /// It consumes nothing of a full buffer.
    #[error(
        "the decoder finds no end of the record in {DECODER_RECORD_BYTES_MAX} bytes; the input is \
         damaged, or in another format"
    )]
    RecordTooLong,
    /// Its notes would grow without a bound.
    #[error(
        "the decoder has more than {DECODER_NOTES_MAX} different notes; their texts must repeat"
    )]
    TooManyNotes,
    /// Its times count from midnight, and the user has named no day.
    #[error("the decoder gives times of day; add {}", Flag::With("date", "YYYY-MM-DD"))]
    DateMissing,
    /// Its times count from 1970, and the user has named a day.
    #[error("the decoder gives times with their dates; leave out {}", Flag::Named("date"))]
    DateUnused,
    /// No tick can have a time on that day.
    #[error("{} is before 1970 or after 2554", Flag::Named("date"))]
    DateOutOfRange,
    /// The zone of its times is not known on this machine.
    #[error(
        "the decoder's time zone `{zone}` is not known; name one with {}",
        Flag::Named("timezone")
    )]
    UnknownZone {
        /// Its name, escaped and clipped.
        zone: String,
    },
}

impl DecoderError {
    /// Whether another input may help, rather than another decoder or flag.
    pub fn is_of_input(&self) -> bool {
        matches!(self, Self::Refused(_) | Self::Cut | Self::RecordTooLong)
    }
}

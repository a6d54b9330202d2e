//! Gives a decoder the bytes that it has not consumed, and checks that its replies fit them.

use std::io;
use std::ops::ControlFlow;

use zepto_core::limits::{DECODER_RECORD_BYTES_MAX, DECODER_TEXT_BYTES_MAX};
use zepto_message::{Input, Refusal, Ticks};

use super::Decoding;
use crate::OnBadRow;
use crate::buffer::Buffer;
use crate::error::{DecoderError, clip_to};

/// Bytes that a decoder gets at a time, unless a record needs more. They and their ticks stay in
/// the processor's cache.
const WINDOW_BYTES: usize = 32 << 10;

/// A message of [`Ticks`] that claims no more bytes than the decoder got.
pub(super) struct Reply {
    /// The offset in the input of the first of these bytes.
    pub offset: u64,
    pub message: Vec<u8>,
}

/// Why no further reply comes.
pub(super) enum Stop {
    /// The decoder needs more input.
    Read,
    /// The input has ended, or nobody wants the rest.
    End,
}

/// An instance of a decoder, and the input that is read for it.
pub(super) struct Replies {
    decoding: Box<dyn Decoding>,
    on_bad_row: OnBadRow,
    buffer: Buffer,
    /// The offset in the input of the buffer's first byte.
    offset: u64,
    /// The most bytes that the decoder gets next.
    window: usize,
    /// Bytes of a skipped record that are still to be dropped.
    to_skip: usize,
}

impl Replies {
    pub(super) fn new(decoding: Box<dyn Decoding>, on_bad_row: OnBadRow) -> Self {
        let buffer = Buffer::new(DECODER_RECORD_BYTES_MAX);
        Self { decoding, on_bad_row, buffer, offset: 0, window: WINDOW_BYTES, to_skip: 0 }
    }

    /// The offset in the input of the first byte that is not consumed.
    pub(super) fn offset(&self) -> u64 {
        self.offset
    }

    /// Reads more input, with one call of `read`.
    pub(super) fn fill(
        &mut self,
        read: &mut dyn FnMut(&mut [u8]) -> io::Result<usize>,
    ) -> io::Result<()> {
        self.buffer.fill(read)
    }

    /// Decodes the input that is read, and passes each reply to `give` until that breaks. A reply
    /// with a refusal is the last, unless the decoder and the user allow to skip the record.
    pub(super) fn decode(
        &mut self,
        mut give: impl FnMut(Reply) -> ControlFlow<()>,
    ) -> Result<Stop, DecoderError> {
        loop {
            let skipped = self.to_skip.min(self.buffer.held().len());
            self.advance(skipped);
            self.to_skip -= skipped;
            let held = self.buffer.held();
            if held.is_empty() && !self.buffer.has_ended() {
                return Ok(Stop::Read);
            }
            if self.to_skip > 0 {
                return Err(DecoderError::Cut);
            }
            let data = &held[..held.len().min(self.window)];
            let given = data.len();
            let is_all = given == held.len();
            let is_end = is_all && self.buffer.has_ended();
            let message = self.decoding.decode(&Input { offset: self.offset, data, is_end });
            let message = message.map_err(DecoderError::Plugin)?;
            let ticks = Ticks::read(&message)?;
            let consumed = check_consumed(&ticks, given)?;
            let refused = ticks.refusal.map(length_of_refused);
            if give(Reply { offset: self.offset, message }).is_break() {
                return Ok(Stop::End);
            }
            self.advance(consumed);
            if let Some(length) = refused {
                self.to_skip = length?;
                match self.on_bad_row {
                    OnBadRow::Skip => continue,
                    OnBadRow::Fail => return Ok(Stop::End),
                }
            }
            self.window = if consumed == 0 && !is_all { 2 * self.window } else { WINDOW_BYTES };
            if consumed == 0 && is_all {
                return match given {
                    0 if is_end => Ok(Stop::End),
                    _ if is_end => Err(DecoderError::Cut),
                    DECODER_RECORD_BYTES_MAX => Err(DecoderError::RecordTooLong),
                    _ => Ok(Stop::Read),
                };
            }
        }
    }

    fn advance(&mut self, bytes: usize) {
        self.buffer.take(bytes);
        self.offset += bytes as u64;
    }
}

/// The bytes that a reply has consumed of those that the decoder was `given`.
fn check_consumed(ticks: &Ticks<'_>, given: usize) -> Result<usize, DecoderError> {
    match ticks.consumed {
        consumed if consumed > given => Err(DecoderError::Overrun { consumed, given }),
        0 if given > 0 && ticks.ticks().len() > 0 => Err(DecoderError::NothingConsumed),
        consumed => Ok(consumed),
    }
}

/// The bytes of a refused record. It is an error if the decoder cannot find the next one.
fn length_of_refused(Refusal { why, bytes }: Refusal<'_>) -> Result<usize, DecoderError> {
    match bytes {
        0 => Err(DecoderError::Refused(clip_to(why.as_bytes(), DECODER_TEXT_BYTES_MAX))),
        _ => Ok(bytes),
    }
}

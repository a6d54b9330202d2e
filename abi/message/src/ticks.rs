//! The reply of a decoder: the ticks of some bytes, and what it has left out.

use crate::read::{List, Malformed, Message};
use crate::tick::{MalformedTick, Tick};
use crate::write::Writer;
use alloc::string::String;
use alloc::vec::Vec;
use core::mem::offset_of;
use zepto_abi::plugin::{self as abi, MSG_TICKS};

/// Records that give no tick.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Note<'a> {
    /// What they are.
    pub what: &'a str,
    /// Their number.
    pub count: u64,
}

/// A record that a decoder refuses.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Refusal<'a> {
    /// The reason, for the user.
    pub why: &'a str,
    /// The length of the record, or 0 if the next one cannot be found.
    pub bytes: usize,
}

/// The reply to `EV_INPUT`, as the host reads it.
#[derive(Clone, Copy, Debug)]
pub struct Ticks<'a> {
    ticks: List<'a>,
    notes: List<'a>,
    /// The zone, if the times count from midnight; otherwise empty.
    pub zone: &'a str,
    /// Bytes of the input that the ticks and notes are of.
    pub consumed: usize,
    /// The record behind these, if it is refused.
    pub refusal: Option<Refusal<'a>>,
}

impl<'a> Ticks<'a> {
    /// Reads the message.
    ///
    /// # Errors
    /// The bytes are not such a message.
    pub fn read(bytes: &'a [u8]) -> Result<Self, Malformed> {
        let fields = Message::expect(bytes, MSG_TICKS)?;
        let why = fields.text(offset_of!(abi::Ticks, malformed))?;
        let refused_bytes = fields.u32(offset_of!(abi::Ticks, malformed_bytes)) as usize;
        // Tiny strides must not make many elements of a short message.
        let most = |size: usize| (bytes.len() / size) as u32;
        Ok(Self {
            ticks: fields.list(offset_of!(abi::Ticks, ticks), most(size_of::<abi::Tick>()))?,
            notes: fields.list(offset_of!(abi::Ticks, notes), most(size_of::<abi::Note>()))?,
            zone: fields.text(offset_of!(abi::Ticks, zone))?,
            consumed: fields.u32(offset_of!(abi::Ticks, consumed)) as usize,
            refusal: (!why.is_empty()).then_some(Refusal { why, bytes: refused_bytes }),
        })
    }

    /// The ticks.
    pub fn ticks(
        &self,
    ) -> impl ExactSizeIterator<Item = Result<Tick<'a>, MalformedTick>> + use<'a> {
        self.ticks.iter().map(Tick::read)
    }

    /// The notes.
    pub fn notes(&self) -> impl Iterator<Item = Result<Note<'a>, Malformed>> + use<'a> {
        self.notes.iter().map(|fields| {
            let what = fields.text(offset_of!(abi::Note, what))?;
            Ok(Note { what, count: fields.u64(offset_of!(abi::Note, count)) })
        })
    }
}

/// The reply to `EV_INPUT`, as a decoder writes it.
#[derive(Debug, Default)]
pub struct TicksWriter {
    /// The symbols of the ticks. In the message, they follow the fixed part.
    symbols: Vec<u8>,
    /// The offset in `symbols` of the last one, which the next tick may share.
    last_symbol: usize,
    ticks: Vec<[u8; size_of::<abi::Tick>()]>,
    notes: Vec<Note<'static>>,
    zone: String,
    consumed: usize,
    malformed: String,
    malformed_bytes: usize,
}

impl TicksWriter {
    /// Adds a tick.
    #[inline]
    pub fn push(&mut self, tick: &Tick<'_>) {
        // Byte by byte: in Wasm, a copy of unknown length calls the host, and symbols are short.
        if !self.symbols[self.last_symbol..].iter().eq(tick.symbol) {
            self.last_symbol = self.symbols.len();
            tick.symbol.iter().for_each(|byte| self.symbols.push(*byte));
        }
        let symbol_at = (size_of::<abi::Ticks>() + self.last_symbol) as u32;
        self.ticks.push(tick.bytes(symbol_at, tick.symbol.len() as u32));
    }

    /// Says that so many further bytes of the input are decoded.
    #[inline]
    pub fn consume(&mut self, bytes: usize) {
        self.consumed += bytes;
    }

    /// Counts a record that gives no tick. The feed shows the sums to its user.
    pub fn note(&mut self, what: &'static str) {
        match self.notes.iter_mut().find(|note| note.what == what) {
            Some(note) => note.count += 1,
            None => self.notes.push(Note { what, count: 1 }),
        }
    }

    /// Says that the times of this reply count from the midnight of the feed's `--date`, and in
    /// which zone, such as `America/New_York`. The feed's `--timezone` overrides the zone.
    pub fn set_zone(&mut self, zone: &str) {
        self.zone = zone.into();
    }

    /// Refuses the record behind the consumed bytes; consume nothing after that. `bytes` is its
    /// length if `--skip-bad` can go on behind it, and otherwise 0.
    pub fn refuse(&mut self, why: impl Into<String>, bytes: usize) {
        self.malformed = why.into();
        self.malformed_bytes = bytes;
    }

    /// Writes the message.
    pub fn write(&self) -> Vec<u8> {
        let mut writer = Writer::new(MSG_TICKS, size_of::<abi::Ticks>());
        let number = |bytes: usize| u32::try_from(bytes).unwrap_or(u32::MAX);
        writer.append(&self.symbols);
        writer.u32(offset_of!(abi::Ticks, consumed), number(self.consumed));
        writer.u32(offset_of!(abi::Ticks, malformed_bytes), number(self.malformed_bytes));
        writer.bytes(offset_of!(abi::Ticks, zone), self.zone.as_bytes());
        writer.bytes(offset_of!(abi::Ticks, malformed), self.malformed.as_bytes());
        let stride = size_of::<abi::Note>();
        let first = writer.list(offset_of!(abi::Ticks, notes), self.notes.len(), stride);
        for (note, at) in self.notes.iter().zip((first..).step_by(stride)) {
            writer.bytes(at + offset_of!(abi::Note, what), note.what.as_bytes());
            writer.u64(at + offset_of!(abi::Note, count), note.count);
        }
        writer.list_of(offset_of!(abi::Ticks, ticks), &self.ticks);
        writer.finish()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{Side, TickKind};

    #[test]
    fn reply_survives_round_trip() {
        let clear = Tick::new(TickKind::OrdersClear, b"ES", 1);
        let (price, side) = (Some(-5), Some(Side::Sell));
        let add = Tick { kind: TickKind::OrderAdd, price, side, size: 6, id: 7, ..clear };
        let other = Tick { symbol: b"E", receive_time_ns: 2, is_after_gap: true, ..add };
        let ticks = [clear, add, other, add];
        let mut writer = TicksWriter::default();
        ticks.iter().for_each(|tick| writer.push(tick));
        ["a", "b", "a"].into_iter().for_each(|what| writer.note(what));
        writer.consume(3);
        writer.consume(4);
        writer.set_zone("UTC");
        writer.refuse("why", 9);

        let bytes = writer.write();
        let read = Ticks::read(&bytes).unwrap();
        assert!(read.ticks().eq(ticks.map(Ok)));
        assert!(
            read.notes().eq([Note { what: "a", count: 2 }, Note { what: "b", count: 1 }].map(Ok))
        );
        assert_eq!((read.zone, read.consumed), ("UTC", 7));
        assert_eq!(read.refusal, Some(Refusal { why: "why", bytes: 9 }));
    }
}

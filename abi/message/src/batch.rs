//! The input and the output of a transform: ticks or rows, and time.

use crate::read::{List, Malformed, Message};
use crate::row::{Row, Value};
use crate::tick::{MalformedTick, Tick};
use crate::write::Writer;
use alloc::vec::Vec;
use core::mem::offset_of;
use zepto_abi::plugin::{self as abi, BATCH_END, BATCH_IN_ORDER, MSG_BATCH};

/// What a batch of input says about event time.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Time {
    /// Whether each tick or row also says that time has reached it.
    pub is_in_order: bool,
    /// The time that is reached after them, or 0.
    pub reached_ns: u64,
    /// Whether no batch follows.
    pub is_end: bool,
}

/// A batch, as its receiver reads it.
#[derive(Clone, Copy, Debug)]
pub struct Batch<'a> {
    ticks: List<'a>,
    rows: List<'a>,
    /// Only the input has it.
    pub time: Time,
    /// The time of the transform's alarm, or 0.
    pub alarm_ns: u64,
}

impl<'a> Batch<'a> {
    /// Reads the message.
    ///
    /// # Errors
    /// The bytes are not such a message.
    pub fn read(bytes: &'a [u8]) -> Result<Self, Malformed> {
        let fields = Message::expect(bytes, MSG_BATCH)?;
        let flags = fields.u32(offset_of!(abi::Batch, flags));
        // Tiny strides must not make many elements of a short message.
        let most = |size: usize| (bytes.len() / size) as u32;
        Ok(Self {
            ticks: fields.list(offset_of!(abi::Batch, ticks), most(size_of::<abi::BatchTick>()))?,
            rows: fields.list(offset_of!(abi::Batch, rows), most(size_of::<abi::Row>()))?,
            time: Time {
                is_in_order: flags & BATCH_IN_ORDER != 0,
                reached_ns: fields.u64(offset_of!(abi::Batch, time_ns)),
                is_end: flags & BATCH_END != 0,
            },
            alarm_ns: fields.u64(offset_of!(abi::Batch, alarm_ns)),
        })
    }

    /// The ticks.
    #[inline]
    pub fn ticks(
        &self,
    ) -> impl ExactSizeIterator<Item = Result<Tick<'a>, MalformedTick>> + use<'a> {
        self.ticks.iter().map(Tick::read)
    }

    /// The rows.
    pub fn rows(&self) -> impl ExactSizeIterator<Item = Result<Row<'a>, Malformed>> + use<'a> {
        self.rows.iter().map(Row::read)
    }
}

/// Where a [`BatchWriter`] has put the name of a symbol, until it is next written.
#[doc(hidden)]
#[derive(Clone, Copy, Debug, Default)]
pub struct NameAt {
    offset: u32,
    len: u32,
}

/// Collects the output of a transform. The host writes the input with it.
#[derive(Debug, Default)]
pub struct BatchWriter {
    /// Names and values. In the message, they follow the fixed part.
    data: Vec<u8>,
    ticks: Vec<[u8; size_of::<abi::BatchTick>()]>,
    rows: Vec<[u8; size_of::<abi::Row>()]>,
    alarm_ns: u64,
}

impl BatchWriter {
    /// Adds a tick.
    #[inline]
    pub fn push_tick(&mut self, tick: &Tick<'_>) {
        let name = self.push_name(tick.symbol);
        self.push_named_tick(tick, name);
    }

    /// Adds a row with the values of its first fields. The others are empty.
    pub fn push_row(&mut self, symbol: &[u8], time_ns: u64, values: &[Value]) {
        let name = self.push_name(symbol);
        self.push_named_row(name, 0, time_ns, values.iter().copied());
    }

    /// The event time of the alarm, if one is set. It stays set across batches, until it is due.
    #[inline]
    pub fn alarm(&self) -> Option<u64> {
        Some(self.alarm_ns).filter(|time_ns| *time_ns != 0)
    }

    /// Replaces the alarm. Time 0 is none.
    pub fn set_alarm(&mut self, time_ns: Option<u64>) {
        self.alarm_ns = time_ns.unwrap_or(0);
    }

    #[doc(hidden)]
    #[inline]
    pub fn push_name(&mut self, symbol: &[u8]) -> NameAt {
        let name = NameAt { offset: self.offset(), len: symbol.len() as u32 };
        self.data.extend_from_slice(symbol);
        name
    }

    #[doc(hidden)]
    #[inline(always)]
    pub fn push_named_tick(&mut self, tick: &Tick<'_>, name: NameAt) {
        self.ticks.push(tick.bytes(name.offset, name.len));
    }

    #[doc(hidden)]
    pub fn push_named_row(
        &mut self,
        name: NameAt,
        symbol_index: u32,
        time_ns: u64,
        values: impl ExactSizeIterator<Item = Value>,
    ) {
        self.data.resize(self.data.len().next_multiple_of(align_of::<u64>()), 0);
        let symbol = offset_of!(abi::Row, symbol);
        let list = offset_of!(abi::Row, values);
        let mut row = [0; _];
        row[..size_of::<u64>()].copy_from_slice(&time_ns.to_le_bytes());
        for (at, number) in [
            (symbol + offset_of!(abi::Span, off), name.offset),
            (symbol + offset_of!(abi::Span, len), name.len),
            (list + offset_of!(abi::List, off), self.offset()),
            (list + offset_of!(abi::List, count), values.len() as u32),
            (list + offset_of!(abi::List, stride), size_of::<abi::FieldValue>() as u32),
            (offset_of!(abi::Row, symbol_index), symbol_index),
        ] {
            row[at..at + size_of::<u32>()].copy_from_slice(&number.to_le_bytes());
        }
        self.rows.push(row);
        values.for_each(|value| self.data.extend_from_slice(&value.bytes()));
    }

    /// The offset in the message of the next data.
    #[inline]
    fn offset(&self) -> u32 {
        (size_of::<abi::Batch>() + self.data.len()) as u32
    }

    /// The number of its ticks and rows.
    #[doc(hidden)]
    #[inline]
    pub fn items(&self) -> usize {
        self.ticks.len() + self.rows.len()
    }

    /// Writes the message, and keeps only the alarm.
    #[doc(hidden)]
    pub fn write(&mut self, time: Time) -> Vec<u8> {
        let lists = size_of_val(&*self.ticks) + size_of_val(&*self.rows);
        let bytes = Vec::with_capacity(self.offset() as usize + align_of::<u64>() + lists);
        let mut writer = Writer::over(bytes, MSG_BATCH, size_of::<abi::Batch>());
        writer.append(&self.data);
        writer.list_of(offset_of!(abi::Batch, ticks), &self.ticks);
        writer.list_of(offset_of!(abi::Batch, rows), &self.rows);
        writer.u64(offset_of!(abi::Batch, time_ns), time.reached_ns);
        writer.u64(offset_of!(abi::Batch, alarm_ns), self.alarm_ns);
        let order = if time.is_in_order { BATCH_IN_ORDER } else { 0 };
        writer.u32(offset_of!(abi::Batch, flags), order | if time.is_end { BATCH_END } else { 0 });
        self.data.clear();
        self.ticks.clear();
        self.rows.clear();
        writer.finish()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{SaleLimits, TickKind};

    #[test]
    fn batch_survives_round_trip() {
        let limits = SaleLimits { no_range: true, is_extended_hours: true, ..Default::default() };
        let trade = Tick::new(TickKind::Trade, b"ES", 1);
        let trade = Tick { limits, symbol_index: 2, venue: 3, other_kind: 4, ..trade };
        let values = [Value::from(-5), Value::Empty, Value::from(0.5), Value::of_price(Some(6))];
        let time = Time { is_in_order: true, reached_ns: 7, is_end: false };
        let mut writer = BatchWriter::default();
        writer.push_tick(&trade);
        writer.push_row(b"NQ1", 8, &values);
        writer.set_alarm(Some(9));

        let bytes = writer.write(time);
        let read = Batch::read(&bytes).unwrap();
        assert_eq!((read.time, read.alarm_ns), (time, 9));
        assert!(read.ticks().eq([Ok(trade)]));
        let row = read.rows().next().unwrap().unwrap();
        assert_eq!((row.symbol, row.time_ns, row.value(4)), (&b"NQ1"[..], 8, Value::Empty));
        assert!(row.values().eq(values.map(Ok)));
        assert_eq!((writer.items(), writer.alarm()), (0, Some(9)));
    }
}

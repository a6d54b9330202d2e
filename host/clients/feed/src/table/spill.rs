//! A stack of entries in a temporary file, for files that run backward.

use std::fs::File;
use std::io::{self, Write};
use std::os::unix::fs::FileExt;

use zepto_market::Extras;

use crate::Row;
use crate::books::Entry;

/// Entries that are written and read at a time.
const CHUNK_ENTRIES: usize = 8192;
const WORDS: usize = 15;
const CHUNK_BYTES: usize = CHUNK_ENTRIES * WORDS * 8;

/// Gives entries back in reverse. It keeps one chunk in memory; its file has no name.
#[derive(Default)]
pub(super) struct Spill {
    top: Vec<Entry>,
    file: Option<File>,
    chunks: u64,
}

impl Spill {
    pub(super) fn len(&self) -> u64 {
        self.chunks * CHUNK_ENTRIES as u64 + self.top.len() as u64
    }

    pub(super) fn push(&mut self, entry: Entry) -> io::Result<()> {
        if self.top.len() == CHUNK_ENTRIES {
            let mut bytes = Vec::with_capacity(CHUNK_BYTES);
            for entry in self.top.drain(..) {
                bytes.extend_from_slice(encode(&entry).map(u64::to_le_bytes).as_flattened());
            }
            let file = match &mut self.file {
                Some(file) => file,
                none => none.insert(tempfile::tempfile()?),
            };
            file.write_all(&bytes)?;
            self.chunks += 1;
        }
        self.top.push(entry);
        Ok(())
    }

    pub(super) fn pop(&mut self) -> io::Result<Option<Entry>> {
        if let (true, 1.., Some(file)) = (self.top.is_empty(), self.chunks, &self.file) {
            self.chunks -= 1;
            let mut bytes = vec![0; CHUNK_BYTES];
            file.read_exact_at(&mut bytes, self.chunks * CHUNK_BYTES as u64)?;
            let entries = bytes.as_chunks().0.as_chunks().0.iter();
            self.top.extend(entries.map(|words| decode(words.map(u64::from_le_bytes))));
        }
        Ok(self.top.pop())
    }
}

fn encode(entry: &Entry) -> [u64; WORDS] {
    let Entry {
        row,
        has_event,
        is_snapshot,
        sides,
        venues,
        venue_of_trade,
        instrument,
        follows_gap,
        parts,
        book,
    } = entry;
    let [bid, ask] = sides.map(|side| side.flatten().unwrap_or_default());
    let [bid_state, ask_state] = sides.map(|side| side.map_or(0, |l| 1 + u8::from(l.is_some())));
    let [a, b, c, d] = row.symbol.to_le_bytes();
    let has = u8::from(*has_event)
        | u8::from(row.first_word.is_some()) << 1
        | u8::from(instrument.is_some()) << 2
        | u8::from(*follows_gap) << 3;
    [
        u64::from_le_bytes([a, b, c, d, row.kind, row.flags, has, bid_state | ask_state << 2]),
        u64::from(*book) << 32 | u64::from(venues[0]) << 16 | u64::from(venues[1]),
        u64::from(instrument.unwrap_or(0)) << 32 | u64::from(*parts) << 1 | u64::from(*is_snapshot),
        row.extras.word(0),
        Extras { venue: *venue_of_trade, ..Extras::default() }.word(0),
        row.event_time_ns,
        row.receive_time_ns,
        row.price.cast_unsigned(),
        row.size,
        row.word,
        row.first_word.unwrap_or(0),
        bid.0.cast_unsigned(),
        bid.1,
        ask.0.cast_unsigned(),
        ask.1,
    ]
}

fn decode(words: [u64; WORDS]) -> Entry {
    let [small, book, parts, extras, of_trade, event_time_ns, receive_time_ns, rest @ ..] = words;
    let [price, size, word, first_word, levels @ ..] = rest;
    let [a, b, c, d, kind, flags, has, states] = small.to_le_bytes();
    let symbol = u32::from_le_bytes([a, b, c, d]);
    let price = price.cast_signed();
    let first_word = (has & 2 != 0).then_some(first_word);
    let side = |side: usize| {
        let level = (levels[2 * side].cast_signed(), levels[2 * side + 1]);
        [None, Some(None), Some(Some(level)), None][usize::from(states >> (2 * side) & 3)]
    };
    let extras = Extras::of_word(extras);
    let row = Row {
        event_time_ns,
        receive_time_ns,
        symbol,
        kind,
        price,
        size,
        flags,
        word,
        first_word,
        extras,
    };
    Entry {
        row,
        has_event: has & 1 != 0,
        is_snapshot: parts & 1 != 0,
        sides: [side(0), side(1)],
        venues: [(book >> 16) as u16, book as u16],
        venue_of_trade: Extras::of_word(of_trade).venue,
        instrument: (has & 4 != 0).then_some((parts >> 32) as u32),
        follows_gap: has & 8 != 0,
        parts: (parts >> 1) as u16,
        book: (book >> 32) as u32,
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use zepto_market::Venue;

    #[test]
    fn entries_return_in_reverse() {
        let entry = |n: u64| Entry {
            row: Row {
                event_time_ns: n,
                receive_time_ns: !n,
                symbol: !n as u32,
                kind: n as u8,
                price: -(n as i64),
                size: n * 3,
                flags: !n as u8,
                word: n * 5,
                first_word: n.is_multiple_of(5).then_some(n),
                extras: Extras {
                    venue: Venue::numbered(n % 9),
                    upper_id: n.is_multiple_of(3).then_some(n as u16),
                    ..Extras::default()
                },
            },
            venue_of_trade: Venue::numbered(n % 4),
            instrument: n.is_multiple_of(11).then_some(!n as u32),
            follows_gap: n.is_multiple_of(13),
            has_event: n.is_multiple_of(2),
            is_snapshot: n.is_multiple_of(7),
            venues: [n as u16, !n as u16],
            parts: !(3 * n) as u16,
            book: !(5 * n) as u32,
            sides: [n, n / 3].map(|k| [None, Some(None), Some(Some((-7, n)))][k as usize % 3]),
        };
        let mut spill = Spill::default();
        let count = 2 * CHUNK_ENTRIES as u64 + 5;
        (0..count).for_each(|n| spill.push(entry(n)).unwrap());
        assert_eq!(spill.len(), count);
        (0..count).rev().for_each(|n| assert_eq!(spill.pop().unwrap(), Some(entry(n))));
        assert_eq!(spill.pop().unwrap(), None);
    }
}

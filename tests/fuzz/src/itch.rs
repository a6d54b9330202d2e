//! ITCH through a feed, with the stock decoder as native code: the pieces in which the bytes arrive
//! change nothing, and whatever is not refused gives sound books.
//!
//! The input's first byte is the size of the pieces.

use std::collections::BTreeMap;
use std::fmt;
use std::sync::Arc;

use zepto_abi::Kind;
use zepto_feed::{Decoder, Decoding, OnBadRow, Options, PluginFailure, Row};
use zepto_itch::Itch;
use zepto_market::word::{self, mark};
use zepto_message::{Input, TicksWriter};

use crate::Target;
use crate::csv::{Drained, Pieces, drain};

/// The target. A run reads the feed three times, each time with a new buffer and a table of stocks.
pub const TARGET: Target =
    Target { name: "itch", run, seeds, bytes_fixed: 24 << 20, bytes_per_byte: 4 << 10 };

#[derive(Debug)]
struct Native;

impl fmt::Display for Native {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("itch")
    }
}

impl Decoder for Native {
    fn open(&self) -> Result<Box<dyn Decoding>, PluginFailure> {
        Ok(Box::new(Instance(Itch::new("")?)))
    }
}

struct Instance(Itch);

impl Decoding for Instance {
    fn decode(&mut self, input: &Input<'_>) -> Result<Vec<u8>, PluginFailure> {
        let mut out = TicksWriter::default();
        self.0.read(input, &mut out);
        Ok(out.write())
    }
}

/// Reads any bytes as a file of ITCH.
pub fn run(input: &[u8]) {
    let Some((&piece, body)) = input.split_first() else { return };
    // A first message keeps the bytes from being taken for compressed ones.
    let file = [&message(b'S', 0, &[b"O"]), body].concat();
    let lenient = read(&file, usize::MAX, OnBadRow::Skip);
    assert_eq!(read(&file, usize::from(piece) + 1, OnBadRow::Skip), lenient);
    let strict = read(&file, usize::MAX, OnBadRow::Fail);
    assert!(lenient.rows.starts_with(&strict.rows));
    assert_eq!(strict.error.is_some(), lenient.error.is_some() || lenient.skipped > 0);
    check_books(&lenient.rows);
}

fn read(file: &[u8], piece: usize, on_bad_row: OnBadRow) -> Drained {
    let date = Some("2019-01-30".parse().expect("a date"));
    let options =
        Options { on_bad_row, date, decoder: Some(Arc::new(Native)), ..Options::default() };
    let feed = zepto_feed::from_reader("fuzz.itch", Pieces::new(file.to_vec(), piece), &options);
    drain(&mut *feed.expect("a feed"))
}

/// A symbol's times never fall, and an order loses only what it has, at its own price.
fn check_books(rows: &[Row]) {
    let mut times = BTreeMap::new();
    let mut orders = BTreeMap::new();
    for row in rows {
        assert!(times.insert(row.symbol, row.event_time_ns) <= Some(row.event_time_ns));
        let key = (row.symbol, word::id_of(&row.tick(0)));
        match (row.kind, word::parts(row.word).0) {
            (Kind::OTHER, mark::ADD) => {
                let before = orders.insert(key, *row);
                assert!(before.is_none_or(|before| before.size == 0));
            }
            (Kind::OTHER, mark::CANCEL) => {
                let order = orders.get_mut(&key).expect("an order");
                assert_eq!(order.price, row.price);
                order.size = order.size.checked_sub(row.size).expect("enough shares");
            }
            _ => {}
        }
    }
}

/// A message of the stock 1 behind its length.
fn message(kind: u8, time_ns: u64, fields: &[&[u8]]) -> Vec<u8> {
    let body = [&[kind, 0, 1][..], &time_ns.to_be_bytes(), &fields.concat()].concat();
    [&(body.len() as u16).to_be_bytes()[..], &body].concat()
}

fn seeds() -> Vec<Vec<u8>> {
    let [first, second, third, trade] = [1, 2, 3, 77].map(u64::to_be_bytes);
    let [few, many, price] = [10, 100, 1_234_500].map(u32::to_be_bytes);
    let stock = b"ABC     ";
    let messages = [
        message(b'R', 1, &[stock, &[b' '; 20]]),
        message(b'A', 2, &[&first, b"B", &many, stock, &price]),
        message(b'F', 3, &[&second, b"S", &many, stock, &price, b"MPID"]),
        message(b'E', 4, &[&first, &few, &trade]),
        message(b'C', 5, &[&second, &few, &trade, b"N", &price]),
        message(b'X', 6, &[&first, &few]),
        message(b'U', 7, &[&first, &third, &few, &price]),
        message(b'D', 8, &[&third]),
        message(b'P', 9, &[&[0; 8], b"B", &few, stock, &price, &trade]),
        message(b'Q', 10, &[&first, stock, &price, &trade, b"O"]),
        message(b'B', 11, &[&trade]),
        message(b'N', 12, &[stock, b"A"]),
        message(b'S', 13, &[b"C"]),
    ];
    [6, 200].map(|piece| [vec![piece], messages.concat()].concat()).into()
}

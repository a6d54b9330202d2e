//! Files for a table with fields: each tick of a feed belongs to a whole row, and the text of each
//! value reads back as the same one.
//!
//! The input's first byte chooses the flags, and the rest is a file in any format.

use std::io::Cursor;

use zepto_core::fields::Fields;
use zepto_feed::{OnBadRow, Options, Row};
use zepto_rows::{Assembler, RowBlock};

use crate::Target;

/// The target. A run opens two feeds, of which one may be Parquet or JSON.
pub const TARGET: Target =
    Target { name: "rows", run, seeds, bytes_fixed: 64 << 20, bytes_per_byte: 16 << 10 };

const FIELDS: &str =
    "open,high:2,low:18,close:float,volume:0,price,stat_type:0,quantity:0,ts_ref:0";
/// Ticks after which reading stops, because a compressed feed can be endless.
const TICKS_ENOUGH: usize = 1 << 12;

/// The rows of a file up to its end or its first error.
fn read(file: &[u8], options: &Options, fields: &Fields) -> Option<RowBlock> {
    let mut feed = zepto_feed::from_reader("fuzz", Cursor::new(file.to_vec()), options).ok()?;
    let mut ticks = Vec::<Row>::new();
    while ticks.len() < TICKS_ENOUGH && matches!(feed.next_batch(&mut ticks, 100), Ok(1..)) {}
    let mut assembler = Assembler::default();
    let mut rows = RowBlock::new(fields.len());
    for tick in ticks.iter().map(|row| row.tick(0)) {
        assembler.take(&tick).into_iter().for_each(|row| rows.push(row, |_| String::new()));
    }
    assert_eq!(
        rows.len() as u64 + feed.ticks_of_rows().parts,
        ticks.len() as u64,
        "a row is not whole"
    );
    Some(rows)
}

/// Reads any bytes as a file of rows.
pub fn run(input: &[u8]) {
    let Some((choice, file)) = input.split_first() else { return };
    let fields: Fields = FIELDS.parse().expect("fields");
    let strict = Options { target: zepto_feed::Target::Rows(fields.clone()), ..Options::default() };
    let mut options = Options { round: choice & 1 != 0, ..strict.clone() };
    options.on_bad_row = if choice & 2 != 0 { OnBadRow::Skip } else { OnBadRow::Fail };
    if choice & 4 != 0 {
        options.target = zepto_feed::Target::Unknown;
    }
    let Some(rows) = read(file, &options, &fields) else { return };
    let line = |rows: &RowBlock, row| {
        let values = fields.iter().zip(&rows.fields).map(|(it, all)| all.value(row, it.holds));
        format!("A,2024-08-08{}\n", String::from_iter(values.map(|value| format!(",{value}"))))
    };
    let text = |rows: &RowBlock| String::from_iter((0..rows.len()).map(|row| line(rows, row)));
    let names = String::from_iter(fields.iter().map(|field| format!(",{}", field.name)));
    let again = read(format!("symbol,time{names}\n{}", text(&rows)).as_bytes(), &strict, &fields);
    assert_eq!(text(&again.expect("a valid header")), text(&rows));
}

fn seeds() -> Vec<Vec<u8>> {
    let files = [
        "symbol,time,open,high,low,close,volume,ts_ref\nA,2024-08-08,1.5,-2.25,1e-18,NaN,7,9\n",
        "Date;Ticker;Open;Close\n2024-08-08;A;1,5;-inf\n2024-08-09;B;NA;0,30000000000000004\n",
        "ts_event,rtype,publisher_id,open,symbol\n1723161600000000000,33,1,5250000000,ES\n",
        "{\"symbol\":\"A\",\"time\":1723161600,\"price\":\"0.1\",\"volume\":true,\"low\":null}\n",
    ];
    let with_flags = |file: &str| [0, 3, 4].map(|choice| [&[choice], file.as_bytes()].concat());
    files.into_iter().flat_map(with_flags).collect()
}

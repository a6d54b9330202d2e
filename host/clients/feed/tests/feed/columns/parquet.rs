//! Parquet gives the rows that the same values give as CSV.

use std::fs;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use parquet::basic::Compression;
use parquet::column::writer::ColumnWriter;
use parquet::file::properties::{WriterProperties, WriterVersion};
use parquet::file::writer::SerializedFileWriter;
use parquet::schema::parser::parse_message_type;
use zepto_core::limits::FEED_SAMPLE_ROWS;
use zepto_feed::decimal::parse_any;
use zepto_feed::{self as feed, OnBadRow, Options};

use super::{TIME_NS, lines, lines_in, named, open, refused, rows};

fn sample(name: &str) -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join(format!("tests/feed/columns/samples/{name}.parquet"))
}

/// Writes rows of text with some types. An empty text is null; decimals have nine digits.
pub(crate) fn written(types: &[&str], rows: &[Vec<String>], seed: u64) -> Vec<u8> {
    let fields: String = types.iter().map(|field| format!("optional {field};")).collect();
    let schema =
        Arc::new(parse_message_type(&format!("message m {{{fields}}}")).expect("a schema"));
    let gzip = Compression::GZIP(Default::default());
    let codecs = [Compression::UNCOMPRESSED, Compression::SNAPPY, gzip, Compression::LZ4];
    let properties = WriterProperties::builder()
        .set_writer_version(
            [WriterVersion::PARQUET_1_0, WriterVersion::PARQUET_2_0][seed as usize % 2],
        )
        .set_compression(codecs[seed as usize / 2 % codecs.len()])
        // A small dictionary overflows, and then pages have plain values.
        .set_dictionary_page_size_limit([1 << 20, 1 << 20, 40][seed as usize % 3])
        .set_data_page_row_count_limit(1500)
        .set_write_batch_size(100);
    let mut file =
        SerializedFileWriter::new(Vec::new(), schema, properties.build().into()).expect("memory");
    for rows in rows.chunks(7000 + seed as usize % 9000) {
        let mut group = file.next_row_group().expect("a group");
        for (index, field) in types.iter().enumerate() {
            let mut column = group.next_column().expect("memory").expect("a column");
            let levels: Vec<i16> = rows.iter().map(|row| (!row[index].is_empty()).into()).collect();
            let texts = rows.iter().map(|row| row[index].as_str()).filter(|text| !text.is_empty());
            let units = |text: &str| parse_any(text.as_bytes(), false, false).expect("a number");
            let whole =
                |text| units(text) / if field.contains("DECIMAL") { 1 } else { 1_000_000_000 };
            macro_rules! write {
                ($writer:ident, $convert:expr) => {
                    $writer.write_batch(
                        &texts.map($convert).collect::<Vec<_>>(),
                        Some(&levels),
                        None,
                    )
                };
            }
            match column.untyped() {
                ColumnWriter::Int32ColumnWriter(to) => write!(to, |text| whole(text) as i32),
                ColumnWriter::Int64ColumnWriter(to) => write!(to, |text| whole(text) as i64),
                ColumnWriter::DoubleColumnWriter(to) => write!(to, |t| t.parse().expect("a float")),
                ColumnWriter::FloatColumnWriter(to) => write!(to, |t| t.parse().expect("a float")),
                ColumnWriter::ByteArrayColumnWriter(to) => write!(to, Into::into),
                ColumnWriter::FixedLenByteArrayColumnWriter(to) => {
                    write!(to, |text| whole(text).to_be_bytes().to_vec().into())
                }
                _ => unreachable!("no other type is used"),
            }
            .expect("memory");
            column.close().expect("memory");
        }
        group.close().expect("memory");
    }
    file.into_inner().expect("memory")
}

const TRADES: [&str; 4] =
    ["int64 time (TIMESTAMP(NANOS,true))", "binary symbol (STRING)", "double price", "int32 size"];

fn trades(prices: &[&str]) -> Vec<u8> {
    let row = |price: &&str| [&*TIME_NS.to_string(), "X", price, "1"].map(String::from).to_vec();
    written(&TRADES, &prices.iter().map(row).collect::<Vec<_>>(), prices.len() as u64)
}

#[test]
fn files_of_other_programs_are_read() {
    let expected = [
        "2024-08-09T00:00:00.001Z ABC trade 100.1 0.3",
        "2024-08-09T00:00:00.002Z XYZ bid -0.000012345 5000000",
        "2024-08-09T00:00:00.003Z ABC ask 61737.63 0",
    ];
    for name in ["pandas", "polars", "duckdb", "spark", "brotli"] {
        let options = match name {
            "polars" => Options::default(),
            "duckdb" => super::in_utc(super::ignoring("conditions")),
            _ => super::in_utc(Options::default()),
        };
        assert_eq!(lines_in(&sample(name), &options), expected, "{name}");
        let compressed = zstd::encode_all(&*fs::read(sample(name)).unwrap(), 1).unwrap();
        assert_eq!(lines(compressed, &options), expected, "{name} in a pipe");
    }
    // Only a timestamp without a zone is local.
    let berlin = Options { zone: feed::parse_zone("Europe/Berlin"), ..Options::default() };
    assert!(lines_in(&sample("pandas"), &berlin)[0].starts_with("2024-08-08T22:00:00.001Z"));
    assert_eq!(lines_in(&sample("polars"), &berlin), expected);
}

#[test]
fn refusals_name_their_cause() {
    let plain = super::in_utc(Options::default());
    let duckdb = fs::read(sample("duckdb")).unwrap();
    refused(&duckdb[..duckdb.len() - 1], &plain, "cut off, damaged, or still being written");
    let sizes =
        "group size (LIST) { repeated group list { optional int64 element; } } optional int32 more";
    let lists = written(&[TRADES[0], TRADES[1], TRADES[2], sizes], &[], 0);
    refused(lists, &named("size=size.list.element", ""), "has lists");
    let dated = Options { ignored: vec!["conditions".into()], ..named("time=date", "") };
    refused(&duckdb, &dated, "--columns time=date+time");
    let error = |file: Vec<u8>| rows(&mut *open(file, &plain).unwrap()).unwrap_err().to_string();
    assert!(error(trades(&["1", "NaN"])).starts_with("in.csv: row 2: price is empty"));
    assert!(error(trades(&["0.30000000000000004"])).contains("add --round"));
    assert!(error(trades(&["inf"])).contains("price is not a decimal number"));
    let row = |time: &str| [[time, "X", "1", "1"].map(String::from).to_vec()];
    assert!(error(written(&TRADES, &row("1723161600000"), 0)).contains("before 1973"));
    let floats = ["double time", TRADES[1], TRADES[2], TRADES[3]];
    assert!(error(written(&floats, &row(&TIME_NS.to_string()), 0)).contains("was rounded"));
    let mut flipped = fs::read(sample("spark")).unwrap();
    flipped[40] ^= 1;
    assert!(error(flipped).contains("the Parquet data is damaged"));
}

#[test]
fn folders_are_columns() {
    let folder = tempfile::tempdir().unwrap();
    let place = folder.path().join("symbol=BTC%2FUSD/date=2024-08-09");
    fs::create_dir_all(&place).unwrap();
    let row = ["34200000000", "5", "1"].map(String::from).to_vec();
    let file = written(&["int64 time (TIME(MICROS,false))", TRADES[2], TRADES[3]], &[row], 0);
    fs::write(place.join("0.parquet"), file).unwrap();
    let found = lines_in(&place.join("0.parquet"), &super::in_utc(Options::default()));
    assert_eq!(found, ["2024-08-09T09:30:00Z BTC/USD trade 5 1"]);
}

#[test]
fn position_fits_a_file_that_begins_with_the_same_rows() {
    let folder = tempfile::tempdir().unwrap();
    let path = folder.path().join("ticks.parquet");
    let options = Options::default();
    fs::write(&path, trades(&["1", "2", ""])).unwrap();
    let mut first = feed::open(&path, &options).unwrap();
    rows(&mut *first).unwrap_err();
    let position = first.position().unwrap();
    for (prices, fits) in
        [(&["1", "2", "3", "4"][..], true), (&["2", "1", "3"], false), (&["1"], false)]
    {
        fs::write(&path, trades(prices)).unwrap();
        assert_eq!(feed::Origin::furthest(&path, &options, &[position]).unwrap().len() == 1, fits);
    }
    // Clusters keep it, so it must never change.
    assert_eq!((position.bytes, position.checksum), (1 << 63 | 2, 7_291_585_369_650_141_194));
}

const AMOUNTS: [&str; 4] = [
    "double @",
    "int64 @ (DECIMAL(18,9))",
    "fixed_len_byte_array(16) @ (DECIMAL(38,9))",
    "binary @",
];
const TIMES: [&str; 2] = ["int64 @ (TIMESTAMP(NANOS,false))", "int64 @"];
/// The columns of trades, of Tardis, of Massive, of quotes, and of an export.
const LAYOUTS: [&str; 5] = [
    "time symbol kind price size",
    "exchange symbol timestamp local_timestamp side price amount",
    "ticker correction participant_timestamp sip_timestamp price size",
    "time symbol bid bid_size ask ask_size",
    "symbol time kind price size flags user_0 user_1",
];

/// The type of a column, and its value in a row. A few values are missing or malformed.
fn cell(name: &str, seed: u64, row: u64) -> (&'static str, String) {
    let hash = |of: u64| xxhash_rust::xxh3::xxh3_64_with_seed(name.as_bytes(), seed ^ of << 32);
    let form = hash(0) as usize;
    let chance = hash(row + 1);
    let one_of = |all: &[&str]| all[chance as usize % all.len()].to_owned();
    let (field, value) = match name {
        "symbol" | "ticker" => ("binary @", format!("S{}", chance % (3 + row / 1000))),
        "exchange" => ("binary @", "spot".into()),
        "kind" => ("binary @", one_of(&["trade", "BID", "ask", "clear", "gift"])),
        "side" => ("binary @", one_of(&["buy", "sell", "bid", "ask"])),
        "correction" | "flags" => ("int32 @", one_of(&["0", "0", "1", "8"])),
        "user_0" | "user_1" => ("int64 @ (INTEGER(64,false))", chance.to_string()),
        _ if name.contains("time") => (TIMES[form % 2], (TIME_NS + row / 3).to_string()),
        _ => {
            (AMOUNTS[form % 4], one_of(&["0", "1.5", "0.000000001", "61737.63", "3000000.1", "-2"]))
        }
    };
    let is_rare = field.starts_with("int32") && row % 5000 > 100;
    (field, if chance >> 58 == 0 && !is_rare { String::new() } else { value })
}

/// The files are longer than their sample, so most rows take the fast path.
#[test]
fn parquet_equals_csv() {
    for (seed, layout) in (0..20).zip(LAYOUTS.into_iter().cycle()) {
        let names = || layout.split(' ');
        let types: Vec<_> = names().map(|name| cell(name, seed, 0).0.replace('@', name)).collect();
        let row = |row| names().map(|name| cell(name, seed, row).1).collect();
        let all: Vec<Vec<_>> = (0..5 * FEED_SAMPLE_ROWS as u64 / 2).map(row).collect();
        let csv: String = all.iter().map(|row| row.join(",") + "\n").collect();
        let csv = format!("{}\n{csv}", layout.replace(' ', ","));
        let file = written(&types.iter().map(|field| &**field).collect::<Vec<_>>(), &all, seed);
        let options = Options {
            on_bad_row: OnBadRow::Skip,
            keeps_first_word: true,
            ..super::in_utc(Options::default())
        };
        let [of_csv, of_parquet] = [csv.into_bytes(), file].map(|file| {
            let mut feed = open(file, &options).unwrap();
            let rows = rows(&mut *feed).unwrap();
            (rows, feed.names().to_vec(), feed.skipped().by_fault().clone(), feed.notes().clone())
        });
        assert!(of_csv.0.len() > FEED_SAMPLE_ROWS + 4000, "seed {seed}");
        assert!(of_csv == of_parquet, "seed {seed}: {:?} and {:?}", of_csv.2, of_parquet.2);
    }
}

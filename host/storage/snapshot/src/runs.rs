//! Columns whose values come in runs: the names of symbols, and constants.
//!
//! Most files are sorted by symbol, so names come in runs. This module writes the length of each.
//! The column writer of `parquet` would hash and compare the name of each tick, which takes a
//! quarter of the time of a snapshot. Readers see an ordinary column with a dictionary.

use bytes::Bytes;
use core::cmp::{max, min};
use parquet::basic::{Compression, Encoding, Type};
use parquet::column::page::{CompressedPage, Page, PageWriter};
use parquet::column::writer::ColumnCloseResult;
use parquet::data_type::ByteArray;
use parquet::errors::Result;
use parquet::file::metadata::ColumnChunkMetaData;
use parquet::file::statistics::Statistics;
use parquet::file::writer::{SerializedPageWriter, SerializedRowGroupWriter, TrackedWrite};
use parquet::schema::types::ColumnDescPtr;
use std::collections::BTreeMap;
use std::io::Write;

/// Writes the next column of a row group: names, and how many rows have each.
pub fn names<'a, W: Write + Send>(
    group: &mut SerializedRowGroupWriter<'_, W>,
    column: ColumnDescPtr,
    runs: impl Iterator<Item = (&'a [u8], usize)>,
) -> Result<()> {
    let mut names = Vec::new();
    let mut known = BTreeMap::new();
    let mut rows = Vec::new();
    for (name, more) in runs {
        let index = *known.entry(name).or_insert_with(|| {
            names.push(name);
            names.len() - 1
        });
        match rows.last_mut() {
            // A symbol has a series in each table, and consecutive ones make one run.
            Some((last, count)) if *last == index => *count += more,
            _ => rows.push((index, more)),
        }
    }
    let mut values = Vec::new();
    for name in &names {
        values.extend_from_slice(&(name.len() as u32).to_le_bytes());
        values.extend_from_slice(name);
    }
    let extreme = |choose: fn(_, _) -> _| {
        names.iter().copied().reduce(choose).map(|name| ByteArray::from(name.to_vec()))
    };
    let statistics = Statistics::byte_array(extreme(min), extreme(max), None, Some(0), false);
    append(group, column, values, names.len(), &rows, statistics)
}

/// Writes the next column of a row group: a required integer that is the same in all rows.
pub fn constant<W: Write + Send>(
    group: &mut SerializedRowGroupWriter<'_, W>,
    column: ColumnDescPtr,
    value: u16,
    rows: usize,
) -> Result<()> {
    let short = Some(value.into());
    let long = Some(value.into());
    let (bytes, statistics) = match column.physical_type() {
        Type::INT32 => (4, Statistics::int32(short, short, None, Some(0), false)),
        _ => (8, Statistics::int64(long, long, None, Some(0), false)),
    };
    let value = u64::from(value).to_le_bytes()[..bytes].to_vec();
    append(group, column, value, 1, &[(0, rows)], statistics)
}

/// The bits of an index, then for each run its length and its index in the dictionary.
fn indexes(values: usize, runs: &[(usize, usize)]) -> Page {
    let bits = max(values.saturating_sub(1), 1).ilog2() + 1;
    let mut bytes = vec![bits as u8];
    for (index, rows) in runs {
        // The lowest bit of the length is zero for a run.
        put_varint(&mut bytes, rows << 1);
        bytes.extend_from_slice(&index.to_le_bytes()[..bits.div_ceil(8) as usize]);
    }
    Page::DataPage {
        buf: bytes.into(),
        num_values: runs.iter().map(|(_, rows)| rows).sum::<usize>() as u32,
        encoding: Encoding::RLE_DICTIONARY,
        def_level_encoding: Encoding::RLE,
        rep_level_encoding: Encoding::RLE,
        statistics: None,
    }
}

/// Seven bits in each byte; the highest bit says that more follow.
fn put_varint(bytes: &mut Vec<u8>, mut value: usize) {
    while value >= 0x80 {
        bytes.push(value as u8 | 0x80);
        value >>= 7;
    }
    bytes.push(value as u8);
}

/// Appends a column from its dictionary, whose values are encoded already, and from its runs: each
/// has an index into the dictionary, and a number of rows.
fn append<W: Write + Send>(
    group: &mut SerializedRowGroupWriter<'_, W>,
    column: ColumnDescPtr,
    values: Vec<u8>,
    count: usize,
    runs: &[(usize, usize)],
    statistics: Statistics,
) -> Result<()> {
    let mut sink = TrackedWrite::new(Vec::new());
    let mut pages = SerializedPageWriter::new(&mut sink);
    let mut put = |page: Page| {
        let length = page.buffer().len();
        pages.write_page(CompressedPage::new(page, length))
    };
    let dictionary = put(Page::DictionaryPage {
        buf: values.into(),
        num_values: count as u32,
        encoding: Encoding::PLAIN,
        is_sorted: false,
    })?;
    let indexes = put(indexes(count, runs))?;
    let chunk = Bytes::from(sink.into_inner()?);
    let length = chunk.len() as i64;
    let rows = u64::from(indexes.num_values);
    let metadata = ColumnChunkMetaData::builder(column)
        .set_compression(Compression::UNCOMPRESSED)
        .set_encodings(vec![Encoding::PLAIN, Encoding::RLE, Encoding::RLE_DICTIONARY])
        .set_total_compressed_size(length)
        .set_total_uncompressed_size(length)
        .set_num_values(rows as i64)
        .set_dictionary_page_offset(Some(dictionary.offset as i64))
        .set_data_page_offset(indexes.offset as i64)
        .set_statistics(statistics)
        .build()?;
    let close = ColumnCloseResult {
        bytes_written: length as u64,
        rows_written: rows,
        metadata,
        bloom_filter: None,
        column_index: None,
        offset_index: None,
    };
    group.append_column(&chunk, close)
}

#[cfg(test)]
mod tests {
    use super::*;
    use parquet::column::reader::get_typed_column_reader;
    use parquet::data_type::ByteArrayType;
    use parquet::file::properties::WriterProperties;
    use parquet::file::reader::{FileReader, SerializedFileReader};
    use parquet::file::writer::SerializedFileWriter;
    use parquet::schema::parser::parse_message_type;

    fn read_back(runs: &[(ByteArray, usize)]) -> Vec<ByteArray> {
        let schema = parse_message_type("message m { required binary symbol (STRING); }").unwrap();
        let properties = WriterProperties::default().into();
        let mut file =
            SerializedFileWriter::new(Vec::new(), schema.into(), properties).expect("a writer");
        let column = file.schema_descr().column(0);
        let mut group = file.next_row_group().unwrap();
        names(&mut group, column, runs.iter().map(|(name, rows)| (name.data(), *rows))).unwrap();
        group.close().unwrap();
        let file = SerializedFileReader::new(Bytes::from(file.into_inner().unwrap())).unwrap();
        let group = file.get_row_group(0).unwrap();
        let statistics = group.metadata().column(0).statistics().expect("statistics").clone();
        let names = runs.iter().map(|(name, _)| name.data());
        assert_eq!(statistics.min_bytes_opt(), names.clone().min());
        assert_eq!(statistics.max_bytes_opt(), names.max());
        let mut column =
            get_typed_column_reader::<ByteArrayType>(group.get_column_reader(0).unwrap());
        let mut all = Vec::new();
        column.read_records(usize::MAX >> 1, None, None, &mut all).unwrap();
        all
    }

    #[test]
    fn names_may_take_turns() {
        let runs = ["B", "A", "B", "C", "A"].map(|name| (ByteArray::from(name), 1));
        assert!(read_back(&runs).iter().eq(runs.iter().map(|(name, _)| name)));
    }

    #[test]
    fn names_come_back() {
        // The indexes of the dictionary have one, two and three bytes.
        for count in [1, 2, 3, 256, 257, 65_536, 65_537] {
            let run = |n: usize| (format!("S{:06}", n / 2).into_bytes().into(), n % 200 + 1);
            let runs: Vec<(ByteArray, usize)> = (0..2 * count).map(run).collect();
            let expected = runs.iter().flat_map(|(name, rows)| core::iter::repeat_n(name, *rows));
            assert!(read_back(&runs).iter().eq(expected), "{count} names");
        }
    }
}

//! Reads Parquet files, whichever program wrote them.
//!
//! Only the columns that are used are decoded, a page at a time, so memory does not depend on the
//! number of rows. Folders such as `symbol=ABC` above the file are columns, too.

use std::io;
use std::path::Path;
use std::sync::Arc;

use parquet::basic::Compression;
use parquet::errors::ParquetError;
use parquet::file::reader::{FileReader, SerializedFileReader};
use parquet::schema::types::ColumnDescPtr;
use percent_encoding::percent_decode_str;

use super::Row;
use super::error::{FeedError, HeaderError, Place, UnclearError, clip};
use super::file::{FileFeed, Share, Step};
use super::options::Options;
use super::source::Source;
use super::table::column::{Column, Meaning};
use super::table::typed::{self, BATCH_ROWS};
use super::table::{Batch, FormatName, Input, Reader, Rows, Table};
use budget::{Budget, Metered, TooLarge};
use chunk::Chunk;
use pages::{Stored, guarded};

mod binary;
mod budget;
mod chunk;
mod lists;
mod pages;
mod types;
mod unpack;

/// The folder of rows whose value is missing.
const NULL_FOLDER: &str = "__HIVE_DEFAULT_PARTITION__";

/// Reads the footer. `path` is where the file is, if anywhere.
///
/// # Errors
/// The file cannot be read, or its schema or compression is refused before the first row.
pub(super) fn start(
    mut source: Source,
    path: Option<&Path>,
    options: &Options,
) -> Result<FileFeed<Table<Parquet>>, FeedError> {
    let (file, bytes) = source.stored()?;
    let name = source.file.clone();
    let refused = |reason| FeedError::header(name.clone(), reason);
    let stored = Stored { file, from: 0, bytes };
    let file = guarded(|| SerializedFileReader::new(stored.clone()));
    let file = file.map_err(|error| {
        let reason = reason_of(&error);
        refused(HeaderError::ParquetFooter { reason })
    })?;
    let schema = file.metadata().file_metadata().schema_descr();
    let describe = |column: &ColumnDescPtr| match lists::name_of(column) {
        Some(list) if options.may_have_conditions(&list) => (list, Some(Meaning::Text)),
        _ => (column.path().string(), types::meaning(column)),
    };
    let (mut names, meanings): (Vec<_>, Vec<_>) = schema.columns().iter().map(describe).unzip();
    let mut columns: Vec<_> = names.iter().map(|_| Column::default()).collect();
    for (key, value) in path.into_iter().flat_map(folder_values) {
        if !names.contains(&key) {
            names.push(key);
            columns.push(constant(&value));
        }
    }
    let layout = typed::layout(names, &meanings, options).map_err(refused)?;
    let read = typed::choose(&layout, &meanings, &mut columns).map_err(refused)?;
    read.iter().try_for_each(|index| check_compression(&file, *index)).map_err(refused)?;
    let has_times_after_2262 = file.metadata().file_metadata().created_by() == Some("zepto");
    let rows =
        Rows::new(name, layout, options, Input { has_times_after_2262, ..Input::default() })?;
    let batch = Batch::new(columns);
    let parquet =
        Parquet { file, stored: stored.into(), read, batch, chunks: Vec::new(), group: 0, left: 0 };
    Ok(FileFeed::new(source, Table::new(parquet, rows)))
}

/// The names and values of the folders `name=value` directly above a file.
fn folder_values(path: &Path) -> impl Iterator<Item = (String, String)> {
    let folders = path.ancestors().skip(1);
    let pairs = folders.map_while(|folder| folder.file_name()?.to_str()?.split_once('='));
    let decoded = |text| percent_decode_str(text).decode_utf8_lossy().into_owned();
    pairs.map(move |(name, value)| (decoded(name), decoded(value)))
}

/// A column that has one value.
fn constant(value: &str) -> Column {
    let mut column = Column::default();
    column.meaning = Meaning::Text;
    let value = if value == NULL_FOLDER { "" } else { value };
    column.indexes = vec![column.texts.push(value.as_bytes()); BATCH_ROWS];
    column
}

fn check_compression(file: &impl FileReader, column: usize) -> Result<(), HeaderError> {
    let mut chunks =
        file.metadata().row_groups().iter().filter_map(|group| group.columns().get(column));
    if chunks.any(|chunk| chunk.compression() == Compression::LZO) {
        Err(HeaderError::Lzo)
    } else {
        Ok(())
    }
}

/// The Parquet library's error message, escaped and clipped because it may quote the file.
fn reason_of(error: &ParquetError) -> String {
    let text = error.to_string();
    let text = text.trim_start_matches("Parquet error: ");
    clip(text.trim_start_matches("Invalid Parquet file. ").as_bytes())
}

/// The reader of a Parquet file.
pub(super) struct Parquet {
    file: SerializedFileReader<Stored>,
    stored: Arc<Stored>,
    /// The columns that are decoded.
    read: Vec<usize>,
    batch: Batch,
    /// For each column that is decoded, its chunk in the current row group.
    chunks: Vec<Chunk>,
    /// The next row group, and the rows of the current one that are not decoded yet.
    group: usize,
    left: u64,
}

impl Parquet {
    /// Decodes the next rows, and returns their number.
    fn decode(&mut self) -> Result<usize, ParquetError> {
        while self.left == 0 {
            if self.group == self.file.num_row_groups() {
                return Ok(0);
            }
            let group = self.file.metadata().row_group(self.group);
            self.chunks.clear();
            let budget = Budget::default();
            for index in &self.read {
                let pages = unpack::pages(
                    &Metered::new(&self.stored, &budget),
                    group.column(*index),
                    group.num_rows().try_into()?,
                )?;
                self.chunks.push(Chunk::new(group.schema_descr().column(*index), pages));
            }
            self.left = group.num_rows().try_into()?;
            self.group += 1;
        }
        let rows = self.left.min(BATCH_ROWS as u64) as usize;
        for (chunk, index) in self.chunks.iter_mut().zip(&self.read) {
            chunk.read(rows, &mut self.batch.columns[*index])?;
        }
        self.left -= rows as u64;
        Ok(rows)
    }
}

impl Reader for Parquet {
    fn step(&mut self, rows: &mut Rows, out: &mut Vec<Row>) -> Result<Step, FeedError> {
        if !self.batch.is_done() {
            return self.batch.step(rows, out).map(|()| Step::Taken);
        }
        let count = guarded(|| self.decode()).map_err(|error| {
            let file = rows.account.file.clone();
            match error {
                ParquetError::External(why) if why.is::<TooLarge>() => FeedError::Unclear {
                    file,
                    place: Place::Row(self.batch.taken() + 1),
                    reason: Box::new(UnclearError::PagesTooLarge(why)),
                },
                _ => {
                    let source = io::Error::other(reason_of(&error));
                    FeedError::Corrupt { file, compression: "Parquet", after: self.place(), source }
                }
            }
        })?;
        if count == 0 {
            return Ok(Step::End);
        }
        self.batch.begin(count, rows);
        Ok(Step::Taken)
    }

    fn run(&mut self, rows: &mut Rows, out: &mut Vec<Row>, room: usize) {
        self.batch.run(rows, out, room);
    }

    fn place(&self) -> Place {
        Place::Row(self.batch.taken())
    }

    fn share(&self) -> Option<Share> {
        let all = self.file.metadata().file_metadata().num_rows();
        Some(Share { done: self.batch.taken(), all: all.try_into().unwrap_or(0) })
    }

    fn name(&self) -> FormatName {
        FormatName { format: "Parquet", details: String::new() }
    }
}

//! The steps of a file: its beginning, the bytes of some of its content, and its end.

use crate::groups::{self, Group};
use crate::records::{Cell, Column};
use crate::{ExportError, Extras, Format, Lines, record_groups, row_groups};
use parquet::file::writer::SerializedFileWriter;
use std::io::Write;
use std::sync::Arc;
use zepto_core::fields::Fields;
use zepto_rows::RowBlock;
use zepto_store::reading::Block;

/// Where the bytes go.
pub(crate) type File = Box<dyn Write + Send>;

/// What a file has.
#[derive(Clone, Debug)]
pub enum Content {
    /// The ticks themselves, with these further columns.
    Ticks(Extras),
    /// The whole rows among them, with these fields.
    Rows(Arc<Fields>),
    /// An answer with these columns.
    Records(Arc<[Column]>),
}

/// The file, in the hands of one job at a time.
pub(crate) enum Sink {
    Empty(File),
    Text(File),
    Parquet(Box<SerializedFileWriter<File>>),
}

impl Sink {
    /// Writes the beginning of the file, if it has none.
    pub(crate) fn begun(self, format: Format, content: &Content) -> Result<Self, ExportError> {
        let Self::Empty(mut file) = self else { return Ok(self) };
        Ok(match (format, content) {
            (Format::Text(text), content) => {
                let header = match content {
                    Content::Ticks(extras) => text.header_with(*extras),
                    Content::Rows(fields) => text.row_header(fields),
                    Content::Records(columns) => text.record_header(columns),
                };
                file.write_all(header.as_bytes())?;
                Self::Text(file)
            }
            (Format::Parquet { is_long }, Content::Ticks(extras)) => {
                Self::Parquet(groups::begin(file, is_long, *extras)?.into())
            }
            (Format::Parquet { is_long }, Content::Rows(fields)) => {
                Self::Parquet(row_groups::begin(file, is_long, fields)?.into())
            }
            (Format::Parquet { .. }, Content::Records(columns)) => {
                Self::Parquet(record_groups::begin(file, columns)?.into())
            }
        })
    }

    /// Writes the end of the file, and its beginning if it has none.
    pub(crate) fn end(self, format: Format, content: &Content) -> Result<(), ExportError> {
        match self.begun(format, content)? {
            Self::Parquet(file) => Ok(file.close().map(drop)?),
            Self::Empty(mut file) | Self::Text(mut file) => Ok(file.flush()?),
        }
    }
}

/// The blocks of a job. Only those of the writer's [`Content`] are used.
#[derive(Default)]
pub(crate) struct Job {
    pub ticks: Vec<Block>,
    pub rows: Vec<RowBlock>,
    /// Record after record.
    pub cells: Vec<Cell>,
    /// The ticks that they were made of, or the records.
    pub size: usize,
}

/// The bytes of a job.
pub(crate) enum Encoded {
    Ticks(Lines),
    Rows(Vec<u8>),
    Group(Group),
}

impl Job {
    /// `spare` is the result of an earlier job, whose memory is used again.
    pub(crate) fn encode(
        self,
        format: Format,
        content: &Content,
        spare: Option<Encoded>,
    ) -> Result<Encoded, ExportError> {
        Ok(match (format, content) {
            (Format::Text(text), Content::Ticks(extras)) => {
                let mut lines = match spare {
                    Some(Encoded::Ticks(lines)) => lines,
                    _ => Lines::with(text, *extras),
                };
                lines.clear();
                self.ticks.iter().for_each(|block| lines.block(block));
                Encoded::Ticks(lines)
            }
            (Format::Text(text), Content::Rows(fields)) => {
                let mut bytes = if let Some(Encoded::Rows(bytes)) = spare { bytes } else { vec![] };
                bytes.clear();
                self.rows.iter().for_each(|block| text.rows(fields, block, &mut bytes));
                Encoded::Rows(bytes)
            }
            (Format::Text(text), Content::Records(columns)) => {
                Encoded::Rows(text.records(columns, &self.cells).into_bytes())
            }
            (Format::Parquet { .. }, Content::Records(columns)) => {
                Encoded::Group(record_groups::encode(columns, &self.cells)?)
            }
            (Format::Parquet { is_long }, Content::Ticks(extras)) => {
                Encoded::Group(Group::of(&self.ticks, is_long, *extras)?)
            }
            (Format::Parquet { is_long }, Content::Rows(fields)) => {
                Encoded::Group(row_groups::encode(&self.rows, is_long, fields)?)
            }
        })
    }
}

impl Encoded {
    /// Appends the bytes to a file of their format that has its beginning.
    pub(crate) fn append_to(&self, sink: &mut Sink) -> Result<(), ExportError> {
        match (self, sink) {
            (Self::Ticks(lines), Sink::Text(file)) => Ok(file.write_all(lines.bytes())?),
            (Self::Rows(bytes), Sink::Text(file)) => Ok(file.write_all(bytes)?),
            (Self::Group(group), Sink::Parquet(file)) => Ok(group.append_to(file)?),
            _ => unreachable!("a writer has one format"),
        }
    }
}

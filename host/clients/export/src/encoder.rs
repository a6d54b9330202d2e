//! Writes an answer page by page, on the thread of its caller.

use crate::job::{Content, Job, Sink};
use crate::records::Cell;
use crate::{ExportError, Format};
use std::io::{self, Write};
use zepto_rows::RowBlock;
use zepto_store::reading::Block;

/// Fewest lines of a row group, but for the last.
const GROUP_LINES: usize = 16_384;

/// Writes each page of text at once, and Parquet in row groups. Only the pages of its [`Content`]
/// are written. After an error, it writes nothing more.
pub struct Encoder {
    format: Format,
    content: Content,
    /// `None` after an error.
    sink: Option<Sink>,
    next: Job,
}

impl Encoder {
    /// An encoder for a file. It writes nothing before it has a page, or is finished.
    pub fn new(file: impl Write + Send + 'static, format: Format, content: Content) -> Self {
        Self { format, content, sink: Some(Sink::Empty(Box::new(file))), next: Job::default() }
    }

    /// Takes ticks with all their columns.
    ///
    /// # Errors
    /// They were not written.
    pub fn ticks(&mut self, ticks: Block) -> Result<(), ExportError> {
        self.next.size += ticks.len();
        self.next.ticks.push(ticks);
        self.write_if_enough()
    }

    /// Takes rows with fields.
    ///
    /// # Errors
    /// They were not written.
    pub fn rows(&mut self, rows: RowBlock) -> Result<(), ExportError> {
        self.next.size += rows.len();
        self.next.rows.push(rows);
        self.write_if_enough()
    }

    /// Takes records, each with a cell for every column.
    ///
    /// # Errors
    /// They were not written.
    pub fn records(
        &mut self,
        records: impl IntoIterator<Item = Vec<Cell>>,
    ) -> Result<(), ExportError> {
        for record in records {
            self.next.size += 1;
            self.next.cells.extend(record);
        }
        self.write_if_enough()
    }

    /// Writes all that is left, and the end of the file.
    ///
    /// # Errors
    /// Not everything was written.
    pub fn finish(mut self) -> Result<(), ExportError> {
        self.write()?;
        self.take_sink()?.end(self.format, &self.content)
    }

    fn write_if_enough(&mut self) -> Result<(), ExportError> {
        let is_text = matches!(self.format, Format::Text(_));
        if is_text || self.next.size >= GROUP_LINES { self.write() } else { Ok(()) }
    }

    fn write(&mut self) -> Result<(), ExportError> {
        let job = core::mem::take(&mut self.next);
        let mut sink = self.take_sink()?.begun(self.format, &self.content)?;
        if job.size > 0 {
            job.encode(self.format, &self.content, None)?.append_to(&mut sink)?;
        }
        self.sink = Some(sink);
        Ok(())
    }

    fn take_sink(&mut self) -> io::Result<Sink> {
        self.sink.take().ok_or_else(|| io::Error::other("an earlier write has failed"))
    }
}

//! Encodes blocks on several threads, and writes them in order.
//!
//! Blocks are collected into *jobs*. Each job encodes its blocks on a blocking thread of Tokio,
//! waits for the job before it to hand over the file, writes, and hands the file on.

use crate::groups::{self, Group};
use crate::{ExportError, Extras, Format, Lines};
use parquet::file::writer::SerializedFileWriter;
use std::collections::VecDeque;
use std::fs::File;
use std::io::{self, Write};
use tokio::sync::oneshot::{self, Receiver};
use tokio::task::{JoinHandle, spawn_blocking};
use zepto_snapshot::schema::GROUP_ROWS;
use zepto_store::reading::Block;

/// Jobs at a time, on a machine with enough cores.
const JOBS_MAX: usize = 6;
/// Fewest ticks of a job that makes text.
const TEXT_ROWS: usize = 16_384;
/// The footer of a Parquet file is in memory until the end, with some KiB for each row group. So
/// row groups grow with the file, to at most this many times their first size.
const GROWTH_MAX: usize = 4;
/// The row group size grows after every this many groups.
const GROW_EVERY: usize = 64;

/// The file, in the hands of one job at a time.
enum Sink {
    Empty(File),
    Text(File),
    Parquet(Box<SerializedFileWriter<File>>),
}

impl Sink {
    /// Writes the beginning of the file, if it has none.
    fn begun(self, format: Format, extras: Extras) -> Result<Self, ExportError> {
        Ok(match (self, format) {
            (Self::Empty(mut file), Format::Text(text)) => {
                file.write_all(text.header_with(extras).as_bytes())?;
                Self::Text(file)
            }
            (Self::Empty(file), Format::Parquet { is_long }) => {
                Self::Parquet(groups::begin(file, is_long, extras)?.into())
            }
            (begun, _) => begun,
        })
    }
}

/// Writes blocks that have all columns. Needs a Tokio runtime.
pub struct Writer {
    format: Format,
    extras: Extras,
    /// The blocks collected for the next job; `rows` counts their ticks.
    blocks: Vec<Block>,
    rows: usize,
    /// The running jobs, the oldest first. One that makes text returns its buffer for reuse.
    jobs: VecDeque<JoinHandle<Result<Option<Lines>, ExportError>>>,
    jobs_max: usize,
    jobs_begun: usize,
    /// Where the last job leaves the file.
    sink: Receiver<Sink>,
}

impl Writer {
    /// A writer for a file. It writes nothing before it has ticks, or is finished.
    pub fn new(file: File, format: Format, extras: Extras) -> Self {
        let (first, sink) = oneshot::channel();
        drop(first.send(Sink::Empty(file)));
        let cores = std::thread::available_parallelism().map_or(1, usize::from);
        let jobs_max = JOBS_MAX.min(cores + 1);
        Self {
            format,
            extras,
            blocks: Vec::new(),
            rows: 0,
            jobs: VecDeque::new(),
            jobs_max,
            jobs_begun: 0,
            sink,
        }
    }

    /// Takes a block. Waits while too many are not written yet.
    ///
    /// # Errors
    /// An earlier block was not written. Drop the writer.
    pub async fn push(&mut self, block: Block) -> Result<(), ExportError> {
        self.rows += block.len();
        self.blocks.push(block);
        let enough = match self.format {
            Format::Text(_) => TEXT_ROWS,
            Format::Parquet { .. } => GROUP_ROWS * GROWTH_MAX.min(1 + self.jobs_begun / GROW_EVERY),
        };
        if self.rows >= enough { self.begin_job().await } else { Ok(()) }
    }

    /// Writes all that is left, and the end of the file.
    ///
    /// # Errors
    /// Not everything was written.
    pub async fn finish(mut self) -> Result<(), ExportError> {
        if self.rows > 0 {
            self.begin_job().await?;
        }
        while !self.jobs.is_empty() {
            self.end_job().await?;
        }
        let sink = self.sink.await.map_err(io::Error::other)?;
        let end = spawn_blocking(move || match sink.begun(self.format, self.extras)? {
            Sink::Parquet(file) => Ok(file.close().map(drop)?),
            Sink::Empty(_) | Sink::Text(_) => Ok(()),
        });
        end.await.map_err(io::Error::other)?
    }

    /// Waits for the oldest job.
    async fn end_job(&mut self) -> Result<Option<Lines>, ExportError> {
        let Some(job) = self.jobs.pop_front() else { return Ok(None) };
        job.await.map_err(io::Error::other)?
    }

    async fn begin_job(&mut self) -> Result<(), ExportError> {
        let spare = if self.jobs.len() < self.jobs_max { None } else { self.end_job().await? };
        let (next, sink) = oneshot::channel();
        let before = core::mem::replace(&mut self.sink, sink);
        let format = self.format;
        let extras = self.extras;
        let blocks = core::mem::take(&mut self.blocks);
        self.rows = 0;
        self.jobs_begun += 1;
        self.jobs.push_back(spawn_blocking(move || {
            let mut lines = spare;
            let mut group = None;
            match format {
                Format::Text(text) => {
                    let lines = lines.get_or_insert_with(|| Lines::with(text, extras));
                    lines.clear();
                    blocks.iter().for_each(|block| lines.block(block));
                }
                Format::Parquet { is_long } => group = Some(Group::of(&blocks, is_long, extras)?),
            }
            drop(blocks);
            // If an earlier job has failed, its error is reported first.
            let mut sink =
                before.blocking_recv().map_err(io::Error::other)?.begun(format, extras)?;
            match &mut sink {
                Sink::Empty(file) | Sink::Text(file) => {
                    file.write_all(lines.as_ref().map_or(&[], Lines::bytes))?
                }
                Sink::Parquet(file) => group.iter().try_for_each(|group| group.append_to(file))?,
            }
            drop(next.send(sink));
            Ok(lines)
        }));
        Ok(())
    }
}

//! Encodes blocks on several threads, and writes them in order.
//!
//! Blocks are collected into *jobs*. Each job encodes its blocks on a blocking thread of Tokio,
//! waits for the job before it to hand over the file, writes, and hands the file on.

use crate::job::{Content, Encoded, Job, Sink};
use crate::{ExportError, Format};
use std::collections::VecDeque;
use std::io::{self, Write};
use tokio::sync::oneshot::{self, Receiver};
use tokio::task::{JoinHandle, spawn_blocking};
use zepto_rows::Assembler;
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

/// Writes blocks that have all columns. Needs a Tokio runtime.
pub struct Writer {
    format: Format,
    content: Content,
    assembler: Assembler,
    next: Job,
    /// The ticks or rows so far.
    count: u64,
    /// The running jobs, the oldest first.
    jobs: VecDeque<JoinHandle<Result<Encoded, ExportError>>>,
    jobs_max: usize,
    jobs_begun: usize,
    /// Where the last job leaves the file.
    sink: Receiver<Sink>,
}

impl Writer {
    /// A writer for a file. It writes nothing before it has ticks, or is finished.
    pub fn new(file: impl Write + Send + 'static, format: Format, content: Content) -> Self {
        let (first, sink) = oneshot::channel();
        drop(first.send(Sink::Empty(Box::new(file))));
        let cores = std::thread::available_parallelism().map_or(1, usize::from);
        Self {
            format,
            content,
            assembler: Assembler::default(),
            next: Job::default(),
            count: 0,
            jobs: VecDeque::new(),
            jobs_max: JOBS_MAX.min(cores + 1),
            jobs_begun: 0,
            sink,
        }
    }

    /// The ticks or rows that it has taken.
    pub fn count(&self) -> u64 {
        self.count
    }

    /// Takes a block. Waits while too many are not written yet.
    ///
    /// # Errors
    /// An earlier block was not written. Drop the writer.
    pub async fn push(&mut self, block: Block) -> Result<(), ExportError> {
        let size = block.len();
        if let Content::Rows(fields) = &self.content {
            let rows = self.assembler.rows_of(block, fields.len());
            if rows.is_empty() {
                return Ok(());
            }
            self.count += rows.len() as u64;
            self.next.rows.push(rows);
        } else {
            self.count += size as u64;
            self.next.ticks.push(block);
        }
        self.next.size += size;
        let enough = match self.format {
            Format::Text(_) => TEXT_ROWS,
            Format::Parquet { .. } => GROUP_ROWS * GROWTH_MAX.min(1 + self.jobs_begun / GROW_EVERY),
        };
        if self.next.size >= enough { self.begin_job().await } else { Ok(()) }
    }

    /// Writes all that is left, and the end of the file.
    ///
    /// # Errors
    /// Not everything was written.
    pub async fn finish(mut self) -> Result<(), ExportError> {
        if self.next.size > 0 {
            self.begin_job().await?;
        }
        while !self.jobs.is_empty() {
            self.end_job().await?;
        }
        let sink = self.sink.await.map_err(io::Error::other)?;
        let end = spawn_blocking(move || sink.end(self.format, &self.content));
        end.await.map_err(io::Error::other)?
    }

    /// Waits for the oldest job.
    async fn end_job(&mut self) -> Result<Option<Encoded>, ExportError> {
        let Some(job) = self.jobs.pop_front() else { return Ok(None) };
        job.await.map_err(io::Error::other)?.map(Some)
    }

    async fn begin_job(&mut self) -> Result<(), ExportError> {
        let spare = if self.jobs.len() < self.jobs_max { None } else { self.end_job().await? };
        let (next, sink) = oneshot::channel();
        let before = core::mem::replace(&mut self.sink, sink);
        let format = self.format;
        let content = self.content.clone();
        let job = core::mem::take(&mut self.next);
        self.jobs_begun += 1;
        self.jobs.push_back(spawn_blocking(move || {
            let encoded = job.encode(format, &content, spare)?;
            // If an earlier job has failed, its error is reported first.
            let mut sink =
                before.blocking_recv().map_err(io::Error::other)?.begun(format, &content)?;
            encoded.append_to(&mut sink)?;
            drop(next.send(sink));
            Ok(encoded)
        }));
        Ok(())
    }
}

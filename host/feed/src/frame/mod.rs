//! Data frames: Arrow batches in memory, read by the rules of files.
//!
//! A frame has types, so less is assumed than for a file. Times need a zone, numbers since 1970 are
//! nanoseconds unless the user says otherwise, and a missing side of a quote has no default.

use std::sync::Arc;

use arrow_array::RecordBatch;
use arrow_schema::SchemaRef;

use crate::error::{FeedError, Place};
use crate::file::{FileFeed, Step};
use crate::table::column::Column;
use crate::table::typed::{self, BATCH_ROWS};
use crate::table::{Batch, Input, Reader, Rows, Table};
use crate::{Feed, Options, Origin, Row};
use texts::Dictionary;

mod texts;
mod values;

/// Rows in memory. Cheap to clone.
#[derive(Clone, Debug)]
pub struct Frame {
    schema: SchemaRef,
    batches: Arc<[RecordBatch]>,
}

impl Frame {
    /// What messages call a frame.
    pub const NAME: &str = "the frame";

    /// A frame of batches that all have this schema.
    pub fn new(schema: SchemaRef, batches: Vec<RecordBatch>) -> Self {
        Self { schema, batches: batches.into_iter().filter(|it| it.num_rows() > 0).collect() }
    }

    /// The number of rows.
    pub fn rows(&self) -> u64 {
        self.batches.iter().map(|batch| batch.num_rows() as u64).sum()
    }
}

impl Origin for Frame {
    fn open(&self, options: &Options) -> Result<Box<dyn Feed>, FeedError> {
        let refused = |reason| FeedError::Header { file: Self::NAME.into(), reason };
        let fields = self.schema.fields().iter();
        let (names, meanings): (Vec<_>, Vec<_>) =
            fields.map(|field| (field.name().clone(), values::meaning(field.data_type()))).unzip();
        let layout = typed::layout(names, &meanings, options).map_err(refused)?.strict(options);
        let mut columns: Vec<_> = meanings.iter().map(|_| Column::default()).collect();
        let read = typed::choose(&layout, &meanings, &mut columns).map_err(refused)?;
        let reader = FrameReader {
            frame: self.clone(),
            rows: self.rows(),
            read: read.into_iter().map(|index| (index, Dictionary::default())).collect(),
            batch: Batch::new(columns),
            next: (0, 0),
        };
        let rows = Rows::new(Self::NAME.into(), layout, options, Input::default())?;
        Ok(Box::new(FileFeed::new(None, Table::new(reader, rows))))
    }
}

struct FrameReader {
    frame: Frame,
    rows: u64,
    /// The columns that are converted.
    read: Vec<(usize, Dictionary)>,
    batch: Batch,
    /// The batch of the frame that has the next row, and the row in it.
    next: (usize, usize),
}

impl Reader for FrameReader {
    fn step(&mut self, rows: &mut Rows, out: &mut Vec<Row>) -> Result<Step, FeedError> {
        if !self.batch.is_done() {
            return self.batch.step(rows, out).map(|()| Step::Taken);
        }
        let (index, row) = self.next;
        let Some(source) = self.frame.batches.get(index) else { return Ok(Step::End) };
        let count = BATCH_ROWS.min(source.num_rows() - row);
        for (column, dictionary) in &mut self.read {
            let array = source.column(*column).slice(row, count);
            values::convert(&array, dictionary, &mut self.batch.columns[*column]);
        }
        let end = row + count;
        self.next = if end == source.num_rows() { (index + 1, 0) } else { (index, end) };
        self.batch.begin(count, rows);
        Ok(Step::Taken)
    }

    fn run(&mut self, rows: &mut Rows, out: &mut Vec<Row>, room: usize) {
        self.batch.run(rows, out, room);
    }

    fn place(&self) -> Place {
        Place::Row(self.batch.taken())
    }

    fn share(&self) -> Option<(u64, u64)> {
        Some((self.batch.taken(), self.rows))
    }

    fn name(&self) -> (&'static str, String) {
        ("data frame", String::new())
    }
}

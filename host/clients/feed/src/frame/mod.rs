//! Data frames: Arrow batches in memory, read by the rules of files.
//!
//! A frame has types, so less is assumed than for a file. Times need a zone, numbers since 1970 are
//! nanoseconds unless the user says otherwise, and a missing side of a quote has no default.

use std::sync::Arc;

use arrow_array::RecordBatch;
use arrow_schema::{Field, SchemaRef};

use crate::error::{FeedError, HeaderError, Place};
use crate::file::{FileFeed, Share, Step};
use crate::table::column::{Column, Meaning};
use crate::table::typed::{self, BATCH_ROWS};
use crate::table::{Batch, FormatName, Input, Layout, Reader, Rows, Table};
use crate::{Feed, Options, Origin, Row};
use texts::Dictionary;

mod texts;
mod values;

/// The parts of a frame are made of slices with so many rows. Fewer are not worth a thread.
const SLICE_ROWS: usize = 1 << 16;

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

    /// Splits the frame into up to `count` consecutive parts for parallel validation: if every part
    /// is valid, so is the frame. A frame is not split if it is short, or if its rows must be
    /// checked against earlier rows.
    pub fn parts(&self, options: &Options, count: usize) -> Vec<Self> {
        if !self.layout(options).is_ok_and(|(layout, _)| layout.has_independent_rows()) {
            return vec![self.clone()];
        }
        let slices = self.batches.iter().flat_map(|batch| {
            let rows = batch.num_rows();
            (0..rows).step_by(SLICE_ROWS).map(move |at| batch.slice(at, SLICE_ROWS.min(rows - at)))
        });
        let slices: Vec<_> = slices.collect();
        let count = count.min(self.rows() as usize / SLICE_ROWS).max(1);
        let part = |slices: &[_]| Self { schema: Arc::clone(&self.schema), batches: slices.into() };
        slices.chunks(slices.len().div_ceil(count).max(1)).map(part).collect()
    }

    fn layout(&self, options: &Options) -> Result<(Layout, Vec<Option<Meaning>>), HeaderError> {
        let fields = self.schema.fields().iter();
        let meaning = |field: &Field| match field.data_type() {
            of if texts::is_list(of) && options.may_have_conditions(field.name()) => {
                Some(Meaning::Text)
            }
            of => values::meaning(of),
        };
        let (names, meanings): (Vec<_>, Vec<_>) =
            fields.map(|field| (field.name().clone(), meaning(field))).unzip();
        Ok((typed::layout(names, &meanings, options)?.strict(options), meanings))
    }
}

impl Origin for Frame {
    fn open(&self, options: &Options) -> Result<Box<dyn Feed>, FeedError> {
        let refused = |reason| FeedError::header(Self::NAME, reason);
        let (layout, meanings) = self.layout(options).map_err(refused)?;
        let mut columns: Vec<_> = meanings.iter().map(|_| Column::default()).collect();
        let read = typed::choose(&layout, &meanings, &mut columns).map_err(refused)?;
        let reader = FrameReader {
            frame: self.clone(),
            rows: self.rows(),
            read: read.into_iter().map(|index| (index, Dictionary::default())).collect(),
            batch: Batch::new(columns),
            next_batch: 0,
            next_row: 0,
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
    next_batch: usize,
    next_row: usize,
}

impl Reader for FrameReader {
    fn step(&mut self, rows: &mut Rows, out: &mut Vec<Row>) -> Result<Step, FeedError> {
        if !self.batch.is_done() {
            return self.batch.step(rows, out).map(|()| Step::Taken);
        }
        let row = self.next_row;
        let Some(source) = self.frame.batches.get(self.next_batch) else { return Ok(Step::End) };
        let count = BATCH_ROWS.min(source.num_rows() - row);
        for (column, dictionary) in &mut self.read {
            let array = source.column(*column).slice(row, count);
            values::convert(&array, dictionary, &mut self.batch.columns[*column]);
        }
        self.next_row += count;
        if self.next_row == source.num_rows() {
            self.next_batch += 1;
            self.next_row = 0;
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
        Some(Share { done: self.batch.taken(), all: self.rows })
    }

    fn name(&self) -> FormatName {
        FormatName { format: "data frame", details: String::new() }
    }
}

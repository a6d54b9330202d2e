//! An instance of a transform between stored ticks: those that it gets, and those that it emits.

use crate::names::{Names, Symbol};
use crate::output::{Output, OutputError};
use zepto_core::Tick;
use zepto_core::fields::{FieldError, FieldType, Fields};
use zepto_market::plugin::shown;
use zepto_message::{Batch, BatchWriter, NameAt, Time, Value};
use zepto_plugin::direct::{CallError, Transform, Transforming};
use zepto_rows::Assembler;

/// The ticks of a batch that suit a stage. They fit the second-level cache.
pub const BATCH_TICKS: usize = 2048;

/// Why a transform cannot go on. It has emitted nothing for the current batch.
#[derive(Debug, thiserror::Error)]
pub enum StageError {
    /// Its code has failed.
    #[error(transparent)]
    Call(#[from] CallError),
    /// It names no valid fields for its output.
    #[error("the fields of its output are invalid: {0}")]
    Fields(#[from] FieldError),
    /// Its output cannot be stored.
    #[error(transparent)]
    Output(#[from] OutputError),
    /// It keeps an alarm that is due.
    #[error("its alarm is due, and it has not handled that")]
    Alarm,
    /// One of the others has happened in a batch.
    #[error("{why}; its batch had the times {}", between(*first_ns, *last_ns))]
    InBatch {
        /// The event time of its first tick.
        first_ns: u64,
        /// That of its last one, or the time that it reaches.
        last_ns: u64,
        /// What has happened.
        why: Box<Self>,
    },
    /// A tick has a symbol that was not [named](Stage::add_name).
    #[error("the symbol id {0} has no name, or the identity has lost the right to it")]
    Unnamed(u32),
}

fn between(first_ns: u64, last_ns: u64) -> String {
    [first_ns, last_ns].map(zepto_core::text::time).join(" to ")
}

/// A symbol in the batch that is being written.
#[derive(Clone, Copy, Default)]
struct Placed {
    /// The number of the batch. In a later one, the rest is void.
    batch: u64,
    name: NameAt,
    index: u32,
}

/// Runs one instance of a transform.
pub struct Stage {
    instance: Transforming,
    input_fields: Fields,
    /// The fields that the transform has named.
    fields: Fields,
    pub(crate) names: Names,
    /// By the place of a symbol in `names`.
    placed: Vec<Placed>,
    batch: u64,
    /// Keeps the alarm between batches.
    pub(crate) writer: BatchWriter,
    rows: Assembler,
    output: Output,
}

impl Stage {
    /// Opens an instance for an input with some fields. Without any, that has plain ticks.
    ///
    /// # Errors
    /// The transform does not open, or refuses the input.
    pub fn open(transform: &Transform, input_fields: Fields) -> Result<Self, StageError> {
        let instance = transform.open(&input_fields.to_string())?;
        let fields: Fields = match instance.fields() {
            "" => Fields::default(),
            text => text.parse()?,
        };
        Ok(Self {
            output: Output::new(&fields, fields.clone())?,
            instance,
            input_fields,
            fields,
            names: Names::default(),
            placed: Vec::new(),
            batch: 0,
            writer: BatchWriter::default(),
            rows: Assembler::default(),
        })
    }

    /// The fields of its output; none for plain ticks.
    pub fn fields(&self) -> &Fields {
        &self.fields
    }

    /// Makes the output that of a table with these fields. Call it before the first batch.
    pub(crate) fn aim_at(&mut self, table: Fields) -> Result<(), StageError> {
        self.output = Output::new(&self.fields, table)?;
        Ok(())
    }

    /// Tells the name of a symbol, before its first tick.
    pub fn add_name(&mut self, id: u32, name: String) {
        self.names.add(Symbol { id, name, index: None });
    }

    /// The state of the transform's code.
    ///
    /// # Errors
    /// It is native code that does not export its state.
    pub(crate) fn save(&mut self) -> Result<Vec<u8>, StageError> {
        Ok(self.instance.save()?)
    }

    /// Continues from a [saved](Self::save) state.
    pub(crate) fn restore(&mut self, state: &[u8]) -> Result<(), StageError> {
        Ok(self.instance.restore(state)?)
    }

    /// Gives the transform the next ticks, in which those of a wide row follow each other.
    ///
    /// # Errors
    /// The transform has failed, or its output is invalid.
    pub fn run(&mut self, ticks: &[Tick], time: Time) -> Result<&Output, StageError> {
        let alarm = self.writer.alarm();
        let Err(why) = self.run_batch(ticks, time) else { return Ok(&self.output) };
        let mut times = ticks.iter().map(|tick| tick.event_time_ns);
        let first_ns = times.next().or(alarm).unwrap_or(time.reached_ns);
        let last_ns = times.next_back().unwrap_or(first_ns).max(time.reached_ns);
        Err(StageError::InBatch { first_ns, last_ns, why: Box::new(why) })
    }

    fn run_batch(&mut self, ticks: &[Tick], time: Time) -> Result<(), StageError> {
        self.batch += 1;
        self.placed.resize(self.names.list.len(), Placed::default());
        if self.input_fields.is_empty() {
            self.write_ticks(ticks)?;
        } else {
            self.write_rows(ticks)?;
        }
        let emitted = self.instance.transform(self.writer.write(time))?;
        self.output.clear();
        self.writer.set_alarm(None);
        for bytes in emitted {
            let batch = Batch::read(&bytes).map_err(OutputError::from)?;
            self.output.take(&batch)?;
            self.writer.set_alarm(Some(batch.alarm_ns));
        }
        if self.writer.alarm().is_some_and(|alarm_ns| alarm_ns <= time.reached_ns) {
            return Err(StageError::Alarm);
        }
        Ok(())
    }

    fn write_ticks(&mut self, ticks: &[Tick]) -> Result<(), StageError> {
        for stored in ticks {
            let Some(mut tick) = shown(stored, &[]) else { continue };
            let Placed { name, index, .. } = self.place(stored.symbol)?;
            tick.symbol_index = index;
            self.writer.push_named_tick(&tick, name);
        }
        Ok(())
    }

    fn write_rows(&mut self, ticks: &[Tick]) -> Result<(), StageError> {
        let mut rows = core::mem::take(&mut self.rows);
        for tick in ticks {
            let Some(row) = rows.take_sorted(tick) else { continue };
            let Placed { name, index, .. } = self.place(tick.symbol)?;
            let fields = self.input_fields.iter().enumerate();
            let values = fields.map(|(at, field)| match (row.word(at), field.holds) {
                (None, _) => Value::Empty,
                (Some(word), FieldType::Float) => Value::Float(f64::from_bits(word)),
                (Some(word), FieldType::Decimal(decimals)) => {
                    Value::Decimal { units: word.cast_signed(), decimals }
                }
            });
            self.writer.push_named_row(name, index, tick.event_time_ns, values);
        }
        self.rows = rows;
        Ok(())
    }

    /// Puts the name of a symbol into the batch, unless it is there.
    #[inline(always)]
    fn place(&mut self, id: u32) -> Result<Placed, StageError> {
        let Some(place) = self.names.place(id) else { return Err(StageError::Unnamed(id)) };
        let placed = &mut self.placed[place];
        if placed.batch != self.batch {
            let name = self.writer.push_name(self.names.list[place].name.as_bytes());
            *placed = Placed { batch: self.batch, name, index: self.names.index(place) };
        }
        Ok(*placed)
    }
}

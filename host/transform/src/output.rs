//! Checks what a transform emits, and turns it into ticks that can be stored.

use zepto_core::Tick;
use zepto_core::fields::Fields;
use zepto_core::limits::TRANSFORM_OUTPUT_TICKS_MAX;
use zepto_core::symbols::{SymbolError, Symbols};
use zepto_market::plugin::{Stored, Unfit};
use zepto_market::{Extras, word};
use zepto_message::{self as message, Batch, Malformed, MalformedTick};
use zepto_rows::{Assembler, RowBlock, RowError, Value, encode, words_of};

/// Why the output of a transform cannot be stored.
#[derive(Debug, thiserror::Error)]
pub enum OutputError {
    /// The bytes are no batch.
    #[error("its output is malformed: {0}")]
    Malformed(#[from] Malformed),
    /// An element is no tick.
    #[error("its output is malformed: {0}")]
    MalformedTick(#[from] MalformedTick),
    /// A tick lacks what its kind needs.
    #[error("it gives {0}")]
    Tick(#[from] Unfit),
    /// A value does not fit its field.
    #[error("in its row of {symbol}, {why}")]
    Row {
        /// The symbol of the row.
        symbol: String,
        /// What does not fit.
        why: Box<RowError>,
    },
    /// A name is no symbol.
    #[error("it emits the symbol \"{}\": {why}", name.escape_ascii())]
    Symbol {
        /// The beginning of the name.
        name: Vec<u8>,
        /// The rule that it breaks.
        why: SymbolError,
    },
    /// It emits rows, and has named no fields.
    #[error("it emits rows, but has named no fields")]
    Rows,
    /// It emits plain ticks for a table of rows.
    #[error("it emits plain ticks, but its output has the fields {0}")]
    Ticks(Fields),
    /// The table lacks a field of the transform.
    #[error(
        "it emits the field {0}, which the table of --into lacks; name a new table, or use `table \
         add-field`"
    )]
    Field(String),
    /// There is too much of it.
    #[error(
        "it emits more than {TRANSFORM_OUTPUT_TICKS_MAX} ticks for one batch, as an alarm may that \
         repeats through a long pause"
    )]
    TooMuch,
}

/// The bytes of a name that an error shows.
const NAME_SHOWN: usize = 80;

/// What a transform has emitted for one batch.
#[derive(Debug)]
pub struct Output {
    /// The fields that the transform has named.
    own: Fields,
    table: Fields,
    /// For each of `own`, its index in `table`.
    places: Vec<usize>,
    /// The symbols of this batch and all earlier ones.
    symbols: Symbols,
    ticks: Vec<Tick>,
    values: Vec<Value>,
    words: Vec<Option<u64>>,
}

impl Output {
    /// The output of a transform with some fields, for a table that has these too.
    pub(crate) fn new(own: &Fields, table: Fields) -> Result<Self, OutputError> {
        if own.is_empty() && !table.is_empty() {
            return Err(OutputError::Ticks(table));
        }
        let place = |name: &String| table.index_of(name).ok_or(OutputError::Field(name.clone()));
        Ok(Self {
            own: own.clone(),
            places: own.iter().map(|field| place(&field.name)).collect::<Result<_, _>>()?,
            symbols: Symbols::default(),
            ticks: Vec::new(),
            values: vec![Value::Empty; table.len()],
            words: vec![None; table.len()],
            table,
        })
    }

    /// Its ticks, or those of its rows. They are in table 0, and their symbols are numbered in the
    /// order in which this process has met them.
    pub fn ticks(&self) -> &[Tick] {
        &self.ticks
    }

    /// The names of the symbols from a number on.
    pub fn names_from(&self, first: usize) -> impl Iterator<Item = &str> {
        (first as u32..).map_while(|number| self.symbols.name(number))
    }

    /// The name of the symbol of one of its ticks.
    pub(crate) fn name_of(&self, tick: &Tick) -> &str {
        self.symbols.name(tick.symbol).unwrap_or_default()
    }

    /// Its rows, if it has fields.
    pub fn rows(&self) -> RowBlock {
        let mut block = RowBlock::new(self.table.len());
        let mut assembler = Assembler::default();
        for tick in &self.ticks {
            if let Some(row) = assembler.take(tick) {
                block.push(row, |number| self.symbols.name(number).unwrap_or_default().into());
            }
        }
        block
    }

    pub(crate) fn clear(&mut self) {
        self.ticks.clear();
    }

    pub(crate) fn take(&mut self, batch: &Batch<'_>) -> Result<(), OutputError> {
        if self.own.is_empty() && batch.rows().len() > 0 {
            return Err(OutputError::Rows);
        }
        if !self.own.is_empty() && batch.ticks().len() > 0 {
            return Err(OutputError::Ticks(self.own.clone()));
        }
        batch.ticks().try_for_each(|tick| self.take_tick(&tick?))?;
        batch.rows().try_for_each(|row| self.take_row(&row?))
    }

    fn take_tick(&mut self, tick: &message::Tick<'_>) -> Result<(), OutputError> {
        let Stored { kind, flags, price, size, word, extras } = Stored::of(tick)?;
        let extras = Extras { follows_gap: tick.is_after_gap, ..extras };
        // Only a tick with a mark has extras.
        let user = [if word::parts(word).0 == 0 { 0 } else { extras.word(0) }, word];
        let message::Tick { event_time_ns, receive_time_ns, .. } = *tick;
        let symbol = self.begin(tick.symbol)?;
        let place = Tick { symbol, event_time_ns, receive_time_ns, ..Tick::default() };
        self.ticks.push(Tick { kind, flags, price, size, user, ..place });
        Ok(())
    }

    fn take_row(&mut self, row: &message::Row<'_>) -> Result<(), OutputError> {
        let symbol = self.begin(row.symbol)?;
        let refused = |why| OutputError::Row {
            symbol: String::from_utf8_lossy(row.symbol).into(),
            why: Box::new(why),
        };
        let values = row.values().len();
        if values > self.own.len() {
            return Err(refused(RowError::TooManyValues { values, fields: self.own.clone() }));
        }
        self.values.fill(Value::Empty);
        for (value, place) in row.values().zip(&self.places) {
            self.values[*place] = match value? {
                message::Value::Decimal { units, decimals } => Value::Decimal { units, decimals },
                message::Value::Float(float) => Value::Float(float),
                _ => Value::Empty,
            };
        }
        let words = words_of(&self.table, &self.values, &mut self.words).map_err(refused)?;
        let key = Tick { symbol, event_time_ns: row.time_ns, ..Tick::default() };
        encode(&key, words, |tick| self.ticks.push(tick));
        Ok(())
    }

    /// Checks that there is room for another tick or row, and returns the number of its symbol.
    fn begin(&mut self, name: &[u8]) -> Result<u32, OutputError> {
        if self.ticks.len() >= TRANSFORM_OUTPUT_TICKS_MAX {
            return Err(OutputError::TooMuch);
        }
        let refused =
            |why| OutputError::Symbol { name: name[..name.len().min(NAME_SHOWN)].into(), why };
        let text = str::from_utf8(name).map_err(|_| refused(SymbolError::Character))?;
        self.symbols.id(text).map_or_else(|| self.symbols.intern(text).map_err(refused), Ok)
    }
}

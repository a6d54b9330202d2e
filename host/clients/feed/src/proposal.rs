//! Proposes the fields of a table for the records of a file.

use std::path::Path;

use zepto_core::fields::{Field, FieldType, Fields};
use zepto_core::limits::FIELDS_MAX;

use crate::{Column, FeedError, Options, Target, UnclearError};

/// Rows that are read at a time.
const BATCH_ROWS: usize = 4096;
/// A field has room for values that are so many times as large as the file's.
const HEADROOM: u128 = 100;
/// Words in the names of values that may have decimals, although all in one file are whole.
const FRACTIONAL: [&str; 9] =
    ["open", "high", "low", "close", "price", "vwap", "rate", "bid", "ask"];
/// Words that make another value of such a name, as in `open_interest` and `close_time`.
const COUNTED: [&str; 6] = ["interest", "count", "time", "size", "volume", "id"];

/// The fields that hold the values of a file.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Proposal {
    /// The fields, in the order of the columns.
    pub fields: Fields,
    /// The columns that get none: they have text, or their names are unusable or too many.
    pub left_out: Vec<String>,
    /// Whether the file says the symbols of its rows.
    pub has_symbols: bool,
}

/// Reads a whole file, and proposes its fields.
///
/// # Errors
/// The file cannot be read, or has no time.
pub fn propose(path: &Path, options: &Options) -> Result<Proposal, FeedError> {
    let mut options = Options { target: Target::Unknown, ..options.clone() };
    loop {
        let proposal = read(path, &options);
        // JSON has its columns from the first lines, so a later key needs another pass.
        let Err(FeedError::Unclear { reason, .. }) = &proposal else { return proposal };
        let UnclearError::LateField { key } = &**reason else { return proposal };
        let named = &mut options.field_columns;
        if !path.is_file() || named.len() == FIELDS_MAX || named.iter().any(|(it, _)| it == key) {
            return proposal;
        }
        named.push((key.clone(), Column::Named(key.clone())));
    }
}

fn read(path: &Path, options: &Options) -> Result<Proposal, FeedError> {
    let mut feed = crate::open(path, options)?;
    feed.forgo_positions();
    while feed.next_batch(&mut Vec::new(), BATCH_ROWS)? > 0 {}
    Ok(feed.proposal())
}

/// What the values of a column were.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Seen {
    pub(crate) has_text: bool,
    has_number: bool,
    needs_floats: bool,
    /// The most decimals of a value.
    decimals: u8,
    /// The largest magnitude, in units of 1e-9.
    largest: u128,
}

impl Seen {
    /// Adds a number in units of 1e-9; `None` if it is no whole number of these.
    pub(crate) fn add(&mut self, units: Option<i128>) {
        self.has_number = true;
        let Some(units) = units.map(i128::unsigned_abs) else { return self.needs_floats = true };
        self.largest = self.largest.max(units);
        while !units.is_multiple_of(unit_of(self.decimals)) {
            self.decimals += 1;
        }
    }

    /// Whole numbers get no decimals. Others get as many as leave room for larger values.
    fn field_type(&self, name: &str) -> FieldType {
        let fits = |decimals: u8, times: u128| {
            (self.largest / unit_of(decimals)).saturating_mul(times) <= i64::MAX as u128
        };
        let has = |words: &[&str]| name.split('_').any(|word| words.contains(&word));
        let is_fractional = has(&FRACTIONAL) && !has(&COUNTED);
        let most = if self.has_number && self.decimals == 0 && !is_fractional { 0 } else { 9 };
        let roomy = (self.decimals..=most).rfind(|decimals| fits(*decimals, HEADROOM));
        // Times and ids in 64 bits have no room to spare, and floats would round them.
        let whole = (self.decimals == 0 && fits(0, 1)).then_some(0);
        roomy.or(whole).filter(|_| !self.needs_floats).map_or(FieldType::Float, FieldType::Decimal)
    }
}

/// The last of up to nine decimals, in units of 1e-9.
fn unit_of(decimals: u8) -> u128 {
    10u128.pow(9 - u32::from(decimals))
}

impl Proposal {
    /// The proposal for some columns, each with its name and its values.
    pub(crate) fn of<'a>(
        columns: impl Iterator<Item = (&'a str, &'a Seen)>,
        has_symbols: bool,
    ) -> Self {
        let mut proposal = Self { has_symbols, ..Self::default() };
        for (column, seen) in columns {
            let name = name_for(column);
            let holds = seen.field_type(&name);
            if seen.has_text || proposal.fields.push(Field { name, holds }).is_err() {
                proposal.left_out.push(column.to_owned());
            }
        }
        proposal
    }
}

/// The name of a field that finds a column: `adj_close` for `Adj Close`.
fn name_for(column: &str) -> String {
    let lower = column.to_lowercase();
    let words = lower.split(|it: char| !it.is_alphanumeric()).filter(|word| !word.is_empty());
    let name = Vec::from_iter(words).join("_");
    if name.starts_with(|it: char| it.is_ascii_digit()) { format!("_{name}") } else { name }
}

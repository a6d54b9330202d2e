//! Bars and statistics as rows. Their fields have the names of the columns in Databento's CSV.

use dbn::{OhlcvMsg, RType, RecordRef, Schema, StatMsg, UNDEF_PRICE, UNDEF_TIMESTAMP};
use zepto_core::fields::{Field, FieldType, Fields};
use zepto_rows::Value;

use crate::error::{BadRow, Fault, FeedError, HeaderError, Place};
use crate::{Clock, Options, Proposal, Target};

/// The most values of a record.
const VALUES: usize = 7;

/// A value of the records of a schema.
struct Named {
    name: &'static str,
    decimals: u8,
    /// Whether a row means something else without it.
    is_needed: bool,
}

const fn needed(name: &'static str, decimals: u8) -> Named {
    Named { name, decimals, is_needed: true }
}

const fn optional(name: &'static str) -> Named {
    Named { name, decimals: 0, is_needed: false }
}

const BARS: &[Named] = &[
    needed("open", 9),
    needed("high", 9),
    needed("low", 9),
    needed("close", 9),
    needed("volume", 0),
    optional("publisher_id"),
];
const STATISTICS: &[Named] = &[
    needed("stat_type", 0),
    needed("price", 9),
    needed("quantity", 0),
    needed("ts_ref", 0),
    needed("update_action", 0),
    needed("stat_flags", 0),
    optional("publisher_id"),
];

/// A bar or a statistic.
pub(super) struct Report {
    pub(super) instrument_id: u32,
    pub(super) time_ns: u64,
    /// The time at which the id has its name.
    pub(super) named_at_ns: u64,
    /// The units of its values, in the order of its schema's names; `None` if one is undefined.
    pub(super) values: [Option<i128>; VALUES],
}

/// Reads the records of one schema.
pub(super) struct FieldReader {
    has_bars: bool,
    clock: Clock,
    fields: Fields,
    /// For each value, the index of its field.
    indexes: Vec<Option<usize>>,
    words: Vec<Option<u64>>,
}

fn names(has_bars: bool) -> &'static [Named] {
    if has_bars { BARS } else { STATISTICS }
}

/// The fields that the records of a schema need.
fn needed_fields(has_bars: bool) -> Fields {
    let field = |it: &Named| Field { name: it.name.into(), holds: FieldType::Decimal(it.decimals) };
    let fields = Vec::from_iter(names(has_bars).iter().filter(|it| it.is_needed).map(field));
    fields.try_into().expect("the names are valid and differ")
}

impl FieldReader {
    /// The reader for a file with this schema.
    ///
    /// # Errors
    /// The schema has no rows, or the table lacks a field for them.
    pub(super) fn new(
        file: &str,
        schema: Option<Schema>,
        options: &Options,
    ) -> Result<Self, FeedError> {
        use Schema::{Ohlcv1D, Ohlcv1H, Ohlcv1M, Ohlcv1S, OhlcvEod, Statistics};
        let has_bars = match schema {
            Some(Ohlcv1S | Ohlcv1M | Ohlcv1H | Ohlcv1D | OhlcvEod) => true,
            Some(Statistics) => false,
            other => {
                let of_schema = |schema| format!("records of the schema {schema}");
                let records = other.map_or_else(|| "a live recording".into(), of_schema);
                return Err(FeedError::DbnSchemaOfRows { file: file.into(), records });
            }
        };
        let fields = match &options.target {
            Target::Rows(fields) => fields.clone(),
            Target::Ticks | Target::Unknown => needed_fields(has_bars),
        };
        let index = |it: &Named| match fields.index_of(it.name) {
            None if it.is_needed => {
                Err(FeedError::header(file, HeaderError::DbnField { name: it.name }))
            }
            index => Ok(index),
        };
        let indexes = names(has_bars).iter().map(index).collect::<Result<_, _>>()?;
        let words = vec![None; fields.len()];
        Ok(Self { has_bars, clock: options.clock, fields, indexes, words })
    }

    pub(super) fn proposal(&self) -> Proposal {
        Proposal { fields: self.fields.clone(), left_out: Vec::new(), has_symbols: true }
    }

    /// Reads a record of the schema; `None` for another one.
    pub(super) fn report(&self, record: RecordRef<'_>) -> Result<Option<Report>, Fault> {
        let header = record.header();
        let price = |price: i64| (price != UNDEF_PRICE).then_some(price.into());
        let publisher = Some(header.publisher_id.into());
        let (received_ns, values) = if self.has_bars && record.has::<OhlcvMsg>() {
            let bar = record.try_get::<OhlcvMsg>().map_err(|_| Fault::RecordLength)?;
            let [open, high, low, close] = [bar.open, bar.high, bar.low, bar.close].map(price);
            (header.ts_event, [open, high, low, close, Some(bar.volume.into()), publisher, None])
        } else if !self.has_bars && header.rtype == RType::Statistics as u8 {
            let stat = statistic(record)?;
            let values = [
                Some(stat.stat_type.into()),
                price(stat.price),
                (stat.quantity != i64::MAX).then_some(stat.quantity.into()),
                (stat.ts_ref != UNDEF_TIMESTAMP).then_some(stat.ts_ref.into()),
                Some(stat.update_action.into()),
                Some(stat.stat_flags.into()),
                publisher,
            ];
            (stat.ts_recv, values)
        } else {
            return Ok(None);
        };
        let time_ns = if self.clock == Clock::Receive { received_ns } else { header.ts_event };
        if time_ns == UNDEF_TIMESTAMP {
            return Err(Fault::TimeUndefined);
        }
        let named_at_ns = if received_ns == UNDEF_TIMESTAMP { time_ns } else { received_ns };
        Ok(Some(Report { instrument_id: header.instrument_id, time_ns, named_at_ns, values }))
    }

    /// The words of the values of a report.
    pub(super) fn words(
        &mut self,
        values: &[Option<i128>],
        place: Place,
    ) -> Result<&[Option<u64>], BadRow> {
        for ((named, units), index) in names(self.has_bars).iter().zip(values).zip(&self.indexes) {
            let Some(index) = *index else { continue };
            let field = &self.fields[index];
            let bad = |fault, value: &dyn std::fmt::Display| BadRow {
                place,
                fault,
                field: format!("{field} = {value}"),
            };
            let narrow =
                |units: i128| i64::try_from(units).map_err(|_| bad(Fault::ValueTooLarge, &units));
            let exact = |units| Value::Decimal { units, decimals: named.decimals };
            let value = units.map(narrow).transpose()?.map_or(Value::Empty, exact);
            self.words[index] = value.word(field.holds).map_err(|why| bad(why.into(), &value))?;
        }
        Ok(&self.words)
    }
}

/// A statistic of any version. Before version 3, its record is shorter.
fn statistic(record: RecordRef<'_>) -> Result<StatMsg, Fault> {
    let old = || record.try_get::<dbn::v1::StatMsg>().map(StatMsg::from);
    record.try_get::<StatMsg>().cloned().or_else(|_| old()).map_err(|_| Fault::RecordLength)
}

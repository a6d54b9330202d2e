//! Converts a block to Arrow arrays. A column is not copied if its Arrow type has the same width.

use crate::late::is_late;
use arrow_array::builder::StringBuilder;
use arrow_array::types::{Int16Type, Int32Type};
use arrow_array::{
    ArrayRef, Decimal128Array, DictionaryArray, Int32Array, RecordBatch, StringArray,
    TimestampNanosecondArray, UInt8Array, UInt16Array, UInt64Array,
};
use arrow_buffer::{ArrowNativeType, BooleanBuffer, Buffer, NullBuffer, ScalarBuffer};
use arrow_schema::{ArrowError, DataType, Field, Schema, SchemaRef, TimeUnit};
use core::mem::take;
use foldhash::fast::FixedState;
use hashbrown::HashMap;
use std::sync::{Arc, LazyLock};
use zepto_client::query::{KIND_NAMES, price_of};
use zepto_client::scan::{Block, BlockSeries, ColumnSet};
use zepto_client::{Kind, Tick};

/// The type of prices: every `i64` fits.
pub(crate) const PRICE: DataType = DataType::Decimal128(19, 9);
/// The type of sizes: every `u64` fits.
const SIZE: DataType = DataType::Decimal128(20, 9);
pub(crate) const ZONE: &str = "UTC";

/// Zeros for a column of a full block, which all batches share.
static ZEROS: LazyLock<Buffer> = LazyLock::new(|| vec![0u64; 1 << 16].into());
/// The keys of a full block with one symbol. Arrow would check them again for each batch.
static ONE_SYMBOL: LazyLock<DictionaryArray<Int32Type>> = LazyLock::new(|| {
    DictionaryArray::new(
        Int32Array::new(ZEROS.clone().into(), None),
        Arc::new(StringArray::from(vec![""])),
    )
});

/// The name of every kind, by its number.
static KINDS: LazyLock<StringArray> = LazyLock::new(|| {
    let name = |kind: usize| KIND_NAMES.get(kind).map_or(kind.to_string(), ToString::to_string);
    StringArray::from_iter_values((0..=u8::MAX.into()).map(name))
});

/// Builds one array from a block and its row count. May move the column out of the block.
type Convert = fn(&mut Block, usize) -> Result<ArrayRef, ArrowError>;

/// The selected columns, in order. Prices are converted before flags, because the price conversion
/// reads the flags and the flag conversion moves them out of the block.
fn chosen(columns: ColumnSet) -> impl Iterator<Item = (ColumnSet, Field, Convert)> {
    let time = || DataType::Timestamp(TimeUnit::Nanosecond, Some(ZONE.into()));
    let names = |key| DataType::Dictionary(Box::new(key), Box::new(DataType::Utf8));
    let required = |name, data_type| Field::new(name, data_type, false);
    let all: [(ColumnSet, Field, Convert); 11] = [
        (ColumnSet::NONE, required("symbol", names(DataType::Int32)), |block, rows| {
            symbols(&block.series, rows)
        }),
        (ColumnSet::NONE, required("table_id", DataType::UInt16), tables),
        (ColumnSet::TIME, Field::new("time", time(), true), event_times),
        // Signed keys, because some readers take no others.
        (ColumnSet::KIND, required("kind", names(DataType::Int16)), kinds),
        (ColumnSet::PRICE, Field::new("price", PRICE, true), prices),
        (ColumnSet::SIZE, required("size", SIZE), |block, _| decimals(&block.sizes, None, SIZE)),
        (ColumnSet::FLAGS, required("flags", DataType::UInt8), |block, rows| {
            Ok(Arc::new(UInt8Array::new(or_zeros(take(&mut block.flags), rows), None)))
        }),
        (ColumnSet::RECEIVE_TIME, Field::new("received", time(), true), receive_times),
        (ColumnSet::USER, required("user_0", DataType::UInt64), user::<0>),
        (ColumnSet::USER, required("user_1", DataType::UInt64), user::<1>),
        (ColumnSet::SEQUENCE, required("sequence", DataType::UInt64), |block, _| {
            Ok(Arc::new(UInt64Array::from(take(&mut block.sequences))))
        }),
    ];
    all.into_iter().filter(move |(column, ..)| columns.contains(*column))
}

/// The smallest set whose batches have the columns with these names. Other names add nothing.
pub fn columns_named(names: &[String]) -> ColumnSet {
    let named = chosen(ColumnSet::ALL).filter(|(_, field, _)| names.contains(field.name()));
    named.fold(ColumnSet::NONE, |set, (column, ..)| set | column)
}

/// The schema of batches with these columns.
pub fn schema(columns: ColumnSet) -> SchemaRef {
    Arc::new(Schema::new(chosen(columns).map(|(_, field, _)| field).collect::<Vec<_>>()))
}

/// Converts the given columns of a block to a batch. Times that Arrow cannot represent become null;
/// [`LateTimes`](crate::LateTimes) counts them.
///
/// # Errors
/// The block lacks one of the columns.
pub fn batch(mut block: Block, columns: ColumnSet) -> Result<RecordBatch, ArrowError> {
    let rows = block.len();
    let arrays = chosen(columns).map(|(.., convert)| convert(&mut block, rows));
    RecordBatch::try_new(schema(columns), arrays.collect::<Result<_, _>>()?)
}

/// The values, or zeros if there are none.
fn or_zeros<T: ArrowNativeType>(values: Vec<T>, rows: usize) -> ScalarBuffer<T> {
    if !values.is_empty() {
        values.into()
    } else if rows * size_of::<T>() <= ZEROS.len() {
        ScalarBuffer::new(ZEROS.clone(), 0, rows)
    } else {
        vec![T::default(); rows].into()
    }
}

/// The validity bitmap of a column; `None` if no row is null.
pub(crate) fn nulls(rows: usize, has_value: impl FnMut(usize) -> bool) -> Option<NullBuffer> {
    let nulls = NullBuffer::new(BooleanBuffer::collect_bool(rows, has_value));
    (nulls.null_count() > 0).then_some(nulls)
}

pub(crate) fn symbols(all: &[BlockSeries], rows: usize) -> Result<ArrayRef, ArrowError> {
    if let [one] = all
        && rows <= ONE_SYMBOL.len()
    {
        let name = Arc::new(StringArray::from_iter_values([&one.name]));
        return Ok(Arc::new(ONE_SYMBOL.slice(0, rows).with_values(name)));
    }
    let mut names = Names::default();
    let mut keys = Vec::with_capacity(rows);
    for series in all {
        let key = names.key(series.symbol, || &series.name);
        keys.resize(keys.len() + series.rows as usize, key);
    }
    names.column(keys)
}

/// The column of symbols that take turns. It asks for each name once.
pub(crate) fn mixed_symbols<N: AsRef<str>>(
    ids: impl Iterator<Item = u32>,
    name_of: impl Fn(u32) -> N,
) -> Result<ArrayRef, ArrowError> {
    let mut names = Names::default();
    let keys = ids.map(|id| names.key(id, || name_of(id))).collect();
    names.column(keys)
}

/// The dictionary of a column of symbols. It has each name once, because pandas refuses duplicates.
#[derive(Default)]
struct Names {
    keys: HashMap<u32, i32, FixedState>,
    names: StringBuilder,
}

impl Names {
    fn key<N: AsRef<str>>(&mut self, symbol: u32, name: impl FnOnce() -> N) -> i32 {
        let next = self.keys.len() as i32;
        *self.keys.entry(symbol).or_insert_with(|| {
            self.names.append_value(name());
            next
        })
    }

    fn column(mut self, keys: Vec<i32>) -> Result<ArrayRef, ArrowError> {
        let names = Arc::new(self.names.finish());
        Ok(Arc::new(DictionaryArray::<Int32Type>::try_new(keys.into(), names)?))
    }
}

fn tables(block: &mut Block, rows: usize) -> Result<ArrayRef, ArrowError> {
    let tables = if block.table == 0 { Vec::new() } else { vec![block.table; rows] };
    Ok(Arc::new(UInt16Array::new(or_zeros(tables, rows), None)))
}

fn kinds(block: &mut Block, _rows: usize) -> Result<ArrayRef, ArrowError> {
    let keys: Vec<i16> = block.kinds.iter().map(|kind| i16::from(*kind)).collect();
    // Readers list every dictionary entry as a category, so unused trailing kinds are left out.
    let highest = block.kinds.iter().copied().fold(Kind::CLEAR, u8::max);
    let names = KINDS.slice(0, usize::from(highest) + 1);
    Ok(Arc::new(DictionaryArray::<Int16Type>::try_new(keys.into(), Arc::new(names))?))
}

fn prices(block: &mut Block, rows: usize) -> Result<ArrayRef, ArrowError> {
    let Block { prices, sizes, flags, .. } = &*block;
    let has_price = |row: usize| {
        let price = prices[row];
        let size = sizes[row];
        let flags = flags[row];
        price_of(&Tick { price, size, flags, ..Tick::default() }).is_some()
    };
    // Without flags, every tick has a price.
    let has_flags = [prices.len(), sizes.len(), flags.len()] == [rows; 3];
    decimals(prices, has_flags.then(|| nulls(rows, has_price)).flatten(), PRICE)
}

fn decimals<T: Copy + Into<i128>>(
    values: &[T],
    nulls: Option<NullBuffer>,
    data_type: DataType,
) -> Result<ArrayRef, ArrowError> {
    let values = values.iter().map(|value| (*value).into()).collect();
    Ok(Arc::new(Decimal128Array::try_new(values, nulls)?.with_data_type(data_type)))
}

fn event_times(block: &mut Block, _rows: usize) -> Result<ArrayRef, ArrowError> {
    timestamps(take(&mut block.event_times_ns).into(), None, ZONE)
}

fn receive_times(block: &mut Block, rows: usize) -> Result<ArrayRef, ArrowError> {
    let times = take(&mut block.receive_times_ns);
    let nulls = match times.len() {
        0 => Some(NullBuffer::new_null(rows)),
        rows => nulls(rows, |row| times[row] != 0),
    };
    timestamps(or_zeros(times, rows), nulls, ZONE)
}

/// A column of times. Those after 2262 become null, with the value zero, so that a reader that
/// ignores nulls sees no wrapped time.
pub(crate) fn timestamps(
    mut times: ScalarBuffer<u64>,
    mut absent: Option<NullBuffer>,
    zone: &str,
) -> Result<ArrayRef, ArrowError> {
    if is_late(times.iter().fold(0, |bits, time| bits | time)) {
        let late = nulls(times.len(), |row| !is_late(times[row]));
        absent = NullBuffer::union(absent.as_ref(), late.as_ref());
        times = times.iter().map(|time| if is_late(*time) { 0 } else { *time }).collect();
    }
    let times = TimestampNanosecondArray::try_new(times.into_inner().into(), absent)?;
    Ok(Arc::new(times.with_timezone(zone)))
}

fn user<const WORD: usize>(block: &mut Block, rows: usize) -> Result<ArrayRef, ArrowError> {
    Ok(Arc::new(UInt64Array::new(or_zeros(take(&mut block.user[WORD]), rows), None)))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::LateTimes;
    use arrow_array::Array as _;
    use arrow_array::cast::AsArray as _;
    use arrow_array::types::{Decimal128Type, TimestampNanosecondType, UInt16Type, UInt64Type};

    /// Two ticks of ES and one of NQ, without the columns that may be absent.
    fn block() -> Block {
        let series = |symbol, name: &str, rows| BlockSeries { symbol, name: name.into(), rows };
        Block {
            series: vec![series(7, "ES", 2), series(3, "NQ", 1)],
            table: 0,
            sequences: vec![5, 6, 1],
            event_times_ns: vec![10, 20, i64::MAX as u64],
            kinds: vec![Kind::TRADE, Kind::BID, 200],
            prices: vec![i64::MIN, 0, 0],
            sizes: vec![u64::MAX, 0, 0],
            flags: Vec::new(),
            receive_times_ns: Vec::new(),
            user: [Vec::new(), Vec::new()],
        }
    }

    fn texts(array: &ArrayRef) -> Vec<&str> {
        let array = array.as_any_dictionary();
        let names = array.values().as_string::<i32>();
        array.normalized_keys().into_iter().map(|key| names.value(key)).collect()
    }

    #[test]
    fn names_are_text_and_extreme_numbers_are_exact() {
        let batch = batch(Block { table: 9, ..block() }, ColumnSet::ALL).unwrap();
        assert_eq!(texts(&batch["symbol"]), ["ES", "ES", "NQ"]);
        assert_eq!(texts(&batch["kind"]), ["trade", "bid", "200"]);
        assert_eq!(batch["table_id"].as_primitive::<UInt16Type>().values(), &[9; 3]);
        assert_eq!(batch["time"].as_primitive::<TimestampNanosecondType>().value(2), i64::MAX);
        for (name, digits, text) in
            [("price", 19, "-9223372036.854775808"), ("size", 20, "18446744073.709551615")]
        {
            let decimals = batch[name].as_primitive::<Decimal128Type>();
            decimals.validate_decimal_precision(digits).unwrap();
            assert_eq!(decimals.value_as_string(0), text);
        }
    }

    #[test]
    fn missing_prices_and_receive_times_are_null() {
        let are_null = |array: &ArrayRef| [0, 1, 2].map(|row| array.is_null(row));
        let some = Block { flags: vec![1, 1, 0], receive_times_ns: vec![0, 4, 5], ..block() };
        let some = batch(some, ColumnSet::ALL).unwrap();
        assert_eq!(are_null(&some["price"]), [false, true, false]);
        assert_eq!(are_null(&some["received"]), [true, false, false]);

        let absent = batch(block(), ColumnSet::ALL).unwrap();
        assert_eq!(are_null(&absent["price"]), [false; 3]);
        assert_eq!(are_null(&absent["received"]), [true; 3]);
    }

    #[test]
    fn columns_are_not_copied_and_absent_ones_share_their_zeros() {
        let block = Block { user: [vec![0, u64::MAX, 0], Vec::new()], ..block() };
        let places = [block.event_times_ns.as_ptr(), block.user[0].as_ptr(), ZEROS.as_ptr().cast()];
        let batch = batch(block, ColumnSet::ALL).unwrap();
        let place = |name| batch[name].to_data().buffers()[0].as_ptr().cast();
        assert_eq!(["time", "user_0", "user_1"].map(place), places);
        assert_eq!(batch["user_1"].as_primitive::<UInt64Type>().values(), &[0; 3]);
    }

    #[test]
    fn batch_has_only_the_chosen_columns() {
        let batch = batch(block(), ColumnSet::SEQUENCE | ColumnSet::TIME).unwrap();
        let names: Vec<_> = batch.schema_ref().fields().iter().map(|field| field.name()).collect();
        assert_eq!(names, ["symbol", "table_id", "time", "sequence"]);
    }

    #[test]
    fn column_that_the_block_lacks_is_an_error() {
        let block = Block { prices: Vec::new(), flags: vec![1; 3], ..block() };
        assert!(batch(block, ColumnSet::ALL).is_err());
    }

    #[test]
    fn times_after_2262_are_null_and_counted() {
        let event_times_ns = vec![i64::MAX as u64, 1 << 63, u64::MAX];
        let block = Block { event_times_ns, receive_times_ns: vec![u64::MAX, 0, 5], ..block() };
        let late = |columns| LateTimes::of_block(&block, columns);
        assert_eq!(late(ColumnSet::ALL), LateTimes { event: 2, received: 1 });
        assert_eq!(late(ColumnSet::PRICE).total(), 0);
        let batch = batch(block, ColumnSet::ALL).unwrap();
        let times = |name| Vec::from_iter(batch[name].as_primitive::<TimestampNanosecondType>());
        assert_eq!(times("time"), [Some(i64::MAX), None, None]);
        assert_eq!(times("received"), [None, None, Some(5)]);
    }
}

//! Numbers of any width are read exactly or refused: none wraps or saturates.

use num_bigint::BigInt;
use parquet::data_type::{
    ByteArrayType, DataType, FixedLenByteArrayType, Int64Type, Int96, Int96Type,
};
use parquet::file::properties::WriterProperties;
use parquet::file::writer::SerializedFileWriter;
use parquet::schema::parser::parse_message_type;
use proptest::prelude::*;
use proptest::test_runner::RngSeed;
use zepto_feed::{Options, Row};

use super::{TIME_NS, named, open, rows};

const DAY_NS: i128 = 86_400_000_000_000;

/// One row of Parquet by some program: a value, and other columns with usual values.
fn file<T: DataType>(field: &str, value: T::T, others: &[&str], program: &str) -> Vec<u8> {
    let fields: String = others.iter().map(|name| format!("required int64 {name};")).collect();
    let schema = parse_message_type(&format!("message m {{required {field};{fields}}}"));
    let properties = WriterProperties::builder().set_created_by(program.into()).build().into();
    let write = || {
        let mut file = SerializedFileWriter::new(Vec::new(), schema?.into(), properties)?;
        let mut group = file.next_row_group()?;
        let mut column = group.next_column()?.expect("a column");
        column.typed::<T>().write_batch(&[value], None, None)?;
        column.close()?;
        for name in others {
            let mut column = group.next_column()?.expect("a column");
            let value = if *name == "time" { TIME_NS.cast_signed() } else { 1 };
            column.typed::<Int64Type>().write_batch(&[value], None, None)?;
            column.close()?;
        }
        group.close()?;
        file.into_inner()
    };
    write().expect("memory")
}

fn row(file: impl AsRef<[u8]>, round: bool) -> Option<Row> {
    let mut feed =
        open(file, &super::in_utc(Options { round, ..named("", "X") })).expect("a header");
    rows(&mut *feed).ok()?.pop()
}

/// A decimal in units of 1e-9.
fn units<T: TryFrom<BigInt>>(number: &BigInt, scale: u32, round: bool) -> Option<T> {
    let number = number * 1_000_000_000u32;
    let power = BigInt::from(10).pow(scale);
    let rest = &number % &power;
    (round || rest == BigInt::ZERO).then(|| number / &power + rest * 2u8 / power)?.try_into().ok()
}

proptest! {
    #![proptest_config(ProptestConfig {
        rng_seed: RngSeed::Fixed(1),
        ..ProptestConfig::with_cases(1000)
    })]

    #[test]
    fn decimals_equal_wide_integers(
        bits: i128,
        shift in 50..128,
        scale in 0..=76u32,
        decimals in 0..14u32,
        last in -1..=1i8,
        round: bool,
    ) {
        let zeros = scale.saturating_sub(decimals).min(52);
        let number = BigInt::from(bits >> shift) * BigInt::from(10).pow(zeros) + last;
        let bytes = number.to_signed_bytes_be();
        let mut padded = vec![if number < BigInt::ZERO { 0xff } else { 0 }; 32 - bytes.len()];
        padded.extend(&bytes);
        let field = format!("fixed_len_byte_array(32) price (DECIMAL(76,{scale}))");
        let prices = file::<FixedLenByteArrayType>(&field, padded.into(), &["time", "size"], "");
        prop_assert_eq!(row(prices, round).map(|row| row.price), units(&number, scale, round));
        let field = format!("binary size (DECIMAL(76,{scale}))");
        let sizes = file::<ByteArrayType>(&field, bytes.into(), &["time", "price"], "");
        prop_assert_eq!(row(sizes, round).map(|row| row.size), units(&number, scale, round));
        let text = format!("time,price,size\n{TIME_NS},{number}e-{scale},1\n");
        prop_assert_eq!(row(text, round).map(|row| row.price), units(&number, scale, round));
    }

    #[test]
    fn times_of_96_bits_equal_wide_integers(day in -300_000..600_000i32, clock in 0..DAY_NS) {
        let time = Int96::from(vec![clock as u32, (clock >> 32) as u32, (day + 2_440_588) as u32]);
        let found = row(file::<Int96Type>("int96 time", time, &["price", "size"], ""), false);
        let expected = u64::try_from(i128::from(day) * DAY_NS + clock).ok();
        let expected = expected.filter(|ns| zepto_core::time_unit::is_nanoseconds(*ns));
        prop_assert_eq!(found.map(|row| row.event_time_ns), expected);
    }
}

#[test]
fn long_exponent_counts_in_full() {
    let text = format!("time,price,size\n{TIME_NS},0.{}5e1003,1\n", "0".repeat(1002));
    assert_eq!(row(text, false).unwrap().price, 5_000_000_000);
}

#[test]
fn time_before_1970_is_a_late_one_only_in_a_snapshot() {
    let others = ["symbol", "kind", "price", "size", "flags", "user_0", "user_1"];
    let time =
        |by| row(file::<Int64Type>("int64 time (TIMESTAMP(NANOS,true))", -2, &others, by), false);
    assert_eq!(time("zepto").unwrap().event_time_ns, u64::MAX - 1);
    assert_eq!(time("another"), None);
}

//! Parquet feeds: any bytes give rows or an error, and the same ones each time.

use zepto_feed::{OnBadRow, Options};

use crate::Target;
use crate::csv::{Pieces, drain};

/// The target. The library makes room for as many bytes as a compressed page claims, up to 2 GiB.
pub const TARGET: Target =
    Target { name: "parquet", run, seeds, bytes_fixed: 64 << 20, bytes_per_byte: 1 << 10 };

/// Reads any bytes as a file.
pub fn run(input: &[u8]) {
    let read = |on_bad_row| {
        let file = input.to_vec();
        let options = Options { on_bad_row, ..Options::default() };
        let feed = zepto_feed::from_reader("fuzz.parquet", Pieces::new(file, usize::MAX), &options);
        feed.ok().map(|mut feed| drain(&mut *feed))
    };
    let Some(strict) = read(OnBadRow::Fail) else { return };
    let lenient = read(OnBadRow::Skip).expect("a file that was opened before");
    assert!(strict.error.is_some() || strict == lenient, "{strict:?} and {lenient:?}");
}

fn seeds() -> Vec<Vec<u8>> {
    macro_rules! samples {
        ($($name:literal),*) => {
            vec![$(
                include_bytes!(concat!(
                    "../../../host/clients/feed/tests/feed/columns/samples/",
                    $name
                )).to_vec()
            ),*]
        };
    }
    samples!("pandas.parquet", "polars.parquet", "duckdb.parquet", "spark.parquet")
}

//! How fast a file is read, without sending it:   rows FILE...

#![expect(clippy::disallowed_methods, reason = "a bench measures time")]

use std::path::Path;
use std::time::Instant;

use zepto_feed::{self as feed, FeedError, Options};

const BATCH_ROWS: usize = 4096;

fn main() -> Result<(), FeedError> {
    for file in std::env::args().skip(1) {
        let mut feed = feed::open(Path::new(&file), &Options::default())?;
        let mut rows = Vec::with_capacity(BATCH_ROWS);
        let mut count = 0;
        let begun = Instant::now();
        while feed.next_batch(&mut rows, BATCH_ROWS)? > 0 {
            count += rows.len();
            rows.clear();
        }
        let speed = count as f64 / begun.elapsed().as_secs_f64() / 1e6;
        println!("{file}: {count} rows, {speed:.1} million rows/s");
    }
    Ok(())
}

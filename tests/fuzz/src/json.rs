//! JSON Lines: any lines behind a valid one are read to their end, in whatever pieces they arrive.
//!
//! The input's first byte chooses whether the rest is a whole file or only further lines. The
//! second byte is the size of the pieces.

use zepto_feed::{Direction, OnBadRow, Options};

use crate::Target;
use crate::csv::{Pieces, drain};

/// The target. A run reads the feed twice, each time with a buffer of 2 MiB.
pub const TARGET: Target =
    Target { name: "json", run, seeds, bytes_fixed: 5 << 20, bytes_per_byte: 4 << 10 };

const FIRST: &str = r#"{"time":1723161600000,"symbol":"A","data":[{"price":1,"size":2}]}"#;

/// Reads any bytes as a file, or as further lines of a file.
pub fn run(input: &[u8]) {
    let [choice, piece, body @ ..] = input else { return };
    let direction = Some(Direction::Forward);
    let depth = choice & 2 != 0;
    let options = Options { on_bad_row: OnBadRow::Skip, direction, depth, ..Options::default() };
    let read = |file: Vec<u8>, piece| {
        let feed = zepto_feed::from_reader("fuzz.jsonl", Pieces::new(file, piece), &options);
        feed.ok().map(|mut feed| drain(&mut *feed))
    };
    if choice & 1 == 1 {
        read(body.to_vec(), usize::MAX);
        return;
    }
    // The first line arrives alone, so its keys are the columns.
    let file = [FIRST.as_bytes(), b"\n", body].concat();
    let [whole, pieces] = [FIRST.len() + 1, usize::from(*piece) % 2 + 1]
        .map(|piece| read(file.clone(), piece).expect("a valid first line"));
    // A feed that ends may keep back the rows that it has not given out yet.
    assert_eq!(whole.error, pieces.error);
    assert!(whole.error.is_some() || whole == pieces, "{whole:?} and {pieces:?}");
}

fn seeds() -> Vec<Vec<u8>> {
    let lines = r#"{"symbol":"\u0042","time":"2024-08-09 1:02:03","data":[{"price":"1e-3","size":0}]}
        {"id":1,"result":null}
        {"time":1723161600000.5,"symbol":"A","data":[{"price":-1,"size":2},{"price":3,"size":true}]}
        [[1,2],[3,{"a":[]}]]"#;
    let nested = r#"{"hd":{"ts_event":"1723161600000000000","rtype":1,"publisher_id":1},"action":"T",
        "price":"1","size":1,"symbol":"A","levels":[{"bid_px":"1","ask_px":"2"},{"bid_px":"0"}]}"#;
    let nested = nested.replace('\n', "");
    [(0, lines), (1, lines), (1, &nested), (3, &nested)]
        .map(|(choice, text)| [&[choice, 6][..], text.as_bytes()].concat())
        .to_vec()
}

//! Line protocol: any lines behind a valid one are read to their end, in whatever pieces they come.
//!
//! The input's first byte chooses the target and the measurement. The second is the size of pieces.

use zepto_feed::{OnBadRow, Options, line_protocol};

use crate::Target;
use crate::csv::{Pieces, drain};

/// The target. A run reads the feed three times, each time with a buffer of 2 MiB.
pub const TARGET: Target =
    Target { name: "line_protocol", run, seeds, bytes_fixed: 8 << 20, bytes_per_byte: 4 << 10 };

const FIRST: &str = "m,symbol=A price=1,size=2i 1723161600000000000\n";

/// Reads any bytes as a body, and as further lines of a file.
pub fn run(input: &[u8]) {
    let [choice, piece, body @ ..] = input else { return };
    let target = match choice & 1 {
        0 => zepto_feed::Target::Ticks,
        _ => zepto_feed::Target::Rows("price:float,size".parse().expect("fields")),
    };
    let measurement = (choice & 2 != 0).then(|| "m".to_owned());
    let options = Options { on_bad_row: OnBadRow::Skip, target, measurement, ..Options::default() };
    assert!(line_protocol::measurements(body, 3).len() <= 3);
    if let Ok(mut feed) = line_protocol::from_bytes("fuzz", body.to_vec(), Some(0), &options) {
        drain(&mut *feed);
    }
    // The first line arrives alone, so its keys are the columns.
    let file = [FIRST.as_bytes(), body].concat();
    let [whole, pieces] = [FIRST.len(), usize::from(*piece) % 2 + 1].map(|piece| {
        let (first, rest) = file.split_at(FIRST.len());
        let bytes = std::io::Read::chain(
            std::io::Cursor::new(first.to_vec()),
            Pieces::new(rest.to_vec(), piece),
        );
        drain(&mut *zepto_feed::from_reader("fuzz", bytes, &options).expect("a valid first line"))
    });
    assert_eq!(whole.error, pieces.error);
    assert!(whole.error.is_some() || whole == pieces, "{whole:?} and {pieces:?}");
}

fn seeds() -> Vec<Vec<u8>> {
    let lines = r#"m,symbol=B\ C size=1u,price=0.30000000000000004 1723161600000000001
# a comment
m,symbol=A,host=h price=-1e-3,size=0,note="a \"b\"",ok=t 1723161600000000002
other\,1 price=NaN"#;
    (0..4).map(|choice| [&[choice, 6][..], lines.as_bytes()].concat()).collect()
}

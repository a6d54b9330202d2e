//! Feeds that released programs began with files that have a byte order mark.

use zepto_feed::{self as feed, Found, Options, Origin, Position, Rules};

use super::{TIME_NS, rows};

/// Rows that the file had when it was fed.
const FED: u64 = 4;

fn csv(symbol: &str, count: u64) -> String {
    let lines = (1..=count).map(|i| format!("{},{symbol},bid,{i},1\n", TIME_NS + i));
    format!("\u{feff}ts_ns,symbol,kind,price,size\n{}", String::from_iter(lines))
}

fn json(count: u64) -> String {
    let line = |i| {
        let time = TIME_NS + i;
        format!(r#"{{"ts_ns":{time},"symbol":"B","kind":"bid","price":{i},"size":1}}"#) + "\n"
    };
    format!("\u{feff}{}", String::from_iter((1..=count).map(line)))
}

/// The numbers were read from the control logs of the releases up to 0.3.0, which all agree.
fn continues(name: &str, content: fn(u64) -> Vec<u8>, first_row: u64, position: Position) {
    let dir = tempfile::tempdir().expect("a folder");
    let path = dir.path().join(name);
    let options = Options::default();
    for count in [FED, FED + 3] {
        std::fs::write(&path, content(count)).expect("a file");
        assert_eq!(path.first_row(&options).expect("a first row"), Some(first_row));
        let found = Found { position, is_inside_line: false, rules: Rules::Current };
        assert_eq!(path.furthest(&options, &[position]).expect("positions"), [found]);

        let mut feed = feed::open(&path, &options).expect("a feed");
        // A feed continues by passing over the number of rows that is stored with the position.
        let all = rows(&mut *feed).expect("rows");
        assert!(all.iter().map(|row| row.event_time_ns - TIME_NS).eq(1..=count));
        assert_eq!(feed.position() == Some(position), count == FED);
    }
}

#[test]
fn position_in_utf_8_counts_the_mark() {
    let position = Position { bytes: 152, checksum: 0x105f_837e_0fc9_6a18 };
    continues("a.csv", |count| csv("A", count).into(), 0x50f2_3af0_0fa1_4ad1, position);
}

#[test]
fn position_in_utf_16_counts_the_converted_text_without_the_mark() {
    let content = |count| csv("C", count).encode_utf16().flat_map(u16::to_le_bytes).collect();
    let position = Position { bytes: 149, checksum: 0xc894_d308_d6d4_2200 };
    continues("c.csv", content, 0x3f65_cf2c_79d1_6799, position);
}

#[test]
fn position_in_json_lines_counts_rows() {
    let position = Position { bytes: (1 << 63) | FED, checksum: 0x314e_dc1f_07ce_281b };
    continues("b.jsonl", |count| json(count).into(), 0x4897_bb6d_698a_c7b6, position);
}

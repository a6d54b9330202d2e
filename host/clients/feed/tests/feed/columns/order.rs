//! A file that runs backward gives the rows of the same file forward.

use std::fs;
use std::io::{self, Write};

use zepto_core::limits::FEED_SAMPLE_ROWS;
use zepto_feed::{self as feed, Direction, Options};

use super::{TIME_NS, lines, lines_in, rows};

const HEADER: &str = "ts_ns,symbol,price,size,bid,bid_size,ask,ask_size\n";

/// Trades and quotes of two symbols, with many equal times and repeated quotes.
fn forward(count: usize) -> Vec<String> {
    let line = |n: usize| {
        let time = TIME_NS + n as u64 / 6;
        let bid = n / 8 + 1;
        let ask = n / 20 + 1;
        format!("{time},S{},{n},1,{bid},1,{ask},1\n", n % 2)
    };
    (0..count).map(line).collect()
}

fn backward(lines: &[String]) -> String {
    HEADER.chars().chain(lines.iter().rev().flat_map(|line| line.chars())).collect()
}

#[test]
fn backward_file_is_sent_from_its_end() {
    let folder = tempfile::tempdir().unwrap();
    let path = folder.path().join("ticks.csv");
    for count in [8, 500, FEED_SAMPLE_ROWS, 3 * FEED_SAMPLE_ROWS + 1] {
        let all = forward(count);
        let expected = lines(format!("{HEADER}{}", all.concat()), &Options::default());
        fs::write(&path, backward(&all)).unwrap();
        assert!(lines_in(&path, &Options::default()) == expected, "{count}");
        assert!(lines(backward(&all), &Options::default()) == expected, "{count} in a pipe");
    }
}

#[test]
fn late_rows_do_not_turn_a_file() {
    let mut all = vec![format!("{},S,1,1,,,,\n", TIME_NS + 9); 2 * FEED_SAMPLE_ROWS];
    all[FEED_SAMPLE_ROWS / 2..].fill(format!("{TIME_NS},S,2,1,,,,\n"));
    let folder = tempfile::tempdir().unwrap();
    let path = folder.path().join("ticks.csv");
    fs::write(&path, format!("{HEADER}{}", all.concat())).unwrap();
    assert!(lines_in(&path, &Options::default())[0].ends_with("trade 1 1"));
    let said = Options { direction: Some(Direction::Backward), ..Options::default() };
    assert!(lines_in(&path, &said)[0].ends_with("trade 2 1"));
}

#[test]
fn backward_file_with_an_error_gives_no_row() {
    let text = format!("{}oops\n", backward(&forward(500)));
    let mut feed = super::open(text, &Options::default()).unwrap();
    let mut found = Vec::new();
    let error = feed.next_batch(&mut found, 100).unwrap_err().to_string();
    assert!(error.starts_with("in.csv:502: ") && found.is_empty(), "{error}");
}

#[test]
fn pipe_that_turns_out_backward_names_the_flag() {
    let text = backward(&forward(600));
    let (first, rest) = text.split_at(text.match_indices('\n').nth(1).unwrap().0 + 1);
    let (reader, mut writer) = io::pipe().unwrap();
    writer.write_all(first.as_bytes()).unwrap();
    let mut feed = feed::from_reader("pipe", reader, &Options::default()).unwrap();
    assert_eq!(feed.next_batch(&mut Vec::new(), 100).unwrap(), 3);
    writer.write_all(rest.as_bytes()).unwrap();
    drop(writer);
    let error = rows(&mut *feed).unwrap_err().to_string();
    assert!(error.contains("--order backward"), "{error}");
}

#[test]
fn backward_file_continues_when_newer_rows_are_put_on_top() {
    let folder = tempfile::tempdir().unwrap();
    let path = folder.path().join("ticks.csv");
    let options = Options::default();
    let all = forward(900);
    fs::write(&path, backward(&all[..500])).unwrap();
    let mut first = feed::open(&path, &options).unwrap();
    rows(&mut *first).unwrap();
    let position = first.position().unwrap();
    for (lines, is_found) in [(&all[..], true), (&all[1..], false), (&all[..499], false)] {
        fs::write(&path, backward(lines)).unwrap();
        assert_eq!(
            feed::Origin::furthest(&path, &options, &[position]).unwrap().len() == 1,
            is_found
        );
    }
}

#[test]
fn short_file_is_turned_and_one_that_is_being_written_is_refused() {
    let folder = tempfile::tempdir().unwrap();
    let path = folder.path().join("ticks.csv");
    let all: Vec<_> = (0..5).map(|n| format!("{},S,{n},1,,,,\n", TIME_NS + n)).collect();
    fs::write(&path, backward(&all).trim_end()).unwrap();
    let _writer = std::fs::File::options().append(true).open(&path).unwrap();
    assert!(lines_in(&path, &Options::default())[0].ends_with("trade 0 1"));
    let mut feed = feed::open(&path, &Options { may_grow: true, ..Options::default() }).unwrap();
    let error = feed.next_batch(&mut Vec::new(), 1).unwrap_err().to_string();
    assert!(error.contains("its oldest rows may be missing"), "{error}");
}

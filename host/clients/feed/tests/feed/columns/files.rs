//! Files that are still being written, and folders.

use std::fs::{self, File};
use std::io::Write;
use std::path::Path;

use zepto_feed::{self as feed, EmptySide, OnBadRow, Options, SETTLES_AFTER, Unfinished};

use super::{TIME_NS, ignoring, lines_in, rows};

/// The sizes that a feed gives, and the line that it leaves out.
fn sizes(path: &Path, may_grow: bool) -> (Vec<u64>, Option<Unfinished>) {
    let mut feed = feed::open(path, &Options { may_grow, ..Options::default() }).expect("a file");
    let rows = rows(&mut *feed).expect("rows");
    (rows.iter().map(|row| row.size / 1_000_000_000).collect(), feed.unfinished())
}

#[test]
fn half_a_line_waits_while_the_file_may_grow() {
    let folder = tempfile::tempdir().unwrap();
    let path = folder.path().join("live.csv");
    fs::write(&path, format!("ts_ns,symbol,price,size\n{TIME_NS},A,1,7\n{TIME_NS},A,1,34"))
        .unwrap();
    assert_eq!(sizes(&path, true), (vec![7, 34], None), "it was just saved");

    // A writer may pause for long in the middle of a line.
    let writer = File::options().append(true).open(&path).unwrap();
    let changed = writer.metadata().unwrap().modified().unwrap();
    writer.set_modified(changed - SETTLES_AFTER).unwrap();
    assert_eq!(sizes(&path, true), (vec![7], Some(Unfinished { line: 3, has_writer: true })));
    assert_eq!(sizes(&path, false), (vec![7, 34], None));
    drop(writer);
    assert_eq!(sizes(&path, true), (vec![7, 34], None));
}

/// The writer closes the file after each write, so only its length shows it.
#[test]
fn half_a_line_waits_if_the_file_is_seen_to_grow() {
    let folder = tempfile::tempdir().unwrap();
    let path = folder.path().join("live.csv");
    let grow = || File::options().append(true).open(&path).unwrap().write_all(b"0").unwrap();
    let options = Options { may_grow: true, ..Options::default() };
    for before in [0, 20_000] {
        let whole = format!("{TIME_NS},A,1,7\n").repeat(20_000);
        fs::write(&path, format!("ts_ns,symbol,price,size\n{whole}{TIME_NS},A,1,34")).unwrap();
        let mut feed = feed::open(&path, &options).unwrap();
        let mut found = Vec::new();
        while found.len() < before {
            feed.next_batch(&mut found, 1).unwrap();
        }
        grow();
        assert_eq!(found.len() + rows(&mut *feed).unwrap().len(), 20_000);
        assert_eq!(feed.unfinished(), Some(Unfinished { line: 20_002, has_writer: false }));
    }
}

#[test]
fn backward_file_without_a_last_line_end_is_refused_only_while_it_is_written() {
    let mut file = tempfile::NamedTempFile::new().unwrap();
    let text = [4, 3, 2, 1].map(|n| format!("\n{},A,1,{n}", TIME_NS + n)).concat();
    write!(file, "ts_ns,symbol,price,size{text}\n{TIME_NS},A,1,0").unwrap();
    let mut feed =
        feed::open(file.path(), &Options { may_grow: true, ..Options::default() }).unwrap();
    assert!(rows(&mut *feed).unwrap_err().to_string().contains("still being written"));
    assert_eq!(sizes(&file.into_temp_path(), true), (vec![0, 1, 2, 3, 4], None));
}

#[test]
fn every_cut_of_a_growing_file_gives_whole_rows() {
    let folder = tempfile::tempdir().unwrap();
    let path = folder.path().join("live");
    let csv = format!("ts_ns,symbol,price,size\r\n{TIME_NS},A,1,7\r\n{TIME_NS},\"A\",1,3400\r\n");
    let json =
        [7, 3400].map(|n| format!("{{\"ts\":{TIME_NS},\"sym\":\"A\",\"px\":1,\"sz\":{n}}}\n"));
    let _writer = File::create(&path).unwrap();
    for text in [csv, json.concat()] {
        for cut in text.len() - 30..=text.len() {
            fs::write(&path, &text[..cut]).unwrap();
            let (found, _) = sizes(&path, true);
            assert!([7, 3400].starts_with(&found), "{found:?} of {}", &text[..cut]);
            assert!(cut < text.len() || found.len() == 2);
        }
    }
}

#[test]
fn folder_has_its_files_in_the_order_of_their_numbers() {
    let folder = tempfile::tempdir().unwrap();
    let top = folder.path();
    assert!(feed::files(top).unwrap_err().to_string().ends_with("the folder has no files"));
    fs::create_dir_all(top.join("day=2/_temporary")).unwrap();
    let names = ["day=2/part-2", "day=2/part-10", "last"];
    for name in names.iter().chain(&["_SUCCESS", ".last.crc", "day=2/_temporary/part-1"]) {
        fs::write(top.join(name), "").unwrap();
    }
    assert_eq!(feed::files(top).unwrap(), names.map(|name| top.join(name)));
    std::os::unix::fs::symlink(top, top.join("loop")).unwrap();
    assert!(feed::files(top).unwrap_err().to_string().ends_with("a loop of links"));
    fs::create_dir(top.join("_delta_log")).unwrap();
    assert!(feed::files(top).unwrap_err().to_string().contains("is a table with a log"));
}

#[test]
fn position_does_not_fit_flags_that_give_other_rows() {
    let folder = tempfile::tempdir().unwrap();
    let path = folder.path().join("ticks.csv");
    let plain = Options::default();
    let skipping = Options { on_bad_row: OnBadRow::Skip, ..plain.clone() };
    let rounding = Options { round: true, ..plain.clone() };
    let unchanged = Options { empty_side: Some(EmptySide::Unchanged), ..plain.clone() };
    let trades = "time,symbol,price,size\n@,A,1,1\n@,A,0.30000000000000004,1\n@,A,2,1\n";
    let quotes = "time,symbol,bid,bid_size,ask,ask_size\n@,A,1,1,2,1\n@,A,,,3,1\n";
    for (text, first, second) in [(trades, &skipping, &rounding), (quotes, &plain, &unchanged)] {
        fs::write(&path, text.replace('@', &TIME_NS.to_string())).unwrap();
        let mut feed = feed::open(&path, first).unwrap();
        rows(&mut *feed).unwrap();
        let position = [feed.position().unwrap()];
        let found =
            [first, second].map(|it| feed::Origin::furthest(&path, it, &position).unwrap().len());
        assert_eq!(found, [1, 0], "{text}");
    }
}

#[test]
fn folder_that_says_what_the_rows_are_is_not_passed_over() {
    let folder = tempfile::tempdir().unwrap();
    for (name, flag) in [("exchange", "--symbol"), ("side", "--kind")] {
        let place = folder.path().join(format!("{name}=bid/2024"));
        fs::create_dir_all(&place).unwrap();
        let path = place.join("0.csv");
        fs::write(&path, format!("time,symbol,price,size\n{TIME_NS},A,1,1\n")).unwrap();
        let error = feed::open(&path, &Options::default()).err().unwrap().to_string();
        assert!(error.contains(flag), "{error}");
        assert_eq!(lines_in(&path, &ignoring(name)).len(), 1);
    }
}

//! Files of line protocol give the ticks of the same CSV.

use std::io::Cursor;

use zepto_feed::{Column, OnBadRow, Options, Role, Row};

const TIME: u64 = 1_723_161_600_000_000_000;

/// The names and rows of a file, which a pipe must give too.
fn read(text: &str, options: &Options) -> Result<(Vec<String>, Vec<Row>), String> {
    let bytes = text.as_bytes().to_vec();
    let feeds = [
        zepto_feed::from_bytes("in", bytes.clone(), options),
        zepto_feed::from_reader("in", Cursor::new(bytes), options),
    ];
    let [file, pipe] = feeds.map(|feed| {
        let (mut feed, mut rows) = (feed.map_err(|error| error.to_string())?, Vec::new());
        while feed.next_batch(&mut rows, 100).map_err(|error| error.to_string())? > 0 {}
        Ok((feed.names().to_vec(), rows))
    });
    assert_eq!(file, pipe);
    file
}

#[test]
fn lines_give_the_ticks_of_the_same_csv() {
    let (mut lines, mut csv) =
        ("\u{feff}# DML\r\n".to_owned(), "symbol,side,price,size,time\n".to_owned());
    for row in 0..30_000 {
        let (symbol, side, time) = (row % 7, ["buy", "sell"][row as usize % 2], TIME + row);
        let fields = [format!("price={row}.25,size=3i"), format!("size=3u,price={row}25e-2")];
        lines += &format!(
            "m,symbol=S\\ {symbol},side={side} {} {time}\r\n",
            fields[row as usize % 3 / 2]
        );
        csv += &format!("S {symbol},{side},{row}.25,3,{time}\n");
    }
    let expected = read(&csv, &Options::default()).unwrap();
    assert_eq!(expected.1.len(), 30_000);
    assert_eq!(read(&lines, &Options::default()), Ok(expected));
}

#[test]
fn second_measurement_is_never_mixed_in_silently() {
    let line = |name: &str| format!("{name},symbol=A price=1,size=1 {TIME}\n");
    // The chosen one begins behind more bytes than a buffer has.
    let text = line("a").repeat(60_000) + &line("b");
    let skipping = Options { on_bad_row: OnBadRow::Skip, ..Options::default() };
    let error = read(&text, &skipping).unwrap_err();
    assert!(error.starts_with("in:60001: `b` is a second measurement"), "{error}");
    let only = |name: &str| Options { measurement: Some(name.into()), ..Options::default() };
    assert_eq!(read(&text, &only("b")).unwrap().1.len(), 1);
    assert!(read(&text, &only("c")).unwrap_err().contains("no line has the measurement"));
    assert!(read("time,price\n", &only("a")).unwrap_err().contains("only for line protocol"));
    let columns = vec![(Role::Symbol, Column::from("measurement"))];
    let text = text.replace(",symbol=A", "");
    assert_eq!(read(&text, &Options { columns, ..Options::default() }).unwrap().0, ["a", "b"]);
}

#[test]
fn key_that_comes_late_ends_the_feed_if_it_matters() {
    let first = format!("m,symbol=A price=1,size=1 {TIME}\n").repeat(10_000);
    let with = |tag: &str| {
        read(&format!("{first}m,symbol=A,{tag} price=1,size=1 {TIME}"), &Options::default())
    };
    assert_eq!(with("host=h").unwrap().1.len(), 10_001);
    assert!(with("side=buy").unwrap_err().contains("`side` is not in the first lines"));
    assert!(with("time=1").unwrap_err().contains("twice"));
}

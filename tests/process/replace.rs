//! A replacement deletes only the times that its input stands for.

use crate::lanes::connect;
use core::time::Duration;
use rustix::process::Signal;
use std::io::Write;
use std::path::{Path, PathBuf};
use std::process::Command;
use zepto_client::ClientOptions;
use zepto_core::limits::FEED_POSITIONS_MAX;
use zepto_tests::harness::{Ended, LONG, Process, Site, pause};

const REPLACE: &str = "--overlap=replace";
const REPLACE_SECOND_DAY: [&str; 3] =
    [REPLACE, "--replace-from=2024-09-20", "--replace-to=2024-09-21"];
const HOUR_S: u64 = 3_600;
/// 2024-09-19, the first day.
const START_S: u64 = 19_985 * 24 * HOUR_S;

/// A trade. Its times are in hours since the first day began.
#[derive(Clone, Copy)]
struct Trade {
    symbol: &'static str,
    event: u64,
    received: u64,
    price: u64,
}

/// Ten trades of a day, which counts from zero.
fn day(number: u64, price: u64) -> Vec<Trade> {
    let hours = (10..20).map(|hour| 24 * number + hour);
    hours.map(|event| Trade { symbol: "A", event, received: event, price }).collect()
}

/// The second day, with late reports of two trades of the first.
fn second_day(price: u64) -> Vec<Trade> {
    let late = |symbol, event| Trade { symbol, event, received: 44, price: 7 };
    [day(1, price), vec![late("B", 9), late("A", 12)]].concat()
}

/// A node, and whether its files have receive times.
struct Desk {
    site: Site,
    has_receive_times: bool,
}

impl Desk {
    fn new(has_receive_times: bool) -> Self {
        Self { site: Site::small(1).started(), has_receive_times }
    }

    fn file(&self, name: &str, trades: &[Trade]) -> PathBuf {
        let last_column = if self.has_receive_times { "local_timestamp" } else { "remark" };
        let mut text = format!("timestamp,symbol,price,size,{last_column}\n");
        for Trade { symbol, event, received, price } in trades {
            let [event, received] = [event, received].map(|hour| START_S + hour * HOUR_S);
            text += &format!("{event}000000,{symbol},{price},1,{received}000500\n");
        }
        let file = self.site.path().join(name);
        std::fs::write(&file, text).expect("a file");
        file
    }

    fn feed(&self, trades: &[Trade], flags: &[&str]) -> Ended {
        self.site.feed_with(&self.file("day.csv", trades), flags).wait(LONG)
    }

    /// Adds the positions of so many other files to the cluster.
    fn crowd(&self, files: usize) {
        let (runtime, client) = connect(ClientOptions::new([&self.site.nodes[0].address]));
        for first_row in 1..=files as u64 {
            let position = client.new_feed(0, first_row);
            runtime.block_on(client.keep_feed_position(&position, LONG)).expect("a position");
        }
    }

    /// The cluster has each of these trades once, and no others.
    #[track_caller]
    fn assert_has(&self, days: &[Vec<Trade>]) {
        let all = self.site.run(0, &["export"]).code(0).stdout;
        let fields = |line: &str| Vec::from_iter(line.split(',').take(4)).join(",");
        let mut stored = Vec::from_iter(all.lines().skip(1).map(fields));
        let mut due = Vec::from_iter(days.concat().iter().map(|it| {
            let time = format!("2024-09-{}T{:02}:00:00", 19 + it.event / 24, it.event % 24);
            format!("{},{time}.000000000Z,trade,{}", it.symbol, it.price)
        }));
        stored.sort();
        due.sort();
        assert_eq!(stored, due);
    }
}

#[test]
fn stray_rows_delete_nothing_and_are_stored_once() {
    for has_receive_times in [true, false] {
        let desk = Desk::new(has_receive_times);
        desk.feed(&day(0, 1), &[]).code(0);
        for (price, replaced) in [(2, 0), (3, 10)] {
            let counted = desk.feed(&second_day(price), &[REPLACE, "--dry-run"]).code(0).json();
            assert_eq!(counted["would_delete"], replaced);
            let fed = desk.feed(&second_day(price), &[REPLACE]).code(0).reports(&["other files"]);
            assert_eq!(fed.json()["replaced"], replaced);
            assert_eq!(fed.json()["stray"], if replaced == 0 { 2 } else { 0 });
            desk.assert_has(&[day(0, 1), second_day(price)]);
        }

        let mut piped = desk.site.feed_with(Path::new("-"), &[REPLACE]);
        let text = std::fs::read(desk.file("piped.csv", &second_day(4))).unwrap();
        piped.take_stdin().write_all(&text).unwrap();
        piped.wait(LONG).code(0);
        desk.assert_has(&[day(0, 1), second_day(4)]);

        let first = desk.file("first.csv", &day(0, 5));
        desk.feed(&second_day(6), &[REPLACE, first.to_str().unwrap()]).code(0);
        desk.assert_has(&[day(0, 5), second_day(6)]);
    }
}

#[test]
fn replaced_day_spares_the_late_reports_of_the_next() {
    let desk = Desk::new(true);
    let mut first = day(0, 1);
    first.remove(2);
    desk.feed(&first, &[]).code(0);
    desk.feed(&second_day(2), &[]).code(0);
    first.iter_mut().for_each(|trade| trade.price = 3);
    desk.feed(&first, &[REPLACE]).code(0);
    desk.assert_has(&[first, second_day(2)]);
}

#[test]
fn symbol_with_only_a_stray_row_keeps_its_ticks() {
    for flags in [&[REPLACE][..], &REPLACE_SECOND_DAY] {
        let desk = Desk::new(true);
        let of_b = vec![Trade { symbol: "B", ..day(1, 1)[4] }];
        desk.feed(&[day(0, 1), second_day(2), of_b.clone()].concat(), &[]).code(0);
        desk.feed(&second_day(3), flags).code(0);
        desk.assert_has(&[day(0, 1), second_day(3), of_b]);
    }
}

#[test]
fn late_correction_spares_the_reports_that_came_before_it() {
    let desk = Desk::new(true);
    let mut first = day(0, 1);
    first.remove(2);
    desk.feed(&[first.clone(), second_day(2)].concat(), &[]).code(0);
    for received in [60, 70] {
        first[4] = Trade { price: received, received, ..first[4] };
        desk.feed(&first, &[REPLACE]).code(0);
        desk.assert_has(&[first.clone(), second_day(2)]);
    }
}

#[test]
fn half_written_file_does_not_replace_a_named_day() {
    let desk = Desk::new(false);
    desk.feed(&day(1, 1), &[]).code(0);
    let file = desk.file("new.csv", &day(1, 2)[..3]);
    let mut writer = std::fs::File::options().append(true).open(&file).unwrap();
    write!(writer, "17").unwrap();
    desk.site.feed_with(&file, &REPLACE_SECOND_DAY).wait(LONG).code(1).reports(&["--complete"]);
    desk.assert_has(&[day(1, 1)]);
}

#[test]
fn restore_tells_of_named_times_and_symbols_that_it_does_not_bring_back() {
    let desk = Desk::new(false);
    desk.feed(&day(1, 1), &[]).code(0);
    let made = desk.site.run(0, &["snapshot", "create", "--json"]).code(0).json();
    let restore = |flags: &[&str]| {
        let command = ["snapshot", "restore", made["stored"][0][1].as_str().unwrap()];
        desk.site.run(0, &[&command, &REPLACE_SECOND_DAY, flags].concat())
    };
    restore(&["--to=2024-09-20T12:00:00Z"]).code(2).reports(&["not restored"]);
    restore(&["--to=2024-09-21", "--symbol=A", "--symbol=TYPO"]).code(0).reports(&["TYPO"]);
    desk.assert_has(&[day(1, 1)]);
}

#[test]
fn file_with_receive_times_replaces_one_without() {
    let mut desk = Desk::new(false);
    desk.feed(&day(0, 1), &[]).code(0);
    desk.has_receive_times = true;
    desk.feed(&day(0, 2), &[REPLACE]).code(0);
    desk.assert_has(&[day(0, 2)]);
}

#[test]
fn unclear_times_are_refused_until_they_are_named() {
    let desk = Desk::new(false);
    let old = [0, 1, 2].map(|number| day(number, 1));
    desk.feed(&old.concat(), &[]).code(0);
    let new = [day(0, 2), day(2, 2)];
    desk.feed(&new.concat(), &[REPLACE]).code(1).reports(&["not clear", "--replace-from"]);
    let times = ["--replace-from=2024-09-19", "--replace-to=2024-09-22"];
    desk.feed(&new.concat(), &times).code(2).reports(&["need --overlap replace"]);
    desk.feed(&new.concat(), &REPLACE_SECOND_DAY).code(1).reports(&["no row lies between"]);
    desk.assert_has(&old);
    desk.feed(&new.concat(), &[REPLACE, times[0], times[1]]).code(0);
    desk.assert_has(&new);
}

#[test]
fn other_days_of_each_symbol_are_not_replaced_by_a_guess() {
    let of_b = |day: Vec<Trade>| Vec::from_iter(day.iter().map(|it| Trade { symbol: "B", ..*it }));
    for has_receive_times in [true, false] {
        let desk = Desk::new(has_receive_times);
        let old = [0, 1, 2].map(|number| [day(number, 1), of_b(day(number, 1))].concat());
        desk.feed(&old.concat(), &[]).code(0);
        let one_day_each = [day(0, 2), of_b(day(1, 2))].concat();
        let without_middle =
            [day(0, 2), of_b([0, 1, 2].map(|it| day(it, 2)).concat()), day(2, 2)].concat();
        for rows in [one_day_each, without_middle] {
            desk.feed(&rows, &[REPLACE]).code(1).reports(&["other symbols", "--replace-from"]);
            desk.assert_has(&old);
        }
    }
}

/// Feeds a row of the symbol Q for each minute of a session.
fn feed_minutes(site: &Site, columns: &str, row: &dyn Fn(u64) -> String, flags: &[&str]) -> Ended {
    let rows = (0..390).map(|minute| format!("{},Q,{}\n", START_S + 60 * minute, row(minute)));
    let file = site.path().join("minutes.csv");
    let text = format!("timestamp,symbol,{columns}\n{}", String::from_iter(rows));
    std::fs::write(&file, text).expect("a file");
    site.feed_with(&file, flags).wait(LONG)
}

#[test]
fn quotes_that_do_not_change_replace_their_times_too() {
    let site = Site::small(1).started();
    let columns = "bid_price,bid_size,ask_price,ask_size";
    let right = |minute: u64| format!("{},1,20,1", 10 + minute.min(330) % 3);
    let wrong =
        |minute| if minute > 330 && minute % 10 == 0 { "15,1,20,1".into() } else { right(minute) };
    let wrong_bids = || site.run(0, &["export"]).code(0).stdout.matches(",bid,15,").count();
    feed_minutes(&site, columns, &wrong, &[]).code(0);
    assert_eq!(wrong_bids(), 5);
    feed_minutes(&site, columns, &right, &[REPLACE]).code(0);
    assert_eq!(wrong_bids(), 0);
}

#[test]
fn few_trades_among_quotes_do_not_replace_a_day_of_trades() {
    let site = Site::small(1).started();
    feed_minutes(&site, "kind,price,size", &|_| "trade,1,1".into(), &[]).code(0);
    let row = |minute| if minute % 389 == 0 { "trade,2,1".into() } else { "bid,2,1".into() };
    feed_minutes(&site, "kind,price,size", &row, &[REPLACE]).code(1).reports(&["or kinds"]);
    assert_eq!(site.summary(0).unwrap()["total_ticks"], 390);
}

#[test]
fn trades_at_the_times_of_quotes_are_not_replaced_by_a_guess() {
    let site = Site::small(1).started();
    let columns = "kind,price,size";
    for kind in ["bid", "trade"] {
        feed_minutes(&site, columns, &|_| format!("{kind},1,1"), &["--again"]).code(0);
    }
    let row = |minute| if minute == 200 { "trade,2,1".into() } else { "bid,2,1".into() };
    feed_minutes(&site, columns, &row, &[REPLACE]).code(1).reports(&["or kinds"]);
    assert_eq!(site.summary(0).unwrap()["total_ticks"], 780);
}

#[test]
fn restore_with_stray_ticks_keeps_the_day_before() {
    let desk = Desk::new(true);
    desk.feed(&second_day(2), &[]).code(0);
    let made = desk.site.run(0, &["snapshot", "create", "--json"]).code(0).json();
    desk.feed(&day(0, 1), &[]).code(0);
    let restore = ["snapshot", "restore", made["stored"][0][1].as_str().unwrap(), REPLACE];
    let counted = desk.site.run(0, &[&restore[..], &["--dry-run"]].concat()).code(0).stdout;
    assert!(counted.contains("10 stored ticks would be deleted"), "{counted}");
    desk.site.run(0, &restore).code(0);
    desk.assert_has(&[day(0, 1), second_day(2)]);
}

#[test]
fn busted_trade_goes_also_if_it_was_the_only_one() {
    let site = Site::small(1).started();
    let file = site.path().join("massive.csv");
    for correction in [0, 8] {
        let text = format!(
            "ticker,conditions,correction,exchange,id,participant_timestamp,price,\
             sequence_number,sip_timestamp,size,tape,trf_id,trf_timestamp\n\
             A,,{correction},12,1,{START_S}000000000,100,1,{START_S}000000500,1,3,0,0\n"
        );
        std::fs::write(&file, text).unwrap();
        site.feed_with(&file, &[REPLACE]).wait(LONG).code(0);
    }
    assert_eq!(crate::overlap::exported(&site), "0,A,other,100");
}

#[test]
fn half_written_line_of_a_redirected_file_is_left_out() {
    let desk = Desk::new(false);
    let file = desk.file("day.csv", &day(0, 1));
    let mut writer = std::fs::File::options().append(true).open(&file).unwrap();
    write!(writer, "{}000000,A,1,1,17", START_S + 20 * HOUR_S).unwrap();
    let mut shell = Command::new("sh");
    shell.args(["-c", r#"exec "$0" feed - --overlap=replace --to "$1" < "$2""#]);
    shell.arg(&desk.site.program).arg(&desk.site.nodes[0].address).arg(&file);
    Process::spawn(shell).wait(LONG).code(0).reports(&["the line is left out"]);
    desk.assert_has(&[day(0, 1)]);
}

#[test]
fn file_with_a_corrected_first_row_is_not_stored_twice() {
    let desk = Desk::new(false);
    let mut trades = day(0, 1);
    desk.feed(&trades, &[]).code(0);
    for price in [2, 3] {
        trades[0].price = price;
        let fed = desk.feed(&trades, &[]).code(0);
        assert_eq!(fed.acknowledged(), 1);
        fed.reports(&["has changed since it was fed"]);
    }
    desk.feed(&trades, &[REPLACE]).code(0);
    // The next file at this path begins with a second trade that equals the last one.
    let next = [&trades[9..], &day(1, 1)].concat();
    desk.feed(&next, &[]).code(0);
    desk.assert_has(&[trades, next]);
}

#[test]
fn equal_trade_is_added_to_a_file_that_has_lost_its_first_row() {
    let desk = Desk::new(false);
    let mut trades = day(0, 1);
    desk.feed(&trades, &[]).code(0);
    desk.feed(&trades[1..], &[]).code(0);
    trades.push(trades[9]);
    desk.feed(&trades[1..], &[]).code(0);
    desk.assert_has(&[trades]);
}

#[test]
fn rows_that_another_version_of_a_file_has_stored_are_not_sent_again() {
    let trades = day(0, 1);
    for versions in [[1..5, 0..5, 0..10, 1..10], [0..10, 1..5, 1..6, 1..10]] {
        let desk = Desk::new(false);
        for rows in versions {
            desk.feed(&trades[rows], &[]).code(0);
        }
        desk.assert_has(&[day(0, 1)]);
    }
}

#[test]
fn file_is_known_at_the_path_from_which_it_has_replaced() {
    let desk = Desk::new(false);
    let mut trades = day(0, 1);
    for flag in ["--overlap=append", REPLACE] {
        desk.site.feed_with(&desk.file("original.csv", &trades), &[flag]).wait(LONG).code(0);
    }
    desk.feed(&trades, &[REPLACE]).code(0);
    trades[0].price = 2;
    assert_eq!(desk.feed(&trades, &[]).code(0).acknowledged(), 1);
}

#[test]
fn moved_file_is_known_at_its_new_path() {
    for lengths in [&[10][..], &[7, 8]] {
        let desk = Desk::new(false);
        let mut trades = day(0, 1);
        for rows in lengths {
            desk.site.feed(&desk.file("original.csv", &trades[..*rows])).wait(LONG).code(0);
        }
        desk.feed(&trades, &[]).code(0);
        trades[0].price = 2;
        assert_eq!(desk.feed(&trades, &[]).code(0).acknowledged(), 1);
    }
}

#[test]
fn file_is_known_after_many_moves() {
    let desk = Desk::new(false);
    let mut trades = day(0, 1);
    for number in 0..10 {
        desk.site.feed(&desk.file(&format!("{number}.csv"), &trades)).wait(LONG).code(0);
    }
    desk.feed(&trades, &[]).code(0);
    trades[0].price = 2;
    assert_eq!(desk.feed(&trades, &[]).code(0).acknowledged(), 1);
}

#[test]
fn crowded_cluster_knows_files_by_their_rows() {
    let desk = Desk::new(false);
    let forgotten = desk.file("forgotten.csv", &day(0, 1));
    desk.site.feed(&forgotten).wait(LONG).code(0);
    desk.crowd(FEED_POSITIONS_MAX);
    assert_eq!(desk.site.feed(&forgotten).wait(LONG).code(0).acknowledged(), 0);

    // A file is moved. Then it loses its first row, and grows.
    let moved = day(1, 1);
    desk.site.feed(&desk.file("original.csv", &moved[..3])).wait(LONG).code(0);
    desk.feed(&moved[..3], &[]).code(0);
    desk.feed(&moved[1..], &[]).code(0);

    // The next file begins with a second trade that equals the last one.
    let next = [&moved[9..], &day(2, 1)].concat();
    desk.site.feed(&desk.file("next.csv", &next)).wait(LONG).code(0);
    desk.assert_has(&[day(0, 1), moved, next]);
}

#[test]
fn corrected_file_without_a_position_survives_kills_and_a_lack_of_temporary_space() {
    const ROWS: u64 = 400_000;
    let desk = Desk::new(false);
    let trade = |event| Trade { symbol: "A", event: event / 10_000, received: 0, price: event + 1 };
    let mut trades = Vec::from_iter((0..ROWS).map(trade));
    desk.site.feed(&desk.file("original.csv", &trades[..300_000])).wait(LONG).code(0);
    desk.crowd(FEED_POSITIONS_MAX / 2);
    trades[0].price = ROWS;
    let corrected = desk.file("corrected.csv", &trades);

    let mut starved = Command::new(&desk.site.program);
    starved.arg("feed").arg(&corrected).args(["--to", &desk.site.nodes[0].address]);
    starved.env("TMPDIR", desk.site.path().join("missing"));
    Process::spawn(starved).wait(LONG).code(1).reports(&["TMPDIR"]);
    for millis in [100, 400] {
        let feed = desk.site.feed(&corrected);
        pause(Duration::from_millis(millis));
        feed.signal(Signal::KILL);
        feed.wait_for_any_end(LONG);
    }
    desk.site.feed(&corrected).wait(LONG).code(0);
    assert_eq!(desk.site.summary(0).expect("a summary")["total_ticks"], ROWS + 1);
}

//! Real files give the books of models that only follow their vendors' descriptions.

use super::{Desk, csv};
use serde_json::Value;
use std::collections::BTreeMap;
use std::fs::File;
use std::path::Path;
use zepto_tests::harness::data::real_file;

pub(super) fn desk_with(file: &Path, flags: &str) -> Desk {
    let desk = Desk::with(&csv("price,size", "00:00,1,1"));
    desk.feed(&file.display().to_string(), flags);
    desk
}

pub(super) fn text_of(file: &Path) -> String {
    String::from_utf8(zstd::decode_all(File::open(file).expect("a file")).expect("zstd"))
        .expect("text")
}

/// A decimal in units of 1e-9; 0 if it is empty.
pub(super) fn units(text: &str) -> i64 {
    let (whole, fraction) = text.split_once('.').unwrap_or((text, ""));
    format!("{whole}{fraction:0<9}").parse().expect("a decimal")
}

pub(super) fn fields(line: &str) -> Vec<&str> {
    line.split(',').collect()
}

#[test]
fn best_quote_of_taq_is_that_of_all_exchanges() {
    let Some(file) = real_file("vendors/taq_quotes.csv.zst") else { return };
    let desk = desk_with(&file, "--json");
    let text = text_of(&file);
    let rows = Vec::from_iter(text.lines().skip(1).map(fields));
    let regular = rows.chunk_by(|a, b| a[0] == b[0]).map(|day| {
        // The tape begins each day without quotes.
        let mut standing = BTreeMap::new();
        let mut changes = Vec::new();
        let mut last = [0; 4];
        for same in day.chunk_by(|a, b| a[1] == b[1]) {
            standing.extend(same.iter().map(|row| (row[2], [3, 4, 5, 6].map(|at| units(row[at])))));
            let present = |at: usize| standing.values().map(move |it| it[at]).filter(|it| *it > 0);
            let size = |at: usize, best| {
                standing.values().filter(|it| it[at] == best).map(|it| it[at + 1]).sum()
            };
            let [bid, ask] = [present(0).max(), present(2).min()].map(Option::unwrap_or_default);
            let best = [bid, size(0, bid), ask, size(2, ask)];
            if core::mem::replace(&mut last, best) != best
                && ("09:30".."16:00").contains(&same[0][1])
            {
                changes.push(best);
            }
        }
        (day[0][0], changes)
    });
    for (day, expected) in regular {
        let day = format!("{}-{}-{}", &day[..4], &day[4..6], &day[6..]);
        let line = format!(
            "query quotes XXX --from {day}T09:30 --to {day}T16:00 --timezone America/New_York --limit 999999"
        );
        let quotes = desk.rows(&line);
        let found = Vec::from_iter(
            quotes.iter().map(|line| [2, 3, 4, 5].map(|at| units(fields(line)[at]))),
        );
        assert!(
            found == expected && found.len() > 10_000,
            "{} of {} quotes",
            found.len(),
            expected.len()
        );
    }
}

#[test]
fn books_of_okx_are_their_snapshots_with_all_updates() {
    let Some(file) = real_file("vendors/okx_books.jsonl.zst") else { return };
    let desk = desk_with(&file, "--json");
    let mut books = BTreeMap::<String, BTreeMap<(&str, i64), i64>>::new();
    for line in text_of(&file).lines() {
        let message: Value = serde_json::from_str(line).expect("JSON");
        let book =
            books.entry(message["arg"]["instId"].as_str().expect("a name").into()).or_default();
        if message["action"] == "snapshot" {
            book.clear();
        }
        for side in ["bid", "ask"] {
            for level in message["data"][0][format!("{side}s")].as_array().expect("levels") {
                let [price, size] = [0, 1].map(|at| units(level[at].as_str().expect("a text")));
                book.insert((side, price), size);
            }
        }
        book.retain(|_, size| *size > 0);
    }
    assert_eq!(books.len(), 3);
    for (symbol, expected) in books {
        let levels = desk.rows(&format!("query book {symbol}"));
        let found =
            levels.iter().map(|line| fields(line)).map(|it| ((it[0], units(it[2])), units(it[3])));
        assert_eq!(BTreeMap::from_iter(found), expected, "{symbol}");
    }
}

#[test]
fn trades_of_cme_get_the_same_quotes_by_either_time() {
    let Some(file) = real_file("more/esh4-glbx-mdp3-20231225.mbo.dbn.zst") else { return };
    let desk = desk_with(&file, "--json");
    desk.feed(&file.display().to_string(), "--time recv --table 1");
    let [by_event, by_receipt] = [0, 1].map(|table| {
        let line = format!("query trades ESH4 --with-quotes --allow-gaps --csv --table {table}");
        let trades = desk.run(&line).code(0).stdout;
        Vec::from_iter(trades.lines().skip(1).map(|line| fields(line)[7..].join(",")))
    });
    assert_eq!(by_event.len(), 2_973);
    assert_eq!(by_event.iter().zip(&by_receipt).filter(|(a, b)| a != b).count(), 0);
}

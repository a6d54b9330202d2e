//! Real recordings give the trades, volume and quotes that Databento's own decoder finds.
//!
//! The data is not part of the project. Without it, this test prints a message and passes.

use std::collections::BTreeMap;
use std::path::Path;

use serde_json::{Value, json};
use zepto_abi::Kind;
use zepto_feed::{self as feed, FeedError, Options};
use zepto_store::query::NO_PRICE;

#[derive(Default)]
struct Found {
    trades: u64,
    volume: u64,
    best: [Value; 2],
}

#[test]
fn samples_have_expected_trades_and_quotes() {
    let directory =
        Path::new(env!("CARGO_MANIFEST_DIR")).join("../../../../shared/data/dbn-samples");
    let Ok(expected) = std::fs::read_to_string(directory.join("expected.json")) else {
        println!("skipped: {} is absent", directory.display());
        return;
    };
    let expected: BTreeMap<String, Value> = serde_json::from_str(&expected).unwrap();
    let best = Options { best_only: true, ..Options::default() };
    for (file, expected) in &expected {
        let mut feed = match feed::open(&directory.join(file), &best) {
            Ok(feed) => feed,
            Err(FeedError::DbnSchema { .. }) => {
                let symbols = expected["symbols"].as_object().unwrap().values();
                assert!(symbols.into_iter().all(|symbol| symbol["trades"] == 0), "{file}");
                continue;
            }
            Err(error) => panic!("{error}"),
        };
        let mut rows = Vec::new();
        while feed.next_batch(&mut rows, 100).unwrap() > 0 {}
        let mut found: BTreeMap<&str, Found> = BTreeMap::new();
        for row in &rows {
            let symbol = found.entry(&feed.names()[row.symbol as usize]).or_default();
            match row.kind {
                Kind::TRADE => {
                    symbol.trades += 1;
                    symbol.volume += row.size / 1_000_000_000;
                }
                Kind::BID | Kind::ASK => {
                    let is_empty = row.flags & NO_PRICE != 0;
                    let level = json!([row.price, row.size / 1_000_000_000]);
                    let side = usize::from(row.kind == Kind::ASK);
                    symbol.best[side] = if is_empty { Value::Null } else { level };
                }
                _ => {}
            }
        }
        for (name, expected) in expected["symbols"].as_object().unwrap() {
            let found = found.remove(name.as_str()).unwrap_or_default();
            assert_eq!(
                (json!(found.trades), json!(found.volume)),
                (expected["trades"].clone(), expected["volume"].clone(),),
                "{file}: {name}"
            );
            for (side, key) in found.best.iter().zip(["bid", "ask"]) {
                if let Some(expected) = expected.get(key) {
                    assert_eq!(side, expected, "{file}: {key} of {name}");
                }
            }
        }
    }
}

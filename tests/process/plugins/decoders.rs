//! `feed --decoder`: a day of ITCH becomes books and trades, once, and a bad decoder does no harm.

mod day;

use day::{Day, OPEN_NS};
use rustix::process::Signal;
use serde_json::json;
use std::fs;
use std::io::Write;
use std::path::Path;
use std::process::Command;
use zepto_tests::harness::{Cluster, Ended, LONG, eventually, run, skipped, system};

const ITCH: [&str; 4] = ["--decoder", "itch.wasm", "--date", "2019-01-30"];
/// The start of that day in New York.
const MIDNIGHT_NS: u64 = 1_548_824_400_000_000_000;

fn feed(cluster: &Cluster, file: &Path, more: &[&str]) -> Ended {
    cluster.feed(file, &[&ITCH, more].concat())
}

fn query(cluster: &Cluster, line: &str) -> Ended {
    cluster.get("a").run(&Vec::from_iter(["query"].into_iter().chain(line.split(' ')))).code(0)
}

fn stored(cluster: &Cluster) -> u64 {
    cluster.get("a").run(&["table", "show", "0", "--json"]).code(0).json()["ticks"]
        .as_u64()
        .expect("a count")
}

/// Checks the books at the end of the day, and the volumes.
#[track_caller]
fn has_all_of(cluster: &Cluster, day: &Day) {
    for stock in &day.stocks {
        let book = query(cluster, &format!("book {} --depth 1000 --csv", stock.name));
        assert_eq!(Vec::from_iter(book.stdout.lines().skip(1)), stock.levels(), "{}", stock.name);
        assert!(!book.stderr.contains("incomplete"), "{}", book.stderr);
        let bar = query(cluster, &format!("ohlcv {} --interval 1d --csv", stock.name)).stdout;
        let [header, bar] = [0, 1].map(|line| bar.lines().nth(line).expect("a line").split(','));
        let volume = header.zip(bar).find(|(name, _)| *name == "volume").expect("a volume").1;
        assert_eq!(volume, stock.volume.to_string(), "{}", stock.name);
    }
    assert_eq!(stored(cluster), day.ticks);
}

#[test]
fn cut_day_of_itch_resumes_and_gives_its_books_and_trades() {
    let cluster = Cluster::of(&["a"], &[]);
    let day = Day::random(1, 20_000);
    let file = cluster.path().join("day.itch");
    let middle = day.offsets[10_000];
    fs::write(&file, &day.bytes[..middle + 5]).expect("a file");
    feed(&cluster, &file, &[]).code(1).reports(&[&format!("byte {middle}: the file ends within")]);
    let before = stored(&cluster);
    assert!(before > 10_000);
    fs::write(&file, &day.bytes[..middle]).expect("a file");
    feed(&cluster, &file, &[]).code(1).reports(&["ends before the day's last message"]);
    assert_eq!(
        feed(&cluster, &file, &["--config", r#"{"partial": true}"#]).code(0).json()["sent"],
        0
    );

    fs::write(&file, zstd::encode_all(&day.bytes[..], 1).expect("bytes")).expect("a file");
    let fed = feed(&cluster, &file, &[]).code(0).json();
    assert_eq!((&fed["stored_before"], &fed["cancelled_trades"]), (&json!(before), &json!(1)));
    has_all_of(&cluster, &day);
    assert_eq!(feed(&cluster, &file, &[]).code(0).json()["sent"], 0);
    has_all_of(&cluster, &day);
    feed(&cluster, &file, &["--overlap", "replace"]).code(0);
    has_all_of(&cluster, &day);
}

#[test]
fn killed_pipe_of_itch_is_completed_from_the_file() {
    let cluster = Cluster::of(&["a"], &[]);
    let day = Day::random(2, 4_000);
    let mut live = cluster.start_feed("-".as_ref(), &ITCH);
    let mut pipe = live.take_stdin();
    pipe.write_all(&day.bytes[..day.offsets[2_000] + 9]).expect("a pipe");
    eventually("the ticks of a silent pipe arrive", LONG, || {
        (stored(&cluster) > 2_000).then_some(())
    });
    live.signal(Signal::KILL);
    live.wait_for_any_end(LONG).killed_by(Signal::KILL);
    let file = cluster.path().join("day.itch");
    fs::write(&file, &day.bytes).expect("a file");
    feed(&cluster, &file, &["--overlap", "skip"]).code(0);
    has_all_of(&cluster, &day);
}

#[test]
fn itch_is_previewed_filtered_and_refused_where_it_is_damaged() {
    let folder = tempfile::tempdir().expect("a directory");
    let file = folder.path().join("day.itch");
    let path = &*file.to_string_lossy();
    let mut day = Day::random(3, 500);
    fs::write(&file, &day.bytes).expect("a file");
    let shown =
        run([&["feed", path, "--dry-run", "--json"][..], &ITCH].concat(), LONG).code(0).json();
    assert_eq!(shown["rows"][0]["event_time_ns"], MIDNIGHT_NS + OPEN_NS);
    run(["feed", path, "--dry-run", "--decoder", "itch.wasm"], LONG)
        .code(1)
        .reports(&["add --date"]);

    run([&["feed", path, path][..], &ITCH].concat(), LONG).code(2).reports(&["on one day"]);

    let tried = |config: &str| {
        let input = ["--input", path, "--date", "2019-01-30", "--json", "--config", config];
        run([&["plugin", "try", "itch.wasm"][..], &input].concat(), LONG)
    };
    let chosen = tried(r#"{"symbols": ["BRK.A", "BRK,B"]}"#).code(0).json();
    let unlisted = &chosen["notes"]["name in `symbols` that this day does not have"];
    assert_eq!([&chosen["symbols"], unlisted], [1, 1]);
    tried(r#"{"symbol": "A"}"#).code(1).reports(&["unknown field `symbol`"]);
    let at = day.offsets[300];
    day.bytes[at + 1] += 1;
    fs::write(&file, &day.bytes).expect("a file");
    tried("").code(1).reports(&[&format!("byte {at}: ITCH 5.0 has no message of the type")]);
}

#[test]
fn decoders_and_plugins_of_nodes_are_not_mistaken_for_each_other() {
    run(["feed", "-", "--decoder", "static.wasm"], LONG).code(1).reports(&["it is no decoder"]);
    run(["plugin", "try", "itch.wasm"], LONG).code(1).reports(&["runs in no node", "--input"]);
    run(["feed", "-", "--config", "{}"], LONG).code(2).reports(&["--decoder"]);
}

#[test]
fn unruly_decoder_ends_its_feed_with_a_reason() {
    if !system::works("clang", &["--version"]) || !system::works("wasm-ld", &["--version"]) {
        return skipped("an unruly decoder: there is no clang for Wasm");
    }
    let folder = tempfile::tempdir().expect("a directory");
    let [module, input] = ["unruly.wasm", "input"].map(|name| folder.path().join(name));
    let mut clang = Command::new("clang");
    clang.args(["--target=wasm32", "-nostdlib", "-mbulk-memory", "-Wl,--no-entry", "-I../include"]);
    clang.args(["process/plugins/unruly_decoder.c", "-o"]).arg(&module);
    assert!(clang.current_dir(env!("CARGO_MANIFEST_DIR")).status().expect("clang").success());
    let read = |order: &str| {
        fs::write(&input, order).expect("a file");
        let [module, input] = [&module, &input].map(|path| path.to_string_lossy());
        let limits = "--limit=event=300ms,mem=4MiB";
        run(["feed", &input, "--decoder", &module, limits, "--dry-run", "--json"], LONG)
    };
    for (order, words) in [
        ("trap", "unreachable"),
        ("loop", "interrupted after 300 ms"),
        ("memory", "more than 4MiB of memory"),
        ("silence", "has not replied"),
        ("fail", "it gives up"),
        ("wait", "has set a timer"),
        ("rubbish", "reply is malformed"),
        ("kind", "the kind 0"),
    ] {
        read(order).code(1).reports(&["input: byte 0: ", words]);
    }
    let tick = &read("clocks").code(0).json()["rows"][0];
    assert_eq!([&tick["event_time_ns"], &tick["size"], &tick["price"]], [0, 0, -3]);
}

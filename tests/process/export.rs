//! `export`, `symbols`, `watch` and `query --csv`, typed into a shell.

use parquet::file::reader::{FileReader, SerializedFileReader};
use parquet::record::Field;
use rustix::process::Signal;
use serde_json::{Value, json};
use std::fs;
use std::path::Path;
use std::process::Command;
use tempfile::TempDir;
use zepto_tests::harness::{
    Cluster, Ended, Host, LONG, Process, SOON, Site, binary, data, eventually,
};

const HEADER: &str = "symbol,time,kind,price,size,flags,received,user_0,user_1,sequence";
/// Lines of an export without their sequences: every field at its limits, and odd names.
const ODD: &str = r#""""A""",2024-08-08T23:59:59.999231384Z,trade,61700.5,0.25,0,,0,0
"'=a;""b",2024-02-29T00:00:00.000000001Z,fill,-0.000000001,0.1,128,,7,1
''+1,2024-08-09T00:00:00.000000000Z,other,0,0,0,,0,0
'+1,2024-08-09T00:00:00.000000000Z,bid,,0,1,2024-08-09T00:00:00.000000001Z,0,0
'+1,2024-08-09T00:00:00.000000000Z,ask,0,1,1,,0,0
'+1,2024-08-09T00:00:00.000000000Z,clear,,0,255,,0,0
'-x,1970-01-01T00:00:00.000000000Z,200,1,1,0,1970-01-01T00:00:00.000000001Z,0,0
'=cmd,2024-08-09T00:00:00.000000000Z,254,1,1,0,,18446744073709551615,18446744073709551615
'@a,2024-08-09T00:00:00.000000000Z,6,-9223372036.854775808,18446744073.709551615,0,,0,0
'plain,2024-08-09T00:00:00.000000000Z,trade,9223372036.854775807,1,0,,0,0
LATE,2554-07-21T23:34:33.709551615Z,trade,1,1,0,2554-07-21T23:34:33.709551615Z,0,0
S*,2024-08-09T00:00:00.000000000Z,trade,1,1,0,,0,0
S€ 1,2024-08-09T00:00:00.000000000Z,trade,1,1,0,,0,0
"#;

/// A shell in a directory, whose `zepto-host` asks a node.
struct Shell<'a>(&'a Path, &'a Host);

impl Shell<'_> {
    fn start(&self, line: &str) -> Process {
        let mut command = Command::new("bash");
        command.args(["-e", "-o", "pipefail", "-c", &line.replace("zepto-host", "\"$PROGRAM\"")]);
        command.current_dir(self.0).env("PROGRAM", binary::path()).env("ZEPTO_AT", &self.1.address);
        Process::spawn(command)
    }

    #[track_caller]
    fn run(&self, line: &str) -> Ended {
        self.start(line).wait(LONG)
    }

    #[track_caller]
    fn output(&self, line: &str) -> String {
        self.run(line).code(0).stdout
    }

    fn hidden_files(&self) -> usize {
        let names = fs::read_dir(self.0).expect("a directory").flatten().map(|e| e.file_name());
        names.filter(|name| name.to_string_lossy().starts_with('.')).count()
    }
}

/// One node with a made file of so many rows.
fn node_with(rows: u64) -> (TempDir, Host) {
    let directory = tempfile::tempdir().expect("a directory");
    let node = Host::start("a", &directory.path().join("a"), &[], &[]);
    node.wait_ready();
    data::write_made(&directory.path().join("made.csv"), 0..rows);
    Shell(directory.path(), &node).output("zepto-host feed made.csv");
    (directory, node)
}

/// The lines of an export without their sequences. Those of a symbol keep their order.
fn by_symbol(csv: &str) -> Vec<&str> {
    let lines = csv.strip_prefix(HEADER).expect("the header").lines().skip(1);
    let mut lines: Vec<_> = lines.map(|line| line.rsplit_once(',').expect("fields").0).collect();
    lines.sort_by_key(|line| line.split(',').next());
    lines
}

/// The rows of a Parquet file, with decimals in units of 1e-9.
fn parquet_rows(file: &Path) -> Vec<Value> {
    let reader = SerializedFileReader::new(fs::File::open(file).expect("a file")).expect("Parquet");
    let value = |field: &Field| match field {
        Field::Null => Value::Null,
        Field::Str(text) => json!(text),
        Field::Decimal(decimal) => {
            let sign = i128::from(decimal.data()[0].cast_signed() >> 7);
            json!(decimal.data().iter().fold(sign, |n, byte| n << 8 | i128::from(*byte)))
        }
        number => number.to_string().parse().expect("a number"),
    };
    let rows = reader.get_row_iter(None).expect("rows").map(|row| row.expect("a row"));
    rows.map(|row| row.get_column_iter().map(|(name, field)| (name, value(field))).collect())
        .collect()
}

#[test]
fn every_field_is_exported_and_fed_back() {
    let (directory, node) = node_with(data::SYMBOLS);
    let shell = Shell(directory.path(), &node);
    let odd = format!("{HEADER}\n{}", ODD.replace('\n', ",0\n"));
    fs::write(directory.path().join("odd.csv"), odd).expect("a file");
    shell.output("zepto-host feed odd.csv --table 1");
    let csv = shell.output("zepto-host export --table 1");
    assert_eq!(by_symbol(&csv), ODD.lines().collect::<Vec<_>>());
    let names = shell.output("zepto-host symbols | grep -v '^S[0-9]' | tr '\\n' '|'");
    assert_eq!(names, "\"A\"|'+1|'plain|+1|-x|=a;\"b|=cmd|@a|LATE|S*|S€ 1|");

    let lines = shell.output("zepto-host export --table 1 --json");
    let ticks: Vec<Value> = lines.lines().map(|line| line.parse().expect("JSON")).collect();
    let bid = ticks.iter().find(|tick| tick["kind"] == "bid").expect("the bid");
    let sequence = &node.run(&["query", "last", "+1", "--table=1", "--kinds=bid", "--json"]).json();
    let sequence = &sequence["tick"]["sequence"];
    let expected = json!({
        "symbol": "+1", "time": "2024-08-09T00:00:00.000000000Z", "kind": "bid", "price": null,
        "size": 0, "flags": 1, "received": "2024-08-09T00:00:00.000000001Z", "user_0": 0,
        "user_1": 0, "sequence": sequence,
    });
    assert_eq!((ticks.len(), bid), (ODD.lines().count(), &expected));
    assert!(lines.contains(r#""price":-9223372036.854775808,"size":18446744073.709551615,"#));

    shell.run("zepto-host export --table 1 -o odd.parquet").code(1).reports(&["LATE", "2262"]);
    let expected = json!({
        "symbol": "+1", "table_id": 1, "time": 1_723_161_600_000_000_000u64, "kind": 2,
        "price": null, "size": 0, "flags": 1, "received": 1_723_161_600_000_000_001u64,
        "user_0": 0, "user_1": 0, "sequence": sequence,
    });
    for (flags, count) in [("+1 =cmd -o", 4), ("-o", 12), ("--format parquet >", 12)] {
        shell.output(&format!("zepto-host export --table 1 --to 2262-01-01 {flags} odd.parquet"));
        let rows = parquet_rows(&directory.path().join("odd.parquet"));
        let of = |symbol| rows.iter().find(|row| row["symbol"] == symbol);
        assert_eq!((rows.len(), of("+1")), (count, Some(&expected)), "{flags}");
        let row = of("=cmd").expect("a row");
        assert!(row["price"] == 1_000_000_000 && row["user_1"] == u64::MAX, "{row}");
        assert!(of("@a").is_none_or(|row| row["price"] == i64::MIN && row["size"] == u64::MAX));
    }

    let symbols = |words: &str| {
        let export = format!("zepto-host export {words} | tail -n +2");
        shell.output(&format!("{export} | cut -d, -f1 | LC_ALL=C sort | tr '\\n' ' '"))
    };
    assert_eq!(symbols("--table 1 'S*' --star name"), "S* ");
    assert_eq!(symbols("--table 1 'L*' 'LA*' LATE @a @a"), "'@a LATE ");
    assert_eq!(symbols("--table 1 --kinds ask,200"), "'+1 '-x ");
    assert_eq!(
        symbols("--table 1 --from 2024-08-09T08:59 --to 2024-08-09T09:00 --timezone Japan"),
        "\"\"\"A\"\"\" "
    );
    assert_eq!(symbols("'none*'"), "");
    let unknown = shell.run("zepto-host export NONE").code(1).reports(&["NONE", "symbols"]);
    assert_eq!(unknown.stdout, "");
    for (field, reason) in
        [("1,1,256,,0,0", "flags"), ("1,1,0,,1E+19,0", "user word"), (",1,1,,0,0", "price")]
    {
        let feed = format!("printf '{HEADER}\\nA,2024-08-09,bid,{field},0\\n' | zepto-host feed -");
        shell.run(&feed).code(1).reports(&[reason]);
    }
}

#[test]
fn remark_that_nobody_takes_changes_no_exit_code() {
    let (directory, node) = node_with(100);
    let shell = Shell(directory.path(), &node);
    shell.run("zepto-host query ohlcv 'NONE*' >/dev/null").code(0).reports(&["none of these"]);
    shell.run("zepto-host query ohlcv 'NONE*' 2>/dev/full").code(0);
    shell.run("zepto-host query ohlcv NONE 2>/dev/full").code(1);
}

#[test]
fn file_is_complete_or_unchanged_and_streams_are_written_directly() {
    let (directory, node) = node_with(20_000);
    let shell = Shell(directory.path(), &node);
    shell.output("echo earlier | tee t.csv > t.parquet; chmod 640 t.csv; ln -s t.csv link.csv");
    for file in ["t.csv", "t.parquet", "new.csv"] {
        let full = format!("trap '' XFSZ; ulimit -f 4; zepto-host export -o {file}");
        shell.run(&full).code(1).reports(&[file, "too large"]);
    }
    shell.run("zepto-host export -o /dev/full").code(1).reports(&["/dev/full", "no space"]);
    shell.run("zepto-host export NONE -o t.csv").code(1);
    shell.run("zepto-host export -o t.csv.gz").code(2).reports(&["--format"]);
    shell.run("zepto-host export -o no/t.csv").code(1).reports(&["no/t.csv"]);
    node.process.signal(Signal::STOP);
    let export = shell.start("exec zepto-host export -o t.csv");
    eventually("the export begins", SOON, || (shell.hidden_files() == 1).then_some(()));
    export.signal(Signal::INT);
    export.wait(SOON).code(130);
    node.process.signal(Signal::CONT);
    assert_eq!(shell.output("cat t.* ; test ! -e new.csv"), "earlier\nearlier\n");
    assert_eq!(shell.hidden_files(), 0);

    let result = shell.run("zepto-host export -o link.csv --json").code(0).json();
    assert_eq!(result, json!({"file": "link.csv", "ticks": 20_000}));
    assert_eq!(shell.output("stat -c %a t.csv; wc -l < t.csv"), "640\n20001\n");
    let fifo = "mkfifo fifo; zepto-host export -o fifo & wc -l < fifo; wait $!";
    assert_eq!(shell.output(fifo), "20001\n");
    let appended =
        "zepto-host export -o /dev/stdout >> t.csv; zepto-host export -o /dev/fd/3 3>> t.csv";
    assert_eq!(shell.output(&format!("{appended}; wc -l < t.csv")), "60003\n");
    let closed = shell.run("zepto-host export | head -n 1").code(1);
    assert_eq!((closed.stdout.trim_end(), &*closed.stderr), (HEADER, ""));
    shell.output("zepto-host export --kinds bid -o t.parquet");
    assert_eq!(parquet_rows(&directory.path().join("t.parquet")), [] as [Value; 0]);
}

#[test]
fn symbols_are_listed_and_answers_are_csv() {
    let (directory, node) = node_with(100);
    let shell = Shell(directory.path(), &node);
    assert_eq!(shell.output("zepto-host symbols | wc -l"), "50\n");
    assert_eq!(shell.output("zepto-host symbols 'S?7'"), "S17\nS27\nS37\nS47\n");
    let listed = shell.run("zepto-host symbols '*49' --json").code(0).json();
    assert!(listed["symbols"][0]["name"] == "S49" && listed["symbols"][0]["id"].is_u64());
    assert_eq!(shell.run("zepto-host symbols S").code(0).reports(&["no symbol"]).stdout, "");

    let csv = |query: &str| shell.output(&format!("zepto-host query {query} --csv"));
    let bars = "symbol,start,open,high,low,close,volume,vwap,ticks\n";
    let bar = "S7,2023-11-14T22:13:00.000000000Z,8,58,8,58,4,33,2\n";
    assert_eq!(csv("ohlcv S7"), format!("{bars}{bar}"));
    assert_eq!(csv("ohlcv S7 --from 2024-01-01"), bars);
    let summary = "symbol,ticks,trades,bids,asks,volume,first,high,low,last,vwap,first_time,last_time\n\
        S7,2,2,0,0,4,8,58,8,58,33,2023-11-14T22:13:20.000000007Z,2023-11-14T22:13:20.000000057Z\n";
    assert_eq!((&*csv("summary S7"), csv("summary").lines().count()), (summary, 51));
    assert_eq!(csv("vwap S7"), "symbol,vwap,ticks,volume,notional\nS7,33,2,4,132\n");
    assert_eq!(csv("count"), "symbol,ticks\n,100\n");
    let export = shell.output("zepto-host export S7");
    assert_eq!(csv("range S7"), export);
    assert_eq!(by_symbol(&csv("last S7")), by_symbol(&export)[1..]);
}

#[test]
fn watch_prints_stored_and_new_ticks() {
    let (directory, node) = node_with(100);
    let shell = Shell(directory.path(), &node);
    let stored = shell.output("zepto-host watch S7 --from 0 --csv --limit 2");
    assert_eq!(stored, shell.output("zepto-host export S7"));
    assert_eq!(shell.output("zepto-host watch '*' --from 0 --json --limit 70 | wc -l"), "70\n");
    shell.run("zepto-host watch NONE").code(1).reports(&["NONE", "'NAME*'"]);

    let watch = shell.start("exec zepto-host watch S7 'new:*' --kinds trade");
    watch.wait_for("watching", SOON);
    let rows = ["S7,bid,1,1", "S8,trade,2,1", "S7,trade,3.5,1", "new:A,trade,4.5,1"];
    let rows = rows.map(|row| format!("1723161600000000000,{row}\n")).concat();
    shell.output(&format!("printf '{}{rows}' | zepto-host feed -", data::HEADER));
    eventually("both ticks are shown", SOON, || {
        (watch.stdout().lines().count() >= 3).then_some(())
    });
    watch.signal(Signal::INT);
    let shown = watch.wait(SOON).code(0).stdout;
    let cells = |line: &str| line.split_whitespace().skip(1).collect::<Vec<_>>().join(" ");
    let mut ticks: Vec<String> = shown.lines().skip(1).map(cells).collect();
    ticks.sort();
    assert_eq!(ticks, ["S7 trade 3.5 1", "new:A trade 4.5 1"]);
}

/// The reader of the output stands still until the node is dead.
#[test]
fn export_continues_when_a_node_is_killed() {
    const ROWS: usize = 600_000;
    let mut cluster = Cluster::fast();
    let directory = tempfile::tempdir().expect("a directory");
    cluster.feed(&data::make(directory.path(), ROWS as u64).file, &[]).code(0);
    let victim = cluster.take("b");
    let shell = Shell(directory.path(), cluster.get("a"));
    let reader = "read header; echo begun >&2; read go <&3 || true; cut -d, -f8 > rows";
    let mut export = shell.start(&format!("{{ zepto-host export | {{ {reader}; }}; }} 3<&0"));
    export.wait_for("begun", LONG);
    victim.kill();
    export.close_stdin();
    export.wait(LONG).code(0);
    let rows = fs::read_to_string(directory.path().join("rows")).expect("a file");
    let mut rows: Vec<usize> = rows.lines().map(|row| row.parse().expect("a number")).collect();
    rows.sort_unstable();
    assert!(rows.into_iter().eq(0..ROWS), "each row once");
}

#[test]
fn real_file_comes_back_from_its_export() {
    let Some((file, expected)) = data::real() else { return };
    let (directory, node) = node_with(data::SYMBOLS);
    let shell = Shell(directory.path(), &node);
    shell.output(&format!("zepto-host feed '{}' --table 1", file.display()));
    shell.output("zepto-host export --table 1 -o first.csv; zepto-host feed first.csv --table 2");
    assert_eq!(shell.run("zepto-host query summary --table 2 --json").code(0).json(), expected);
    let [first, second] = ["spot:BTCUSDT --table 1", "spot:BTCUSDT --table 2"]
        .map(|words| shell.output(&format!("zepto-host export {words} | cut -d, -f1-9 | cksum")));
    assert_eq!(first, second);
}

/// The export asks a, and only the owner b has retention.
#[test]
fn export_fails_if_retention_has_taken_ticks_from_it() {
    let directory = tempfile::tempdir().expect("a directory");
    let config = directory.path().join("b.toml");
    fs::write(&config, "[retention]\nticks_per_symbol = 20000\n").expect("a file");
    let a = Host::start("a", &directory.path().join("a"), &[], &["--copies", "1", "--history=off"]);
    let flags = ["--config", config.to_str().expect("a path")];
    let b = Host::start("b", &directory.path().join("b"), &[&a.address], &flags);
    b.wait_ready();
    let shell = Shell(directory.path(), &a);
    data::write_made(&directory.path().join("made.csv"), 0..1_000_000);
    data::write_made(&directory.path().join("later.csv"), 1_000_000..1_040_000);
    shell.output("zepto-host drain a; zepto-host feed made.csv");
    // While the reader waits, new ticks push out the old ones of the symbol that comes last.
    let script = "last=$(zepto-host export | tail -1 | cut -d, -f1)
        zepto-host export | {
            read -r; read -r
            zepto-host feed later.csv --symbol $last --ignore symbol
            while [ $(zepto-host query count $last) -gt 50000 ]; do sleep 0.1; done
            wc -l
        }";
    shell.run(script).code(1).reports(&["the export lacks", "retention"]);
}

#[test]
fn name_hides_a_prefix_only_while_it_has_ticks_in_the_table() {
    let site = Site::small(1).started();
    let feed = |text, table| {
        site.feed_with(&crate::overlap::rows(&site, "ticks", text), &[table]).wait(LONG).code(0)
    };
    let read = |words: &[&str]| {
        let ended = site.run(0, words).code(0);
        (ended.stdout.matches("trade").count(), ended.stderr.contains("--star prefix"))
    };
    feed("1,ESU4,trade,1 2,ESZ4,trade,1", "--table=0");
    feed("3,ES*,trade,1", "--table=9").reports(&["ends with a star"]);
    assert_eq!(read(&["export", "ES*"]), (2, false));
    feed("3,ES*,trade,1", "--table=0");
    for command in ["export", "replay"] {
        assert_eq!(read(&[command, "ES*"]), (1, true));
        assert_eq!(read(&[command, "ES*", "--star=name"]), (1, false));
        assert_eq!(read(&[command, "ES*", "--star=prefix"]), (3, false));
    }
    site.run(0, &["delete", "ES*", "--yes"]).code(0);
    assert_eq!(read(&["export", "ES*"]), (2, false));
    assert_eq!(read(&["watch", "ES*", "--from=0", "--limit=2"]), (2, false));
}

//! Tables with names.

mod rows;
mod starved;
mod whole;

use crate::lanes::connect;
use rustix::process::Signal;
use serde_json::json;
use std::collections::BTreeSet;
use std::fs;
use zepto_client::ClientOptions;
use zepto_tests::harness::{Cluster, Ended, LONG, Site};

const TICKS: &str =
    "time,symbol,price,size\n2024-08-09T10:00:00Z,A,10,1\n2024-08-09T10:00:01Z,A,11,2\n";

/// One node, and the file `ticks.csv` beside it.
struct Shop(Cluster);

impl Shop {
    fn new() -> Self {
        let shop = Self(Cluster::of(&["a"], &[]));
        fs::write(shop.0.path().join("ticks.csv"), TICKS).expect("a file");
        shop
    }

    #[track_caller]
    fn run(&self, line: &str) -> Ended {
        self.0.get("a").run(&Vec::from_iter(line.split(' ')))
    }

    #[track_caller]
    fn feed(&self, flags: &str) -> Ended {
        self.0.feed(&self.0.path().join("ticks.csv"), &Vec::from_iter(flags.split(' ')))
    }

    #[track_caller]
    fn ticks(&self, table: &str) -> u64 {
        let shown = self.run(&format!("table show {table} --json")).code(0).json();
        shown["ticks"].as_u64().expect("a count")
    }

    /// Makes a snapshot, and returns its directory.
    fn back_up(&self) -> String {
        let folder = self.0.path().join("snap");
        self.run(&format!("snapshot create --dir {}", folder.display())).code(0);
        let mut made = fs::read_dir(folder).expect("a folder").flatten().map(|it| it.path());
        made.find(|path| path.is_dir()).expect("a snapshot").display().to_string()
    }
}

#[test]
fn name_works_wherever_a_number_does_also_after_a_crash() {
    let mut shop = Shop::new();
    shop.run("table create sim").code(0);
    shop.feed("--table sim").code(0);
    assert_eq!([shop.ticks("sim"), shop.ticks("255"), shop.ticks("0")], [2, 2, 0]);
    for line in [
        "query count --json",
        "query summary A --json",
        "query ohlcv * --csv",
        "export",
        "replay A --json",
        "watch A --from 2024-08-09 --limit 2 --json",
        "delete A --json",
        "losses --json",
    ] {
        let [named, numbered] = ["sim", "255"].map(|it| shop.run(&format!("{line} --table {it}")));
        assert_eq!(named.code(0).stdout, numbered.code(0).stdout, "{line}");
        shop.run(&format!("{line} --table sin")).code(1).reports(&["there is no table sin"]);
    }
    let dry = shop.feed("--table sim --overlap replace --dry-run").code(0);
    assert_eq!(dry.json()["would_delete"], 2);
    shop.feed("--table sin").code(1).reports(&["there is no table sin"]);
    assert_eq!(shop.run("pin A a --table sim --json").code(0).json()["table"], 255);
    assert_eq!(shop.run("unpin A --table sim --json").code(0).json()["table"], 255);
    assert_eq!(shop.run("history keep 1d --table sim --json").code(0).json()["ticks"], 2);

    shop.0.take("a").kill();
    let data_dir = shop.0.data_dir("a").display().to_string();
    let offline = zepto_tests::harness::run(["journal", "export", &data_dir, "--table=sim"], LONG);
    assert_eq!(offline.code(0).stdout.lines().count(), 3);
    let node = shop.0.node("a");
    node.wait_ready();
    shop.0.nodes.push(node);
    assert_eq!([shop.ticks("sim"), shop.ticks("0")], [2, 0]);
}

#[test]
fn new_table_has_no_ticks_and_no_definition_changes() {
    let shop = Shop::new();
    shop.feed("--table 255").code(0);
    assert_eq!(shop.run("table create new --json").code(0).json()["number"], 254);
    shop.run("table create old --number 255").code(0);
    for line in ["new", "new --number 254", "new --number 3", "other --number 254"] {
        shop.run(&format!("table create {line}")).code(1).reports(&["254 is called new already"]);
    }
    for line in ["Bars", "1m", "7", "a.b", "a --number 256"] {
        shop.run(&format!("table create {line}")).code(2);
    }
    let tables = json!([
        {"number": 254, "name": "new", "fields": []},
        {"number": 255, "name": "old", "fields": []},
    ]);
    assert_eq!(shop.run("table list --json").code(0).json()["tables"], tables);
    assert_eq!([shop.ticks("new"), shop.ticks("old")], [0, 2]);
}

#[test]
fn clients_that_create_tables_at_once_get_different_ones() {
    let cluster = Cluster::start(&[]);
    let create = |number: usize| {
        let (runtime, client) = connect(ClientOptions::new([&cluster.nodes[number % 3].address]));
        let name = format!("t{number}").parse().expect("a name");
        runtime.block_on(client.create_table(&name, None)).expect("a table").number
    };
    let numbers = std::thread::scope(|scope| {
        let threads = Vec::from_iter((0..9).map(|number| scope.spawn(move || create(number))));
        BTreeSet::from_iter(threads.into_iter().map(|it| it.join().expect("a number")))
    });
    assert_eq!(numbers, (247..=255).collect());
}

#[test]
fn restore_names_the_tables_or_sends_nothing() {
    let source = Shop::new();
    for name in ["sim", "live"] {
        source.run(&format!("table create {name}")).code(0);
        source.feed(&format!("--table {name}")).code(0);
    }
    let restore = format!("snapshot restore {}", source.back_up());

    let empty = Shop::new();
    empty.run(&format!("{restore} --dry-run")).code(0);
    assert_eq!(empty.run("table list --json").json()["tables"], json!([]));
    empty.run(&restore).code(0);
    assert_eq!(empty.run("table list").stdout, source.run("table list").stdout);
    assert_eq!([empty.ticks("sim"), empty.ticks("live")], [2, 2]);
    empty.run(&restore).code(0);

    for definition in ["signals --number 255", "sim --number 7"] {
        let other = Shop::new();
        other.run(&format!("table create {definition}")).code(0);
        other.run(&restore).code(1).reports(&["table 255 of these files is called sim"]);
        assert_eq!([other.ticks("255"), other.ticks("254")], [0, 0]);
        other.run(&format!("{restore} --table signals")).code(1).reports(&["it has live, sim"]);
        other.run(&format!("{restore} --table live")).code(0);
        assert_eq!([other.ticks("255"), other.ticks("live")], [0, 2]);
    }
}

#[test]
fn restore_says_where_only_one_side_has_a_name() {
    let source = Shop::new();
    source.run("table create sim --number 5").code(0);
    for table in ["sim", "255"] {
        source.feed(&format!("--table {table}")).code(0);
    }
    let other = Shop::new();
    for name in ["mine", "unused"] {
        other.run(&format!("table create {name}")).code(0);
    }
    let said =
        other.run(&format!("snapshot restore {} --dry-run", source.back_up())).code(0).stderr;
    assert!(said.contains("gives table 5 the name sim"), "{said}");
    assert!(said.contains("go to the cluster's table mine") && !said.contains("unused"), "{said}");
}

#[test]
fn journal_of_another_cluster_names_the_tables_or_sends_nothing() {
    let mut source = Shop::new();
    source.run("table create sim").code(0);
    source.feed("--table sim").code(0);
    source.0.take("a").kill();
    let restore = format!("journal restore --all {}", source.0.data_dir("a").display());

    let other = Shop::new();
    other.run("table create live").code(0);
    other.run(&restore).code(1).reports(&["table 255 of these files is called sim"]);
    assert_eq!(other.ticks("live"), 0);

    let empty = Shop::new();
    empty.run(&restore).code(0);
    assert_eq!(empty.ticks("sim"), 2);
}

#[test]
fn names_return_with_the_ticks_after_all_data_directories_are_lost() {
    let mut site = Site::new(1);
    site.has_journal = false;
    site.restore = "latest";
    site.nodes[0].more.push("--partition-bits=4".into());
    site.found();
    site.wait_calm();
    let file = site.path().join("ticks.csv");
    fs::write(&file, TICKS).expect("a file");
    site.run(0, &["table", "create", "sim"]).code(0);
    site.feed_with(&file, &["--table", "sim"]).wait(LONG).code(0);
    assert!(site.end(site.all(), Signal::TERM));
    fs::remove_dir_all(site.path().join("a")).expect("a directory");
    site.found();
    site.until("the table has its name and ticks", |site| {
        let shown = site.run(0, &["table", "show", "sim", "--json"]);
        (shown.status.success() && shown.json()["ticks"] == 2).then_some(())
    });
}

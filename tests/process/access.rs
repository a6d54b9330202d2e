//! Identities and their roles, as a firm sets them up and as its people use them.

mod audit;
pub mod certificates;
mod expiry;
mod names;
pub mod page;
mod revocation;
mod strangers;
mod table;
mod tls;

use crate::lanes::connect;
use serde_json::Value;
use std::fs;
use std::os::unix::fs::PermissionsExt;
use std::os::unix::process::CommandExt;
use std::path::{Path, PathBuf};
use std::process::Command;
use tokio::runtime::Runtime;
use zepto_client::message::{ReadAnswer, ReadRequest, Request, Response};
use zepto_client::{
    Client, ClientError, ClientOptions, ClusterSecret, ProducerOptions, Refusal, Tick, ask_once,
};
use zepto_cluster::topology::deletions::UNCOUNTED;
use zepto_cluster::topology::writers::{Scope, WriterStep};
use zepto_store::query::{KindSet, TimeRange};
use zepto_store::reading::{Part, Question, Step, Wanted};
use zepto_tests::harness::data::{self, START_NS};
use zepto_tests::harness::{
    Ended, LONG, Process, SECRET_VARIABLE, SOON, Site, binary, eventually, skipped, system,
};

pub const SECRET: &str = "the-secret-of-the-nodes-with-32-characters";

/// Replaces a file in one step.
pub fn put(path: &Path, text: &str) {
    let new = path.with_extension("new");
    fs::write(&new, text).and_then(|()| fs::rename(new, path)).expect("a file");
}

/// The secret file of an identity.
pub fn key(site: &Site, name: &str) -> PathBuf {
    site.path().join(format!("{name}.key"))
}

/// Runs `access` on the file of a cluster.
#[track_caller]
pub fn edit(site: &Site, line: &str) -> Ended {
    let mut command = Command::new(binary::path());
    command.arg("access").args(line.split(' ')).arg("--file=access.toml").current_dir(site.path());
    Process::spawn(command).wait(SOON)
}

#[track_caller]
pub fn add(site: &Site, name: &str, rights: &str) {
    edit(site, &format!("add {name} --key-file {name}.key --role {rights}")).code(0);
}

/// Gives the nodes a secret and an access file, and their commands the identity `root`.
pub fn protect(site: &mut Site) {
    put(&key(site, "node"), SECRET);
    add(site, "root", "admin");
    give_files(site, &[("secret-file", "node.key"), ("access-file", "access.toml")]);
    site.key = Some(key(site, "root"));
}

fn give_files(site: &mut Site, flags: &[(&str, &str)]) {
    for (flag, name) in flags {
        let flag = format!("--{flag}={}", site.path().join(name).display());
        site.nodes.iter_mut().for_each(|node| node.more.insert(0, flag.clone()));
    }
}

/// The options of a client, with an identity if the cluster has any.
pub fn options(site: &Site, name: &str) -> ClientOptions {
    let secret = site.key.as_ref().map(|_| ClusterSecret::open(&key(site, name)).expect("a key"));
    ClientOptions { secret, ..ClientOptions::new(site.nodes.iter().map(|node| &node.address)) }
}

/// A cluster with roles.
struct Firm(Site);

impl Firm {
    fn new(nodes: usize) -> Self {
        Self::with(nodes, |_| ())
    }

    fn with(nodes: usize, prepare: impl FnOnce(&mut Site)) -> Self {
        let mut site = Site::new(nodes).with_shared_folder();
        site.nodes[0].more.push("--partition-bits=4".into());
        protect(&mut site);
        prepare(&mut site);
        site.found();
        site.wait_calm();
        Self(site)
    }

    fn command(&self, program: &Path, name: &str, line: &str) -> Command {
        let mut command = Command::new(program);
        let at = &self.0.nodes[0].address;
        command
            .args(line.split(' '))
            .args([if line.starts_with("feed") { "--to" } else { "--at" }, at]);
        command.current_dir(self.0.path()).env(SECRET_VARIABLE, key(&self.0, name));
        command
    }

    fn spawn(&self, name: &str, line: &str) -> Process {
        Process::spawn(self.command(&binary::path(), name, line))
    }

    #[track_caller]
    fn run(&self, name: &str, line: &str) -> Ended {
        self.spawn(name, line).wait(LONG)
    }

    /// Runs another program in the directory of the cluster.
    #[track_caller]
    fn outside(&self, program: &str, line: &str) -> Ended {
        let mut command = Command::new(program);
        command.args(line.split_whitespace()).current_dir(self.0.path());
        let mut process = Process::spawn(command);
        process.close_stdin();
        process.wait(SOON)
    }

    fn connect(&self, name: &str) -> (Runtime, Client) {
        connect(options(&self.0, name))
    }

    fn ask(&self, name: &str, request: &Request) -> Result<Response, ClientError> {
        let ClientOptions { seeds, secret, .. } = options(&self.0, name);
        let runtime = Runtime::new().expect("a runtime");
        runtime.block_on(ask_once(&seeds[0], secret.as_ref(), request, SOON))
    }

    /// Writes a file with so many trades of each symbol.
    fn write(&self, file: &str, symbols: &[&str], rows: u64) {
        let row = |n| symbols.iter().map(move |it| format!("{},{it},trade,{n},1\n", START_NS + n));
        let text = data::HEADER.to_owned() + &String::from_iter((1..=rows).flat_map(row));
        put(&self.0.path().join(file), &text);
    }

    #[track_caller]
    fn count(&self, symbol: &str) -> u64 {
        let text = self.run("root", &format!("query count {symbol} --csv")).code(0).stdout;
        text.trim().rsplit(',').next().and_then(|it| it.parse().ok()).expect("a number")
    }

    /// The lines of the first node's audit log with an event.
    fn audit(&self, event: &str) -> Vec<Value> {
        let text = fs::read_to_string(self.0.path().join("a/audit.log")).expect("an audit log");
        assert!(text.is_ascii(), "{text}");
        let whole = text.split_inclusive('\n').filter(|line| line.ends_with('\n'));
        let lines = whole.map(|line| serde_json::from_str::<Value>(line).expect("JSON"));
        lines.filter(|line| line["event"] == event).collect()
    }
}

fn trade(symbol: u32, number: u64) -> Tick {
    Tick { symbol, event_time_ns: START_NS + number, price: 1, size: 1, ..Tick::default() }
}

#[test]
fn access_commands_edit_the_file_or_leave_it() {
    let site = Site::new(1).with_shared_folder();
    add(&site, "ann", "reader --symbols ES*,NQ --table 2 --expires 2099-01-31");
    let read = |name| fs::read_to_string(site.path().join(name)).expect("a file");
    let before = read("access.toml");
    assert!(!before.contains(read("ann.key").trim()));
    for file in ["access.toml", "ann.key"] {
        assert_eq!(site.path().join(file).metadata().unwrap().permissions().mode() & 0o77, 0);
    }
    for (line, code, words) in [
        ("add ann --role admin --key-file new.key", 1, "is there already"),
        ("add bob --role admin --key-file ann.key", 1, "the file exists"),
        ("add bob --role admin --table 1 --key-file new.key", 2, "only readers and producers"),
        ("add b\nb --role reader --key-file new.key", 2, "a name has"),
        ("remove bob", 1, "is not there"),
        ("remove ann --old-key", 1, "has no old key"),
    ] {
        edit(&site, line).code(code).reports(&[words]);
        assert!(read("access.toml") == before && !key(&site, "new").exists(), "{line}");
    }
    std::thread::scope(|scope| {
        for name in ["b", "c", "d", "e"] {
            scope.spawn(|| add(&site, name, "monitor"));
        }
    });
    let listed = edit(&site, "list --json").code(0).json();
    assert_eq!(listed["identities"].as_array().map(Vec::len), Some(5));
    assert_eq!(listed["identities"][0]["expires"], "2099-01-31T00:00:00Z");
}

#[test]
fn each_role_does_its_job_and_no_more() {
    let firm = Firm::new(2);
    let roles = ["monitor", "reader", "producer", "operator", "admin"];
    roles.iter().for_each(|role| add(&firm.0, role, role));
    firm.write("es.csv", &["ES"], 10);
    let elsewhere = format!("snapshot create --dir {}", firm.0.path().join("other").display());
    let jobs = [
        (2, "feed es.csv"),
        (2, "feed es.csv --overlap skip"),
        (2, "producers"),
        (3, "feed es.csv --overlap replace"),
        (0, "status"),
        (0, "member list"),
        (0, "rebalance status"),
        (0, "snapshot list"),
        (0, "history status"),
        (0, "plugin list"),
        (0, "losses"),
        (1, "symbols"),
        (1, "query trades ES --with-quotes"),
        (1, "watch ES --from 0 --limit 1"),
        (1, "replay ES"),
        (3, "snapshot create"),
        (4, &elsewhere),
        (3, "delete ES --kinds bid --yes"),
        (3, "weight a 100"),
    ];
    for (least, line) in jobs {
        if let Some(lower) = roles[..least].last() {
            let words = format!("the identity \"{lower}\" lacks the role {}", roles[least]);
            firm.run(lower, line).code(1).reports(&[&words]);
        }
        let done = firm.run(roles[least], line).code(0);
        assert!(!done.stderr.contains("denied"), "{line}: {}", done.stderr);
    }
    assert_eq!(firm.count("ES"), 10);
    assert_eq!(firm.run("reader", "whoami --json").code(0).json()["role"], "reader");
}

#[test]
fn restricted_reader_learns_nothing_of_other_symbols() {
    let firm = Firm::new(2);
    add(&firm.0, "ann", "reader --symbols ES* --table 0");
    firm.write("old.csv", &["HIDDEN1", "ESH5", "HIDDEN2", "HIDDEN3", "HIDDEN4"], 20_000);
    firm.run("root", "feed old.csv").code(0);
    firm.run("root", "feed old.csv --table 1").code(0);
    let watch = firm.spawn("ann", "watch * --from 0 --csv --limit 20010");
    eventually("the past", LONG, || (watch.stdout().lines().count() > 20_000).then_some(()));
    firm.run("root", "delete HIDDEN1 --yes").code(0);
    firm.write("new.csv", &["HIDDEN5", "HIDDEN2", "ESM5"], 10);
    firm.run("root", "feed new.csv").code(0);
    let own = |ended: Ended| {
        let ended = ended.code(0);
        assert!(!(ended.stdout.clone() + &ended.stderr).contains("HIDDEN"), "{}", ended.stderr);
        assert!(!ended.stderr.contains("deleted"), "{}", ended.stderr);
        ended.stdout.lines().filter(|line| line.starts_with("ES")).count()
    };
    assert_eq!(own(watch.wait(LONG)), 20_010);
    for (line, rows) in [("symbols", 2), ("query summary --csv", 2), ("replay * --csv", 20_010)] {
        assert_eq!(own(firm.run("ann", line)), rows, "{line}");
    }
    assert_eq!(own(firm.run("ann", "status --json")), 0);
    let denial = |symbol| firm.run("ann", &format!("query last {symbol}")).code(1).stderr;
    assert_eq!(denial("HIDDEN2").replace("HIDDEN2", "NEVER"), denial("NEVER"));
    for query in ["last ESH5", "count", "summary"] {
        firm.run("ann", &format!("query {query} --table 1"))
            .code(1)
            .reports(&["\"ann\"", "table 1"]);
    }

    // A program of her own tries ids, at the owners and through another node.
    let (runtime, client) = firm.connect("ann");
    let cut = runtime.block_on(client.cut()).unwrap();
    let view = client.view();
    let names = ReadRequest::Names(Vec::from_iter(0..9));
    let mut requests = vec![Request::Loads { window_ms: 0, symbols: 9 }];
    requests
        .extend(view.placement().members.iter().map(|it| Request::ReadAt(it.id, names.clone())));
    for (end, symbols) in
        cut.ends.iter().flat_map(|it| [(*it, None), (*it, Some(Vec::from_iter(0..9)))])
    {
        let times = TimeRange::ALL;
        let kinds = KindSet::ALL;
        let question =
            Question { table: None, times, kinds, wanted: Wanted::Summaries(Default::default()) };
        let parts = vec![Part { end, symbols }];
        let step = Step {
            question,
            index: cut.index,
            parts,
            cursor: None,
            rows_max: 99,
            allows_gaps: false,
        };
        requests
            .push(Request::ReadAt(view.owner(end.partition).unwrap().id, ReadRequest::Step(step)));
    }
    let mut series = 0;
    for answer in requests.iter().map(|request| firm.ask("ann", request).unwrap()) {
        assert!(!format!("{answer:?}").contains("HIDDEN"), "{answer:?}");
        if let Response::Read(ReadAnswer::Step(page)) = answer {
            series += page.unwrap().summaries.len();
        }
    }
    assert_eq!(series, 4);
    let last = |table| {
        let series = zepto_client::query::Series { table, symbol: "ESH5".into(), kinds: None };
        client.blocking_last(series, ..)
    };
    for _ in 0..20 {
        assert!(matches!((last(0), last(1)), (Ok(Some(_)), Err(ClientError::Denied(_)))));
    }
}

#[test]
fn restricted_producer_stores_only_its_series() {
    let firm = Firm::new(1);
    add(&firm.0, "gate", "producer --symbols ES* --table 0");
    firm.write("both.csv", &["ES", "NQ"], 1);
    firm.run("root", "feed both.csv").code(0);
    firm.write("nq.csv", &["NQ"], 1);
    firm.run("gate", "feed nq.csv").code(1).reports(&["\"gate\"", "symbol \"NQ\""]);
    let (runtime, root) = firm.connect("root");
    let ids = runtime.block_on(root.intern(&["ES".into(), "NQ".into()], SOON)).unwrap();
    for shared_memory in [true, false] {
        let (_runtime, client) =
            connect(ClientOptions { shared_memory, ..options(&firm.0, "gate") });
        let mut producer = client.producer(ProducerOptions::default());
        let own = trade(ids[0], 5);
        for tick in [own, trade(ids[1], 5), Tick { table: 1, ..own }, own] {
            producer.ingest_wait(&tick, SOON).unwrap();
            producer.flush(SOON);
        }
        let account = producer.account();
        assert_eq!((account.settled, account.refused), (2, [(Refusal::Denied, 2)].into()));
    }
    assert_eq!(["ES", "NQ", "ES --table 1"].map(|it| firm.count(it)), [5, 1, 0]);
}

#[test]
fn identity_cannot_take_over_a_feed_a_name_or_a_turn() {
    let mut firm = Firm::new(1);
    ["one", "two"].iter().for_each(|name| add(&firm.0, name, "producer"));
    let open = |firm: &Firm, name| {
        let (runtime, client) = firm.connect(name);
        runtime
            .block_on(client.named_producer("itch", Default::default(), Default::default()))
            .map(drop)
    };
    // What began with the secret goes on with a key.
    for (name, rows) in [("node", 5), ("one", 10)] {
        firm.write("es.csv", &["ES"], rows);
        assert_eq!(firm.run(name, "feed es.csv --json").code(0).acknowledged(), 5);
        open(&firm, name).unwrap();
    }
    firm.0.end([0], rustix::process::Signal::KILL);
    firm.0.start([0]);
    firm.0.wait_calm();
    assert!(matches!(open(&firm, "two"), Err(ClientError::Denied(why)) if why.contains("\"one\"")));
    firm.run("two", "producers --forget itch").code(1).reports(&["\"one\""]);
    assert_eq!(firm.run("two", "feed es.csv --json").code(0).acknowledged(), 0);
    firm.write("es.csv", &["ES"], 15);
    firm.run("two", "feed es.csv").code(1).reports(&["\"two\""]);
    assert_eq!(firm.count("ES"), 10);
    firm.run("one", "feed es.csv").code(0);
    assert_eq!(firm.count("ES"), 15);
    for (name, rows) in [("two", 16), ("one", 17), ("two", 18)] {
        firm.write("es.csv", &["ES"], rows);
        firm.run(name, "feed es.csv --overlap skip").code(0);
    }
    assert_eq!(firm.count("ES"), 18);

    let (runtime, client) = firm.connect("one");
    let lease =
        runtime.block_on(zepto_client::lease::Lease::take(&client, Some(0), || ())).unwrap();
    let take = WriterStep::Take { scope: Scope::Lease(Some(0)), seen: zepto_core::Epoch(u64::MAX) };
    let take = || firm.ask("two", &Request::Writer(7, take.clone())).unwrap();
    assert_eq!(take(), Response::Writer(None));
    drop(lease);
    eventually("the turn is free", SOON, || (take() != Response::Writer(None)).then_some(()));
    firm.run("root", "producers --forget itch").code(0);
    open(&firm, "two").unwrap();
}

#[test]
fn producer_of_a_listed_user_gets_shared_memory() {
    if !system::is_root() {
        return skipped("other users: they need root");
    }
    let firm = Firm::new(1);
    add(&firm.0, "gate", "producer --unix-user 4711");
    let program = firm.0.path().join("program");
    assert!(system::works("cp", &[binary::path().to_str().unwrap(), program.to_str().unwrap()]));
    for path in [firm.0.path(), &key(&firm.0, "gate")] {
        fs::set_permissions(path, fs::Permissions::from_mode(0o755)).unwrap();
    }
    for (user, shares) in [(4711, true), (4712, false)] {
        let mut command = firm.command(&program, "gate", "feed -");
        command.uid(user).gid(user);
        let mut feed = Process::spawn(command);
        let mut pipe = feed.take_stdin();
        let row = format!("{}{START_NS},U{user},trade,1,1\n", data::HEADER);
        std::io::Write::write_all(&mut pipe, row.as_bytes()).unwrap();
        eventually("the tick is stored", SOON, || {
            let counted = firm.run("root", &format!("query count U{user} --csv"));
            counted.stdout.ends_with(",1\n").then_some(())
        });
        // A process maps the ring of a lane over TCP twice, as it has both ends.
        let maps = fs::read_to_string(format!("/proc/{}/maps", feed.id())).unwrap();
        let lanes = maps.lines().filter(|line| line.contains("zepto-lane"));
        let files = Vec::from_iter(lanes.filter_map(|line| line.split_whitespace().nth(4)));
        let is_alone = |file: &&str| files.iter().filter(|it| *it == file).count() == 1;
        assert_eq!(files.iter().any(is_alone), shares, "{maps}");
        drop(pipe);
        feed.wait(SOON).code(0);
    }
}

#[test]
fn deletion_counts_no_hidden_ticks() {
    let firm = Firm::with(1, |site| add(site, "ann", "reader --symbols ES*"));
    firm.write("a.csv", &["ES1", "ES2", "HIDDEN"], 3);
    for line in ["feed a.csv", "delete ES1 --yes", "delete ES2 HIDDEN --yes"] {
        firm.run("root", line).code(0);
    }
    let answer = firm.ask("ann", &Request::DeletionsAfter { after: 0, applied: 0 });
    let Ok(Response::DeletionsAfter(all)) = answer else { panic!("{answer:?}") };
    assert_eq!(Vec::from_iter(all.iter().map(|(_, it)| it.ticks)), [3, UNCOUNTED]);
}

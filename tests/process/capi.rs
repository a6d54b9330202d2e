//! The C API: C and C++ programs that are built as users build them, beside real clusters.

use core::hash::BuildHasher;
use core::time::Duration;
use rustix::process::Signal;
use std::fs::{self, File};
use std::hash::RandomState;
use std::io::Write;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::sync::OnceLock;
use zepto_client::producer::Refused;
use zepto_client::{Client, ClientOptions, Kind, ProducerOptions, Refusal, Tick};
use zepto_tests::harness::{
    Cluster, Ended, Host, LONG, Process, SOON, binary, data, eventually, now, run, skipped, system,
};

pub(crate) fn top() -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).parent().expect("a workspace").to_owned()
}

/// Installs libzepto with its script, in the target directory because it is large. Tests in
/// other processes share it, until a file that it is made of changes.
pub(crate) fn prefix() -> &'static Path {
    static PREFIX: OnceLock<PathBuf> = OnceLock::new();
    PREFIX.get_or_init(|| {
        let library = binary::built("libzepto.so", "zepto-capi");
        let target = library.parent().expect("target/debug");
        let prefix = target.join("capi-prefix");
        let mut stamp = File::options().create(true).append(true).open(target.join("capi-stamp"));
        let stamp = stamp.as_mut().expect("a writable directory");
        stamp.lock().expect("a lock");
        let changed = |path: &Path| path.metadata().and_then(|it| it.modified()).expect("a file");
        let folders = ["include", "host/capi", "c-examples"].map(|folder| top().join(folder));
        let files = folders.iter().flat_map(|folder| folder.read_dir().expect("a folder"));
        let sources = files.map(|file| file.expect("a file").path()).chain([library.clone()]);
        let installed = stamp.metadata().ok().filter(|it| it.len() > 0 && prefix.exists());
        if installed.and_then(|it| it.modified().ok()) > sources.map(|one| changed(&one)).max() {
            return prefix;
        }
        let mut command = Command::new(top().join("host/capi/install.sh"));
        command.arg("--prefix").arg(&prefix).arg("--from").arg(target);
        let output = command.output().expect("bash");
        assert!(output.status.success(), "{}", String::from_utf8_lossy(&output.stderr));
        stamp.write_all(b"installed\n").expect("a writable file");
        prefix
    })
}

/// Builds a program from one source file, with the flags that pkg-config would print. Without
/// a flag it is not optimised, because that takes longer than the test runs.
pub(crate) fn build(directory: &Path, compiler: &str, source: &str, flags: &[&str]) -> PathBuf {
    let source = top().join(source);
    let stem = source.file_stem().expect("a name").to_string_lossy().into_owned();
    let program = directory.join(format!("{stem}-{}", compiler.replace('+', "p")));
    let is_cpp = source.extension().is_some_and(|extension| extension == "cpp");
    let mut command = Command::new(compiler);
    command.arg(if is_cpp { "-std=c++17" } else { "-std=c11" });
    command.args(["-Wall", "-Wextra", "-Werror", "-pthread"]).args(flags);
    command.arg("-I").arg(prefix().join("include")).arg(&source).arg("-o").arg(&program);
    command.arg("-L").arg(prefix().join("lib")).arg("-lzepto");
    command.arg(format!("-Wl,-rpath,{}", prefix().join("lib").display()));
    let output = command.output().unwrap_or_else(|error| panic!("{command:?}: {error}"));
    assert!(output.status.success(), "{}", String::from_utf8_lossy(&output.stderr));
    program
}

/// The path of a plugin that does nothing unless it is asked.
fn plugin() -> String {
    top().join("plugins/migrate-steady/migrate-steady.wasm").display().to_string()
}

pub(crate) fn program(path: &Path, arguments: &[&str]) -> Process {
    let mut command = Command::new(path);
    command.args(arguments);
    Process::spawn(command)
}

#[track_caller]
pub(crate) fn runs(path: &Path, arguments: &[&str]) -> Ended {
    program(path, arguments).wait(LONG).code(0)
}

/// The installed pairs of C and C++ compilers with their flags; the last pair uses sanitizers.
fn compilers() -> Vec<(&'static str, &'static str, &'static [&'static str])> {
    let all: [(_, _, &[&str]); 3] = [
        ("cc", "c++", &["-O1"]),
        ("clang", "clang++", &[]),
        ("gcc", "g++", &["-g1", "-fsanitize=address,undefined", "-fno-sanitize-recover=all"]),
    ];
    let is_installed = |(c, cpp, _): &(&str, &str, &[&str])| {
        let both = system::works(c, &["--version"]) && system::works(cpp, &["--version"]);
        if !both {
            skipped(&format!("the C API with {c}: it is not installed"));
        }
        both
    };
    all.into_iter().filter(is_installed).collect()
}

#[test]
fn examples_work_with_every_compiler() {
    for (c, cpp, flags) in compilers() {
        let directory = tempfile::tempdir().expect("a directory");
        let built = |source: &str| {
            let compiler = if source.ends_with(".cpp") { cpp } else { c };
            build(directory.path(), compiler, &format!("c-examples/{source}"), flags)
        };
        let cluster = Cluster::start(&[]);
        let at = cluster.nodes[1].address.clone();
        let fed = runs(&built("feed.c"), &[&at]);
        let want = "accepted 100000, acknowledged 100000, refused 0\n\
                    demo:ONE: 100000 trades, vwap 104.500000000\n";
        assert_eq!(fed.stdout, want);
        let made = data::make(directory.path(), 20_000);
        let file = made.file.to_string_lossy().into_owned();
        let fed = runs(&built("feed.cpp"), &[&at, &file]);
        assert_eq!(fed.stdout, "accepted 20000, acknowledged 20000, refused 0\n");
        let asked = runs(&built("query.cpp"), &[&at, "demo:ONE"]);
        let want = "trades 100000, open 100.000000000, high 109.000000000, low 100.000000000, \
                    close 109.000000000, vwap 104.500000000\n\
                    bars 1, with 100000 trades\n\
                    last 109.000000000 at 1723075200099999000\n\
                    ticks 100000 in 10 pages\n";
        assert_eq!(asked.stdout, want);
        let watched = runs(&built("watch.c"), &[&at, "0"]);
        // It prints another line for each change within its second.
        let has_all = |line: &str| line.matches(" ACTIVE at 127.0.0.1:").count() == 3;
        let lines = watched.stdout;
        assert!(!lines.is_empty() && lines.lines().all(has_all), "{lines}");
        let node = built("node.cpp");
        for more in [&[][..], &["100000", "polled"]] {
            let owned = tempfile::tempdir().expect("a directory");
            let owned = owned.path().join("node").to_string_lossy().into_owned();
            let node = runs(&node, &[&[owned.as_str()], more].concat());
            let want = "accepted 100000, acknowledged 100000, last tick there\ncounted 100000\n";
            assert_eq!(node.stdout, want);
        }
    }
}

#[test]
fn cpp_feed_equals_feed_command() {
    let directory = tempfile::tempdir().expect("a directory");
    let cluster = Cluster::start(&[]);
    let made = data::make(cluster.path(), 100_000);
    let handler = build(directory.path(), "c++", "c-examples/feed.cpp", &[]);
    let file = made.file.to_string_lossy().into_owned();
    let fed = runs(&handler, &[&cluster.nodes[0].address, &file]);
    assert_eq!(fed.stdout, "accepted 100000, acknowledged 100000, refused 0\n");
    for node in &cluster.nodes {
        assert_eq!(node.summary(), made.expected);
    }
    let bad = directory.path().join("bad.csv");
    for (time, price, reason) in [
        ("1700000000000000000", "1.0000000001", "9 decimals"),
        ("1735689600000123", "1", "not in nanoseconds"),
    ] {
        let text = format!("{}{time},a,trade,{price},1\n", data::HEADER);
        fs::write(&bad, text).expect("a file");
        let refused = program(&handler, &[&cluster.nodes[0].address, &bad.to_string_lossy()]);
        refused.wait(SOON).code(1).reports(&["line 2", reason]);
    }
}

/// Also with invalid arguments, other struct sizes, threads, callbacks, forks and closed handles.
#[test]
fn every_call_returns_a_status() {
    for (c, _, flags) in compilers() {
        let directory = tempfile::tempdir().expect("a directory");
        let abi = build(directory.path(), c, "host/capi/tests/c/abi.c", flags);
        let data = directory.path().join("node").to_string_lossy().into_owned();
        let ended = runs(&abi, &[&data, &plugin()]);
        assert!(ended.stdout.contains("all is as the header says"), "{}", ended.stdout);
    }
}

#[test]
fn embedded_nodes_restart_quietly_and_tell_readers_what_is_gone() {
    let directory = tempfile::tempdir().expect("a directory");
    let embedded = build(directory.path(), "c++", "host/capi/tests/c/embedded.cpp", &[]);
    let plugin = top().join("plugins/gossip/gossip.wasm");
    runs(&embedded, &[&directory.path().to_string_lossy(), &plugin.to_string_lossy()]);
}

#[test]
fn ten_thousand_handles_leak_nothing() {
    let directory = tempfile::tempdir().expect("a directory");
    let abi = build(directory.path(), "cc", "host/capi/tests/c/abi.c", &[]);
    let data = directory.path().join("node").to_string_lossy().into_owned();
    let ended = runs(&abi, &[&data, "cycles", "10000"]);
    assert!(ended.stdout.contains("10000 cycles"), "{}", ended.stdout);
}

#[test]
fn ucx_keeps_signals_of_cpp_program() {
    let directory = tempfile::tempdir().expect("a directory");
    let nodes = build(directory.path(), "c++", "host/capi/tests/c/ucx.cpp", &[]);
    let run = |directory: PathBuf, more: &[&str], tls: &str| {
        let mut command = Command::new(&nodes);
        command.arg(directory).args(more).env("UCX_TLS", tls).env("UCX_LOG_FILE", "stderr");
        Process::spawn(command).wait(LONG).code(0).stdout
    };
    for tls in ["shm", "tcp", "tcp,shm"] {
        let owned = tempfile::tempdir().expect("a directory");
        let want = "acknowledged 100000, counted 100000\nsignals are as they were\n";
        assert_eq!(run(owned.path().join("stopped"), &[], tls), want, "over {tls}");
        let want = "acknowledged 1000, counted 1000\n";
        let output = run(owned.path().join("left"), &["1000", "leave"], tls);
        assert_eq!(output, want, "over {tls}");
    }
}

#[test]
fn valgrind_finds_no_error_in_feed() {
    if !system::works("valgrind", &["--version"]) {
        skipped("libzepto under valgrind: it is not installed");
        return;
    }
    let directory = tempfile::tempdir().expect("a directory");
    let cluster = Cluster::start(&["--copies", "1"]);
    let feed = build(directory.path(), "cc", "c-examples/feed.c", &[]);
    let mut command = Command::new("valgrind");
    command.args(["--error-exitcode=99", "--leak-check=full", "--show-leak-kinds=definite"]);
    command.args(["--errors-for-leak-kinds=definite", "--quiet"]).arg(&feed);
    command.args([&cluster.nodes[0].address, "valgrind:ONE", "2000"]);
    let ended = Process::spawn(command).wait(LONG).code(0);
    assert!(ended.stdout.contains("acknowledged 2000"), "{}", ended.stdout);
}

#[test]
fn cmake_package_builds_examples() {
    if !system::works("cmake", &["--version"]) {
        skipped("the CMake package: cmake is not installed");
        return;
    }
    let directory = tempfile::tempdir().expect("a directory");
    let build = directory.path().join("build");
    let run = |command: &mut Command| {
        let output = command.output().expect("cmake");
        let text = [&output.stdout[..], &output.stderr].concat();
        assert!(output.status.success(), "{}", String::from_utf8_lossy(&text));
    };
    let prefix_path = format!("-DCMAKE_PREFIX_PATH={}", prefix().display());
    let examples = top().join("c-examples");
    run(Command::new("cmake").arg("-S").arg(examples).arg("-B").arg(&build).arg(prefix_path));
    run(Command::new("cmake").arg("--build").arg(&build));
    for program in ["node_cpp", "node_static"] {
        let data = directory.path().join(format!("of-{program}")).to_string_lossy().into_owned();
        let node = runs(&build.join(program), &[&data, "1000"]);
        assert!(node.stdout.contains("counted 1000"), "{}", node.stdout);
    }
    // The node accepts the plugins that CMake has built.
    for name in ["discovery_plugin_c.so", "discovery_plugin_cpp.so", "snapshot_hook_c.so"] {
        let plugin = build.join(name).to_string_lossy().into_owned();
        zepto_tests::harness::run(["plugin", "check", &plugin], SOON).code(0);
    }
}

#[test]
fn cmake_accepts_only_its_own_major_version() {
    if !system::works("cmake", &["--version"]) {
        skipped("the version of the CMake package: cmake is not installed");
        return;
    }
    let directory = tempfile::tempdir().expect("a directory");
    let script = directory.path().join("version.cmake");
    let file = prefix().join("lib/cmake/zepto/zeptoConfigVersion.cmake");
    for (wanted, is_accepted) in [("", true), ("1.7", true), ("0.5", false), ("1.999", false)] {
        let (major, count) = wanted.split_once('.').map_or(("0", 0), |(major, _)| (major, 2));
        let text = format!(
            "set(PACKAGE_FIND_VERSION \"{wanted}\")\nset(PACKAGE_FIND_VERSION_MAJOR {major})\n\
             set(PACKAGE_FIND_VERSION_COUNT {count})\ninclude({file:?})\n\
             message(${{PACKAGE_VERSION_COMPATIBLE}})\n"
        );
        fs::write(&script, text).expect("a file");
        let output = Command::new("cmake").arg("-P").arg(&script).output().expect("cmake");
        assert_eq!(output.stderr.starts_with(b"TRUE"), is_accepted, "{wanted}: {output:?}");
    }
}

/// The flags that pkg-config prints, if it is installed.
fn pkg_config(arguments: &[&str]) -> Option<Vec<String>> {
    if !system::works("pkg-config", &["--version"]) {
        skipped("the pkg-config file: pkg-config is not installed");
        return None;
    }
    let mut command = Command::new("pkg-config");
    command.env("PKG_CONFIG_PATH", prefix().join("lib/pkgconfig")).args(arguments);
    let output = command.output().expect("pkg-config");
    assert!(output.status.success(), "{}", String::from_utf8_lossy(&output.stderr));
    let text = String::from_utf8(output.stdout).expect("text");
    Some(text.split_whitespace().map(str::to_owned).collect())
}

#[test]
fn pkg_config_links_shared_and_static() {
    for is_static in [false, true] {
        let package = if is_static { "zepto-static >= 1.0" } else { "zepto >= 1.0" };
        let Some(flags) = pkg_config(&["--cflags", "--libs", package]) else { return };
        let directory = tempfile::tempdir().expect("a directory");
        let program = directory.path().join("abi");
        let mut command = Command::new("cc");
        command.args(["-std=c11", "-pthread", "-o"]).arg(&program);
        command.arg(top().join("host/capi/tests/c/abi.c"));
        command.args(flags);
        let output = command.output().expect("cc");
        assert!(output.status.success(), "{}", String::from_utf8_lossy(&output.stderr));
        let mut command = Command::new(&program);
        command.arg(directory.path().join("node")).arg(plugin());
        if !is_static {
            command.env("LD_LIBRARY_PATH", prefix().join("lib"));
        }
        let ended = Process::spawn(command).wait(LONG).code(0);
        assert!(ended.stdout.contains("all is as the header says"), "{}", ended.stdout);
    }
}

#[test]
fn watch_shows_dead_and_new_members() {
    let directory = tempfile::tempdir().expect("a directory");
    let mut cluster = Cluster::fast();
    let watch = build(directory.path(), "cc", "c-examples/watch.c", &[]);
    let watching = program(&watch, &[&cluster.nodes[0].address, "600"]);
    let shows = |text: &str| {
        eventually(&format!("the program prints {text:?}"), SOON, || {
            watching.stdout().contains(text).then_some(())
        });
    };
    shows(" c ACTIVE at ");
    let old = cluster.take("c");
    let old_address = old.address.clone();
    old.kill();
    shows(&format!(" c DEAD at {old_address}"));
    shows("node c is lost\n");
    let warning = format!("a node is lost node=\"c\" address={old_address:?}");
    eventually("a warning", SOON, || watching.stderr().contains(&warning).then_some(()));
    let new = cluster.node("c");
    let address = new.address.clone();
    cluster.nodes.push(new);
    shows(&format!(" c ACTIVE at {address}"));
    shows("node c has joined\n");
    cluster.take("c").stop(SOON).code(0);
    shows(&format!(" c DEAD at {address}"));
    // Each change is shown once, and in order.
    let text = watching.stdout();
    let indexes: Vec<u64> = text
        .lines()
        .filter_map(|line| line.strip_prefix("index ")?.split_once(':')?.0.parse().ok())
        .collect();
    assert!(indexes.len() > 3 && indexes.is_sorted_by(|a, b| a < b), "{indexes:?}");
    watching.signal(Signal::KILL);
}

/// It gets each trade once, stored or new, also of a later symbol and when a node dies.
#[test]
fn strategy_publishes_a_signal_for_each_crossing() {
    let mut cluster = Cluster::fast();
    let strategy = build(cluster.path(), "c++", "c-examples/strategy.cpp", &[]);
    // Each trade but the first of its symbol crosses the average.
    let feed = |cluster: &Cluster, times: core::ops::Range<u64>, symbols: u64| {
        let file = cluster.path().join(format!("{}.csv", times.start));
        let row = |time: u64, symbol: &str| {
            let ns = 1_723_075_200_000_000_000 + time;
            let price = 100 + time % 2 * 10;
            format!("{ns},{symbol},trade,{price},1\n")
        };
        let rows = times.flat_map(|time| {
            let selected = (0..symbols).map(move |symbol| row(time, &format!("fx:{symbol}")));
            selected.chain([row(time, "other")])
        });
        fs::write(&file, data::HEADER.to_owned() + &rows.collect::<String>()).expect("a file");
        cluster.feed(&file, &[]).code(0);
    };
    feed(&cluster, 0..10, 8);
    let mut running = program(&strategy, &[&cluster.nodes[0].address, "fx:"]);
    let prints = |text: &str, times: usize| {
        eventually(&format!("the program prints {text:?} {times} times"), SOON, || {
            (running.stdout().matches(text).count() >= times).then_some(())
        });
    };
    prints("caught up after 80 trades\n", 1);
    feed(&cluster, 10..20, 8);
    cluster.take("c").kill();
    cluster.wait_state("a", "c", "DEAD", SOON);
    feed(&cluster, 20..30, 9);
    prints(" fx:", 169);
    running.close_stdin();
    let ended = running.wait(SOON).code(0);
    assert!(ended.stdout.ends_with("250 trades, 169 signals\n"), "{}", ended.stdout);
    assert_eq!(ended.stdout.matches("buy fx:8 at 110\n").count(), 5);
}

/// The node is paused, so it cannot tell which ids it has issued.
#[test]
fn ticks_with_unheard_ids_wait_for_a_slow_node() {
    let directory = tempfile::tempdir().expect("a directory");
    let node = Host::start("a", directory.path(), &[], &["--copies", "1"]);
    node.wait_ready();
    let runtime = tokio::runtime::Runtime::new().expect("a runtime");
    let connect = || runtime.block_on(Client::connect(ClientOptions::new([&node.address]), SOON));
    let client = connect().expect("a client");
    let other = connect().expect("a client");
    let mut producer = client.producer(ProducerOptions::default());
    producer.keep_refused();
    let symbol = runtime.block_on(other.intern(&["new".into()], SOON)).expect("an id")[0];
    let tick = |symbol, price| Tick { symbol, price, kind: Kind::TRADE, ..Tick::default() };
    node.process.signal(Signal::STOP);
    eventually("the node stands still", SOON, || {
        let status = fs::read_to_string(format!("/proc/{}/status", node.process.id()));
        status.ok()?.contains("(stopped)").then_some(())
    });
    for price in 0..1000 {
        // Some of the wrong ids are in the partition of the right one.
        assert_eq!(producer.ingest(&tick(symbol + 1000 + price as u32, price)), Ok(()));
        assert_eq!(producer.ingest(&tick(symbol, price)), Ok(()));
    }
    node.process.signal(Signal::CONT);
    assert_eq!(producer.flush(SOON).settled, 1000);
    let mut refused: Vec<Refused> = core::iter::from_fn(|| producer.next_refused()).collect();
    refused.sort_by_key(|refused| refused.tick.price);
    let wrong = (0..1000).map(|price| tick(symbol + 1000 + price as u32, price));
    let wrong = wrong.map(|tick| Refused { tick, reason: Refusal::UnknownSymbol });
    assert!(refused.into_iter().eq(wrong));
    let stored = runtime.block_on(client.ticks("new", ..).page_after(None, 2000)).expect("ticks");
    assert!(stored.ticks.iter().map(|tick| tick.price).eq(0..1000));
}

/// The producer is killed at 100 random moments. Each acknowledged tick is there, and only once.
#[test]
fn killed_producer_loses_no_acknowledged_tick() {
    let directory = tempfile::tempdir().expect("a directory");
    let killed = build(directory.path(), "c++", "host/capi/tests/c/killed.cpp", &["-O2"]);
    let cluster = Cluster::start(&["--memory", "512MiB"]);
    let at = cluster.nodes[0].address.as_str();
    let mut acknowledged = 0;
    let mut there = 0;
    for round in 0..100u64 {
        let symbol = format!("killed:{round}");
        let sending = program(&killed, &["send", at, &symbol]);
        // The kill comes before the producer has a lane, or up to some thousand ticks later.
        let pause = Duration::from_micros(RandomState::new().hash_one(round) % 40_000);
        println!("round {round}: killed after {pause:?}");
        if round % 4 > 0 {
            let has_begun = || (!sending.stdout().is_empty()).then_some(());
            eventually("the producer has begun to send", SOON, has_begun);
        }
        let until = now() + pause;
        while now() < until {
            std::hint::spin_loop();
        }
        sending.signal(Signal::KILL);
        let ended = sending.wait(SOON).killed_by(Signal::KILL);
        let lines = ended.stdout.rsplit_once('\n').map_or("", |(whole, _)| whole);
        let last: u64 = lines.lines().next_back().map_or(0, |line| line.parse().expect("a number"));
        let found = runs(&killed, &["check", at, &symbol, &last.to_string()]);
        acknowledged += last;
        there += found.stdout.trim().parse::<u64>().expect("a number");
    }
    println!("100 kills: {acknowledged} ticks were acknowledged, {there} are there");
    assert!(acknowledged > 0 && there >= acknowledged);
    run(["status", "--at", at], SOON).code(0);
}

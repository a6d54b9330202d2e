//! The fifteen plugins of `plugin new` build for both targets, and do what their README says.

use super::succeeds;
use rustix::process::Signal;
use serde_json::{Value, json};
use std::fs;
use std::io::{BufRead, BufReader, Read, Write};
use std::net::TcpListener;
use std::os::unix::ffi::OsStrExt;
use std::path::{Path, PathBuf};
use std::process::Command;
use zepto_tests::harness::process::zepto_host;
use zepto_tests::harness::{Ended, Host, LONG, Process, SOON, eventually, run, skipped, system};

const KINDS: [&str; 5] = ["discovery", "strategy", "hook", "decoder", "transform"];
const WASM: &str = "wasm32-unknown-unknown";
/// An awkward name for a folder, and what it gives.
const FOLDER: (&str, &str) = ("2 'Nodes' $é", "my-2-nodes");

fn new(directory: &Path, kind: &str, language: &str) -> Ended {
    let mut command = zepto_host(["plugin", "new", "--kind", kind, "--lang", language]);
    command.arg(directory);
    Process::spawn(command).wait(SOON)
}

/// Starts a trial of a plugin.
fn start(file: &Path, config: &str, more: &[&str]) -> Process {
    let mut command = zepto_host(["plugin", "try", "--allow-native", "--json", "--config", config]);
    command.args(["--limit", "event=10s"]).args(more).arg(file);
    Process::spawn(command)
}

/// Runs a trial with the URL of a server in its configuration. The server gives one answer, and
/// the body of the request is returned.
fn with_server(file: &Path, method: &str, status: u16, answer: &str) -> (Ended, String) {
    let server = TcpListener::bind("127.0.0.1:0").expect("a port");
    server.set_nonblocking(true).expect("a socket");
    let url = format!("http://{}/x", server.local_addr().expect("an address"));
    let grant = format!("http={method} {url}");
    let mut trial = start(file, &json!({"url": url}).to_string(), &["--grant", &grant]);
    let (stream, _) = eventually("a request", LONG, || {
        assert!(trial.is_running(), "{}", trial.stderr());
        server.accept().ok()
    });
    let mut reader = BufReader::new(&stream);
    let lines = reader.by_ref().lines().map(|line| line.expect("a line").to_lowercase());
    let head: Vec<String> = lines.take_while(|line| !line.is_empty()).collect();
    assert_eq!(head[0], format!("{} /x http/1.1", method.to_lowercase()));
    let length = head.iter().find_map(|line| line.strip_prefix("content-length: ")?.parse().ok());
    let mut body = String::new();
    reader.take(length.unwrap_or(0)).read_to_string(&mut body).expect("a body");
    let length = answer.len();
    write!(&stream, "HTTP/1.1 {status} X\r\ncontent-length: {length}\r\n\r\n{answer}")
        .expect("an answer");
    (trial.wait(LONG), body)
}

/// The values of a key in a list of objects.
fn column(rows: &Value, key: &str) -> Value {
    rows.as_array().expect("a list").iter().map(|row| row[key].clone()).collect()
}

/// Checks a plugin with its own configuration.
fn works(kind: &str, folder: &Path, file: &Path) {
    let checked = run(["plugin", "check", "--json", &file.to_string_lossy()], LONG).code(0).json();
    assert_eq!(checked["name"], FOLDER.1);
    let config = format!("@{}", folder.join("config.json").display());
    if kind == "decoder" {
        return decodes(file, &config, &folder.join("sample.txt"));
    }
    if kind == "transform" {
        let sample = folder.join("sample.csv");
        let found = start(file, &config, &["--input", &sample.to_string_lossy()]);
        let averages = column(&found.wait(LONG).code(0).json()["rows"], "average");
        let averages: Vec<f64> = serde_json::from_value(averages).expect("numbers");
        return assert_eq!(averages, [210.0, 402.75, 210.5, 211.5]);
    }
    let found = start(file, &config, &[]).wait(LONG).code(0).json();
    match kind {
        "discovery" => {
            assert_eq!(
                column(&found["nodes"], "address"),
                json!(["127.0.0.1:9000", "127.0.0.1:9001"])
            );
        }
        "strategy" => {
            assert_eq!(column(&found["moves"], "partition"), json!([0, 1]));
            assert_eq!(column(&found["moves"], "to"), json!(["b", "b"]));
            assert_eq!((&found["rest"], &found["ask_again_s"]), (&json!("balanced"), &json!(60)));
        }
        // Whether it is a busy hour depends on the time of the test.
        _ => assert_eq!(found["events"][0]["event"], "begin"),
    }
}

/// Checks a decoder with its sample, and with one that needs many replies and has a bad record.
fn decodes(file: &Path, config: &str, sample: &Path) {
    let tried = |input: &Path| {
        let more = ["--input", &input.to_string_lossy(), "--date", "2024-08-08"];
        start(file, config, &more).wait(LONG)
    };
    let found = tried(sample).code(0).json();
    assert_eq!(column(&found["rows"], "kind"), json!(["bid", "ask", "trade", "trade"]));
    assert_eq!(found["rows"][3]["symbol"], "MSFT");
    assert_eq!(found["rows"][3]["price"], 402_750_000_000_u64);
    assert_eq!(found["rows"][3]["event_time_ns"], 1_723_123_801_500_000_000_u64);
    assert_eq!(found["notes"], json!({"heartbeat, no tick": 1}));
    let long = sample.with_extension("long");
    let text = fs::read_to_string(sample).expect("a sample");
    fs::write(&long, text.repeat(1000) + &text.replace('Q', "?")).expect("a file");
    tried(&long).code(1).reports(&["byte 185000", "the type is none of T, Q, H"]);
}

/// Checks that a plugin in a node takes a valid configuration, and nothing of an invalid one.
fn takes_new_configuration(kind: &str, file: &Path) {
    let home = tempfile::tempdir().expect("a directory");
    let other = TcpListener::bind("127.0.0.1:0").expect("a port");
    let port = other.local_addr().expect("an address").port();
    // Each kind reads its own keys.
    let config = home.path().join("config.json");
    let write = |json: Value| fs::write(&config, json.to_string()).expect("a file");
    write(json!({"node": "none"}));
    let plugin = format!("p={}", file.display());
    let own = format!("p=@{}", config.display());
    let mut more = vec!["--allow-native", "--plugin", &plugin, "--plugin-config", &own];
    more.extend(["--partition-bits", "4", "--limit", "p:event=10s"]);
    more.extend(if kind == "discovery" { &["--expect", "1"][..] } else { &[] });
    let node = Host::start("a", &home.path().join("a"), &[], &more);
    node.wait_ready();
    let busy = |until| json!({"from_hour": 0, "until_hour": until});
    let nodes = json!([{"id": "b", "host": "127.0.0.1", "port": port}]);
    for (json, words) in [
        (json!({"node": "a", "busy": busy(24), "nodes": nodes}), "new configuration"),
        (json!({"node": "x", "busy": busy(0), "url": 1, "symbols": 1}), "stays in force"),
    ] {
        write(json);
        node.process.signal(Signal::HUP);
        node.process.wait_for(words, SOON);
    }
    node.process.wait_for(" must be a ", SOON);
    let (command, words) = match kind {
        "discovery" => ("plugin list --json", r#""nodes":1"#),
        "strategy" => ("rebalance plan --strategy p --json", "belong on one node"),
        _ => ("snapshot create", "the busy hours"),
    };
    eventually(words, SOON, || {
        let ended = node.run(&Vec::from_iter(command.split(' ')));
        (ended.stdout + &ended.stderr).contains(words).then_some(())
    });
}

/// Checks what other configurations make a plugin do.
fn follows_configuration(kind: &str, file: &Path) {
    if matches!(kind, "decoder" | "transform") {
        let tried = start(file, r#"{"zone": 5, "trades": 0}"#, &["--input", "-"]);
        let rule = if kind == "decoder" { "zone must be a text" } else { "trades must be a whole" };
        tried.wait(LONG).code(1).reports(&[rule]);
        return;
    }
    takes_new_configuration(kind, file);
    let tried = |config: Value| start(file, &config.to_string(), &[]).wait(LONG);
    match kind {
        "discovery" => {
            let list = json!({"nodes": [{"id": "c", "host": "fd00::3", "port": 9}]}).to_string();
            let found = with_server(file, "GET", 200, &list).0.code(0).json();
            assert_eq!(column(&found["nodes"], "address"), json!(["[fd00::3]:9"]));
            tried(json!({"nodes": [{"id": "a"}]})).code(1).reports(&["id, host and port"]);
        }
        "strategy" => {
            let found = tried(json!({"node": "a", "symbols": ["NQ", "new", "NQ"]})).code(0).json();
            assert_eq!((&found["moves"], &found["stays"]), (&json!([]), &json!([1])));
            tried(json!({"node": "a", "symbols": "ES"})).code(1).reports(&["a list of names"]);
        }
        _ => {
            let found = tried(json!({"busy": {"from_hour": 0, "until_hour": 24}})).code(0).json();
            assert_eq!(
                column(&found["events"], "event"),
                json!(["begin", "abort", "delete", "restore"])
            );
            let again_ns = found["events"][0]["again_ns"].as_u64().expect("a time");
            assert!(again_ns > 0 && again_ns.is_multiple_of(86_400_000_000_000), "{found}");
            let (ended, body) = with_server(file, "POST", 200, "");
            assert!(body.starts_with("file:///") && body.ends_with("-made-up"), "{body}");
            ended.code(0).reports(&[&body, "the server has the message"]);
            with_server(file, "POST", 500, "")
                .0
                .code(1)
                .reports(&["commit: the server answers 500"]);
        }
    }
}

fn builds_with_make(language: &str, has_wasm: bool) {
    let directory = tempfile::tempdir().expect("a directory");
    if !has_wasm {
        skipped(&format!("new plugins in {language} for Wasm: its toolchain is not installed"));
    }
    for kind in KINDS {
        let folder = directory.path().join(kind).join(FOLDER.0);
        new(&folder, kind, language).code(0);
        for ending in if has_wasm { &["so", "wasm"][..] } else { &["so"] } {
            let file = format!("{}.{ending}", FOLDER.1);
            let output =
                Command::new("make").arg(&file).current_dir(&folder).output().expect("make");
            assert_eq!(String::from_utf8_lossy(&output.stderr), "", "{kind}: {file}");
            works(kind, &folder, &folder.join(file));
        }
        follows_configuration(kind, &folder.join(format!("{}.so", FOLDER.1)));
    }
}

#[test]
fn new_plugins_in_c_work() {
    let has = |program| system::works(program, &["--version"]);
    builds_with_make("c", has("clang") && has("wasm-ld"));
}

#[test]
fn new_plugins_in_cpp_work() {
    let empty = ["-x", "c++", "/dev/null", "-o", "/dev/null", "-mexec-model=reactor"];
    let arguments = [&["--target=wasm32-wasi", "-include", "stdlib.h"][..], &empty].concat();
    builds_with_make("cpp", system::works("clang++", &arguments));
}

/// The environment with which cargo builds for Wasm. Without the target of rustup, that is a
/// sysroot of the standard library that `plugins/build.sh` has built with Debian's compiler.
fn wasm_environment(sysroot: &Path) -> Option<Vec<(&'static str, String)>> {
    let print = |arguments: &[&str]| {
        PathBuf::from(succeeds(Command::new("rustc").arg("--print").args(arguments)).trim())
    };
    if print(&["target-libdir", "--target", WASM]).is_dir() {
        return Some(Vec::new());
    }
    let built = Path::new(env!("CARGO_TARGET_TMPDIR")).join(format!("../wasm/{WASM}/wasm/build"));
    let inside = |folder: PathBuf| {
        fs::read_dir(folder).into_iter().flatten().map(|entry| entry.expect("an entry").path())
    };
    // Each library is in PACKAGE/HASH/out.
    let units = inside(built).flat_map(inside);
    let mut libraries: Vec<PathBuf> = units.flat_map(|unit| inside(unit.join("out"))).collect();
    libraries.retain(|path| path.extension().is_some_and(|ending| ending == "rlib"));
    libraries.sort_by_key(|path| path.metadata().and_then(|file| file.modified()).expect("a time"));
    let folder = sysroot.join(format!("lib/rustlib/{WASM}/lib"));
    fs::create_dir_all(&folder).expect("a directory");
    // The compiler finds these by their names, so those of earlier builds must stay out.
    let mut by_name = ["std", "core", "alloc", "compiler_builtins", "panic_abort"]
        .map(|name| (format!("lib{name}-"), false));
    for library in libraries.iter().rev() {
        let name = library.file_name().expect("a name").to_string_lossy();
        let named = by_name.iter_mut().find(|(start, _)| name.starts_with(start));
        if named.is_some_and(|(_, is_there)| std::mem::replace(is_there, true)) {
            continue;
        }
        for file in [library.clone(), library.with_extension("rmeta")] {
            let link = folder.join(file.file_name().expect("a name"));
            std::os::unix::fs::symlink(file, link).expect("a link");
        }
    }
    let linker = print(&["target-libdir"]).join("../bin/rust-lld");
    by_name.iter().all(|(_, is_there)| *is_there).then(|| {
        vec![
            ("RUSTC", "/usr/bin/rustc".into()),
            ("CARGO_ENCODED_RUSTFLAGS", format!("--sysroot={}", sysroot.display())),
            ("CARGO_TARGET_WASM32_UNKNOWN_UNKNOWN_LINKER", linker.display().to_string()),
        ]
    })
}

#[test]
fn new_plugins_in_rust_work() {
    let directory = tempfile::tempdir().expect("a directory");
    // A workspace above the folder does not claim the plugin.
    fs::write(directory.path().join("Cargo.toml"), "[workspace]\n").expect("a file");
    let for_wasm = wasm_environment(&directory.path().join("sysroot"));
    if for_wasm.is_none() {
        skipped("new plugins in Rust for Wasm: run plugins/build.sh first");
    }
    let folder = directory.path().join(FOLDER.0);
    let library = FOLDER.1.replace('-', "_");
    new(&folder, KINDS[0], "rust").code(0);
    let build = |arguments: &[&str], environment: &[(&str, String)]| {
        let mut command = Command::new(env!("CARGO"));
        command.args(["build", "--offline", "--quiet", "--target-dir", "target"]).args(arguments);
        command.env("CARGO_PROFILE_DEV_DEBUG", "false").env("CARGO_INCREMENTAL", "0");
        let output = command.envs(environment.iter().cloned()).current_dir(&folder).output();
        assert_eq!(String::from_utf8_lossy(&output.expect("cargo").stderr), "");
    };
    for kind in KINDS {
        // All are built in one folder, so that the SDK is compiled once.
        let own = directory.path().join(kind).join(FOLDER.0);
        new(&own, kind, "rust").code(0);
        let read = |folder: &Path, file| fs::read(folder.join(file)).expect("a file");
        assert_eq!(read(&own, "Cargo.toml"), read(&folder, "Cargo.toml"));
        fs::write(folder.join("src/lib.rs"), read(&own, "src/lib.rs")).expect("a file");
        build(&[], &[]);
        let native = folder.join(format!("target/debug/lib{library}.so"));
        works(kind, &own, &native);
        follows_configuration(kind, &native);
        let Some(environment) = &for_wasm else {
            continue;
        };
        build(&["--release", "--target", WASM], environment);
        works(kind, &own, &folder.join(format!("target/{WASM}/release/{library}.wasm")));
    }
}

#[test]
fn new_plugin_needs_an_empty_folder() {
    let directory = tempfile::tempdir().expect("a directory");
    let mine = directory.path().join(".mine");
    fs::write(&mine, "kept").expect("a file");
    new(directory.path(), "hook", "c").code(1).reports(&["is not empty"]);
    new(&mine, "hook", "c").code(1).reports(&["plugin new", ".mine"]);
    new(&directory.path().join("x"), "sink", "c").code(2).reports(&["discovery, strategy, hook"]);
    assert_eq!(system::entries(directory.path()), [".mine"]);

    let folder = directory.path().join(std::ffi::OsStr::from_bytes(b"Empty\xff\nFolder"));
    fs::create_dir(&folder).expect("a directory");
    let mut here = zepto_host(["plugin", "new", ".", "--kind", "hook", "--lang", "c++"]);
    here.current_dir(&folder);
    Process::spawn(here).wait(SOON).code(0);
    let readme = fs::read_to_string(folder.join("README.md")).expect("a README");
    assert!(readme.contains("plugin try empty-folder.wasm --config @config.json"), "{readme}");
}

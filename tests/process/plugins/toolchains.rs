//! Plugins from ordinary toolchains: the examples in plugins/examples are built as their README
//! says, and run in a cluster. And how a fault of a plugin reaches operators.

use super::{ENDLESS, plugin, write};
use core::time::Duration;
use serde_json::{Value, json};
use std::path::{Path, PathBuf};
use std::process::Command;
use zepto_tests::harness::{Host, LONG, SOON, cluster, eventually, pause, run, skipped, system};

/// What each example prints when an instance begins.
const GREETING: &str = "no labels yet";

fn top() -> &'static Path {
    Path::new(env!("CARGO_MANIFEST_DIR")).parent().expect("a workspace")
}

/// A path for modules and for the caches of compilers, which the next run uses again.
fn built(name: &str) -> PathBuf {
    let directory = Path::new(env!("CARGO_TARGET_TMPDIR")).join("toolchains");
    std::fs::create_dir_all(&directory).expect("a directory");
    directory.join(name)
}

/// Runs a command in the directory of an example.
#[track_caller]
fn build(example: &str, command: &mut Command) {
    let output = command.current_dir(top().join("plugins/examples").join(example)).output();
    let output = output.expect("a compiler");
    assert!(output.status.success(), "{command:?}: {}", String::from_utf8_lossy(&output.stderr));
}

/// The path that a program prints, if it exists.
fn path_from(program: &str, arguments: &[&str]) -> Option<PathBuf> {
    let output = Command::new(program).args(arguments).output().ok()?;
    Some(PathBuf::from(String::from_utf8_lossy(&output.stdout).trim())).filter(|path| path.exists())
}

/// Where clang has a library for WASI.
fn wasi_library(name: &str) -> Option<PathBuf> {
    path_from("clang", &["--target=wasm32-wasi", &format!("-print-file-name={name}")])
        .filter(|_| system::works("wasm-ld", &["--version"]))
}

fn by_clang(example: &str, compiler: &str, flags: &[&str]) -> PathBuf {
    let module = built(&format!("{example}.wasm"));
    let mut command = Command::new(compiler);
    command.args(["--target=wasm32-wasi", "-mexec-model=reactor", "-Wl,--stack-first"]);
    command.args(["-O2", "-I../../../include"]);
    command.args(["-Wall", "-Wextra", "-Werror"]).args(flags).arg(format!("labels.{example}"));
    build(example, command.arg("-o").arg(&module));
    module
}

/// Runs an example with the default limits and no grant. Its fault must contain `fault`.
fn serve(module: &Path, fault: &str) {
    let directory = tempfile::tempdir().expect("a directory");
    let named = format!("labels={}", module.display());
    // Only the time for an event is longer, for a busy machine.
    let own = ["--plugin", &named, "--limit", "labels:event=5s"];
    let common = ["--profile", "fast", "--partition-bits", "4"];
    let process = Host::spawn("a", &directory.path().join("a"), &[], &[own, common].concat());
    process.wait_for(GREETING, LONG);
    let node = Host::serving("a", process);
    let other = Host::start("b", &directory.path().join("b"), &[&node.address], &common);
    cluster::wait_balanced(&other, 2);
    let snapshot = |label| {
        // Within the same second, the cluster would change the label, to get another name.
        pause(Duration::from_secs(1));
        other.run(&["snapshot", "create", "--label", label])
    };
    let count = |words: &str| node.process.stderr().matches(words).count();

    for instance in 1..=2 {
        snapshot("open").code(0);
        let again = snapshot("open").stderr;
        assert!(again.contains("the label is taken"), "{again}\n{}", node.process.stderr());
        eventually("the log has both requests", SOON, || {
            (count("label \"open\", request 2") == instance).then_some(())
        });
        assert_eq!((count(GREETING), count("label \"open\", request 1")), (instance, instance));
        if instance == 1 {
            // A hook that fails forbids nothing.
            snapshot("crash").code(0);
            eventually("the plugin runs again", SOON, || {
                let seen = plugin(&node);
                (seen["restarts"] == 1 && seen["state"] == "running").then_some(())
            });
            let list = node.run(&["plugin", "list"]).code(0).stdout;
            assert!(list.contains(fault) && list.contains("asked to crash"), "{list}");
        }
    }
    let log = node.process.stderr();
    assert!(!log.contains("was refused") && !log.contains("constructors"), "{log}");
}

fn check(module: &Path) -> Value {
    run(["plugin", "check", &module.to_string_lossy(), "--json"], LONG).code(0).json()
}

#[test]
fn c_with_wasi_libc_runs() {
    if wasi_library("libc.a").is_none() {
        return skipped("the example in C: it needs clang, lld and wasi-libc");
    }
    let module = by_clang("c", "clang", &["-std=c11"]);
    let facts = check(&module);
    assert_eq!(facts["wasi"], json!(["fd_fdstat_get", "fd_write", "proc_exit"]), "{facts}");
    assert_eq!(facts["wasi_closed"], json!(["fd_close", "fd_seek"]), "{facts}");
    assert_eq!(facts["warnings"], json!([]), "{facts}");
    serve(&module, "labels: trap: it exited with status 3");
}

#[test]
fn cpp_with_its_standard_library_runs() {
    if wasi_library("libc++.a").is_none() {
        return skipped("the example in C++: it needs clang, lld, wasi-libc and libc++ for wasm32");
    }
    serve(&by_clang("cpp", "clang++", &["-std=c++17", "-fno-exceptions"]), "labels: trap: ");
}

#[test]
fn rust_for_wasi_runs() {
    const TARGET: &str = "wasm32-wasip1";
    const DEBIAN: &str = "/usr/bin/rustc";
    let mut cargo = Command::new("cargo");
    // Without optimisation, the standard library is built in half of the time.
    // That library has dependencies of its own, which cargo may have to download.
    cargo.args(["build", "--locked", "--target", TARGET, "--target-dir"]).arg(built("rust"));
    cargo.envs([("CARGO_PROFILE_DEV_DEBUG", "false"), ("CARGO_INCREMENTAL", "0")]);
    cargo.env_remove("RUSTFLAGS");
    if path_from("rustc", &["--print", "target-libdir", "--target", TARGET]).is_none() {
        let sysroot = path_from(DEBIAN, &["--print", "sysroot"]);
        let has_source = sysroot.is_some_and(|root| root.join("lib/rustlib/src/rust").exists());
        let Some(libc) = wasi_library("libc.a").filter(|_| has_source) else {
            return skipped("the example in Rust: it needs wasm32-wasip1, or rust-web-src");
        };
        let libraries = libc.parent().expect("a directory").display();
        cargo.args(["-Zbuild-std=std,panic_abort", "-Zbuild-std-features="]);
        cargo.envs([("RUSTC_BOOTSTRAP", "1"), ("RUSTC", DEBIAN)]);
        cargo.env("RUSTFLAGS", format!("-Clink-self-contained=no -L{libraries}"));
        let host = path_from("rustc", &["--print", "target-libdir"]).expect("a compiler");
        cargo.env("CARGO_TARGET_WASM32_WASIP1_LINKER", host.with_file_name("bin/rust-lld"));
    }
    build("rust", &mut cargo);
    serve(&built("rust").join(TARGET).join("debug/labels.wasm"), "labels: trap: ");
}

#[test]
fn go_runs() {
    if !system::works("go", &["version"]) {
        return skipped("the example in Go: it needs go, 1.24 or newer");
    }
    let module = built("go.wasm");
    let mut go = Command::new("go");
    go.envs([("GOOS", "wasip1"), ("GOARCH", "wasm"), ("GOTOOLCHAIN", "local")]);
    go.env("GOCACHE", built("go")).args(["build", "-buildmode=c-shared", "-buildvcs=false"]);
    build("go", go.arg("-o").arg(&module));
    serve(&module, "it printed \"panic: asked to crash\"");
}

#[test]
fn fault_is_one_line_with_its_cause_first() {
    const FAULT: &str = "trap: wasm `unreachable` instruction executed; in plan";
    let directory = tempfile::tempdir().expect("a directory");
    let traps = ENDLESS
        .replace(
            "(i32.const 0x110)) (then (loop $l (br $l)))",
            "(i32.const 0x130)) (then (call $plan))",
        )
        .replace("\"memory\") 2)", "\"memory\") 32)")
        .replace("(global $ctx", "(func $plan unreachable) (global $ctx");
    let file =
        write(&directory.path().join("traps.wasm"), &wat::parse_str(traps).expect("a module"));
    let file = file.to_string_lossy();
    let more = ["--plugin", &file, "--on-failure", "traps=backoff=60s..60s", "--copies", "1"];
    let node = Host::start("a", &directory.path().join("a"), &[], &more);
    cluster::wait_balanced(&node, 1);
    // The question that ends the instance, and one after it.
    for _ in 0..2 {
        node.run(&["rebalance", "plan", "--strategy", "traps"]).code(1).reports(&[FAULT]);
    }
    let list = node.run(&["plugin", "list"]).code(0).stdout;
    assert!(list.contains(&format!("traps: {FAULT} < function 4 (at 20")), "{list}");
    node.process.wait_for(&format!("{FAULT} < function 4 plugin=\"traps\""), SOON);
}

//! The constructors of globals run exactly once for each instance, whatever the target.

#![expect(clippy::unwrap_used, reason = "tests, and clippy sees them only in #[test] functions")]

use crate::common::{
    ManualEnv, NATIVE, WASM, assert_contains, has_wasm_compiler, loader, logged, setting,
    test_directory,
};
use std::path::Path;
use std::process::Command;
use std::sync::Arc;
use zepto_plugin::config::Limits;
use zepto_plugin::file::PluginFile;
use zepto_plugin::kv::Kv;
use zepto_plugin::runner::{Delivery, Opening, Runner};

/// What `constructed.cpp` returns for three events if its constructor has run once.
const ONCE: [i32; 3] = [111, 112, 113];

/// Builds `constructed.cpp`. Returns the results
/// of three events in an instance and in the one after a restart, and the log.
fn run(name: &str, compiler: &str, flags: &[&str]) -> ([[i32; 3]; 2], Vec<String>) {
    let top = Path::new(env!("CARGO_MANIFEST_DIR"));
    let output = test_directory().join(name);
    let mut command = Command::new(compiler);
    command.args(["-std=c++17", "-O2", "-fno-exceptions", "-fno-rtti"]).args(flags);
    command.arg("-I").arg(top.join("../../../include")).arg("-o").arg(&output);
    let built = command.arg(top.join("tests/plugins/constructed.cpp")).output().unwrap();
    assert!(built.status.success(), "{command:?}: {}", String::from_utf8_lossy(&built.stderr));
    let setting = setting(&[], Limits::default(), &Arc::new(ManualEnv::default()));
    logged(|| {
        let first = loader().load(&PluginFile::read(&output).unwrap(), &setting).unwrap();
        [first.clone(), loader().renew(&first).unwrap()].map(|loaded| {
            let mut runner = Runner::new(&loaded, setting.clone(), 1, Kv::default()).unwrap();
            runner.open(&Opening::default()).unwrap();
            [(); 3].map(|()| runner.deliver(&Delivery::wake()).unwrap().status.unwrap())
        })
    })
}

#[test]
fn native_constructors_run_once() {
    assert_eq!(run("constructed.so", "c++", &NATIVE), ([ONCE; 2], Vec::new()));
}

#[test]
fn freestanding_constructors_run_once() {
    if has_wasm_compiler() {
        assert_eq!(run("constructed.wasm", "clang++", &WASM), ([ONCE; 2], Vec::new()));
    }
}

#[test]
fn constructors_run_once_with_a_libc() {
    let libc =
        Command::new("clang").args(["--target=wasm32-wasi", "-print-file-name=libc.a"]).output();
    let libc = libc.map(|output| String::from_utf8_lossy(&output.stdout).trim().to_owned());
    if !has_wasm_compiler() || !libc.is_ok_and(|libc| Path::new(&libc).exists()) {
        return eprintln!("SKIPPED: constructors with a libc: wasi-libc is not installed");
    }
    let flags = ["--target=wasm32-wasi", "-mexec-model=reactor"];
    assert_eq!(run("reactor.wasm", "clang", &flags), ([ONCE; 2], Vec::new()));
}

#[test]
fn module_of_an_older_header_runs_as_before_with_a_warning() {
    if has_wasm_compiler() {
        let flags = [&WASM[..], &["-D__wasm_call_ctors=nothing"]].concat();
        let (results, lines) = run("older.wasm", "clang++", &flags);
        assert_eq!(results.map(|results| results.map(|result| result % 100)), [[1; 3]; 2]);
        assert_contains(&lines.concat(), "WARN its constructors run again at every event");
    }
}

//! Builds the examples of `docs/writing-plugins.md` as that page shows, in C and in C++ for both
//! targets, and runs them.

#![expect(clippy::unwrap_used, reason = "a test, and clippy sees tests only in #[test] functions")]

use crate::common::{ManualEnv, has_wasm_compiler, loader, setting, test_directory};
use std::path::{Path, PathBuf};
use std::process::Command;
use std::sync::Arc;
use zepto_abi::plugin::{EV_MIG_PLAN, NODE_ACTIVE};
use zepto_message::{NodeLoad, Partition, PlanRequest, Rest, ScheduledMove};
use zepto_plugin::config::Limits;
use zepto_plugin::context::Effect;
use zepto_plugin::file::PluginFile;
use zepto_plugin::kv::Kv;
use zepto_plugin::runner::{Delivery, Opening, Runner};
use zepto_plugin::vet::{Question, vet_plan};

fn top() -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("../../..")
}

/// One of the page's sources in C.
fn source(index: usize) -> String {
    let text = std::fs::read_to_string(top().join("docs/writing-plugins.md")).unwrap();
    let behind = text.split("```c\n").nth(index + 1).unwrap();
    behind.split_once("```").unwrap().0.to_owned()
}

/// Builds the source and returns the path of the plugin.
fn build(index: usize, name: &str, compiler: &str, flags: &[&str]) -> PathBuf {
    let source = test_directory().join(format!("documented-{index}.c"));
    std::fs::write(&source, self::source(index)).unwrap();
    let language = if compiler.ends_with("++") { "c++" } else { "c" };
    let output = test_directory().join(format!("documented-{index}-{name}"));
    let mut command = Command::new(compiler);
    command.args(flags).args(["-O2", "-Wall", "-Wextra", "-Werror", "-x", language]);
    command.arg(format!("-I{}", top().join("include").display())).arg(&source);
    let built = command.arg("-o").arg(&output).output().unwrap();
    let errors = String::from_utf8_lossy(&built.stderr);
    assert!(built.status.success(), "{command:?}: {errors}");
    output
}

fn open(path: &Path, name: &str) -> Runner {
    let env = Arc::new(ManualEnv::default());
    let setting = setting(&[], Limits::default(), &env);
    setting.partitions.set(|table, symbol| (table == 0 && symbol == "ES").then_some(7));
    let loaded = loader().load(&PluginFile::read(path).unwrap(), &setting).unwrap();
    assert_eq!(loaded.info.name, name);
    let mut runner = Runner::new(&loaded, setting, 1, Kv::default()).unwrap();
    runner.open(&Opening::default()).unwrap();
    runner
}

fn reports_nodes(path: &Path) {
    let mut runner = open(path, "two-nodes");
    for delivery in [Delivery::start(), Delivery::resync()] {
        let done = runner.deliver(&delivery).unwrap();
        assert_eq!(done.status, Some(0));
        assert!(matches!(done.effects[..], [Effect::Nodes(_)]), "{done:?}");
    }
    let well = runner.deliver(&Delivery::health()).unwrap();
    assert!(matches!(well.effects[..], [Effect::Reply { status: 0, .. }]), "{well:?}");
}

fn plans(path: &Path) {
    let mut runner = open(path, "es-on-b");
    let node = |id| NodeLoad { id, state: NODE_ACTIVE, ..NodeLoad::default() };
    let nodes = vec![node("a"), node("b")];
    let partitions = [6, 7].map(|id| Partition { id, ..Partition::default() }).into();
    let request = PlanRequest { index: 3, reason: 1, max_moves: 9, nodes, partitions };
    let done = runner.deliver(&Delivery::question(EV_MIG_PLAN, request.write())).unwrap();
    let [Effect::Reply { status: 0, bytes, .. }] = &done.effects[..] else { panic!("{done:?}") };
    let plan = vet_plan(&Question::of(&request), bytes).unwrap();
    assert_eq!(plan.moves, [ScheduledMove { partition: 7, to: 1, ..ScheduledMove::default() }]);
    assert_eq!((&*plan.why, Rest::read(bytes)), ("ES belongs on b", Ok(Rest::Balanced)));
}

#[test]
fn documented_plugins_build_and_run() {
    builds_and_runs(0, reports_nodes);
    builds_and_runs(1, plans);
}

fn builds_and_runs(index: usize, runs: fn(&Path)) {
    let native = ["-fPIC", "-shared", "-fvisibility=hidden", "-Wl,-z,nodelete"];
    runs(&build(index, "c.so", "cc", &[&native[..], &["-std=c11"]].concat()));
    runs(&build(index, "cc.so", "c++", &[&native[..], &["-std=c++17"]].concat()));
    if !has_wasm_compiler() {
        return;
    }
    let wasm =
        ["--target=wasm32", "-nostdlib", "-ffreestanding", "-mbulk-memory", "-Wl,--no-entry"];
    runs(&build(index, "c.wasm", "clang", &[&wasm[..], &["-std=c11"]].concat()));
    let plus = ["-std=c++17", "-fno-exceptions", "-fno-rtti"];
    runs(&build(index, "cc.wasm", "clang++", &[&wasm[..], &plus[..]].concat()));
}

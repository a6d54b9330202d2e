//! Benches of plugins: events, answers with 2 and with 10,000 nodes, loading, and memory.

use criterion::{Criterion, criterion_group, criterion_main};
use std::hint::black_box;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;
use tempfile::TempDir;
use zepto_client::real::Real;
use zepto_message::{Event, Mode, Node, Open, write_nodes};
use zepto_plugin::config::Limits;
use zepto_plugin::context::{Context, Setting};
use zepto_plugin::file::PluginFile;
use zepto_plugin::grant::Grants;
use zepto_plugin::instance::Instance;
use zepto_plugin::kv::Kv;
use zepto_plugin::loader::{Loaded, Loader};
use zepto_plugin::runner::{Delivery, Opening, Runner};
use zepto_plugin::stock;
use zepto_plugin::vet::Answer;

const WITHIN: Duration = Duration::from_millis(50);
/// Kinds of events, as `plugin.c` has them.
const WAKE: u32 = 0x113;
const START: u32 = 0x100;
const RESYNC: u32 = 0x120;

/// A loader with a running clock, which stops when this is dropped.
struct Setup {
    directory: TempDir,
    loader: Arc<Loader>,
    stop: Arc<AtomicBool>,
}

impl Setup {
    fn new() -> Self {
        let directory = tempfile::tempdir().expect("a directory");
        let loader = Loader::new(directory.path(), true, true).expect("a loader");
        let loader = Arc::new(loader);
        let stop = Arc::new(AtomicBool::new(false));
        let ticker = Arc::clone(loader.engines().ticker());
        let until = Arc::clone(&stop);
        let thread = std::thread::Builder::new().spawn(move || ticker.run(&until));
        thread.expect("a thread");
        Self { directory, loader, stop }
    }

    /// Builds `plugin.c`, for wasm32 or for this machine.
    fn build(&self, is_wasm: bool) -> PathBuf {
        let top = Path::new(env!("CARGO_MANIFEST_DIR"));
        let output = self.directory.path().join(if is_wasm { "bench.wasm" } else { "bench.so" });
        let mut command = if is_wasm {
            let mut command = Command::new("clang");
            command.args(["--target=wasm32", "-nostdlib", "-ffreestanding", "-mbulk-memory"]);
            command.arg("-Wl,--no-entry");
            command
        } else {
            let mut command = Command::new("cc");
            command.args(["-fPIC", "-shared", "-fvisibility=hidden", "-Wl,-z,nodelete"]);
            command
        };
        command.args(["-std=c11", "-O2", "-I"]).arg(top.join("../include"));
        command.arg("-o").arg(&output).arg(top.join("plugin.c"));
        let status = command.status().expect("cc, and clang with lld");
        assert!(status.success(), "{command:?}");
        output
    }

    fn load(&self, path: &Path) -> Loaded {
        let file = PluginFile::read(path).expect("a plugin");
        self.loader.load(&file, &setting()).expect("a plugin")
    }
}

impl Drop for Setup {
    fn drop(&mut self) {
        self.stop.store(true, Ordering::Release);
        self.loader.engines().ticker().wake();
    }
}

fn setting() -> Setting {
    Setting {
        name: "bench".into(),
        node_id: "n".into(),
        grants: Arc::new(Grants::default()),
        limits: Limits::default(),
        env: Arc::new(Real::new()),
        waker: Arc::new(|| {}),
        partitions: Default::default(),
    }
}

fn open(loaded: &Loaded) -> Instance {
    let mut instance =
        loaded.instantiate(Context::new(setting(), 1, Kv::default())).expect("an instance");
    let message = Open::default().write();
    assert_eq!(instance.open(&message, WITHIN).expect("it opens"), 1);
    instance.context().set_serving(true);
    instance
}

fn event(kind: u32) -> Vec<u8> {
    Event { kind, ..Event::default() }.write()
}

/// The least that an event can cost: a call of the same handler with an event that is in its memory
/// already, without a deadline.
fn bare_call(path: &Path) -> impl FnMut() + use<> {
    let engine = wasmtime::Engine::default();
    let module = wasmtime::Module::from_file(&engine, path).expect("a module");
    let mut linker = wasmtime::Linker::new(&engine);
    linker.define_unknown_imports_as_traps(&module).expect("imports");
    let mut store = wasmtime::Store::new(&engine, ());
    let instance = linker.instantiate(&mut store, &module).expect("an instance");
    let memory = instance.get_memory(&mut store, "memory").expect("a memory");
    let at = memory.grow(&mut store, 1).expect("a page") as u32 * (64 << 10);
    let message = event(WAKE);
    memory.write(&mut store, at as usize, &message).expect("room");
    let handler = instance.get_typed_func::<(i64, u32, u32), i32>(&mut store, "zp_plugin_event_v1");
    let handler = handler.expect("a handler");
    move || {
        let status = handler.call(&mut store, black_box((1, at, message.len() as u32)));
        assert_eq!(status.expect("it returns"), 0);
    }
}

fn calls(c: &mut Criterion) {
    let setup = Setup::new();
    let mut group = c.benchmark_group("plugin");
    for (target, is_wasm) in [("native", false), ("wasm", true)] {
        let path = setup.build(is_wasm);
        let loaded = setup.load(&path);
        if is_wasm {
            let mut call = bare_call(&path);
            group.bench_function("empty event, a bare call of wasmtime", |b| b.iter(&mut call));
        }
        let mut runner = Runner::new(&loaded, setting(), 2, Kv::default()).expect("an instance");
        runner.open(&Opening::default()).expect("it opens");
        let wake = Delivery::wake();
        group.bench_function(format!("empty event, with three clock readings, {target}"), |b| {
            b.iter(|| runner.deliver(black_box(&wake)).expect("it returns"));
        });
        let mut instance = open(&loaded);
        for (name, kind) in [
            ("empty event", WAKE),
            ("an answer of 2 nodes", START),
            ("an answer of 10,000 nodes", RESYNC),
        ] {
            let message = event(kind);
            group.bench_function(format!("{name}, {target}"), |b| {
                b.iter(|| {
                    let status = instance.event(black_box(&message), WITHIN).expect("it returns");
                    assert_eq!(status, 0);
                    instance.context().take_effects()
                });
            });
        }
    }
    group.finish();
}

fn checking(c: &mut Criterion) {
    let ids: Vec<String> = (0..10_000).map(|i| format!("n{i:05}")).collect();
    let node = |id| Node { id, host: "10.0.0.1", port: 9000, ..Node::default() };
    let mut nodes: Vec<Node<'_>> = ids.iter().map(|id| node(id)).collect();
    let sorted = write_nodes(1, Mode::Full, &nodes, &[]);
    nodes.reverse();
    let reversed = write_nodes(1, Mode::Full, &nodes, &[]);
    let mut group = c.benchmark_group("check an answer of 10,000 nodes");
    for (name, bytes) in [("ids ascend", &sorted), ("ids descend", &reversed)] {
        group.bench_function(name, |b| {
            b.iter(|| Answer::check(black_box(bytes).clone(), 10_000, 0).expect("it is good"));
        });
    }
    group.finish();
}

fn loading(c: &mut Criterion) {
    let mut group = c.benchmark_group("load");
    group.sample_size(20);
    let setup = Setup::new();
    let small = PluginFile::read(&setup.build(true)).expect("a plugin");
    let stock = stock::open("k8s.wasm".as_ref()).expect("the stock module");
    for (name, file) in [("plugin.c", &small), ("k8s.wasm", &stock)] {
        let mut setting = setting();
        // What the stock module requires; the bench uses none of it.
        let grants = ["http=GET http://a/x", "metric", "kv", "random"];
        let grants: Vec<_> = grants.iter().map(|text| text.parse().expect("a grant")).collect();
        setting.grants = Arc::new(Grants::of(&grants));
        group.bench_function(format!("{name}, compiled"), |b| {
            b.iter_with_setup(Setup::new, |fresh| {
                fresh.loader.load(file, &setting).expect("a plugin");
                fresh
            });
        });
        setup.loader.load(file, &setting).expect("a plugin");
        group.bench_function(format!("{name}, compiled before"), |b| {
            b.iter(|| setup.loader.load(file, &setting).expect("a plugin"));
        });
    }
    let loaded = setup.load(&setup.build(true));
    group.bench_function("plugin.c, another instance", |b| b.iter(|| open(&loaded)));
    group.finish();
    memory(&loaded);
}

/// Resident memory of this process, KiB.
fn resident_kib() -> u64 {
    let status = std::fs::read_to_string("/proc/self/status").expect("a status");
    let line = status.lines().find_map(|line| line.strip_prefix("VmRSS:")).expect("a line");
    line.trim().trim_end_matches(" kB").parse().expect("a number")
}

fn memory(loaded: &Loaded) {
    const INSTANCES: u64 = 100;
    let before = resident_kib();
    let instances: Vec<Instance> = (0..INSTANCES).map(|_| open(loaded)).collect();
    let each = (resident_kib() - before) / INSTANCES;
    println!("memory of an instance of plugin.c: {each} KiB ({} instances)", instances.len());
}

criterion_group!(plugins, calls, checking, loading);
criterion_main!(plugins);

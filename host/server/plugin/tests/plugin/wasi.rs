//! The functions of WASI: what runtimes need works, the rest is closed, and a module that abuses
//! them ends only its own instance.

use crate::common::{GOOD, ManualEnv, assert_contains, loader, logged, module, refusal, setting};
use core::time::Duration;
use std::sync::Arc;
use zepto_plugin::config::Limits;
use zepto_plugin::context::Setting;
use zepto_plugin::file::PluginFile;
use zepto_plugin::instance::{Fault, FaultKind};
use zepto_plugin::kv::Kv;
use zepto_plugin::runner::{Delivery, Opening, Runner};

const BAD_DESCRIPTOR: i32 = 8;
const BAD_ADDRESS: i32 = 21;
const INVALID: i32 = 28;
const NOT_CAPABLE: i32 = 76;

/// The imports of the test modules, with their parameters.
const IMPORTS: [(&str, &str); 14] = [
    ("args_sizes_get", "i32 i32"),
    ("clock_res_get", "i32 i32"),
    ("clock_time_get", "i32 i64 i32"),
    ("environ_sizes_get", "i32 i32"),
    ("fd_fdstat_get", "i32 i32"),
    ("fd_filestat_get", "i32 i32"),
    ("fd_prestat_get", "i32 i32"),
    ("fd_read", "i32 i32 i32 i32"),
    ("fd_write", "i32 i32 i32 i32"),
    ("path_open", "i32 i32 i32 i32 i32 i64 i64 i32 i32"),
    ("poll_oneoff", "i32 i32 i32 i32"),
    ("random_get", "i32 i32"),
    ("sched_yield", ""),
    ("sock_accept", "i32 i32 i32"),
];

/// `$print` and `$sleep` use the first 128 bytes of memory. There is text at 2048.
const HELPERS: &str = r#"
  (import "wasi_snapshot_preview1" "proc_exit" (func $proc_exit (param i32)))
  (import "wasi_snapshot_preview1" "fd_read" (func (param i32 i32 i32 i32) (result i32)))
  (data (i32.const 2048) "one\r\n\ntwo \1b[2J\nthree")
  (func $print (param $fd i32) (param $at i32) (param $n i32) (result i32)
    (i32.store (i32.const 0) (local.get $at)) (i32.store (i32.const 4) (local.get $n))
    (call $fd_write (local.get $fd) (i32.const 0) (i32.const 1) (i32.const 8)))
  (func $sleep (param $ns i64) (result i32)
    (i64.store (i32.const 16) (i64.const 77)) (i64.store (i32.const 40) (local.get $ns))
    (call $poll_oneoff (i32.const 16) (i32.const 64) (i32.const 1) (i32.const 96)))
  (memory (export "memory") 64)"#;

/// A module whose `_initialize` and whose handler have this code.
fn reactor(initialize: &str, event: &str) -> PluginFile {
    let imports = IMPORTS.map(|(name, parameters)| {
        format!(
            r#"(import "wasi_snapshot_preview1" "{name}"
                 (func ${name} (param {parameters}) (result i32)))"#
        )
    });
    let more =
        format!(r#"{}{HELPERS} (func (export "_initialize") {initialize})"#, imports.concat());
    let text = GOOD.replacen("(result i32) (i32.const 0))", &format!("(result i32) {event})"), 1);
    module(&text.replace(r#"(memory (export "memory") 2)"#, &more))
}

/// An open instance. Its events may take long, unless a test is about their deadline.
fn open(file: &PluginFile, grants: &[&str], event_ms: u64) -> Runner {
    let limits = Limits { event: Duration::from_millis(event_ms), ..Limits::default() };
    open_with(file, setting(grants, limits, &Arc::default()))
}

#[expect(clippy::unwrap_used, reason = "a test, and clippy sees them only in #[test] functions")]
fn open_with(file: &PluginFile, setting: Setting) -> Runner {
    let loaded = loader().load(file, &setting).unwrap();
    let mut runner = Runner::new(&loaded, setting, 1, Kv::default()).unwrap();
    runner.open(&Opening::default()).unwrap();
    runner
}

fn deliver(runner: &mut Runner) -> Result<i32, Fault> {
    runner.deliver(&Delivery::wake()).map(|done| done.status.unwrap_or(i32::MIN))
}

/// The result of a handler with this code, and its log lines.
#[track_caller]
fn run(event: &str, grants: &[&str]) -> (i32, Vec<String>) {
    let mut runner = open(&reactor("", event), grants, 10_000);
    logged(|| deliver(&mut runner).expect("no fault"))
}

/// The code of a call with 32-bit arguments.
fn call(name: &str, arguments: &[i64]) -> String {
    let arguments: Vec<_> = arguments.iter().map(|n| format!("(i32.const {n})")).collect();
    format!("(call ${name} {})", arguments.concat())
}

/// Code that makes a call and returns the number at an address, or a large one after an error.
fn then_load(call: &str, at: u32) -> String {
    format!("(i32.add (i32.shl {call} (i32.const 24)) (i32.load (i32.const {at})))")
}

#[test]
fn initialize_runs_once_for_each_instance_and_may_print() {
    let count = "(i32.store (i32.const 512) (i32.add (i32.load (i32.const 512)) (i32.const 1)))";
    let initialize = format!("{count} (drop {})", call("print", &[1, 2048, 3]));
    let file = reactor(&initialize, "(i32.load (i32.const 512))");
    for _ in 0..2 {
        let (mut runner, lines) = logged(|| open(&file, &[], 10_000));
        assert_eq!(lines, ["INFO one"], "nothing from the instance that returns the descriptor");
        assert_eq!([(); 3].map(|()| deliver(&mut runner).unwrap()), [1; 3]);
    }
}

#[test]
fn output_goes_to_the_log_line_by_line() {
    let parts = [[1, 2048, 2], [2, 2054, 3], [1, 2050, 18]].map(|part| call("print", &part));
    let (status, lines) = run(&format!("{} (i32.or) (i32.or)", parts.concat()), &[]);
    assert_eq!(status, 0);
    assert_eq!(lines, ["INFO one", r"INFO two \u{1b}[2J", "INFO three", "WARN two"]);
    let terminal = then_load(&call("fd_fdstat_get", &[1, 512]), 512);
    assert_eq!(run(&terminal, &[]).0, 2, "a character device");
}

#[test]
fn huge_output_stays_within_the_limits_of_the_log() {
    let fill =
        |byte| format!("(memory.fill (i32.const 131072) (i32.const {byte}) (i32.const 4000000))");
    let write = then_load(&call("print", &[1, 131_072, 4_000_000]), 8);
    let (written, lines) = run(&format!("{} {write}", fill(b'x')), &[]);
    assert_eq!((written, lines), (16 << 10, vec![format!("INFO {}", "x".repeat(4096))]));

    // The most buffers, each with the line "one".
    let buffers = "(local $at i32) (loop $l
        (i64.store offset=8192 (local.get $at) (i64.const 0x500000800))
        (br_if $l (i32.lt_u (local.tee $at (i32.add (local.get $at) (i32.const 8)))
                            (i32.const 8192))))";
    let write = then_load(&call("fd_write", &[1, 8192, 1024, 8]), 8);
    let mut runner = open(&reactor("", &format!("{buffers} {write}")), &[], 10_000);
    let (written, lines) = logged(|| deliver(&mut runner).unwrap());
    assert_eq!((written, lines.len()), (5 * 1024, 100));
    assert_eq!(runner.tally().refusals["log_lines"], 924);
}

#[test]
fn clocks_are_those_of_the_events_and_environment_is_empty() {
    let clock =
        |id| format!("(call $clock_time_get (i32.const {id}) (i64.const 0) (i32.const 512))");
    assert_eq!(run(&then_load(&clock(1), 512), &[]).0, 1_000_000_000);
    let wall_high = (1_700_000_000_000_000_000_u64 >> 32) as i32;
    assert_eq!(run(&then_load(&clock(0), 516), &[]).0, wall_high);
    assert_eq!(run(&clock(2), &[]).0, INVALID);
    for name in ["args_sizes_get", "environ_sizes_get"] {
        assert_eq!(run(&then_load(&call(name, &[2048, 512]), 2048), &[]), (0, Vec::new()));
    }
}

#[test]
fn random_bytes_need_the_grant_but_a_runtime_gets_its_seed() {
    let draw = |n| then_load(&call("random_get", &[512, n]), 520);
    // The test's random numbers are 0, 1, 2 and so on.
    assert_eq!(run(&draw(100_001), &["random"]), (1, Vec::new()));

    let mut runner = open(&reactor("", &draw(32)), &[], 10_000);
    let (seed, lines) = logged(|| deliver(&mut runner).unwrap());
    assert_eq!((seed, lines), (1, Vec::new()));
    let (again, lines) = logged(|| deliver(&mut runner).unwrap());
    assert_eq!(again.wrapping_sub(seed), NOT_CAPABLE << 24);
    assert_contains(&lines[0], "WARN random_get was refused: for random bytes, add --grant");
    assert_eq!(run(&call("random_get", &[512, 33]), &[]).0, NOT_CAPABLE);
}

#[test]
fn files_and_sockets_are_closed() {
    let open = "(call $path_open (i32.const 3) (i32.const 0) (i32.const 2048) (i32.const 3)
        (i32.const 0) (i64.const -1) (i64.const -1) (i32.const 0) (i32.const 512))";
    for (name, code) in [
        ("path_open", open.to_owned()),
        ("fd_read", call("fd_read", &[0, 0, 1, 8])),
        ("fd_write", call("print", &[3, 2048, 4])),
        ("sock_accept", call("sock_accept", &[3, 0, 8])),
    ] {
        let (errno, lines) = run(&code, &["random", "kv"]);
        assert_eq!((errno, lines.len()), (BAD_DESCRIPTOR, 1), "{name}: {lines:?}");
        assert_contains(&lines[0], &format!("WARN {name} was refused: a plugin "));
    }
    // Every libc asks for directories when it starts.
    assert_eq!(run(&call("fd_prestat_get", &[3, 512]), &[]), (BAD_DESCRIPTOR, Vec::new()));
}

#[test]
fn bad_addresses_and_counts_are_errors() {
    const END: i64 = 64 << 16;
    for (name, arguments, errno) in [
        ("print", &[1, END - 1, 2][..], BAD_ADDRESS),
        ("print", &[1, -1, -1], BAD_ADDRESS),
        ("fd_write", &[1, END - 4, 1, 8], BAD_ADDRESS),
        ("fd_write", &[1, 0, 1, -2], BAD_ADDRESS),
        ("fd_write", &[1, 0, 1025, 8], INVALID),
        ("fd_write", &[1, 0, -1, 8], INVALID),
        ("fd_fdstat_get", &[1, END - 23], BAD_ADDRESS),
        ("args_sizes_get", &[0, -1], BAD_ADDRESS),
        ("clock_res_get", &[0, END - 7], BAD_ADDRESS),
        ("random_get", &[1, -1], BAD_ADDRESS),
        ("poll_oneoff", &[END - 47, 0, 1, 8], BAD_ADDRESS),
        ("poll_oneoff", &[16, END - 31, 1, 8], BAD_ADDRESS),
        ("poll_oneoff", &[16, 64, 0, 8], INVALID),
        ("poll_oneoff", &[16, 64, -1, 8], INVALID),
    ] {
        let (status, lines) = run(&call(name, arguments), &["random"]);
        assert_eq!((status, lines.len()), (errno, 1), "{name}{arguments:?}: {lines:?}");
        assert_contains(&lines[0], " was refused: ");
    }
}

#[test]
fn short_sleep_returns_its_event() {
    let sleep = "(call $sleep (i64.const 1000000))";
    assert_eq!(run(&then_load(sleep, 96), &[]).0, 1, "events");
    assert_eq!(run(&then_load(sleep, 64), &[]).0, 77, "the module's own number");
    let of_input = "(i32.store8 (i32.const 24) (i32.const 1)) (call $sleep (i64.const -1)) drop";
    let code = format!("{of_input} (i32.load16_u (i32.const 72))");
    assert_eq!(run(&code, &[]).0, BAD_DESCRIPTOR, "waiting for a descriptor fails at once");
}

#[test]
fn standard_output_is_a_device_that_is_always_writable() {
    assert_eq!(run(&then_load(&call("fd_filestat_get", &[1, 512]), 528), &[]).0, 2);
    let output =
        "(i32.store8 (i32.const 24) (i32.const 2)) (i32.store (i32.const 32) (i32.const 1))";
    let code = format!("{output} (call $sleep (i64.const -1)) drop (i32.load (i32.const 72))");
    assert_eq!(run(&code, &[]).0, 2 << 16, "an event of this type, without an error");
}

#[test]
fn wait_for_a_processor_does_not_end_an_instance() {
    let limits = Limits { event: Duration::from_millis(20), ..Limits::default() };
    let env = Arc::new(ManualEnv::stalling(limits.event));
    let stall = format!("(drop {})", call("random_get", &[512, 8]));
    let file = reactor("", &format!("{} (call $sched_yield)", stall.repeat(3)));
    assert_eq!(deliver(&mut open_with(&file, setting(&["random"], limits, &env))).unwrap(), 0);

    let file = reactor("", &format!("{} (i32.const 0)", stall.repeat(20)));
    let fault = deliver(&mut open_with(&file, setting(&["random"], limits, &env))).unwrap_err();
    assert_eq!(fault.kind, FaultKind::Deadline, "the wait has a limit");
}

/// Code that never returns in time, with the kind and the beginning of its fault.
fn endings() -> Vec<(String, FaultKind, &'static str)> {
    let endless = |code: &str| format!("(loop $l (drop {code}) (br $l))");
    let late = |code: String| (code, FaultKind::Deadline, "");
    let complain = call("print", &[2, 2048, 20]);
    vec![
        (
            format!("(drop {complain}) (call $proc_exit (i32.const 0))"),
            FaultKind::Trap,
            "it exited with status 0; it printed \"one\"; in function ",
        ),
        (endless("(i32.const 0)"), FaultKind::Deadline, "interrupted after "),
        ("(drop (call $sleep (i64.const -1)))".into(), FaultKind::Deadline, "it wanted to sleep"),
        late(endless("(call $sleep (i64.const 3000000))")),
        late(endless("(call $sched_yield)")),
        late(endless(&call("print", &[1, 0, 4_000_000]))),
        // Without a loop, the compiler adds no check of the deadline.
        late(format!("(drop {})", call("random_get", &[131_072, 4_000_000])).repeat(1000)),
    ]
}

#[test]
fn exit_sleep_and_loops_end_only_their_instance() {
    let mut other = open(&reactor("", "(i32.const 7)"), &[], 10_000);
    for (code, kind, begins) in endings() {
        let mut runner = open(&reactor("", &format!("{code} (i32.const 0)")), &["random"], 100);
        let fault = deliver(&mut runner).unwrap_err();
        assert!(fault.kind == kind && fault.text.starts_with(begins), "{fault}");
        assert_eq!(deliver(&mut runner).unwrap_err().kind, FaultKind::Broken);
        assert_eq!(deliver(&mut other).unwrap(), 7);
    }
}

#[test]
fn exit_sleep_and_loops_in_initialize_refuse_the_module() {
    for (code, kind, begins) in endings().into_iter().take(4) {
        let error = refusal(&reactor(&code, "(i32.const 0)"));
        assert_contains(&error, &format!("did not open: _initialize: {}: {begins}", kind.text()));
    }
}

#[test]
fn refusal_names_all_unknown_imports() {
    let imports = r#"(import "env" "abort" (func)) (import "env" "memory" (memory 1))
        (import "wasi_snapshot_preview1" "sock_open" (func (result i32)))
        (import "wasi_snapshot_preview1" "sched_yield" (func (result i32))) (memory"#;
    assert_contains(
        &refusal(&module(&GOOD.replace("(memory", imports))),
        "it imports env::abort, env::memory, wasi_snapshot_preview1::sock_open; a plugin may",
    );
    for (name, ty) in [("fd_write", "(result i32)"), ("fd_close", "(param i32)")] {
        let import = format!(r#"(import "wasi_snapshot_preview1" "{name}" (func {ty})) (memory"#);
        let error = refusal(&module(&GOOD.replace("(memory", &import)));
        assert_contains(&error, &format!("import type for `wasi_snapshot_preview1::{name}`"));
    }
}

#[test]
fn program_gets_advice() {
    let start = r#"(func (export "_start") unreachable) (memory"#;
    let exit = r#"(import "wasi_snapshot_preview1" "proc_exit" (func (param i32)))"#;
    let with_plugin = GOOD.replace("(memory", &format!("{exit} {start}"));
    for text in [with_plugin, format!("(module {start} 1))")] {
        assert_contains(&refusal(&module(&text)), "with -mexec-model=reactor, Go with -buildmode");
    }
    let mut without_wasi = open(&module(&GOOD.replace("(memory", start)), &[], 10_000);
    assert_eq!(deliver(&mut without_wasi).unwrap(), 0);
}

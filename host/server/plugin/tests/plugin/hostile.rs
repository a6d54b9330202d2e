//! Plugins that break the rules. The host and other instances must not be affected.

use crate::common::{
    GOOD, ManualEnv, Puppet, assert_contains, call, loader, module, refusal, setting, targets,
};
use core::time::Duration;
use std::fs;
use std::os::unix::fs::PermissionsExt;
use std::sync::Arc;
use std::time::Instant;
use zepto_abi::plugin::{
    ABI_MINOR, EV_HEALTH, EV_MIG_REFUSED, EV_SNAP_BEGIN, EV_SNAP_DELETE, EV_SNAP_PREPARED,
    EV_START, PluginStatus,
};
use zepto_core::size::Size;
use zepto_plugin::config::Limits;
use zepto_plugin::context::Effect;
use zepto_plugin::file::{PluginFile, Target};
use zepto_plugin::instance::FaultKind;
use zepto_plugin::kv::Kv;
use zepto_plugin::runner::{Delivery, Opening, Runner};
use zepto_plugin::wasm::Engines;

/// The error from opening a variant of the valid module.
fn without(part: &str, instead: &str) -> String {
    assert!(GOOD.contains(part), "{part}");
    refusal(&module(&GOOD.replace(part, instead)))
}

#[test]
fn valid_module_opens() {
    let opened = std::panic::catch_unwind(|| refusal(&module(GOOD)));
    assert!(opened.is_err(), "{opened:?}");
}

#[test]
fn trap_ends_only_its_instance() {
    if !targets().contains(&Target::Wasm) {
        return;
    }
    for (kind, numbers, text) in [
        (0xA01, [0; 3], "unreachable"),
        (0xA02, [0; 3], "call stack exhausted"),
        (0xA0B, [0; 3], "out of bounds memory access"),
        (0xA0C, [0; 3], "integer divide by zero"),
    ] {
        let mut puppet = Puppet::new(Target::Wasm, &[]);
        let mut other = Puppet::new(Target::Wasm, &[]);
        let fault = puppet.misbehave(kind, numbers).unwrap_err();
        assert_eq!(fault.kind, FaultKind::Trap);
        assert_contains(&fault.text, text);
        // wasmtime would call the instance again; the host does not.
        let again = puppet.ask(EV_HEALTH, Vec::new()).unwrap_err();
        assert_eq!(again.kind, FaultKind::Broken);
        assert_eq!(other.ask(EV_HEALTH, Vec::new()).unwrap().effects.len(), 1);
    }
}

/// Between calls the ticker sleeps, and a call may begin at any moment of a tick.
#[test]
fn every_endless_call_is_ended() {
    let text = GOOD.replacen("(i32.const 0))", "(loop $l (br $l)) (i32.const 0))", 1);
    let limits = Limits { event: Duration::from_millis(1), ..Limits::default() };
    let setting = setting(&[], limits, &Arc::new(ManualEnv::default()));
    let loaded = loader().load(&module(&text), &setting).unwrap();
    for _ in 0..100 {
        let mut runner = Runner::new(&loaded, setting.clone(), 1, Kv::default()).unwrap();
        runner.open(&Opening::default()).unwrap();
        let fault = runner.deliver(&Delivery::wake()).unwrap_err().to_string();
        let advice = "if it needs more, raise --limit puppet:event=...";
        assert_eq!(fault, format!("deadline: interrupted after 1 ms; {advice}; in function 3"));
    }
}

#[test]
fn trap_without_memory_names_the_limit() {
    let grow = "(result i64) (drop (memory.grow (i32.const 200))) unreachable";
    assert_contains(
        &without("(result i64) (i64.const 1)", grow),
        "executed; it wanted more than 8MiB of memory: raise --limit puppet:mem=",
    );
}

#[test]
fn endless_loop_ends_at_its_deadline() {
    if !targets().contains(&Target::Wasm) {
        return;
    }
    let limits = Limits { event: Duration::from_millis(20), ..Limits::default() };
    let mut puppet = Puppet::with(Target::Wasm, &[], limits);
    #[expect(clippy::disallowed_methods, reason = "the duration is printed, not checked")]
    let begun = Instant::now();
    let fault = puppet.misbehave(0xA00, [0; 3]).unwrap_err();
    println!("a loop with a deadline of 20 ms ended after {:?}", begun.elapsed());
    assert_eq!(fault.kind, FaultKind::Deadline);
}

/// In the start function, in `open` and in `info`.
#[test]
fn endless_loop_while_loading_is_refused() {
    let endless = "(loop $l (br $l))";
    let start = format!("(func $s {endless}) (start $s)\n  (memory (export");
    assert_contains(&without("(memory (export", &start), "interrupt");
    let open = format!("(result i64) {endless} (i64.const 1)");
    assert_contains(&without("(result i64) (i64.const 1)", &open), "deadline");
    let info = format!("(result i32) {endless} (i32.const 1024)");
    assert_contains(&without("(result i32) (i32.const 1024)", &info), "deadline");
}

#[test]
fn memory_stops_growing_at_its_limit() {
    if !targets().contains(&Target::Wasm) {
        return;
    }
    let mut puppet = Puppet::new(Target::Wasm, &[]);
    let status = puppet.misbehave(0xA0A, [0; 3]).unwrap();
    assert_eq!(status, PluginStatus::NoMemory.code());
    let bytes = puppet.tally().memory_bytes.unwrap();
    assert!(bytes <= 8 << 20, "{bytes}");
    println!("the plugin has {bytes} of {} bytes", 8 << 20);
    assert!(puppet.ask(EV_HEALTH, Vec::new()).is_ok());
}

/// Memory above the first reservation is not copied for each page that is added.
#[test]
fn large_memory_grows_within_deadline() {
    if !targets().contains(&Target::Wasm) {
        return;
    }
    let memory = Size(64 << 20);
    let event = Duration::from_millis(250);
    let mut puppet = Puppet::with(Target::Wasm, &[], Limits { memory, event, ..Limits::default() });
    assert_eq!(puppet.misbehave(0xA0A, [0; 3]).unwrap(), PluginStatus::NoMemory.code());
    assert!(puppet.tally().memory_bytes.unwrap() > 60 << 20);
}

#[test]
fn oversized_initial_memory_is_refused() {
    assert_contains(&without("\"memory\") 2)", "\"memory\") 65536)"), "exceeds memory limits");
    assert_contains(&without("\"memory\") 2)", "\"memory\") 129)"), "raise --limit puppet:mem=");
    let table = "(table 100000 funcref)\n  (memory (export";
    assert_contains(&without("(memory (export", table), "exceeds");
    assert_contains(&without("\"memory\") 2)", "\"memory\") i64 2)"), "ZP-LOAD-002");
    assert_contains(&without("\"memory\") 2)", "\"memory\") 1 2 shared)"), "ZP-LOAD-002");
}

#[test]
fn incompatible_abi_version_is_refused() {
    let text = without("zepto_host_v1", "zepto_host_v2");
    assert_contains(&text, "needs plugin ABI 2, this host speaks 1");
    let minor = without(r"\01\00\00\00\00\00\20\00", r"\01\00\63\00\63\00\20\00");
    let advice = format!("needs a host with plugin ABI 1.99 or newer, this one has 1.{ABI_MINOR}");
    assert_contains(&minor, &advice);
    let major = without(r"\01\00\00\00\00\00\20\00", r"\07\00\00\00\00\00\20\00");
    assert_contains(&major, "needs plugin ABI 7");
}

#[test]
fn unknown_host_function_returns_unsupported() {
    let text = GOOD.replace(r#""log" (func $log"#, r#""later" (func $log"#).replace(
        "(param i64 i32 i32) (result i64) (i64.const 1)",
        "(param i64 i32 i32) (result i64)
              (i64.extend_i32_s
                (call $log (i64.const 1) (i32.const 0) (i32.const 0) (i32.const 0)))",
    );
    assert_contains(&refusal(&module(&text)), "unsupported");
}

#[test]
fn wrong_exports_and_imports_are_named() {
    for name in ["zp_plugin_info_v1", "zp_plugin_event_v1", "zp_alloc_v1", "zp_free_v1"] {
        assert_contains(
            &without(name, "zp_other"),
            &format!("does not export the function {name}"),
        );
    }
    let wrong = "\"zp_plugin_close_v1\") (param i32) (result i32)";
    assert_contains(
        &without("\"zp_plugin_close_v1\") (param i64) (result i32)", wrong),
        "the wrong type",
    );
    assert_contains(&without("\"memory\"", "\"mem\""), "does not export its memory");
    let import = without("(param i64 i32 i32 i32) (result i32)))", "(param i64) (result i32)))");
    assert_contains(&import, "incompatible import type for zepto_host_v1::log");
    for other in ["wasi_snapshot_preview1", "env"] {
        assert_contains(&without("zepto_host_v1", other), &format!("it imports {other}::log; a"));
    }
    let memory = r#"(import "zepto_host_v1" "m" (memory 1)) (import "zepto_host_v1""#;
    assert_contains(&without(r#"(import "zepto_host_v1""#, memory), "which is not a function");
}

#[test]
fn damaged_module_is_refused() {
    let good = wat::parse_str(GOOD).unwrap();
    for length in [8, 9, 20, good.len() - 1] {
        let file = PluginFile::of("cut.wasm".as_ref(), good[..length].into()).unwrap();
        assert_contains(&refusal(&file), "ZP-LOAD-002");
    }
    assert_contains(&without("ZEPTOPLG", "ZEPTOPLX"), "no descriptor");
    assert_contains(
        &without("(result i32) (i32.const 1024)", "(result i32) (i32.const -1)"),
        "no descriptor",
    );
}

#[test]
fn addresses_outside_memory_are_refused() {
    if !targets().contains(&Target::Wasm) {
        return;
    }
    let mut puppet = Puppet::new(Target::Wasm, &[]);
    let bad = PluginStatus::BadAddress.code();
    for (address, length) in [(0xffff_fff0, 4096), (0xffff_ffff, 1), (0, 0x40_0000), (1 << 24, 8)] {
        assert_eq!(puppet.misbehave(0xA03, [address, length, 0]).unwrap(), bad);
    }
    assert_eq!(puppet.misbehave(0xA04, [0xffff_fffc, 0, 0]).unwrap(), bad, "half inside");
    assert_eq!(puppet.refused("bad_address"), 5);
    let long = puppet.misbehave(0xA03, [1024, 0xffff_ffff, 0]).unwrap();
    assert_eq!(long, PluginStatus::TooBig.code(), "the length is checked first");
    // Of a native plugin's addresses, only NULL is refused.
    let mut native = Puppet::new(Target::Native, &[]);
    assert_eq!(native.misbehave(0xA03, [0, 16, 0]).unwrap(), bad);
    assert_eq!(native.misbehave(0xA04, [0, 0, 0]).unwrap(), bad);
}

/// Null, unaligned, or not inside the memory.
#[test]
fn invalid_inbox_address_is_refused() {
    for at in ["0", "65537", "131071", "-8", "131072"] {
        let text = without("(i32.const 65536)", &format!("(i32.const {at})"));
        assert_contains(&text, "zp_alloc_v1 returned");
    }
}

/// Also calls with the handle of another instance.
#[test]
fn calls_outside_a_handler_are_refused() {
    for target in targets() {
        let mut puppet = Puppet::new(target, &[]);
        let foreign = puppet.misbehave(0xA05, [0; 3]).unwrap();
        assert_eq!(foreign, PluginStatus::BadHandle.code(), "{target:?}");
        // `close` tries to set a timer, which is not allowed there.
        puppet.runner.close(Duration::from_millis(50));
    }
    let mut native = Puppet::new(Target::Native, &[]);
    let from_a_thread = native.misbehave(0xA0E, [0; 3]).unwrap();
    assert_eq!(from_a_thread, PluginStatus::BadState.code());
}

/// The cache has machine code, so damaged files and files that other users may write are ignored.
#[test]
fn cache_ignores_unsafe_files() {
    let directory = tempfile::tempdir().unwrap();
    let compiled = directory.path().join("compiled");
    let is_cached =
        || Engines::new(Some(&compiled), true).unwrap().load(&module(GOOD)).unwrap().is_cached;
    assert!(!is_cached());
    assert!(is_cached());
    let path = fs::read_dir(&compiled).unwrap().next().unwrap().unwrap().path();
    let good = fs::read(&path).unwrap();
    for at in [0, good.len() / 2, good.len() - 1] {
        let mut bad = good.clone();
        bad[at] ^= 1;
        fs::write(&path, &bad).unwrap();
        assert!(!is_cached(), "byte {at}");
        assert_eq!(fs::read(&path).unwrap(), good, "compiled again with the same result");
    }
    fs::write(&path, &good[..good.len() / 2]).unwrap();
    assert!(!is_cached(), "cut");
    assert!(is_cached());
    fs::set_permissions(&path, fs::Permissions::from_mode(0o622)).unwrap();
    assert!(!is_cached(), "other users may write the file");
    fs::set_permissions(&compiled, fs::Permissions::from_mode(0o777)).unwrap();
    assert!(!is_cached(), "other users may write to the directory");
}

#[test]
fn question_takes_only_one_reply() {
    for target in targets() {
        let mut puppet = Puppet::new(target, &[]);
        let done = puppet.ask(EV_SNAP_BEGIN, Vec::new()).unwrap();
        assert_eq!(done.status, Some(PluginStatus::BadHandle.code()), "for the second reply");
        let question = done.question.unwrap();
        let [Effect::Reply { token, status: 0, bytes }] = &done.effects[..] else {
            panic!("{done:?}");
        };
        assert_eq!((*token, bytes.as_slice()), (question, &b"first"[..]));
        for token in [question, question + 1, 0, u64::MAX] {
            let late = puppet.call(call::REPLY, [token, 0, 0], b"late", b"");
            assert_eq!(late.status, PluginStatus::BadHandle.code(), "{token:#x}");
        }
        assert_eq!(puppet.refused("bad_token"), 5);
    }
}

#[test]
fn expired_timer_delivers_no_event() {
    for target in targets() {
        let mut puppet = Puppet::new(target, &[]);
        puppet.call(call::TIMER, [7, 1000, 0], b"", b"");
        let status = |puppet: &mut Puppet, id| {
            puppet.runner.deliver(&Delivery::timer(id, false)).unwrap().status
        };
        assert_eq!(status(&mut puppet, 8), None);
        assert_eq!(status(&mut puppet, 7), Some(0));
        assert_eq!(status(&mut puppet, 7), None, "it has expired");
    }
}

/// The module of this test traps in every event that reaches it.
#[test]
fn event_newer_than_the_plugin_does_not_reach_it() {
    let good = "(result i32) (i32.const 0))";
    let traps = "(result i32) unreachable)";
    let text = GOOD.replacen(good, traps, 1);
    let env = Arc::new(ManualEnv::default());
    let setting = setting(&[], Limits::default(), &env);
    let mut loaded = loader().load(&module(&text), &setting).unwrap();
    for (event, since) in [(EV_MIG_REFUSED, 1), (EV_SNAP_PREPARED, 2), (EV_SNAP_DELETE, 2)] {
        for (delivery, is_question) in [
            (Delivery::question(event, Vec::new()), true),
            (Delivery::notice(event, 0, 0, Vec::new()), false),
        ] {
            let mut deliver = |abi_minor| {
                loaded.info.abi_minor = abi_minor;
                let kv = Kv::new(1 << 20);
                let mut runner = Runner::new(&loaded, setting.clone(), 1, kv).unwrap();
                runner.open(&Opening::default()).unwrap();
                runner.deliver(&delivery)
            };
            let done = deliver(since - 1).unwrap();
            assert_eq!(done.status, Some(PluginStatus::Unsupported.code()), "{event:#x}");
            assert_eq!(done.question.is_some(), is_question, "{event:#x}");
            assert_eq!(deliver(since).unwrap_err().kind, FaultKind::Trap, "{event:#x}");
        }
    }
}

#[test]
fn escape_sequences_are_made_harmless() {
    for target in targets() {
        let mut puppet = Puppet::new(target, &[]);
        let text = b"\x1b[2J\xff\r\n\xe2\x80\xae";
        puppet.call(call::SET_ERROR, [0; 3], text, b"");
        let error = puppet.tally().error;
        assert!(!error.contains(char::is_control) && !error.contains('\u{202e}'), "{error:?}");
        assert_contains(&error, "u{1b}[2J");
    }
}

/// The same events give the same effects.
#[test]
fn both_targets_behave_the_same() {
    let log = |target| {
        let mut puppet = Puppet::new(target, &["kv", "metric", "random"]);
        let mut log = Vec::new();
        // START comes again, as after a rollback.
        for (kind, question) in [(EV_START, false), (EV_HEALTH, true), (EV_SNAP_BEGIN, true)] {
            let done = if question {
                puppet.ask(kind, Vec::new()).unwrap()
            } else {
                puppet.deliver(kind, Vec::new()).unwrap()
            };
            let effects: Vec<String> = done
                .effects
                .iter()
                // Tokens differ from instance to instance.
                .map(|effect| match effect {
                    Effect::Reply { status, bytes, .. } => format!("reply {status} {bytes:?}"),
                    other => format!("{other:?}"),
                })
                .collect();
            log.push(format!("{:?} {effects:?}", done.status));
        }
        log
    };
    let logs: Vec<_> = targets().into_iter().map(log).collect();
    assert!(logs.iter().all(|log| *log == logs[0]), "{logs:#?}");
    assert_contains(&logs[0].concat(), "nodes of revision 2");
}

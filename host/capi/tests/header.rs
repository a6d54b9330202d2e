//! Compares `include/zepto.h` with the output of cbindgen, and compiles the headers as C and
//! C++. `ZEPTO_HEADER=write cargo test -p zepto-capi --test header` writes the header.

use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;

/// The sources, in the order of the header.
const SOURCES: &[&str] = &[
    "version",
    "status",
    "text",
    "error",
    "tick",
    "price",
    "client",
    "producer",
    "closing",
    "account",
    "refusal",
    "named",
    "producer_names",
    "members",
    "watch",
    "query",
    "bars",
    "market",
    "trades",
    "flaws",
    "sale",
    "gaps",
    "problem",
    "selection",
    "symbols",
    "many",
    "tables",
    "ticks",
    "subscription",
    "event",
    "subscriber",
    "arrow",
    "scan",
    "scanner",
    "rows",
    "position",
    "live_book",
    "jobs",
    "snapshots",
    "journal",
    "delete",
    "log",
    "node",
];

/// Warnings that programs may be built with.
const STRICT: &str = "-Wall -Wextra -Wpedantic -Wconversion -Wsign-conversion -Wshadow -Wundef \
                      -Wcast-qual -Wcast-align -Wdouble-promotion -Werror";
const STRICT_CPP: &str = "-Wold-style-cast -Wzero-as-null-pointer-constant -Wnon-virtual-dtor \
                          -Woverloaded-virtual -Wextra-semi";
/// The inline functions of the header of plugins are C, also in C++.
const PLUGIN_IS_C: &str = r#"#pragma GCC diagnostic ignored "-Wzero-as-null-pointer-constant"
#ifdef __clang__
#pragma GCC diagnostic ignored "-Wold-style-cast"
#endif
"#;

fn top() -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("../..")
}

fn generated() -> String {
    let crate_dir = Path::new(env!("CARGO_MANIFEST_DIR"));
    let config = cbindgen::Config::from_file(crate_dir.join("cbindgen.toml")).expect("a config");
    let builder =
        SOURCES.iter().fold(cbindgen::Builder::new().with_config(config), |builder, name| {
            builder.with_src(crate_dir.join(format!("src/{name}.rs")))
        });
    let mut bytes = Vec::new();
    builder.generate().expect("bindings").write(&mut bytes);
    let text = String::from_utf8(bytes).expect("text");
    // Rust's section "Safety" lists what a C program must guarantee.
    let lines = text.lines().map(|line| line.replace("// # Safety", "// Requirements:"));
    let text: String = lines.map(|line| line.trim_end().to_owned() + "\n").collect();
    let flags = [("DICTIONARY_ORDERED", 1), ("NULLABLE", 2), ("MAP_KEYS_SORTED", 4)];
    let flags = flags.map(|(name, bit)| format!("#define ARROW_FLAG_{name} {bit}\n")).concat();
    let text = text.replace("// A column type, as", &format!("{flags}\n// A column type, as"));
    let text = guarded(&text, "ARROW_C_DATA_INTERFACE", &flags, "} ArrowArray;\n");
    guarded(&text, "ARROW_C_STREAM_INTERFACE", "// Batches of rows, as", "} ArrowArrayStream;\n")
}

/// Puts the structs that Arrow's own header may also declare behind Arrow's include guard.
fn guarded(text: &str, guard: &str, from: &str, to: &str) -> String {
    let begin = text.find(from).expect("the start of the structs");
    let end = text[begin..].find(to).map(|at| begin + at + to.len()).expect("their end");
    let (before, rest) = text.split_at(begin);
    let (inside, after) = rest.split_at(end - begin);
    format!("{before}#ifndef {guard}\n#define {guard}\n\n{inside}\n#endif  // {guard}\n{after}")
}

#[test]
fn header_matches_the_sources() {
    let path = top().join("include/zepto.h");
    let made = generated();
    if std::env::var("ZEPTO_HEADER").is_ok_and(|value| value == "write") {
        fs::write(&path, &made).expect("a writable header");
    }
    let committed = fs::read_to_string(&path).unwrap_or_default();
    let differs = committed.lines().zip(made.lines()).find(|(a, b)| a != b);
    assert!(
        committed == made,
        "include/zepto.h does not match host/capi/src, first difference: {differs:?}; to write it: \
         ZEPTO_HEADER=write cargo test -p zepto-capi --test header"
    );
}

#[test]
fn headers_compile_under_strict_warnings() {
    let directory = tempfile::tempdir().expect("a directory");
    for (compiler, language, standard, header) in [
        ("cc", "c", "c11", "zepto.h"),
        ("c++", "c++", "c++17", "zepto.hpp"),
        ("clang", "c", "c11", "zepto.h"),
        ("clang++", "c++", "c++20", "zepto.hpp"),
    ] {
        if Command::new(compiler).arg("--version").output().is_err() {
            println!("SKIPPED: {header} with {compiler}, which is not installed");
            continue;
        }
        let source = directory.path().join("all.x");
        // Twice, to test the include guard.
        let plugin = if language == "c" { "" } else { PLUGIN_IS_C };
        let includes = format!("#include \"{header}\"\n{plugin}#include \"zepto_plugin.h\"\n");
        fs::write(&source, includes.repeat(2)).expect("a file");
        let mut command = Command::new(compiler);
        command.arg("-fsyntax-only").args(STRICT.split(' '));
        if language == "c++" {
            command.args(STRICT_CPP.split(' '));
        }
        command.arg(format!("-std={standard}")).arg("-I").arg(top().join("include"));
        let output = command.args(["-x", language]).arg(&source).output().expect("a compiler");
        let errors = String::from_utf8_lossy(&output.stderr);
        assert!(output.status.success(), "{command:?}: {errors}");
    }
}

/// What the C++ compiler says about a line of a program.
fn complaints(line: &str, flags: &[&str]) -> String {
    let directory = tempfile::tempdir().expect("a directory");
    let source = directory.path().join("line.cpp");
    let program = format!("#include <zepto.hpp>\nvoid f(zepto::producer &p) {{ {line} }}\n");
    fs::write(&source, program).expect("a file");
    let mut command = Command::new("c++");
    command.args(["-std=c++17", "-fsyntax-only", "-Wall", "-I"]).arg(top().join("include"));
    let output = command.args(flags).arg(&source).output().expect("a compiler");
    String::from_utf8_lossy(&output.stderr).into_owned()
}

#[test]
fn ignored_status_is_a_warning_only_on_request() {
    let line = "p.ingest(zepto::tick{});";
    assert_eq!(complaints(line, &[]), "");
    assert!(complaints(line, &["-DZEPTO_STRICT"]).contains("unused-result"));
}

#[test]
fn program_without_exceptions_is_told_to_use_the_c_header() {
    let said = complaints("", &["-fno-exceptions"]);
    assert!(said.contains("zepto.hpp needs exceptions; without them, use zepto.h"), "{said}");
    assert!(!said.contains("exception handling disabled"), "{said}");
}

//! Compares `include/zepto.h` with the output of cbindgen, and compiles the headers as C11 and
//! C++17. `ZEPTO_HEADER=write cargo test -p zepto-capi --test header` writes the header.

use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;

/// The sources, in the order of the header.
const SOURCES: [&str; 23] = [
    "version",
    "status",
    "text",
    "error",
    "tick",
    "client",
    "producer",
    "account",
    "members",
    "watch",
    "query",
    "bars",
    "gaps",
    "problem",
    "ticks",
    "subscription",
    "arrow",
    "jobs",
    "snapshots",
    "journal",
    "delete",
    "log",
    "node",
];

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
    guarded(&text, "ARROW_C_DATA_INTERFACE", "// A column type, as", "} ArrowArray;\n")
}

/// Puts the structs that Arrow's own header may also declare behind Arrow's include guard.
fn guarded(text: &str, guard: &str, from: &str, to: &str) -> String {
    let begin = text.find(from).expect("the start of the structs");
    let end = text[begin..].find(to).map(|at| begin + at + to.len()).expect("their end");
    let (before, rest) = text.split_at(begin);
    let (inside, after) = rest.split_at(end - begin);
    let flags = [("DICTIONARY_ORDERED", 1), ("NULLABLE", 2), ("MAP_KEYS_SORTED", 4)];
    let flags = flags.map(|(name, bit)| format!("#define ARROW_FLAG_{name} {bit}\n")).concat();
    format!(
        "{before}#ifndef {guard}\n#define {guard}\n\n{flags}\n{inside}\n#endif  // {guard}\n{after}"
    )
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
fn headers_compile_as_c_and_cpp() {
    let directory = tempfile::tempdir().expect("a directory");
    for (compiler, language, standard, header) in [
        ("cc", "c", "c11", "zepto.h"),
        ("c++", "c++", "c++17", "zepto.h"),
        ("c++", "c++", "c++17", "zepto.hpp"),
        ("clang", "c", "c11", "zepto.h"),
        ("clang++", "c++", "c++17", "zepto.hpp"),
    ] {
        if Command::new(compiler).arg("--version").output().is_err() {
            println!("SKIPPED: {header} with {compiler}, which is not installed");
            continue;
        }
        let source = directory.path().join("all.x");
        // Twice, to test the include guard.
        fs::write(&source, format!("#include \"{header}\"\n#include \"{header}\"\n"))
            .expect("a file");
        let mut command = Command::new(compiler);
        command.args(["-fsyntax-only", "-Wall", "-Wextra", "-Wpedantic", "-Werror"]);
        command.arg(format!("-std={standard}")).arg("-I").arg(top().join("include"));
        let output = command.args(["-x", language]).arg(&source).output().expect("a compiler");
        let errors = String::from_utf8_lossy(&output.stderr);
        assert!(output.status.success(), "{command:?}: {errors}");
    }
}

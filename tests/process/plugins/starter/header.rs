//! The helpers of the plugin header: they compile for every version of the interface, and read
//! JSON as serde_json does.

use super::succeeds;
use serde_json::Value;
use std::fs::{self, File};
use std::path::{Path, PathBuf};
use std::process::Command;
use zepto_tests::harness::skipped;
use zepto_tests::sim::rng::Rng;

const CASES: u64 = 30_000;
const NOT_FOUND: &str = "-4";
const INVALID: &str = "-1";

/// Keys as a path has them, and as a document may spell them.
const KEYS: [(&str, &str); 7] = [
    ("a", "a"),
    ("a", r"\u0061"),
    ("ab", "ab"),
    ("0", "0"),
    ("1", "1"),
    ("é", r"\u00E9"),
    ("\"", r#"\""#),
];
const PIECES: [&str; 12] = [
    "x",
    "é",
    "😀",
    r"\\",
    r#"\""#,
    r"\/\b\f\n\r\t",
    r"\u0000",
    r"\u007f\u0080",
    r"\u07FF\u0800",
    r"\ud7ff\ue000\uffff",
    r"\ud800\udc00\uDBFF\uDFFF",
    "]},:",
];
const SCALARS: [&str; 14] = [
    "true",
    "false",
    "null",
    "0",
    "-0",
    "17",
    "-3",
    "0.5",
    "1e3",
    "-2.5E-2",
    "9223372036854775807",
    "9223372036854775808",
    "-9223372036854775808",
    "-9223372036854775809",
];

fn top() -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("..")
}

fn compiler(program: &str) -> Command {
    let mut command = Command::new(program);
    command.args(["-Wall", "-Wextra", "-Wpedantic", "-Werror", "-I"]).arg(top().join("include"));
    command
}

#[test]
fn helpers_compile_for_every_version() {
    let header = fs::read_to_string(top().join("include/zepto_plugin.h")).expect("the header");
    let newest = header.lines().find_map(|line| line.strip_prefix("#define ZP_ABI_MINOR "));
    for minor in 0..=newest.expect("a version").parse::<u32>().expect("a number") {
        for (program, language, standard) in [("cc", "c", "-std=c11"), ("c++", "c++", "-std=c++17")]
        {
            let mut command = compiler(program);
            command.arg(format!("-DZP_TARGET_MINOR={minor}")).args([standard, "-x", language]);
            succeeds(command.args(["-fsyntax-only", "-include", "zepto_plugin.h", "/dev/null"]));
        }
    }
}

/// A random value, and a path into it.
fn random_value(rng: &mut Rng, depth: u64) -> (String, Vec<String>) {
    let space = |rng: &mut Rng| *rng.pick(&["", "", "", " ", "\n\t\r"]);
    let (mut parts, mut path) = (Vec::new(), Vec::new());
    let text = match rng.below(if depth == 0 { 2 } else { 5 }) {
        0 => (*rng.pick(&SCALARS)).to_owned(),
        1 => format!("\"{}\"", (0..rng.below(4)).map(|_| *rng.pick(&PIECES)).collect::<String>()),
        kind => {
            for index in 0..rng.below(4) {
                let ((inner, below), (key, spelled)) =
                    (random_value(rng, depth - 1), *rng.pick(&KEYS));
                let (step, part) = match kind {
                    2 => (index.to_string(), inner),
                    _ => (
                        key.to_owned(),
                        format!("{}\"{spelled}\"{}:{inner}", space(rng), space(rng)),
                    ),
                };
                if rng.below(index + 1) == 0 {
                    path = [vec![step], below].concat();
                }
                parts.push(part);
            }
            let inner = parts.join(",") + space(rng);
            if kind == 2 { format!("[{inner}]") } else { format!("{{{inner}}}") }
        }
    };
    (format!("{}{text}{}", space(rng), space(rng)), path)
}

/// A path and a document, of which every second one is damaged.
fn case(seed: u64) -> (String, Vec<u8>) {
    let rng = &mut Rng::new(seed);
    let (text, mut path) = random_value(rng, 3);
    if rng.below(3) == 0 {
        path.truncate(rng.below(3) as usize);
        path.extend((0..rng.below(2)).map(|_| rng.pick(&KEYS).0.to_owned()));
    }
    let mut bytes = text.into_bytes();
    for _ in 0..(seed % 2) * rng.within(1, 3) {
        let at = rng.below(bytes.len() as u64 + 1) as usize;
        let byte = *rng.pick(b"\"\\[]{},:.-+eEu0d9 ?\0\x1f\xff");
        match rng.below(4) {
            0 => bytes.truncate(at),
            1 if at < bytes.len() => bytes[at] = byte,
            2 => drop(bytes.drain(at..(at + 1).min(bytes.len()))),
            _ => bytes.insert(at, byte),
        }
    }
    (path.join("."), bytes)
}

/// The value at a path, or the status that the helpers must give.
fn expected(path: &str, document: &[u8]) -> Result<Value, &'static str> {
    if document.is_empty() {
        return Err(NOT_FOUND);
    }
    let mut value: Value = serde_json::from_slice(document).map_err(|_| INVALID)?;
    for step in path.split('.').filter(|step| !step.is_empty()) {
        let inner = match &value {
            Value::Object(object) => object.get(step),
            Value::Array(list) => list.get(step.parse::<usize>().map_err(|_| INVALID)?),
            _ => return Err(INVALID),
        };
        value = inner.ok_or(NOT_FOUND)?.clone();
    }
    Ok(value)
}

fn unhex(text: &str) -> Vec<u8> {
    let byte = |at| u8::from_str_radix(&text[at..at + 2], 16).expect("two digits");
    (0..text.len()).step_by(2).map(byte).collect()
}

/// Checks the line of `json.c` about a value.
fn check(line: &str, expected: &Result<Value, &str>, case: &str) {
    let fields: Vec<&str> = line.split(' ').collect();
    let read = |at: usize| {
        if fields[at] == "0" { Ok(fields[at + 1]) } else { Err(fields[at]) }
    };
    let parse = |hex: &&str| serde_json::from_slice::<Value>(&unhex(hex)).ok();
    let (value, other) = (expected.as_ref().ok(), *expected.as_ref().err().unwrap_or(&INVALID));
    let text = value.and_then(Value::as_str).map(|text| text.as_bytes().to_vec());
    assert_eq!(read(0).map(unhex), text.ok_or(other), "{case}");
    // For serde_json, -0 is a fraction.
    let zero = (value.is_some() && unhex(fields[6]).trim_ascii() == b"-0").then_some(0);
    let number = value.and_then(Value::as_i64).or(zero).map(|number| number.to_string());
    assert_eq!(read(2), number.as_deref().ok_or(other), "{case}");
    let flag = value.and_then(Value::as_bool).map(|flag| if flag { "1" } else { "0" });
    assert_eq!(read(4), flag.ok_or(other), "{case}");
    assert_eq!(parse(&fields[6]).as_ref(), value, "{case}");
    let elements = match expected {
        Ok(Value::Array(list)) => list.iter().cloned().map(Some).collect(),
        Err(NOT_FOUND) => Vec::new(),
        _ => vec![None],
    };
    assert_eq!(fields[7..].iter().map(parse).collect::<Vec<_>>(), elements, "{case}");
}

#[test]
fn json_helpers_agree_with_serde_json() {
    let directory = tempfile::tempdir().expect("a directory");
    let (program, input) = (directory.path().join("json"), directory.path().join("cases"));
    let build = |flags: &[&str]| {
        let mut command = compiler("cc");
        command.args(["-std=c11", "-g"]).args(flags).arg("-o").arg(&program);
        command.arg(top().join("tests/process/plugins/starter/json.c"));
        command
    };
    let sanitized = build(&["-fsanitize=address,undefined", "-fno-sanitize-recover=all"]).output();
    if !sanitized.expect("a compiler").status.success() {
        succeeds(&mut build(&[]));
        skipped("the JSON helpers of the plugin header with sanitizers: cc has none");
    }
    let cases: Vec<_> = (0..CASES).map(case).collect();
    let pieces = cases.iter().flat_map(|(path, document)| [path.as_bytes(), document]);
    let framed = pieces.flat_map(|piece| [&(piece.len() as u32).to_le_bytes(), piece].concat());
    fs::write(&input, framed.collect::<Vec<u8>>()).expect("a file");
    let lines = succeeds(Command::new(&program).stdin(File::open(&input).expect("a file")));
    assert_eq!(lines.lines().count(), cases.len());
    let (mut found, mut refused) = (0, 0);
    for (seed, ((path, document), line)) in cases.iter().zip(lines.lines()).enumerate() {
        // The helpers check neither UTF-8 nor the size of numbers that they only skip.
        let Ok(text) = str::from_utf8(document) else {
            continue;
        };
        if serde_json::from_str::<Value>(text)
            .is_err_and(|e| e.to_string().contains("out of range"))
        {
            continue;
        }
        let expected = expected(path, document);
        check(line, &expected, &format!("seed {seed}: {path:?} in {text:?}"));
        found += u64::from(expected.is_ok());
        refused += u64::from(expected == Err(INVALID));
    }
    assert!(found > CASES / 4 && refused > CASES / 4, "{found} found, {refused} refused");
}

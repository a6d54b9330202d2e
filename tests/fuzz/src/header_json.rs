//! The JSON helpers of the plugin header read as serde_json does, and never outside their input.
//!
//! An input is a path, a zero, and a document.

use core::ffi::{CStr, c_char};

use serde_json::Value;

use crate::Target;
use crate::mutate::Mutator;

/// The target.
pub const TARGET: Target =
    Target { name: "header_json", run, seeds, bytes_fixed: 64 << 10, bytes_per_byte: 2 << 10 };

const SEEDS: u64 = 15_000;
/// The deepest nesting that the helpers read.
const DEPTH_MAX: usize = 64;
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

/// Reads the value at any path of any document.
pub fn run(input: &[u8]) {
    let Ok(path) = CStr::from_bytes_until_nul(input) else { return };
    let document = &input[path.count_bytes() + 1..];
    let line = describe(path, document);
    // The helpers check neither UTF-8 nor the size of numbers that they only skip.
    let (Ok(path), Ok(text)) = (path.to_str(), str::from_utf8(document)) else { return };
    let parsed = serde_json::from_str::<Value>(text);
    if !parsed.is_err_and(|error| error.to_string().contains("out of range"))
        && text.matches(['[', '{']).count() <= DEPTH_MAX
    {
        check(&line, &expected(path, document), &format!("{path:?} in {text:?}"));
    }
}

/// The line of `header_json.c`.
#[expect(unsafe_code, reason = "the helpers are C")]
fn describe(path: &CStr, document: &[u8]) -> String {
    unsafe extern "C" {
        fn describe_json(
            path: *const c_char,
            json: *const u8,
            n: usize,
            line: *mut u8,
            room: usize,
        ) -> usize;
    }
    let mut line = vec![0; 8 * document.len() + 128];
    let json = document.as_ptr();
    let room = line.len();
    // SAFETY: the path ends with a zero, and both buffers have the sizes that the function is told.
    let used =
        unsafe { describe_json(path.as_ptr(), json, document.len(), line.as_mut_ptr(), room) };
    String::from_utf8_lossy(&line[..used]).into_owned()
}

fn seeds() -> Vec<Vec<u8>> {
    let deep =
        [DEPTH_MAX, DEPTH_MAX + 1].map(|n| ["0.0\0", &"[".repeat(n), &"]".repeat(n)].concat());
    (0..SEEDS).map(case).chain(deep.map(String::into_bytes)).collect()
}

fn pick<T: Copy>(rng: &mut Mutator, all: &[T]) -> T {
    all[rng.below(all.len() as u64) as usize]
}

/// A random value, and a path into it.
fn random_value(rng: &mut Mutator, depth: u64) -> (String, Vec<String>) {
    let space = |rng: &mut Mutator| pick(rng, &["", "", "", " ", "\n\t\r"]);
    let mut parts = Vec::new();
    let mut path = Vec::new();
    let text = match rng.below(if depth == 0 { 2 } else { 5 }) {
        0 => pick(rng, &SCALARS).to_owned(),
        1 => format!("\"{}\"", (0..rng.below(4)).map(|_| pick(rng, &PIECES)).collect::<String>()),
        kind => {
            for index in 0..rng.below(4) {
                let (inner, below) = random_value(rng, depth - 1);
                let (key, spelled) = pick(rng, &KEYS);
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
fn case(seed: u64) -> Vec<u8> {
    let rng = &mut Mutator::new(seed);
    let (text, mut path) = random_value(rng, 3);
    if rng.below(3) == 0 {
        path.truncate(rng.below(3) as usize);
        path.extend((0..rng.below(2)).map(|_| pick(rng, &KEYS).0.to_owned()));
    }
    let mut bytes = text.into_bytes();
    for _ in 0..(seed % 2) * (1 + rng.below(3)) {
        let at = rng.below(bytes.len() as u64 + 1) as usize;
        let byte = pick(rng, b"\"\\[]{},:.-+eEu0d9 ?\0\x1f\xff");
        match rng.below(4) {
            0 => bytes.truncate(at),
            1 if at < bytes.len() => bytes[at] = byte,
            2 => drop(bytes.drain(at..(at + 1).min(bytes.len()))),
            _ => bytes.insert(at, byte),
        }
    }
    [path.join(".").as_bytes(), &[0], &bytes].concat()
}

/// The value at a path, or the status that the helpers must give.
fn expected(path: &str, document: &[u8]) -> Result<Value, &'static str> {
    if document.is_empty() {
        return Err(NOT_FOUND);
    }
    let mut value: Value = serde_json::from_slice(document).map_err(|_| INVALID)?;
    for step in path.split('.').filter(|_| !path.is_empty()) {
        let inner = match &value {
            Value::Object(object) => object.get(step),
            Value::Array(list) if step.len() <= 9 && !step.starts_with('+') => {
                list.get(step.parse::<usize>().map_err(|_| INVALID)?)
            }
            _ => return Err(INVALID),
        };
        value = inner.ok_or(NOT_FOUND)?.clone();
    }
    Ok(value)
}

fn unhex(text: &str) -> Vec<u8> {
    hex::decode(text).expect("pairs of digits")
}

/// Checks the line of `header_json.c` about a value.
fn check(line: &str, expected: &Result<Value, &str>, case: &str) {
    let fields: Vec<&str> = line.split(' ').collect();
    let read = |at: usize| {
        if fields[at] == "0" { Ok(fields[at + 1]) } else { Err(fields[at]) }
    };
    let parse = |hex: &&str| serde_json::from_slice::<Value>(&unhex(hex)).ok();
    let value = expected.as_ref().ok();
    let other = *expected.as_ref().err().unwrap_or(&INVALID);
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

//! `docs/reference/configuration.md` has the keys, defaults, flags and variables of the program.
//!
//! The program itself lists its keys, in the error about an unknown one. No node is started.

use std::collections::BTreeSet;
use std::fs;
use std::path::Path;
use zepto_tests::harness::process::zepto_host;
use zepto_tests::harness::{Ended, Process, SOON, run};

/// The value of a required key. The only one is the file of a plugin.
const REQUIRED_VALUE: &str = "\"static.wasm\"";

/// A row of the page.
struct Row {
    /// The header of its table in a file, such as `[idle]`; empty at the top.
    table: String,
    key: String,
    /// A value in backticks, `none` or `required`.
    default: String,
}

fn page() -> String {
    let top = Path::new(env!("CARGO_MANIFEST_DIR")).join("..");
    fs::read_to_string(top.join("docs/reference/configuration.md")).expect("the page")
}

/// The rows of all tables of keys. A heading in backticks names the table of the rows below it.
fn rows(page: &str) -> Vec<Row> {
    let mut rows = Vec::new();
    let mut table = "";
    for paragraph in page.split("\n\n") {
        if let Some(heading) = paragraph.strip_prefix("## ") {
            table = heading.split('`').nth(1).unwrap_or_default();
        }
        if !paragraph.starts_with("| key | default |") {
            continue;
        }
        for line in paragraph.lines().skip(2) {
            let cells: Vec<&str> = line.split('|').map(str::trim).collect();
            let key = cells[1].trim_matches('`').into();
            rows.push(Row { table: table.into(), key, default: cells[2].into() });
        }
    }
    rows
}

/// Prints the configuration that results from a file, without the variables of this process.
fn print_config(text: &str) -> Ended {
    let file = tempfile::NamedTempFile::new().expect("a file");
    fs::write(&file, text).expect("a file");
    let mut command = zepto_host(["run", "--print-config", "--config"]);
    command.arg(file.path()).env_clear();
    Process::spawn(command).wait(SOON)
}

/// The keys that the program takes under a header; none if the header is not that of a table.
fn keys_under(header: &str) -> Vec<String> {
    let error = print_config(&format!("{header}\nprobe = 0\n")).stderr;
    let expected = error.split_once("unknown field `probe`").map_or("", |(_, rest)| rest);
    expected.split('`').skip(1).step_by(2).map(str::to_owned).collect()
}

/// All keys with values in a table and below it, each after the header of its table.
fn keys_of_program(header: &str, keys: Vec<String>) -> BTreeSet<String> {
    let mut all = BTreeSet::new();
    for key in keys {
        let path = format!("{}.{key}", header.trim_matches(['[', ']']));
        let path = path.trim_start_matches('.');
        let table = [format!("[{path}]"), format!("[[{path}]]")].into_iter().find_map(|inner| {
            let keys = keys_under(&format!("{header}\n{inner}"));
            (!keys.is_empty()).then_some((inner, keys))
        });
        match table {
            Some((inner, keys)) => all.extend(keys_of_program(&inner, keys)),
            None => all.extend([format!("{header} {key}")]),
        }
    }
    all
}

/// Whether a printed configuration has the key of a row, as a value or as a table.
fn is_printed(printed: &str, row: &Row) -> bool {
    let path = format!("{}.{}", row.table.trim_matches(['[', ']']), row.key);
    let mut table = "";
    printed.lines().any(|line| {
        if line.starts_with('[') {
            table = line;
            return line.trim_matches(['[', ']']) == path.trim_start_matches('.');
        }
        table == row.table && line.starts_with(&format!("{} = ", row.key))
    })
}

/// The words of a text that begin with a prefix, such as flags.
fn words<'a>(text: &'a str, prefix: &str) -> BTreeSet<&'a str> {
    let words = text.split(|c: char| !c.is_ascii_alphanumeric() && c != '-' && c != '_');
    words.filter(|word| word.starts_with(prefix) && word.trim_matches('-').len() > 1).collect()
}

#[test]
fn page_has_exactly_the_keys_of_the_program() {
    let program = keys_of_program("", keys_under(""));
    let rows = rows(&page());
    let page: BTreeSet<_> = rows.iter().map(|row| format!("{} {}", row.table, row.key)).collect();
    let missing: Vec<_> = program.difference(&page).collect();
    assert!(missing.is_empty(), "the page lacks {missing:?}");
    let unknown: Vec<_> = page.difference(&program).collect();
    assert!(unknown.is_empty(), "the program lacks {unknown:?}");
    assert!(!rows.is_empty() && rows.len() == page.len(), "each key has one row");
}

#[test]
fn documented_default_changes_nothing() {
    let rows = rows(&page());
    for table in rows.chunk_by(|a, b| a.table == b.table) {
        let required = |except: &str| -> String {
            let required =
                table.iter().filter(|row| row.default == "required" && row.key != except);
            let lines = required.map(|row| format!("{} = {REQUIRED_VALUE}\n", row.key));
            format!("{}\n{}", table[0].table, lines.collect::<String>())
        };
        let least = required("");
        let defaults = print_config(&least).code(0).stdout;
        for row in table {
            let Row { table, key, default } = row;
            match default.as_str() {
                "none" => assert!(!is_printed(&defaults, row), "{table} {key} has a default"),
                "required" => drop(print_config(&required(key)).code(2).reports(&[key])),
                value => {
                    let set =
                        print_config(&format!("{least}{key} = {}\n", value.trim_matches('`')));
                    let is_default = set.code(0).stdout == defaults;
                    assert!(is_default, "{table} {key} is not {value} by default:\n{defaults}");
                }
            }
        }
    }
}

#[test]
fn page_has_the_flags_and_variables_of_the_program() {
    let page = page();
    let help = |command| run([command, "--help"], SOON).code(0).stdout;
    let node = help("run");
    let commands = help("status") + &help("feed");
    let flags = words(&page, "--");
    for flag in words(&node, "--") {
        assert!(flags.contains(flag) || flag == "--help", "the page lacks {flag}");
    }
    let all = node + &commands;
    let cells = page.lines().filter(|line| line.starts_with('|')).flat_map(|line| line.split('|'));
    for flag in cells.filter(|cell| cell.starts_with(" `--")).flat_map(|cell| words(cell, "--")) {
        assert!(words(&all, "--").contains(flag), "the program lacks {flag}");
    }
    for variable in words(&all, "ZEPTO_") {
        assert!(page.contains(&format!("| `{variable}` |")), "the page lacks {variable}");
    }
}

#[test]
fn example_of_page_is_valid() {
    let page = page();
    let example = page.split("```toml\n").nth(1).and_then(|rest| rest.split("```").next());
    print_config(example.expect("an example")).code(0);
}

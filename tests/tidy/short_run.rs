//! `tests/run.sh` runs a test of every promise, and `tests/run.sh rest` leaves out no other test.

use crate::none;
use crate::promises::{promises, quoted, text_of};
use crate::tree::{File, files};

const LIST: &str = "tests/promises.txt";

/// A line of the list.
struct Entry<'a> {
    /// The test program, or the package for a unit test.
    program: &'a str,
    test: &'a str,
}

fn entries(list: &str) -> Vec<Entry<'_>> {
    let lines = list.lines().filter(|line| !line.is_empty() && !line.starts_with('#'));
    let pairs = lines.map(|line| line.split_once(' ').expect("a program and a test"));
    pairs.map(|(program, test)| Entry { program, test }).collect()
}

/// The promises of a page that have no test in the list.
fn unproved(page: &str, list: &[Entry<'_>]) -> Vec<String> {
    let is_listed = |word: &str| list.iter().any(|entry| entry.test == word);
    let mut unproved = promises(page);
    unproved.retain(|(_, text)| !quoted(text).any(|(_, word)| is_listed(word)));
    unproved.iter().map(|(title, _)| format!("{LIST}: add a test of {title:?}")).collect()
}

/// What the list calls the program with the tests of a file.
fn program_of(path: &str) -> String {
    if let Some((package, _)) = path.split_once("/src/") {
        return format!("zepto-{}", package.rsplit('/').next().unwrap_or_default());
    }
    let below_tests = path.rsplit("tests/").next().unwrap_or_default();
    below_tests.split(['/', '.']).next().unwrap_or_default().to_owned()
}

/// Entries with the wrong program. A name also selects every test that contains it, so such a test
/// of another program might run in neither command.
fn misplaced(files: &[File], list: &[Entry<'_>]) -> Vec<String> {
    let mut violations = Vec::new();
    let names: Vec<String> =
        files.iter().map(|file| Vec::from_iter(file.functions()).join(" ")).collect();
    for Entry { program, test } in list {
        let selected = files.iter().zip(&names).filter(|(_, names)| names.contains(test));
        let mut programs: Vec<String> = selected.map(|(file, _)| program_of(&file.path)).collect();
        programs.dedup();
        if programs != [*program] {
            violations.push(format!("{LIST}: {test} must be only in {program}, not {programs:?}"));
        }
    }
    violations
}

#[test]
fn short_run_has_a_test_of_every_promise() {
    let files = files();
    let list = entries(text_of(&files, LIST));
    none(&unproved(text_of(&files, "docs/dev/guarantees.md"), &list));
    none(&misplaced(&files, &list));
}

#[test]
fn promise_or_test_that_the_short_run_misses_is_a_violation() {
    let list = entries("# A comment.\nprocess a_is_kept\n");
    let page = "* **A.**\n  * Tests: `a_is_kept`\n* **B.**\n  * Tests: `b_is_kept`\n";
    assert_eq!(unproved(page, &list), ["tests/promises.txt: add a test of \"B.\""]);

    let file = |path: &str, name: &str| File { path: path.into(), text: format!("fn {name}()") };
    let files = [file("tests/process/a.rs", "a_is_kept"), file("host/x/src/a.rs", "a_is_kept_too")];
    assert_eq!(misplaced(&files[..1], &list).len(), 0);
    assert_eq!(misplaced(&files, &list).len(), 1);
    assert_eq!(misplaced(&[], &list).len(), 1);
}

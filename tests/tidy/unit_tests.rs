//! Cargo never compiles the unit tests of a library with `test = false`, so it must have none.

use crate::none;
use crate::tree::{File, files};

/// Whether a manifest turns off the unit tests of its library.
fn skips_unit_tests(manifest: &str) -> bool {
    let below = manifest.lines().skip_while(|line| *line != "[lib]").skip(1);
    below.take_while(|line| !line.starts_with('[')).any(|line| line == "test = false")
}

/// The tests in the `src` folders of such libraries.
fn skipped(files: &[File]) -> Vec<String> {
    let manifests = files.iter().filter(|file| skips_unit_tests(&file.text));
    let packages = manifests.filter_map(|file| file.path.strip_suffix("Cargo.toml"));
    let folders = Vec::from_iter(packages.map(|package| format!("{package}src/")));
    let is_skipped = |file: &&File| folders.iter().any(|folder| file.path.starts_with(folder));
    let is_test = |line: &str| ["#[test]", "#[tokio::test"].iter().any(|it| line.starts_with(it));
    let mut violations = Vec::new();
    for File { path, text } in files.iter().filter(is_skipped) {
        for (number, _) in (1..).zip(text.lines()).filter(|(_, line)| is_test(line.trim())) {
            violations.push(format!(
                "{path}:{number}: this test never runs; move it to a test program, or remove \
                 `test = false` from the manifest"
            ));
        }
    }
    violations
}

#[test]
fn no_unit_test_is_silently_skipped() {
    none(&skipped(&files()));
}

#[test]
fn unit_test_in_a_library_without_them_is_a_violation() {
    let violations = |manifest: &str, path: &str| {
        let file = |path: &str, text: &str| File { path: path.into(), text: text.into() };
        skipped(&[file("a/Cargo.toml", manifest), file(path, "mod tests {\n    #[test]\n")])
    };
    let found = violations("[lib]\ntest = false\n", "a/src/b.rs");
    assert!(found.len() == 1 && found[0].starts_with("a/src/b.rs:2: "), "{found:?}");
    assert_eq!(violations("[lib]\ntest = false\n", "a/tests/b.rs").len(), 0);
    assert_eq!(
        violations("[lib]\ndoctest = false\n[[bin]]\ntest = false\n", "a/src/b.rs").len(),
        0
    );
}

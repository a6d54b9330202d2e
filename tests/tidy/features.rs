//! What one build has compiled serves the next: no dependency gets other features in it.

use crate::none;
use std::collections::BTreeSet;
use std::process::Command;

/// The packages that users build, each by itself.
const PRODUCTS: [&str; 3] = ["zepto-host", "zepto-capi", "zepto-python"];

/// The crates that cargo compiles for a selection, each as `NAME VERSION [FEATURES]`.
fn compiled(selection: &[&str]) -> BTreeSet<String> {
    let mut command = Command::new(env!("CARGO"));
    command.current_dir(crate::tree::top());
    command.args(["tree", "--locked", "--prefix=none", "--format={p} [{f}]"]).args(selection);
    let output = command.output().expect("cargo tree");
    assert!(output.status.success(), "{}", String::from_utf8_lossy(&output.stderr));
    let text = String::from_utf8_lossy(&output.stdout);
    text.lines().map(|line| line.trim_end_matches(" (*)").to_owned()).collect()
}

#[test]
fn program_libraries_and_tests_have_the_same_features() {
    let with_tests = compiled(&["--workspace"]);
    let mut violations = Vec::new();
    for product in PRODUCTS {
        for alone in compiled(&["--edges=no-dev", "-p", product]).difference(&with_tests) {
            let name = alone.split('[').next().unwrap_or_default();
            let wanted = Vec::from_iter(with_tests.iter().filter(|line| line.starts_with(name)));
            violations.push(format!(
                "{product} has {alone}, the tests have {wanted:?}: add the difference to \
                 host/features/Cargo.toml"
            ));
        }
    }
    none(&violations);
}

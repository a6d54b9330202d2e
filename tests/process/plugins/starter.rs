//! `plugin new` and `plugin try`: what an author runs, away from the repository.

mod header;
mod templates;
mod trial;

use std::process::Command;

/// Runs a program, and returns its standard output.
#[track_caller]
fn succeeds(command: &mut Command) -> String {
    let output = command.output().expect("a program");
    assert!(output.status.success(), "{command:?}: {}", String::from_utf8_lossy(&output.stderr));
    String::from_utf8(output.stdout).expect("a text")
}

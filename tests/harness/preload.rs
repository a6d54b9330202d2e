//! Builds the C files of this folder: libraries that stand between a process and the C library.

use std::path::{Path, PathBuf};
use std::process::Command;

/// Compiles `NAME.c` into a directory, and returns the path for `LD_PRELOAD`.
#[track_caller]
pub fn compile(name: &str, directory: &Path) -> PathBuf {
    let source = format!("{}/harness/{name}.c", env!("CARGO_MANIFEST_DIR"));
    let library = directory.join(format!("{name}.so"));
    let mut compiler = Command::new("cc");
    compiler.args(["-shared", "-fPIC", "-O1", "-o"]).arg(&library).args([&source, "-ldl"]);
    assert!(compiler.status().expect("a C compiler").success(), "{source} does not compile");
    library
}

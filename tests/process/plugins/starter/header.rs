//! The helpers of the plugin header compile for every version of the interface.

use super::succeeds;
use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;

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

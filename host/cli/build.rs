//! Lists the files of the SDK's crates, which `plugin new` writes beside a plugin in Rust. The list
//! includes each file from its place in the repository. Also finds the commit that is built, and
//! chooses how the program is linked.

use std::fmt::Write as _;
use std::path::{Path, PathBuf};
use std::process::Command;

/// The top of the repository, seen from this package.
const TOP: &str = "../..";
const CRATES: [&str; 3] = ["abi", "abi/message", "plugins/sdk"];

/// Adds the sources below a directory, with their paths from the top.
fn add_sources(directory: &Path, files: &mut Vec<PathBuf>) -> std::io::Result<()> {
    for entry in std::fs::read_dir(Path::new(TOP).join(directory))? {
        let entry = entry?;
        let path = directory.join(entry.file_name());
        let kind = entry.file_type()?;
        if kind.is_dir() {
            add_sources(&path, files)?;
        } else if kind.is_file() && path.extension().is_some_and(|ending| ending == "rs") {
            files.push(path);
        }
    }
    Ok(())
}

/// The first line of a text, unless it is empty.
fn first_line(text: &str) -> Option<String> {
    text.trim().lines().next().map(str::to_owned)
}

/// What git says about this checkout, and never about a repository around it.
fn git(arguments: &[&str]) -> Option<String> {
    let mut command = Command::new("git");
    let output = command.current_dir(TOP).arg("--git-dir=.git").args(arguments).output().ok()?;
    if !output.status.success() {
        return None;
    }
    first_line(&String::from_utf8_lossy(&output.stdout))
}

/// Where git keeps one of its files. In a worktree, that is outside of the checkout.
fn git_path(name: &str) -> Option<PathBuf> {
    Some(Path::new(TOP).join(git(&["rev-parse", "--git-path", name])?))
}

/// The commit of this checkout. Tells cargo which files change with it, but only those that exist:
/// a missing one would make this script run at every build.
fn commit_of_checkout() -> Option<String> {
    let commit = git(&["rev-parse", "--short", "HEAD"])?;
    let branch = git(&["symbolic-ref", "--quiet", "HEAD"]).and_then(|name| git_path(&name));
    // A packed branch has no file until its next commit, which then changes a folder above it.
    let branch =
        branch.and_then(|file| file.ancestors().find(|path| path.exists()).map(Path::to_path_buf));
    for path in [git_path("HEAD"), git_path("reftable"), branch].into_iter().flatten() {
        if path.exists() {
            println!("cargo::rerun-if-changed={}", path.display());
        }
    }
    Some(commit)
}

/// Gives the program its commit, which is empty if it is unknown, and the text of `--version`.
fn set_version() {
    println!("cargo::rerun-if-env-changed=ZEPTO_COMMIT");
    let given = std::env::var("ZEPTO_COMMIT").ok().and_then(|text| first_line(&text));
    let commit = given.or_else(commit_of_checkout);
    let suffix = commit.as_ref().map(|commit| format!(" ({commit})")).unwrap_or_default();
    println!("cargo::rustc-env=BUILT_VERSION={}{suffix}", env!("CARGO_PKG_VERSION"));
    println!("cargo::rustc-env=BUILT_COMMIT={}", commit.unwrap_or_default());
}

/// The unoptimised program has 300,000 addresses to relocate, which doubles the time of a short
/// command. So it gets a fixed address, unlike the program that is installed.
fn fix_address_of_development_build() {
    if std::env::var("PROFILE").is_ok_and(|profile| profile == "debug") {
        println!("cargo::rustc-link-arg-bins=-no-pie");
    }
}

fn main() -> Result<(), Box<dyn std::error::Error>> {
    set_version();
    fix_address_of_development_build();
    let mut files = vec![PathBuf::from("LICENSE")];
    for directory in CRATES.map(Path::new) {
        println!("cargo::rerun-if-changed={TOP}/{}/src", directory.display());
        files.push(directory.join("Cargo.toml"));
        add_sources(&directory.join("src"), &mut files)?;
    }
    files.sort();
    let mut list = String::from("&[\n");
    for file in files {
        let file = file.display();
        let path = format!(r#"concat!(env!("CARGO_MANIFEST_DIR"), "/{TOP}/{file}")"#);
        writeln!(list, r#"    ("{file}", include_str!({path})),"#)?;
    }
    Ok(std::fs::write(Path::new(&std::env::var("OUT_DIR")?).join("sdk.rs"), list + "]\n")?)
}

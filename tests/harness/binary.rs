//! Finds the programs and libraries under test. Cargo builds them with the running test; files
//! that are older than their sources are refused.

use std::path::{Path, PathBuf};
use std::sync::OnceLock;
use std::time::SystemTime;

/// The path of `zepto-host`.
///
/// # Panics
/// When it is missing or older than one of its sources. The message has the command that builds it.
pub fn path() -> PathBuf {
    // The check reads the times of a thousand files, and tests start the program all the time.
    static PATH: OnceLock<PathBuf> = OnceLock::new();
    PATH.get_or_init(|| built("zepto-host", "zepto-host")).clone()
}

/// The path of a file that a package builds.
///
/// # Panics
/// As for [`path`].
pub fn built(file: &str, package: &str) -> PathBuf {
    let directory = super::profile::folder();
    let binary = directory.join(file);
    let profile = match directory.file_name().and_then(|name| name.to_str()) {
        // Unlike `dev`, which has the same folder, it is incremental.
        Some("debug") | None => "test",
        Some(profile) => profile,
    };
    let build = format!("build it first: cargo build -p {package} --profile {profile}");
    let built = modified(&binary);
    let built = built.unwrap_or_else(|| panic!("there is no {}; {build}", binary.display()));
    if let Some(newer) = sources(&binary).find(|source| modified(source) > Some(built)) {
        panic!("{} is older than {}; {build}", binary.display(), newer.display());
    }
    binary
}

fn modified(path: &Path) -> Option<SystemTime> {
    path.metadata().and_then(|metadata| metadata.modified()).ok()
}

/// The sources of a binary, which cargo lists in a file beside it.
fn sources(binary: &Path) -> impl Iterator<Item = PathBuf> {
    let text = std::fs::read_to_string(binary.with_extension("d")).unwrap_or_default();
    let files = text.split_once(": ").map_or(String::new(), |(_, files)| files.to_owned());
    let files: Vec<PathBuf> = files.split_whitespace().map(PathBuf::from).collect();
    files.into_iter().filter(|file| !belongs_to_git(file))
}

/// Whether this is one of git's own files. A commit changes them, but none of the code under test.
fn belongs_to_git(file: &Path) -> bool {
    let is_rust = file.extension().is_some_and(|ending| ending == "rs");
    !is_rust && file.iter().any(|part| part.to_string_lossy().ends_with(".git"))
}

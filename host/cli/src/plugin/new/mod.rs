//! `zepto-host plugin new`: writes a plugin that is ready to build into an empty folder.

mod files;

use std::collections::BTreeSet;
use std::fs;
use std::io::{self, ErrorKind};
use std::path::{Path, PathBuf};

use clap::{Args, ValueEnum};
use zepto_core::limits::PLUGIN_NAME_BYTES_MAX;
use zepto_plugin::stock::STOCK;

use zepto_console::failure::Failure;
use zepto_console::format;

/// Write a new plugin that is ready to build
#[derive(Args, Clone, Debug)]
#[command(after_help = "\
Example:
  zepto-host plugin new my-nodes --kind discovery --lang c

The folder gets a plugin that works, an example of its configuration, a README, and the header or
the SDK of this program. The plugin is named after the folder.")]
pub struct NewArgs {
    /// The folder, which must be new or empty
    #[arg(value_name = "DIR")]
    pub directory: PathBuf,
    /// What the plugin decides
    #[arg(long)]
    pub kind: Kind,
    /// Its language
    #[arg(long)]
    pub lang: Language,
}

/// What a plugin decides.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub enum Kind {
    /// Which nodes exist
    Discovery,
    /// Which partitions move where
    Strategy,
    /// Whether a snapshot may begin, and what happens to its files
    Hook,
    /// Which ticks the bytes of a file stand for
    Decoder,
    /// Which ticks or rows are derived from others
    Transform,
}

/// The language of a new plugin.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub enum Language {
    /// C11 without a libc, built with make
    C,
    /// C++17 with its standard library, built with make
    #[value(alias = "c++")]
    Cpp,
    /// Rust, built with cargo
    Rust,
}

/// Runs the command.
pub(super) fn write(args: &NewArgs) -> Result<(), Failure> {
    let directory = &args.directory;
    let failed = |error| Failure::failed(&format!("plugin new {}", directory.display()), error);
    fs::create_dir_all(directory).map_err(failed)?;
    if fs::read_dir(directory).map_err(failed)?.next().is_some() {
        return Err(failed(io::Error::other("the folder is not empty; name a new one")));
    }
    // `.` and `..` stand for a folder with a name.
    let named = match directory.file_name() {
        Some(_) => directory.clone(),
        None => directory.canonicalize().map_err(failed)?,
    };
    let name = name_of(&named.file_name().unwrap_or_default().to_string_lossy());
    write_all(directory, &files::of(&name, args.kind, args.lang)).map_err(failed)?;
    let readme = directory.join("README.md");
    format::print(&format!("wrote {name}; {} says how to build and run it\n", readme.display()))
}

/// Writes the files. After an error it removes them, so that the command can be repeated.
fn write_all(directory: &Path, files: &[(String, String)]) -> io::Result<()> {
    let written = files.iter().try_for_each(|(file, text)| {
        let path = directory.join(file);
        fs::create_dir_all(path.parent().unwrap_or(directory))?;
        fs::write(path, text)
    });
    let Err(error) = written else { return Ok(()) };
    let tops = files.iter().filter_map(|(file, _)| file.split('/').next());
    for top in tops.map(|top| directory.join(top)).collect::<BTreeSet<_>>() {
        let removed = if top.is_dir() { fs::remove_dir_all(top) } else { fs::remove_file(top) };
        if removed.is_err_and(|error| error.kind() != ErrorKind::NotFound) {
            return Err(io::Error::other(format!("{error}; empty the folder, and try again")));
        }
    }
    Err(error)
}

/// Crates that a plugin in Rust is built with, and folders of cargo.
const TAKEN: [&str; 11] = [
    "alloc",
    "build",
    "core",
    "deps",
    "examples",
    "incremental",
    "proc",
    "serde",
    "std",
    "test",
    "zepto",
];

/// A name that suits a node, make and cargo, and that no stock plugin has.
fn name_of(folder: &str) -> String {
    let words = folder.split(|c: char| !c.is_ascii_alphanumeric()).filter(|word| !word.is_empty());
    let mut name = words.collect::<Vec<_>>().join("-").to_ascii_lowercase();
    if name.is_empty() {
        name.push_str("plugin");
    }
    let is_taken = TAKEN.iter().any(|taken| name.split('-').next() == Some(taken))
        || STOCK.iter().any(|stock| stock.name == name);
    if is_taken || name.starts_with(|c: char| c.is_ascii_digit()) {
        name.insert_str(0, "my-");
    }
    name.truncate(PLUGIN_NAME_BYTES_MAX);
    name.trim_end_matches('-').to_owned()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_folder_gives_a_plain_name() {
        for (folder, name) in [
            ("nodes", "nodes"),
            ("My \"Plugin\" $(x)_2.0", "my-plugin-x-2-0"),
            ("--größe", "gr-e"),
            ("節点", "plugin"),
            ("9lives", "my-9lives"),
            ("static", "my-static"),
            ("zepto_sdk", "my-zepto-sdk"),
            (&format!("{} b", "a".repeat(31)), &"a".repeat(31)),
        ] {
            assert_eq!(name_of(folder), name);
        }
    }

    #[test]
    fn failure_leaves_the_folder_empty() {
        let directory = tempfile::tempdir().unwrap();
        let files = ["a", "b/c", "b/c/below-a-file", "d"].map(|file| (file.into(), String::new()));
        assert!(write_all(directory.path(), &files).is_err());
        assert_eq!(fs::read_dir(directory.path()).unwrap().count(), 0);
    }
}

//! Lists the files of the SDK's crates, which `plugin new` writes beside a plugin in Rust. The list
//! includes each file from its place in the repository.

use std::fmt::Write as _;
use std::path::{Path, PathBuf};

/// The top of the repository, seen from this package.
const TOP: &str = "../..";
const CRATES: [&str; 3] = ["abi", "abi/message", "plugins/sdk"];

/// Adds the sources below a directory, with their paths from the top.
fn add_sources(directory: &Path, files: &mut Vec<PathBuf>) -> std::io::Result<()> {
    for entry in std::fs::read_dir(Path::new(TOP).join(directory))? {
        let entry = entry?;
        let (path, kind) = (directory.join(entry.file_name()), entry.file_type()?);
        if kind.is_dir() {
            add_sources(&path, files)?;
        } else if kind.is_file() && path.extension().is_some_and(|ending| ending == "rs") {
            files.push(path);
        }
    }
    Ok(())
}

fn main() -> Result<(), Box<dyn std::error::Error>> {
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

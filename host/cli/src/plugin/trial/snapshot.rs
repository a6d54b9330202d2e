//! The snapshot that hooks are told about in a trial: a real one, or a small one that is made up.

use std::fs;
use std::io;
use std::path::{Path, PathBuf};

use xxhash_rust::xxh3::xxh3_64;
use zepto_client::real::Real;
use zepto_core::env::Env;
use zepto_snapshot::directory::name_of;
use zepto_snapshot::manifest::{self, FileEntry, Manifest, Part};

use super::error::TrialError;

pub(super) struct Snapshot {
    pub manifest: Manifest,
    /// An absolute path.
    pub directory: PathBuf,
}

impl Snapshot {
    pub fn read(directory: &Path) -> Result<Self, TrialError> {
        let manifest =
            Manifest::read(directory).map_err(|error| TrialError::Snapshot(error.into()))?;
        let absolute = directory.canonicalize();
        let directory = absolute.map_err(|error| TrialError::of_file(directory, error))?;
        Ok(Self { manifest, directory })
    }

    /// Writes a manifest and one file, which has no ticks, into a directory below `base`.
    pub fn make_up(base: &Path, node: &str) -> io::Result<Self> {
        let cut_ms = Real::new().wall_ms();
        let name = name_of(cut_ms, "made-up");
        let content = b"made up by zepto-host plugin try\n";
        let file = FileEntry {
            path: "ticks/made-up.txt".into(),
            bytes: content.len() as u64,
            checksum: format!("{:016x}", xxh3_64(content)),
            ..FileEntry::default()
        };
        let directory = base.join(&name);
        fs::create_dir_all(directory.join("ticks"))?;
        fs::write(directory.join(&file.path), content)?;
        let folder = "0".to_owned();
        let part = Part {
            node: node.into(),
            folder: folder.clone(),
            files: vec![file],
            ..Part::default()
        };
        let manifest = Manifest {
            format: manifest::FORMAT,
            name,
            index: 1,
            cut_ms,
            folder,
            parts: vec![part],
            ..Manifest::default()
        };
        fs::write(directory.join(manifest::FILE), serde_json::to_vec(&manifest)?)?;
        Ok(Self { manifest, directory })
    }
}

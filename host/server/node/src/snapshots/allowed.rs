//! The directories that clients may name for a snapshot.

use super::Snapshots;
use crate::config::Config;
use std::collections::BTreeSet;
use std::io::{self, ErrorKind};
use std::path::{Path, PathBuf};
use zepto_cluster::topology::snapshots::Stage;
use zepto_snapshot::SnapshotError;

/// Where a node writes snapshots if a client asks for it.
#[derive(Clone)]
pub(super) struct Allowed {
    data_dir: PathBuf,
    /// The base directory, and the one that the node has without a setting.
    own: [PathBuf; 2],
    /// `allowed_dirs` of the configuration.
    others: Option<Vec<PathBuf>>,
}

impl Allowed {
    pub fn new(config: &Config) -> Self {
        let own = [config.snapshot_dir(), config.data_dir.join("snapshots")];
        let others = config.snapshots.allowed_dirs.clone();
        Self { data_dir: config.data_dir.clone(), own, others }
    }

    /// Checks a base directory before anything is created in it. It may block.
    pub fn check(&self, base: &Path) -> Result<(), SnapshotError> {
        if base == self.own[0] {
            return Ok(());
        }
        let failed = |path: &Path, source| SnapshotError::File { path: path.into(), source };
        let refused =
            |why: &str| Err(failed(base, io::Error::new(ErrorKind::PermissionDenied, why)));
        let real = resolve(base).map_err(|error| failed(base, error))?;
        // A directory that cannot be resolved allows nothing.
        let allows = |top: &PathBuf| resolve(top).is_ok_and(|top| real.starts_with(top));
        let data_dir = resolve(&self.data_dir).map_err(|error| failed(&self.data_dir, error))?;
        let is_inside = |own: &&PathBuf| resolve(own).is_ok_and(|own| own.starts_with(&data_dir));
        if real.starts_with(&data_dir) && !self.own.iter().filter(is_inside).any(allows) {
            return refused("it is in the data directory of the node; name another directory");
        }
        match &self.others {
            Some(others) if !others.iter().chain(&self.own).any(allows) => refused(
                "the node does not write snapshots there; name another directory, or add this one \
                 to `allowed_dirs` under [snapshots]",
            ),
            _ => Ok(()),
        }
    }
}

/// A path without links and `..`. Its end need not exist; there it must not have `..`.
fn resolve(path: &Path) -> io::Result<PathBuf> {
    let path = std::path::absolute(path)?;
    match (path.canonicalize(), path.parent().zip(path.file_name())) {
        (Err(error), Some((parent, name))) if error.kind() == ErrorKind::NotFound => {
            Ok(resolve(parent)?.join(name))
        }
        (resolved, _) => resolved,
    }
}

impl Snapshots {
    /// The configured base directory, and those in which the nodes have completed a snapshot. A
    /// client thus gains no access to a directory by naming it in a snapshot that is refused.
    pub(super) fn accepted_bases(&self) -> BTreeSet<PathBuf> {
        let known = self.known();
        let complete = known.iter().filter(|one| matches!(one.stage, Stage::Complete { .. }));
        complete.map(|snapshot| self.base_of(snapshot)).chain([self.base.clone()]).collect()
    }
}

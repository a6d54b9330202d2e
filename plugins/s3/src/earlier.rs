//! The newest folders that are complete in the bucket. The server copies files from them, so that
//! the node does not send them again. They are stored, and may be gone from the bucket by now.

use std::collections::BTreeSet;
use zepto_sdk::{Error, Host, SnapFile};

const KEY: &str = "earlier";
/// Folders that are remembered. The newest one may be that of a stop, with only some partitions.
const FOLDERS_MAX: usize = 4;

/// The URLs of the folders. The names of snapshots begin with their time, so the newest is last.
#[derive(Debug, Default)]
pub struct Earlier(pub BTreeSet<String>);

impl Earlier {
    /// Reads the stored folders below the URL of a prefix.
    pub fn read(host: &Host, prefix: &str) -> Result<Self, Error> {
        let bytes = host.kept(KEY)?.unwrap_or_default();
        let text = String::from_utf8_lossy(&bytes);
        let is_below =
            |url: &&str| url.rsplitn(4, '/').last() == Some(prefix.trim_end_matches('/'));
        Ok(Self(text.lines().filter(is_below).map(str::to_owned).collect()))
    }

    /// Adds a folder, and stores all.
    pub fn add(&mut self, host: &Host, url: &str) -> Result<(), Error> {
        self.0.insert(url.to_owned());
        if self.0.len() > FOLDERS_MAX {
            self.0.pop_first();
        }
        host.keep(KEY, Vec::from_iter(self.0.iter().cloned()).join("\n").as_bytes())
    }
}

/// Whether a file is named by its checksum, so that its path has the same bytes in every folder.
pub fn is_reusable(file: &SnapFile<'_>) -> bool {
    file.path.ends_with(&format!("/{}.parquet", file.checksum))
}

/// `/BUCKET/KEY` for the URL of an object. Amazon may have the bucket in the name of the host.
pub fn copy_source(url: &str) -> String {
    let rest = url.split_once("://").map_or(url, |(_, rest)| rest);
    let (host, path) = rest.split_once('/').unwrap_or_default();
    match host.split_once(".s3.") {
        Some((bucket, domain)) if domain.contains("amazonaws.") && !bucket.contains('.') => {
            format!("/{bucket}/{path}")
        }
        _ => format!("/{path}"),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn source_of_a_copy_begins_with_its_bucket() {
        for bucket in [
            "https://ticks.s3.eu-west-1.amazonaws.com",
            "https://s3.eu-west-1.amazonaws.com/ticks",
            "http://store.s3.example:8333/ticks",
        ] {
            assert_eq!(copy_source(&format!("{bucket}/prod/a%3Db")), "/ticks/prod/a%3Db");
        }
    }
}

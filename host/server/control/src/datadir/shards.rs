//! `shards`: the number of shards that the node chose when it was new, if that was more than one.
//!
//! Shards divide the memory, so with more of them the ticks of a symbol might no longer fit. That
//! is why the number stays. Earlier releases have one shard, write no such file, and ignore it.

use super::{DataDir, DataDirError, Result, read_small, replace_file};
use zepto_core::limits::SHARDS_MAX;

const FILE: &str = "shards";

impl DataDir {
    /// The number of shards of a node whose configuration has none: `suitable` if it has never been
    /// a member, and from then on the same. Blocks on the disk.
    ///
    /// # Errors
    /// The disk refuses, or the file is damaged.
    pub fn keep_shards(&self, suitable: u16) -> Result<u16> {
        let path = self.path.join(FILE);
        let Some(bytes) = read_small(&path)? else {
            if self.cluster().is_some() || suitable == 1 {
                return Ok(1);
            }
            return replace_file(&self.path, FILE, &format!("{suitable}\n")).map(|()| suitable);
        };
        let kept = str::from_utf8(&bytes).ok().and_then(|text| text.trim().parse::<u16>().ok());
        kept.filter(|kept| kept.is_power_of_two() && *kept <= SHARDS_MAX).ok_or_else(|| {
            let text = format!("{} has no number of shards; give --shards", path.display());
            DataDirError::Invalid(text)
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn member_keeps_its_number_of_shards() {
        for (first, later) in [(Some(4), 4), (Some(1), 1), (None, 1)] {
            let directory = tempfile::tempdir().unwrap();
            let mut data_dir = DataDir::open(directory.path(), "a").unwrap();
            // `None` is an earlier release.
            assert_eq!(first.map(|first| data_dir.keep_shards(first).unwrap()), first);
            data_dir.set_cluster(7).unwrap();
            assert_eq!(data_dir.keep_shards(2).unwrap(), later);
            std::fs::write(directory.path().join(FILE), "3").unwrap();
            assert!(data_dir.keep_shards(2).unwrap_err().to_string().contains("--shards"));
        }
    }
}

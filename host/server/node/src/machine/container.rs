//! The memory and the processor time that the kernel allows the container or service of this
//! process. At the limit of memory the kernel ends the node, and ticks are not refused.

use core::fmt;
use std::fs;
use std::path::{Path, PathBuf};
use zepto_core::limits::{ANSWER_BYTES_MAX, REQUEST_BYTES_MAX};
use zepto_core::size::Size;

const GROUPS: &str = "/proc/self/cgroup";
const ROOT: &str = "/sys/fs/cgroup";

/// Memory that a node needs beside ticks: for requests, answers, lanes and the control log.
pub(crate) const BESIDE_TICKS_BYTES: u64 = (REQUEST_BYTES_MAX + ANSWER_BYTES_MAX) as u64;

/// A limit that leaves too little memory beside ticks.
#[derive(Debug, PartialEq, Eq)]
pub(crate) struct TooSmall {
    limit: u64,
    ticks: u64,
}

impl fmt::Display for TooSmall {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let (limit, ticks) = (Size(self.limit), Size(self.ticks));
        let needed = Size(self.ticks.saturating_add(BESIDE_TICKS_BYTES));
        write!(
            f,
            "the container may use {limit} of memory, and ticks {ticks} (--memory): the kernel may \
             end this node before it refuses ticks; allow the container {needed}, or lower --memory"
        )
    }
}

/// The limit of the process, if it is too small for these bytes of ticks.
pub(crate) fn lack_of_memory(ticks: u64) -> Option<TooSmall> {
    too_small(limit(&fs::read_to_string(GROUPS).ok()?, Path::new(ROOT))?, ticks)
}

/// The processor time that the process may use, in thousandths of a core, if it is limited.
pub(crate) fn millicores() -> Option<u64> {
    quota(&fs::read_to_string(GROUPS).ok()?, Path::new(ROOT))
}

fn too_small(limit: u64, ticks: u64) -> Option<TooSmall> {
    (limit < ticks.saturating_add(BESIDE_TICKS_BYTES)).then_some(TooSmall { limit, ticks })
}

/// The lowest limit of memory.
fn limit(groups: &str, root: &Path) -> Option<u64> {
    let of = |group: PathBuf| numbers(&group, &["memory.max", "memory.limit_in_bytes"])?.pop();
    folders(groups, root, "memory").into_iter().filter_map(of).min()
}

/// The lowest quota of processor time, in thousandths of a core.
fn quota(groups: &str, root: &Path) -> Option<u64> {
    let files = ["cpu.max", "cpu.cfs_quota_us", "cpu.cfs_period_us"];
    let of = |group: PathBuf| match numbers(&group, &files)?[..] {
        [time, period] => time.saturating_mul(1000).checked_div(period),
        _ => None,
    };
    folders(groups, root, "cpu").into_iter().filter_map(of).min()
}

/// The numbers in those of the files that a group has, unless one says that there is no limit.
fn numbers(group: &Path, files: &[&str]) -> Option<Vec<u64>> {
    let texts = files.iter().filter_map(|file| fs::read_to_string(group.join(file)).ok());
    texts.collect::<String>().split_whitespace().map(|word| word.parse().ok()).collect()
}

/// The control groups of a process, and those around them. `groups` is its file `cgroup`, and
/// `root` the place where the groups are mounted.
fn folders(groups: &str, root: &Path, controller: &str) -> Vec<PathBuf> {
    let folders = groups.lines().flat_map(|line| {
        let mut parts = line.splitn(3, ':').skip(1);
        let (controllers, path) = (parts.next().unwrap_or("?"), parts.next().unwrap_or("/"));
        // Version 2 has one tree for all controllers, version 1 one for each.
        let tree = match controllers {
            "" => root.to_owned(),
            _ if controllers.split(',').any(|name| name == controller) => root.join(controller),
            _ => return Vec::new(),
        };
        // A container may see only the end of the path.
        Path::new(path.trim_start_matches('/')).ancestors().map(|group| tree.join(group)).collect()
    });
    folders.collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn lowest_limit_counts() {
        let root = tempfile::tempdir().unwrap();
        let write = |path: &str, text: &str| {
            let path = root.path().join(path);
            fs::create_dir_all(path.parent().unwrap()).unwrap();
            fs::write(path, text).unwrap();
        };
        assert_eq!(limit("0::/\n", root.path()), None);
        write("kubepods/pod1/memory.max", "2147483648\n");
        write("kubepods/pod1/zepto/memory.max", "max\n");
        assert_eq!(limit("0::/kubepods/pod1/zepto\n", root.path()), Some(2 << 30));
        write("memory.max", "1073741824\n");
        assert_eq!(limit("0::/\n", root.path()), Some(1 << 30), "in a container");
        let old = "11:cpu,cpuacct:/docker/a\n9:memory:/docker/a\n";
        assert_eq!(limit(old, root.path()), None);
        write("memory/memory.limit_in_bytes", "4096\n");
        assert_eq!(limit(old, root.path()), Some(4096));

        write("pod/cpu.max", "max 100000\n");
        write("cpu.max", "150000 100000\n");
        assert_eq!(quota("0::/pod\n", root.path()), Some(1500));
        write("cpu/cpu.cfs_period_us", "100000\n");
        for (time, millicores) in [("-1\n", None), ("50000\n", Some(500))] {
            write("cpu/cpu.cfs_quota_us", time);
            assert_eq!(quota(old, root.path()), millicores);
        }
    }

    #[test]
    fn limit_needs_room_beside_ticks() {
        assert_eq!(too_small(2 << 30, 1 << 30), None, "the manifest for Kubernetes");
        let text = too_small(8 << 30, 8 << 30).unwrap().to_string();
        assert!(text.contains("8GiB of memory") && text.contains("lower --memory"), "{text}");
    }
}

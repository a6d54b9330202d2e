//! The memory and the processor time that the kernel allows the container or service of this
//! process.
//!
//! Architecture invariant: reads only the files of the kernel, and knows nothing of zepto.
#![forbid(unsafe_code)]

use std::fs;
use std::path::{Path, PathBuf};

const GROUPS: &str = "/proc/self/cgroup";
const ROOT: &str = "/sys/fs/cgroup";

/// The bytes of memory beyond which the kernel ends the process, if they are limited.
pub fn memory_bytes() -> Option<u64> {
    limit(&fs::read_to_string(GROUPS).ok()?, Path::new(ROOT))
}

/// The processor time that the process may use, in thousandths of a core, if it is limited.
pub fn millicores() -> Option<u64> {
    quota(&fs::read_to_string(GROUPS).ok()?, Path::new(ROOT))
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
        let controllers = parts.next().unwrap_or("?");
        let path = parts.next().unwrap_or("/");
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
}

//! The RDMA devices as the kernel lists them. UCX silently skips those that it cannot use.

use super::{Finding, Level};
use std::fs::{self, File};
use std::path::{Path, PathBuf};

/// Checks each device and port. `root` has the folders `sys` and `dev`.
pub(super) fn check(root: &Path) -> Vec<Finding> {
    let devices = root.join("sys/class/infiniband");
    let mut findings = Vec::new();
    for device in names(&devices) {
        if let Err(why) = open(root, &device) {
            findings.push(Level::Warning.of("rdma", format!("{device} cannot be opened: {why}")));
        }
        let ports = devices.join(&device).join("ports");
        for port in names(&ports) {
            let state = last_word(&ports.join(&port).join("state"));
            let finding = Level::Ok.of("rdma", format!("{device}:{port} is {state}"));
            let remedy = "to use it, check its cable, its network interface and the subnet manager";
            findings.push(finding.warn_if(state != "ACTIVE", remedy));
        }
    }
    findings
}

/// Why an RDMA device cannot be opened.
#[derive(Debug, thiserror::Error)]
enum DeviceError {
    #[error("it has no file for verbs; run `modprobe ib_uverbs`")]
    NoVerbs,
    #[error(
        "{file}: {source}; let the node's user read and write it, and pass it into a container"
    )]
    Open { file: PathBuf, source: std::io::Error },
}

fn open(root: &Path, device: &str) -> Result<File, DeviceError> {
    let verbs = root.join("sys/class/infiniband_verbs");
    let is_its = |name: &String| last_word(&verbs.join(name).join("ibdev")) == device;
    let name = names(&verbs).into_iter().find(is_its);
    let name = name.ok_or(DeviceError::NoVerbs)?;
    let file = root.join("dev/infiniband").join(name);
    File::options()
        .read(true)
        .write(true)
        .open(&file)
        .map_err(|source| DeviceError::Open { file, source })
}

/// The sorted names in a folder. A machine without RDMA lacks these folders.
fn names(dir: &Path) -> Vec<String> {
    let entries = fs::read_dir(dir).into_iter().flatten().flatten();
    let mut names: Vec<String> =
        entries.map(|it| it.file_name().to_string_lossy().into()).collect();
    names.sort();
    names
}

fn last_word(file: &Path) -> String {
    let text = fs::read_to_string(file).unwrap_or_default();
    text.split_whitespace().last().unwrap_or("unknown").to_owned()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn unusable_device_is_named_with_its_remedy() {
        let root = tempfile::tempdir().unwrap();
        assert!(check(root.path()).is_empty());
        let state = "sys/class/infiniband/card/ports/1/state";
        for (file, text, level, words) in [
            (state, "1: DOWN\n", Level::Warning, "modprobe"),
            ("sys/class/infiniband_verbs/uverbs3/ibdev", "card\n", Level::Warning, "container"),
            ("dev/infiniband/uverbs3", "", Level::Warning, "card:1 is DOWN; "),
            (state, "4: ACTIVE\n", Level::Ok, "card:1 is ACTIVE"),
        ] {
            let file = root.path().join(file);
            fs::create_dir_all(file.parent().unwrap()).unwrap();
            fs::write(file, text).unwrap();
            let first = &check(root.path())[0];
            assert!(first.level == level && first.text.contains(words), "{first:?}");
        }
    }
}

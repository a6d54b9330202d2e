//! A real file system whose size a test can change. It needs root.
//!
//! It is mounted only in the namespace of a process that ends with the test. Other processes reach
//! it through `/proc`.

use super::{Process, SOON, eventually, system};
use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;

/// Mounts a file system at `$0`, and stays until its input ends.
const HOLD: &str = r#"mount -t tmpfs -o size=1g tmpfs "$0" && echo mounted >&2 && exec cat"#;

/// Whether this process can mount a small disk. Otherwise reports that a test is skipped.
pub fn can_mount() -> bool {
    let works = system::is_root() && system::works("unshare", &["--mount", "true"]);
    if !works {
        super::skipped("a small disk: it needs root and mount namespaces");
    }
    works
}

/// A file system of 1 GiB, until it is [resized](Self::leave_free).
#[derive(Debug)]
pub struct SmallDisk {
    holder: Process,
    mount_point: PathBuf,
}

impl SmallDisk {
    /// Mounts one at a new directory. `None` unless this process [can](can_mount).
    #[track_caller]
    pub fn mount(mount_point: &Path) -> Option<Self> {
        if !can_mount() {
            return None;
        }
        fs::create_dir_all(mount_point).expect("a directory");
        let mut command = Command::new("unshare");
        command.args(["--mount", "sh", "-c", HOLD]).arg(mount_point);
        let holder = Process::spawn(command);
        holder.wait_for("mounted", SOON);
        Some(Self { holder, mount_point: mount_point.into() })
    }

    /// Its root directory, for any process.
    pub fn path(&self) -> PathBuf {
        format!("/proc/{}/root{}", self.holder.id(), self.mount_point.display()).into()
    }

    /// Changes its size, so that about so many bytes are free.
    #[track_caller]
    pub fn leave_free(&self, bytes: u64) {
        // The system refuses a size that a writer has outgrown meanwhile.
        eventually("a new size", SOON, || {
            let now = rustix::fs::statvfs(self.path()).expect("a file system");
            let size = (now.f_blocks - now.f_bfree) * now.f_frsize + bytes;
            self.remount(&format!("size={size}")).then_some(())
        });
    }

    /// The files, links and directories that it has.
    #[track_caller]
    pub fn entries(&self) -> u64 {
        let now = rustix::fs::statvfs(self.path()).expect("a file system");
        now.f_files - now.f_ffree
    }

    /// Lets it have so many [entries](Self::entries), which must not be fewer than it has.
    #[track_caller]
    pub fn limit_entries(&self, entries: u64) {
        assert!(self.remount(&format!("nr_inodes={entries}")));
    }

    fn remount(&self, option: &str) -> bool {
        let holder = self.holder.id().to_string();
        let point = self.mount_point.to_str().expect("a path");
        let option = format!("remount,{option}");
        let line = ["--mount", "-t", &holder, "mount", "-o", &option, point];
        system::works("nsenter", &line)
    }
}

impl super::Site {
    /// Restarts a node with its journal on a small disk.
    #[track_caller]
    pub fn move_journal(&mut self, node: usize, disk: &SmallDisk) {
        let usual = self.path().join(&self.nodes[node].name).join("journal");
        let small = disk.path().join("journal");
        self.end([node], rustix::process::Signal::TERM);
        let [from, to] = [&usual, &small].map(|it| it.to_str().expect("a path"));
        assert!(super::system::works("mv", &[from, to]));
        std::os::unix::fs::symlink(small, usual).expect("a link");
        self.start([node]);
        self.wait_calm();
    }
}

//! Where processes keep compiled modules.

use std::fs;
use std::os::unix::fs::{MetadataExt, PermissionsExt};
use std::path::Path;
use zepto_tests::harness::host::arguments;
use zepto_tests::harness::process::zepto_host;
use zepto_tests::harness::{Host, LONG, Process};

const VARIABLE: &str = "ZEPTO_PLUGIN_CACHE";
const PLUGIN: &str = "migrate-steady.wasm";

/// Starts and stops a node with the plugin. An empty path names no shared cache.
fn run_node(data_dir: &Path, cache: &Path) {
    let mut command = zepto_host(arguments("a", data_dir, &[], &["--plugin", PLUGIN]));
    command.env(VARIABLE, cache);
    Host::serving("a", Process::spawn(command)).stop(LONG).code(0);
}

/// The inode of the only file in a folder. Compiling the module again would change it.
#[track_caller]
fn only_inode(folder: &Path) -> u64 {
    let files: Vec<_> = fs::read_dir(folder).expect("a folder").map(Result::unwrap).collect();
    assert_eq!(files.len(), 1, "{files:?}");
    files[0].metadata().expect("a file").ino()
}

#[test]
fn restarted_node_compiles_nothing() {
    let data_dir = tempfile::tempdir().unwrap();
    let inodes = [(); 2].map(|()| {
        run_node(data_dir.path(), Path::new(""));
        only_inode(&data_dir.path().join("plugins/compiled"))
    });
    assert_eq!(inodes[0], inodes[1]);
}

#[test]
fn processes_share_a_folder_and_leave_its_other_files() {
    let directory = tempfile::tempdir().unwrap();
    let shared = directory.path();
    fs::set_permissions(shared, fs::Permissions::from_mode(0o755)).unwrap();
    fs::write(shared.join("notes"), "mine").unwrap();
    let checks = [(); 2].map(|()| {
        let mut command = zepto_host(["plugin", "check", PLUGIN]);
        command.env(VARIABLE, shared);
        Process::spawn(command)
    });
    for check in checks {
        assert_eq!(check.wait(LONG).code(0).stderr, "");
    }
    let cache = shared.join(format!("zepto-compiled-{}", shared.metadata().unwrap().uid()));
    let compiled = only_inode(&cache);

    run_node(&shared.join("a"), shared);
    assert_eq!(only_inode(&cache), compiled);
    assert!(!shared.join("a/plugins/compiled").exists());
    assert_eq!(fs::read_to_string(shared.join("notes")).unwrap(), "mine");
}

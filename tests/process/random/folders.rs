//! What happens to the folders of snapshots behind the back of the nodes.

use super::operator::Operator;
use rustix::fs::{CWD, RenameFlags, renameat_with};
use std::collections::BTreeSet;
use std::fs;
use std::path::{Path, PathBuf};
use zepto_sim::rng::Rng;
use zepto_snapshot::manifest::Manifest;

fn folders(o: &Operator) -> BTreeSet<PathBuf> {
    o.site.nodes.iter().map(|node| node.folder.clone()).collect()
}

/// The entries of a directory that may not exist.
fn entries(directory: &Path) -> BTreeSet<PathBuf> {
    fs::read_dir(directory).into_iter().flatten().flatten().map(|entry| entry.path()).collect()
}

/// Takes all folders away. In half of the cases, empty ones are left, as mount points are.
pub fn unmount(o: &mut Operator) {
    let leaves_empty = o.one_in(2);
    o.note(if leaves_empty { "the folders are empty" } else { "the folders are gone" });
    for folder in folders(o) {
        fs::create_dir_all(&folder).expect("a folder");
        fs::rename(&folder, folder.with_extension("away")).expect("a folder");
        if leaves_empty {
            fs::create_dir(&folder).expect("a folder");
        }
    }
}

/// Brings the folders back, one after another. Like a mount, each hides what was in its place.
pub fn mount(o: &mut Operator) {
    o.note("the folders come back");
    for folder in folders(o) {
        let away = folder.with_extension("away");
        fs::create_dir_all(&folder).expect("a folder");
        renameat_with(CWD, &away, CWD, &folder, RenameFlags::EXCHANGE).expect("two folders");
        fs::remove_dir_all(away).expect("a folder");
        o.dawdle(1_000);
    }
}

/// The directories that nodes have written when they stopped.
pub fn stops(o: &Operator) -> BTreeSet<PathBuf> {
    let is_stop = |path: &PathBuf| Manifest::read(path).is_ok_and(|read| read.stop.is_some());
    folders(o).iter().flat_map(|folder| entries(folder)).filter(is_stop).collect()
}

/// The ticks in these directories together.
pub fn ticks(stops: &BTreeSet<PathBuf>) -> u64 {
    stops.iter().map(|stop| Manifest::read(stop).expect("a manifest").ticks).sum()
}

/// Flips a bit in a file of ticks in one of these directories, and returns that file.
pub fn damage(stops: &BTreeSet<PathBuf>, mut rng: Rng) -> PathBuf {
    let days = stops.iter().flat_map(|stop| entries(&stop.join("ticks")));
    let files: Vec<PathBuf> = days.flat_map(|day| entries(&day)).collect();
    let file = rng.pick(&files);
    let mut bytes = fs::read(file).expect("a file");
    let place = rng.below(bytes.len() as u64) as usize;
    bytes[place] ^= 1;
    fs::write(file, bytes).expect("a file");
    file.clone()
}

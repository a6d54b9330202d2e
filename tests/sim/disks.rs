//! The disks of nodes. They survive crashes and may be full. Several nodes may share the disk of
//! their snapshots.

use super::fault::Fault;
use super::world::{Event, World};
use std::collections::{BTreeMap, BTreeSet};
use zepto_cluster::breakdown::{Broken, Reaction, reaction};
use zepto_cluster::topology::snapshots::{Snapshot, Stage};
use zepto_core::{PartitionId, Tick};
use zepto_snapshot::manifest::Manifest;

/// Longest time for which the shards of a node go on after its log has failed.
const END_NS_MAX: u64 = 10_000_000;

/// The base directory of snapshots. It follows the rules of `zepto_snapshot::directory`.
#[derive(Default)]
pub struct Disk {
    /// By name: snapshots that are being written.
    pub hidden: BTreeMap<String, Directory>,
    /// Complete snapshots.
    pub visible: BTreeMap<String, Directory>,
    /// The disk refuses writes until this time.
    full_until: u64,
}

/// The directory of a snapshot.
#[derive(Default)]
pub struct Directory {
    folder: String,
    /// By path: the ticks; `None` while the file is being written.
    pub files: BTreeMap<String, Option<Vec<(PartitionId, Tick)>>>,
    /// The manifest.
    pub manifest: Option<Manifest>,
}

impl Disk {
    /// Fails while the disk is full.
    pub(super) fn check_room(&self, now: u64) -> Result<(), String> {
        if self.full_until > now { Err("no space left".into()) } else { Ok(()) }
    }

    /// Creates the hidden directory of a snapshot, and returns the name of its folder.
    pub(super) fn begin(&mut self, name: &str, own: String, now: u64) -> Result<String, String> {
        let room = self.check_room(now);
        // An empty directory may still fit.
        let directory = self.hidden.entry(name.into()).or_default();
        room?;
        if directory.folder.is_empty() {
            directory.folder = own;
        }
        Ok(directory.folder.clone())
    }

    /// Writes the manifest of a hidden snapshot.
    pub(super) fn seal(&mut self, manifest: Manifest, now: u64) -> Result<(), String> {
        self.check_room(now)?;
        let directory = self.hidden.get_mut(&manifest.name).ok_or("the directory is gone")?;
        directory.manifest = Some(manifest);
        Ok(())
    }

    /// Makes the directory of a snapshot visible, or removes it.
    pub(super) fn end(&mut self, name: &str, snapshot: Option<&Snapshot>) {
        if !matches!(snapshot.map(|s| &s.stage), Some(Stage::Complete { .. })) {
            self.hidden.remove(name);
            self.visible.remove(name);
            return;
        }
        let hidden = self.hidden.remove(name).unwrap_or_default();
        if let (Some(manifest), false) = (&hidden.manifest, self.visible.contains_key(name)) {
            let files = manifest.here().flat_map(|part| &part.files);
            let known: BTreeSet<&String> = files.map(|file| &file.path).collect();
            let folder = hidden.folder;
            let manifest = Some(manifest.clone());
            let files = hidden.files.into_iter().filter(|(path, _)| known.contains(path)).collect();
            self.visible.insert(name.into(), Directory { folder, files, manifest });
        }
    }
}

impl World {
    /// The base directory of a node.
    pub(super) fn disk_of(&mut self, node: usize) -> &mut Disk {
        let base = if self.plan.shares_folder { 0 } else { node };
        self.snapshots.disks.entry(base).or_default()
    }

    /// The disk of a node's snapshots is full for a while. It may have the control log, too.
    pub(super) fn fill_disk(&mut self, node: usize, for_ns: u64, has_log: bool) {
        let until = self.now() + for_ns;
        self.disk_of(node).full_until = until;
        if has_log {
            self.machines[node].log_full_until = until;
        }
    }

    /// An operator frees space on all disks, and restarts a node without a log if it is the only
    /// one. It keeps its ticks, as it would with a folder for snapshots.
    pub(super) fn free_disks(&mut self) {
        self.snapshots.disks.values_mut().for_each(|disk| disk.full_until = 0);
        for machine in &mut self.machines {
            machine.log_full_until = 0;
            let view = machine.view.load();
            let members = &view.placement().members;
            let has_others = members.iter().any(|one| one.id != machine.id && one.takes_part());
            machine.process.iter_mut().for_each(|process| process.has_lost_log &= has_others);
        }
    }

    /// A node writes new entries to its log. If the disk refuses them, it reacts like a real node.
    /// If it ends, it falls silent, and its shards go on with their old view for a moment.
    pub(super) fn writes_log(&mut self, node: usize) -> bool {
        let now = self.now();
        let machine = &mut self.machines[node];
        let until = machine.log_full_until;
        if let Some(process) = &mut machine.process {
            let has_ticks = process.shards.iter().any(|shard| shard.reader.counters().rows > 0);
            let broken = Broken::Log { has_ticks };
            let view = machine.view.load();
            process.has_lost_log |=
                until > now && reaction(broken, view.placement(), machine.id) == Reaction::GoOn;
            if process.has_lost_log {
                return false;
            }
        }
        if until > now && machine.failed_until < until {
            machine.failed_until = until;
            let end = Fault::CrashNode { node: machine.id.0, down_ns: until - now };
            let at = now + self.rng.below(END_NS_MAX);
            self.at(at.min(self.plan.heal_ns - 1).max(now), Event::Fault(end));
        }
        until <= now
    }
}

//! The folders of snapshots. They may be away, refuse operations, and have damaged files.

use super::account::Row;
use crate::disks::Directory;
use crate::oracle::Verdict;
use crate::world::World;
use std::collections::{BTreeMap, BTreeSet};
use zepto_cluster::recovery::files::{self, Offer, Saved, replaced, rotated};
use zepto_cluster::topology::FeedPosition;
use zepto_cluster::topology::auto_restores::FeedNumbers;
use zepto_core::PartitionId;

/// Scheduled snapshots that a node keeps.
const KEEP: usize = 1;

/// Complete snapshots by name.
pub(super) type Folder = BTreeMap<String, File>;

/// A complete snapshot in one folder.
pub(super) struct File {
    pub saved: Saved,
    pub rows: BTreeMap<PartitionId, Vec<Row>>,
    pub feeds: Vec<FeedPosition>,
    pub numbers: Vec<FeedNumbers>,
    pub is_hidden: bool,
    pub damaged: BTreeSet<PartitionId>,
    /// For the oracles: its ticks that were acknowledged when it was written.
    pub acknowledged: BTreeSet<u64>,
}

/// How a node sees its folder.
#[derive(Default)]
pub(super) struct Mount {
    /// Until this time, the folder looks empty.
    pub away_until: u64,
    /// Until this time, half of all operations fail.
    pub fails_until: u64,
}

impl World {
    pub(super) fn folder_of(&mut self, node: usize) -> &mut Folder {
        &mut self.nights.folders[if self.plan.shares_folder { 0 } else { node }]
    }

    fn is_away(&self, node: usize) -> bool {
        self.nights.nodes[node].mount.away_until > self.now()
    }

    fn fails(&mut self, node: usize) -> bool {
        self.nights.nodes[node].mount.fails_until > self.now() && self.rng.chance(500_000)
    }

    /// The folder of a node for one operation, unless that fails.
    pub(super) fn reach(&mut self, node: usize) -> Option<&mut Folder> {
        (!self.is_away(node) && !self.fails(node)).then(|| self.folder_of(node))
    }

    /// The visible snapshots that a node finds; `None` after an error.
    fn list(&mut self, node: usize) -> Option<Vec<Saved>> {
        if self.is_away(node) {
            return Some(Vec::new());
        }
        let id = self.machines[node].id;
        let found = |file: &File| {
            let offer = Offer { node: id, ..file.saved.offer.clone() };
            Saved { offer, ..file.saved.clone() }
        };
        Some(self.reach(node)?.values().filter(|file| !file.is_hidden).map(found).collect())
    }

    /// What a node tells about its folder. It makes its hidden stops visible first.
    pub(super) fn survey(&mut self, node: usize) -> files::Folder {
        let id = self.machines[node].id;
        let is_own = |file: &&mut File| file.saved.writer.is_some_and(|one| one.node == id);
        let own = self.reach(node).map(|folder| folder.values_mut().filter(is_own));
        let is_published = own.map(|own| own.for_each(|file| file.is_hidden = false)).is_some();
        let listed = self.list(node);
        let has_failed = listed.is_none() || !(is_published || self.is_away(node));
        let state = &self.nights.nodes[node];
        let mut found = listed.unwrap_or_default();
        for saved in &mut found {
            saved.absence = state.tasks.unreadable.get(&saved.offer.snapshot).cloned();
        }
        let folder = state.receipts.folder(found, |name| Some(format!("{name} is not there")));
        files::Folder { saves: true, error: has_failed.then(|| "refused".into()), ..folder }
    }

    /// Damages a partition of a file that is being sent, or else of one in the folder of a node.
    pub(super) fn damage(&mut self, node: usize) {
        let parts = &self.log.placement().auto_restores.parts;
        let sent = parts.iter().find(|part| part.is_open()).map(|part| part.source.clone());
        let node = sent.as_ref().map_or(node, |source| source.node.0 as usize - 1);
        let mut rng = self.rng.split();
        let files = self.folder_of(node).iter_mut();
        let files = files.filter(|(name, _)| sent.as_ref().is_none_or(|s| s.snapshot == **name));
        if let Some((_, file)) = files.max_by_key(|(_, file)| file.saved.offer.index) {
            let partitions: Vec<PartitionId> = file.rows.keys().copied().collect();
            file.damaged.insert(*rng.pick(&partitions));
        }
    }

    /// A node deletes what it may, after an automatic restore or a scheduled snapshot.
    pub(super) fn tidy(&mut self, node: usize) -> Verdict {
        let view = self.machines[node].view.load_full();
        let placement = view.placement();
        let mut old = Vec::new();
        let tidied = &mut self.nights.nodes[node].tasks.tidied;
        if !placement.auto_restores.is_running() && *tidied != placement.auto_restores.changed {
            *tidied = placement.auto_restores.changed;
            old.extend(replaced(placement, &self.survey(node).saved).into_iter().cloned());
        }
        if let Some(name) = self.new_snapshot(node) {
            let found = self.list(node).unwrap_or_default();
            let new = found.iter().find(|one| one.offer.snapshot == name);
            new.into_iter().for_each(|new| self.nights.nodes[node].receipts.add(new.clone()));
            old.extend(rotated(placement, &found, KEEP).into_iter().cloned());
        }
        for name in old.into_iter().map(|saved| saved.offer.snapshot) {
            self.nights.nodes[node].receipts.remove(&name);
            if let Some(file) = self.reach(node).and_then(|folder| folder.remove(&name)) {
                self.note(|| format!("node {} deletes {name} at {}", node + 1, view.index()));
                self.check_deleted(&file)?;
            }
        }
        Ok(())
    }

    /// A scheduled snapshot that a node has not noted yet.
    fn new_snapshot(&mut self, node: usize) -> Option<String> {
        for (name, directory) in core::mem::take(&mut self.disk_of(node).visible) {
            let file = self.file_of(node, &directory);
            self.folder_of(node).extend(file.map(|file| (name, file)));
        }
        let folder = self.folder_of(node).iter().filter(|(_, file)| file.saved.is_scheduled);
        let (name, _) = folder.max_by_key(|(_, file)| file.saved.offer.index)?;
        let name = name.clone();
        self.nights.nodes[node].noted.insert(name.clone()).then_some(name)
    }

    /// What nodes have written into the directory of a scheduled snapshot.
    fn file_of(&self, node: usize, directory: &Directory) -> Option<File> {
        let manifest = directory.manifest.as_ref()?;
        let mut rows = BTreeMap::new();
        for part in manifest.here() {
            let written = part.files.iter().filter_map(|file| directory.files[&file.path].as_ref());
            for partition in part.partitions.iter() {
                let own = written.clone().flatten().filter(|(of, _)| *of == partition);
                rows.insert(partition, own.map(|(_, tick)| Row::of(tick)).collect());
            }
        }
        let offer = Offer {
            node: self.machines[node].id,
            snapshot: manifest.name.clone(),
            cluster: self.log.placement().cluster,
            index: manifest.index,
            cut_ms: manifest.cut_ms,
            stop: None,
            partitions: rows.keys().copied().collect(),
            of: manifest.partitions,
        };
        let ticks = manifest.ticks;
        let is_scheduled = manifest.scheduled;
        let saved = Saved { offer, ticks, is_scheduled, writer: None, absence: None };
        (!rows.is_empty()).then(|| self.new_file(saved, rows, manifest.feeds.clone()))
    }

    pub(super) fn new_file(
        &self,
        saved: Saved,
        rows: BTreeMap<PartitionId, Vec<Row>>,
        feeds: Vec<FeedPosition>,
    ) -> File {
        let ids = rows.values().flatten().map(|row| row.id);
        let acknowledged = ids.filter(|id| self.nights.account.is_owed(*id)).collect();
        File {
            saved,
            rows,
            feeds,
            numbers: Default::default(),
            is_hidden: false,
            damaged: Default::default(),
            acknowledged,
        }
    }
}

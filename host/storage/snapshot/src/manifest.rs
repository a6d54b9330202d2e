//! The manifest: what belongs to a snapshot.
//!
//! It is the same in every folder, apart from the name of the folder. A *part* is what one node has
//! written. Nodes with folders of their own write as many copies of each partition as the cluster
//! has, so a reader chooses one part for each partition. Nodes that have reused the same files in a
//! shared folder have one part together.
//!
//! The file has one more field, `checksum`. It covers all others, also those that this release does
//! not know. A manifest without it is read unchecked.

use crate::SnapshotError;
use crate::disk::{is_absent, sync_directory};
use crate::read::Selection;
use serde::{Deserialize, Serialize};
use serde_json::{Map, Value};
use std::collections::{BTreeMap, BTreeSet};
use std::fs::{self, File};
use std::io::{self, ErrorKind, Write};
use std::path::{Component, Path, PathBuf};
use xxhash_rust::xxh3::xxh3_64;
use zepto_core::defect::Defect;
use zepto_core::feeds::{FeedNumbers, FeedPosition};
use zepto_core::hash::digest;
use zepto_core::partitions::Partitions;
use zepto_core::snapshots::{Header, Writer, Written, round};
use zepto_core::tables::Tables;
use zepto_core::{NodeId, PartitionId};

/// The format of the manifest and of the files. Formats 1 and 2 are read as they are: both lack
/// [leftovers](Part::leftovers), and format 1 also lacks [nulls](FileEntry::has_nulls).
pub const FORMAT: u32 = 3;
/// The name of the file.
pub const FILE: &str = "manifest.json";
/// The least time between two checks of a file that later snapshots reuse: a week.
const CHECKED_FOR_MS: u64 = 7 * 24 * 3_600_000;

/// What belongs to a snapshot.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Manifest {
    /// See [`FORMAT`].
    pub format: u32,
    /// The name of the snapshot, also that of its directory.
    pub name: String,
    /// The cluster, in hexadecimal.
    pub cluster: String,
    /// Whether the cluster made it by itself, and may delete it.
    pub scheduled: bool,
    /// Whether a node wrote it when it was stopped as one of the last. Then it has only the
    /// partitions of this node, and their ends: the first sequence of each that is not part of it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub stop: Option<Vec<(PartitionId, u64)>>,
    /// Index of the log entry that fixed the cut.
    pub index: u64,
    /// When the cut was fixed: milliseconds since 1970, UTC.
    pub cut_ms: u64,
    /// Partitions of the cluster.
    pub partitions: u32,
    /// Ticks in the snapshot, each counted once.
    pub ticks: u64,
    /// The folder in which this manifest lies.
    pub folder: String,
    /// What each node has written.
    pub parts: Vec<Part>,
    /// How far feeds were. All rows before are part of the snapshot.
    pub feeds: Vec<FeedPosition>,
    /// Of a stop: the node that wrote it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub writer: Option<Writer>,
    /// Of a stop: how many rows of the last feeds each partition has.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub numbers: Vec<FeedNumbers>,
    /// Whether the cluster had a loss on record, so that acknowledged ticks may be missing.
    #[serde(default, skip_serializing_if = "core::ops::Not::not")]
    pub follows_loss: bool,
    /// These losses. Snapshots of earlier releases do not say which they were.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub losses: Vec<CarriedLoss>,
    /// The tables that had names.
    #[serde(default, skip_serializing_if = "Tables::is_empty")]
    pub tables: Tables,
}

/// Ticks that a snapshot may lack, because its cluster had lost them.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct CarriedLoss {
    /// Their partitions.
    pub partitions: Partitions,
    /// Their first event time, in nanoseconds since 1970.
    pub from_ns: u64,
    /// The first event time after them.
    pub to_ns: u64,
}

impl Manifest {
    /// What the snapshot may lack. A loss without an extent may have taken anything before the cut.
    pub fn lacks(&self) -> Vec<CarriedLoss> {
        if !self.follows_loss || !self.losses.is_empty() {
            return self.losses.clone();
        }
        let to_ns = self.cut_ms.saturating_mul(1_000_000);
        vec![CarriedLoss { partitions: Partitions::all(self.partitions), from_ns: 0, to_ns }]
    }
}

/// What one node has written.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Part {
    /// Text id of the node.
    pub node: String,
    /// The nodes that have written it together with that one.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub other_nodes: Vec<String>,
    /// The name of the node's folder. Nodes that share a directory use the same name.
    pub folder: String,
    /// The partitions that it has written.
    pub partitions: Partitions,
    /// Its files.
    pub files: Vec<FileEntry>,
    /// The other partitions of which reused files still have ticks. These ticks do not belong to
    /// the part, and its totals do not list their series.
    #[serde(default, skip_serializing_if = "Partitions::is_empty")]
    pub leftovers: Partitions,
    /// The number of these ticks.
    #[serde(default, skip_serializing_if = "is_zero")]
    pub leftover_rows: u64,
}

fn is_zero(number: &u64) -> bool {
    *number == 0
}

/// A file of a snapshot.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct FileEntry {
    /// Its path below the directory of the snapshot.
    pub path: String,
    /// Its size.
    pub bytes: u64,
    /// Its XXH3 checksum of 64 bits, in hexadecimal.
    pub checksum: String,
    /// Its rows.
    pub rows: u64,
    /// Whether its prices may be null.
    #[serde(default, skip_serializing_if = "core::ops::Not::not")]
    pub has_nulls: bool,
    /// With history: a digest of the ticks in this file and in those that were written with it for
    /// the same day. A later snapshot that needs ticks with the same digest reuses the files.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub day_digest: Option<String>,
    /// With history: when the file was last known to be intact.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub checked: Option<Checked>,
}

/// When a file was written, or last compared with its checksum.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Checked {
    /// Milliseconds since 1970, UTC.
    pub at_ms: u64,
    /// The modification time that the file had then, in microseconds since 1970.
    pub modified_us: u64,
}

impl FileEntry {
    /// Whether a snapshot that reuses the file has to read it. That is so after one to two weeks,
    /// depending on the file, so that no snapshot reads all files of a history.
    pub(crate) fn is_due_for_check(&self, now_ms: u64) -> bool {
        let age_ms = self.checked.and_then(|checked| now_ms.checked_sub(checked.at_ms));
        let spread_ms = xxh3_64(self.checksum.as_bytes()) % CHECKED_FOR_MS;
        age_ms.is_none_or(|age_ms| age_ms >= CHECKED_FOR_MS + spread_ms)
    }

    /// The first nanosecond of its day, if it has ticks.
    pub(crate) fn day(&self) -> Option<u64> {
        crate::write::times_of(&self.path).map(|times| *times.start())
    }
}

impl Part {
    /// Sets [`Self::leftover_rows`], given the ticks of each partition.
    pub fn count_leftovers(&mut self, ticks: &BTreeMap<PartitionId, u64>) {
        let own: u64 = self.partitions.iter().filter_map(|partition| ticks.get(&partition)).sum();
        self.leftover_rows = self.rows().saturating_sub(own);
    }

    /// The rows of its files with ticks.
    pub(crate) fn rows(&self) -> u64 {
        self.tick_files().map(|file| file.rows).fold(0, u64::saturating_add)
    }

    /// The nodes that have written it.
    pub(crate) fn nodes(&self) -> impl Iterator<Item = &String> {
        [&self.node].into_iter().chain(&self.other_nodes)
    }

    /// Whether its files have ticks of another part's partitions, which lies in the same folder.
    fn has_ticks_of(&self, other: &Self) -> bool {
        self.folder == other.folder && self.leftovers.iter().any(|id| other.partitions.contains(id))
    }

    /// Adds the partitions of another part, and those of its files that are new.
    fn absorb(&mut self, other: Self) {
        self.other_nodes.extend(other.nodes().cloned());
        self.partitions = self.partitions.iter().chain(other.partitions.iter()).collect();
        let leftovers: Partitions = self.leftovers.iter().chain(other.leftovers.iter()).collect();
        self.leftovers = leftovers.without(&self.partitions);
        let known = BTreeSet::from_iter(self.files.iter().map(|file| file.path.clone()));
        self.files.extend(other.files.into_iter().filter(|file| !known.contains(&file.path)));
        // A restore sends the ticks in this order. The totals come last.
        self.files.sort_by_cached_key(|file| file.day().unwrap_or(u64::MAX));
    }

    /// Its files with ticks.
    pub(crate) fn tick_files(&self) -> impl Iterator<Item = &FileEntry> {
        self.files.iter().filter(|file| file.path.starts_with("ticks/"))
    }

    /// Its files with totals.
    pub(crate) fn total_files(&self) -> impl Iterator<Item = &FileEntry> {
        self.files.iter().filter(|file| file.path.starts_with("symbols/"))
    }
}

/// A part that a reader uses, and for which of its partitions.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Source {
    /// The directory of the snapshot.
    pub directory: PathBuf,
    /// The part.
    pub part: Part,
    /// The partitions to read from it.
    pub partitions: Partitions,
    /// The first nanosecond of each day to read, if other parts give the other days.
    pub days: Option<BTreeSet<u64>>,
}

impl Source {
    /// Identifies the ticks that are read from this source. Clusters keep a digest of this text, so
    /// it must not change.
    pub fn key(&self) -> String {
        let days = self.days.iter().flatten().map(|day| format!(" {day}"));
        format!("{} {}{}", self.part.node, self.partitions, String::from_iter(days))
    }

    /// Whether a file of its part is read.
    pub(crate) fn needs(&self, file: &FileEntry) -> bool {
        self.days.as_ref().zip(file.day()).is_none_or(|(days, day)| days.contains(&day))
    }
}

/// The digest of files in [`Written::files`].
pub fn digest_of(files: &[FileEntry]) -> u64 {
    let sums: Vec<u8> = files.iter().flat_map(|file| file.checksum.bytes()).collect();
    digest(&sums)
}

/// What a node tells about its files: its part, and the ticks of each partition.
pub type Told = (Part, BTreeMap<PartitionId, u64>);

impl Manifest {
    /// The manifest of a running snapshot, from what all nodes have told. `None` unless this is
    /// exactly the [`round`] that is `wanted`: a node may have died, written more, or not answered.
    pub fn of(
        header: Header<'_>,
        cluster: u128,
        partitions: u32,
        told: BTreeMap<NodeId, Told>,
        wanted: u64,
    ) -> Option<Self> {
        let written = told.iter().map(|(node, (part, _))| Written {
            node: *node,
            folder: &part.folder,
            partitions: &part.partitions,
            files: digest_of(&part.files),
        });
        if round(written) != wanted && !Defect::ManifestLacksPart.planted() {
            return None;
        }
        let mut ticks = BTreeMap::new();
        let mut parts = Vec::<Part>::new();
        for (mut part, told) in told.into_values().filter(|(part, _)| !part.partitions.is_empty()) {
            ticks.extend(told);
            while let Some(place) =
                parts.iter().position(|it| it.has_ticks_of(&part) || part.has_ticks_of(it))
            {
                let later = core::mem::replace(&mut part, parts.remove(place));
                part.absorb(later);
                part.count_leftovers(&ticks);
            }
            parts.push(part);
        }
        Some(Self {
            format: FORMAT,
            name: header.name.to_owned(),
            cluster: format!("{cluster:032x}"),
            scheduled: header.is_scheduled,
            index: header.index,
            cut_ms: header.cut_ms,
            partitions,
            ticks: ticks.values().sum(),
            parts,
            feeds: header.feeds.to_vec(),
            ..Self::default()
        })
    }

    /// Reads the manifest of a snapshot.
    ///
    /// # Errors
    /// [`SnapshotError::NoSnapshot`] if there is none, or it has a newer format;
    /// [`SnapshotError::Damaged`] if it was changed; [`SnapshotError::File`] if the system fails.
    pub fn read(directory: &Path) -> Result<Self, SnapshotError> {
        let path = directory.join(FILE);
        let none = |why: String| SnapshotError::NoSnapshot { path: directory.into(), why };
        let text = fs::read(&path).map_err(|error| {
            if is_absent(&error) {
                none(format!("{FILE}: {error}"))
            } else {
                SnapshotError::file(&path)(error)
            }
        })?;
        let damaged = |why: &str| SnapshotError::damaged(&path, why);
        let malformed = |error| damaged(&format!("it is not the manifest of a snapshot: {error}"));
        let mut fields: Map<String, Value> = serde_json::from_slice(&text).map_err(malformed)?;
        let written = fields.remove("checksum");
        let format = fields.get("format").cloned();
        if written.is_some_and(|written| written != checksum_of(fields)) {
            return Err(damaged(
                "it was changed since the snapshot was made: its checksum differs",
            ));
        }
        if let Some(newer) = format.filter(|format| format.as_u64() > Some(FORMAT.into())) {
            return Err(none(format!("its format {newer} needs a newer release of zepto")));
        }
        let read: Self = serde_json::from_slice(&text).map_err(malformed)?;
        let mut paths = read.parts.iter().flat_map(|part| &part.files).map(|file| &file.path);
        if let Some(outside) = paths.find(|path| !is_below(path)) {
            return Err(damaged(&format!("it names {outside:?}, which is outside the snapshot")));
        }
        match read.format {
            0 => Err(damaged("it is not the manifest of a snapshot: its format is 0")),
            _ => Ok(read),
        }
    }

    /// The partitions with a file that is missing from `directory` or has the wrong size. The
    /// contents of the files are not read.
    pub fn lacking(&self, directory: &Path) -> Partitions {
        let is_there = |file: &FileEntry| {
            fs::metadata(directory.join(&file.path)).is_ok_and(|found| found.len() == file.bytes)
        };
        let whole = self.here().filter(|part| part.files.iter().all(is_there));
        let present: Partitions = whole.flat_map(|part| part.partitions.iter()).collect();
        Partitions::all(self.partitions).iter().filter(|id| !present.contains(*id)).collect()
    }

    /// Writes the manifest, and syncs it. It replaces an earlier one in one step, because nodes
    /// that share the directory write and read it at the same time.
    pub(crate) fn write(&self, directory: &Path) -> Result<(), SnapshotError> {
        let path = directory.join(FILE);
        let text = self.text().map_err(|error| SnapshotError::damaged(&path, error.to_string()))?;
        let written = create_draft(directory).and_then(|(draft, mut file)| {
            file.write_all(text.as_bytes())?;
            file.sync_all()?;
            fs::rename(draft, &path)
        });
        written.map_err(SnapshotError::file(&path))?;
        sync_directory(directory)
    }

    /// The content of the file.
    fn text(&self) -> serde_json::Result<String> {
        #[derive(Serialize)]
        struct Checked<'a> {
            #[serde(flatten)]
            manifest: &'a Manifest,
            checksum: String,
        }
        let checksum = checksum_of(serde_json::from_slice(&serde_json::to_vec(self)?)?);
        Ok(serde_json::to_string_pretty(&Checked { manifest: self, checksum })? + "\n")
    }

    /// The parts that lie beside this manifest.
    pub fn here(&self) -> impl Iterator<Item = &Part> {
        self.parts.iter().filter(|part| part.folder == self.folder)
    }

    /// The parts that lie in the directory of this manifest, for the partitions that `take`
    /// accepts. `take` is called once for each partition of each part.
    pub fn sources(
        &self,
        directory: &Path,
        mut take: impl FnMut(PartitionId) -> bool,
    ) -> Vec<Source> {
        let mut sources = Vec::new();
        for part in self.here() {
            let partitions: Partitions = part.partitions.iter().filter(|p| take(*p)).collect();
            if !partitions.is_empty() {
                let directory = directory.to_owned();
                let part = part.clone();
                sources.push(Source { directory, part, partitions, days: None });
            }
        }
        sources
    }

    /// Bytes of all files, copies included.
    pub fn bytes(&self) -> u64 {
        self.parts.iter().flat_map(|part| &part.files).map(|file| file.bytes).sum()
    }

    /// The partitions that none of these folders has.
    pub fn missing(&self, folders: &BTreeSet<String>) -> Partitions {
        let parts = || self.parts.iter().filter(|part| folders.contains(&part.folder));
        let is_missing = |id: &PartitionId| !parts().any(|part| part.partitions.contains(*id));
        (0..self.partitions).map(PartitionId).filter(is_missing).collect()
    }

    /// The nodes of each folder without which the snapshot is still complete.
    pub fn spare(&self) -> Vec<Vec<String>> {
        let all: BTreeSet<String> = self.parts.iter().map(|part| part.folder.clone()).collect();
        let is_spare = |folder: &&String| {
            let mut rest = all.clone();
            rest.remove(*folder);
            self.missing(&rest).is_empty()
        };
        all.iter().filter(is_spare).map(|folder| self.nodes_of(folder)).collect()
    }

    fn nodes_of(&self, folder: &str) -> Vec<String> {
        let parts = self.parts.iter().filter(|part| part.folder == folder);
        parts.flat_map(Part::nodes).cloned().collect()
    }
}

/// The XXH3 checksum of fields: of their JSON without spaces, with sorted keys.
fn checksum_of(fields: Map<String, Value>) -> String {
    let mut object = Value::Object(fields);
    object.sort_all_objects();
    format!("{:016x}", xxh3_64(object.to_string().as_bytes()))
}

/// Whether a path stays below the directory to which it is joined.
fn is_below(path: &str) -> bool {
    !path.is_empty() && Path::new(path).components().all(|c| matches!(c, Component::Normal(_)))
}

/// Creates a file for a manifest, with a name that no other node uses.
fn create_draft(directory: &Path) -> io::Result<(PathBuf, File)> {
    let mut number = 0u32;
    loop {
        let path = directory.join(format!(".{FILE}.{number}"));
        match zepto_private::create_new(&path) {
            Err(error) if error.kind() == ErrorKind::AlreadyExists => number += 1,
            created => return Ok((path, created?)),
        }
    }
}

/// The manifest and the sources of [`choice::choose`](crate::choice::choose) for all ticks.
///
/// # Errors
/// As for [`choice::choose`](crate::choice::choose).
pub fn choose(directories: &[PathBuf]) -> Result<(Manifest, Vec<Source>), SnapshotError> {
    let choice = crate::choice::choose(directories, &Selection::default())?;
    Ok((choice.manifest, choice.sources))
}

#[cfg(test)]
pub(crate) mod tests {
    use super::*;

    pub(crate) fn part(node: &str, folder: &str, partitions: &str) -> Part {
        let node = node.to_owned();
        let folder = folder.to_owned();
        Part { node, folder, partitions: partitions.parse().unwrap(), ..Part::default() }
    }

    /// Three nodes with two copies of six partitions.
    pub(crate) fn own_folders() -> Manifest {
        let parts = vec![part("a", "1", "0-3"), part("b", "2", "2-5"), part("c", "3", "0-1,4-5")];
        let name = "n".to_owned();
        Manifest { format: FORMAT, name, partitions: 6, parts, ..Manifest::default() }
    }

    #[test]
    fn any_one_of_three_folders_is_spare() {
        let mut manifest = own_folders();
        assert_eq!(manifest.spare(), [["a"], ["b"], ["c"]]);
        manifest.parts[2].partitions = "0-1".parse().unwrap();
        assert_eq!(manifest.spare(), [["a"], ["c"]], "only b has partitions 4 and 5");
    }

    #[test]
    fn no_flipped_bit_gives_another_manifest() {
        let directory = tempfile::tempdir().unwrap();
        let stop = Some(vec![(PartitionId(0), u64::MAX), (PartitionId(1), 17)]);
        let manifest = Manifest { stop, ..own_folders() };
        let text = manifest.text().unwrap().into_bytes();
        for (at, bit) in (0..text.len()).flat_map(|at| [(at, 1), (at, 4)]) {
            let mut changed = text.clone();
            changed[at] ^= bit;
            zepto_private::write(directory.path().join(FILE), changed).unwrap();
            match Manifest::read(directory.path()) {
                Ok(read) => assert_eq!(read, manifest, "byte {at}"),
                Err(error) => assert!(matches!(error, SnapshotError::Damaged { .. }), "{error}"),
            }
        }
    }

    #[test]
    fn manifests_of_earlier_and_later_releases_are_read() {
        let directory = tempfile::tempdir().unwrap();
        let earlier = serde_json::to_value(own_folders()).unwrap();
        let mut later = earlier.clone();
        later["unknown"] = 1.into();
        later["checksum"] = checksum_of(later.as_object().unwrap().clone()).into();
        for object in [earlier, later] {
            zepto_private::write(directory.path().join(FILE), object.to_string()).unwrap();
            assert_eq!(Manifest::read(directory.path()).unwrap(), own_folders());
        }
    }

    #[test]
    fn paths_outside_the_snapshot_are_refused() {
        let directory = tempfile::tempdir().unwrap();
        for path in ["ticks/../../x.parquet", "/x.parquet", ""] {
            let mut manifest = own_folders();
            manifest.parts[1].files.push(FileEntry { path: path.into(), ..FileEntry::default() });
            manifest.write(directory.path()).unwrap();
            let error = Manifest::read(directory.path()).unwrap_err().to_string();
            assert!(error.ends_with("outside the snapshot"), "{error}");
        }
    }

    #[test]
    fn newer_format_is_explained() {
        let directory = tempfile::tempdir().unwrap();
        let none = Manifest::read(directory.path()).unwrap_err().to_string();
        assert!(none.contains("is not a complete snapshot: manifest.json"), "{none}");
        Manifest { format: FORMAT + 1, ..own_folders() }.write(directory.path()).unwrap();
        let newer = Manifest::read(directory.path()).unwrap_err().to_string();
        assert!(newer.ends_with("needs a newer release of zepto"), "{newer}");
    }
}

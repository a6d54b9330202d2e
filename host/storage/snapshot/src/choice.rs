//! Chooses one intact copy of each partition from the directories of a snapshot, or else one of
//! each of its days.

use crate::SnapshotError;
use crate::file::open_checked;
use crate::manifest::{Manifest, Part, Source};
use crate::read::Selection;
use crate::verify::check_selected;
use crate::write::started_ms;
use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};
use zepto_core::PartitionId;
use zepto_core::partitions::Partitions;
use zepto_core::tables::Tables;

/// What to read.
#[derive(Debug)]
pub struct Choice {
    /// The manifest of the first directory. It has only the positions of feeds of which the sources
    /// have all rows.
    pub manifest: Manifest,
    /// The parts to read. Their files are checked.
    pub sources: Vec<Source>,
    /// The snapshots in the directories: one, or for a stop one for each node.
    pub names: BTreeSet<String>,
    /// The errors of the damaged files for which another copy is read instead.
    pub damaged: Vec<SnapshotError>,
    /// The partitions that are in none of the directories. Only a stop may have any, because each
    /// node writes it alone.
    pub missing: Partitions,
}

/// A directory and its manifest.
type Folder<'a> = (&'a Path, Manifest);

/// Chooses one part for each partition, and checks the files that a selection reads from it. Among
/// equal copies, the earlier directory is chosen; for a stop, the later one.
///
/// # Errors
/// The directories belong to different snapshots or stops, or have no intact copy of a partition.
pub fn choose(directories: &[PathBuf], selection: &Selection) -> Result<Choice, SnapshotError> {
    let mut folders = Vec::<Folder<'_>>::new();
    let mut damaged = Vec::new();
    for directory in directories {
        match Manifest::read(directory) {
            Ok(manifest) => folders.push((directory, manifest)),
            Err(error @ SnapshotError::NoSnapshot { .. }) => return Err(error),
            Err(error) => damaged.push(error),
        }
    }
    let Some((first, manifest)) = folders.first() else {
        let none = || no_snapshot(Path::new(""), "no directory was given".into());
        return Err(damaged.pop().unwrap_or_else(none));
    };
    for (number, later) in folders.iter().enumerate() {
        folders[..number].iter().try_for_each(|earlier| belong_together(earlier, later))?;
    }
    let parts = complete_parts(&folders);
    let present: Partitions = parts.iter().flat_map(|part| part.partitions.iter()).collect();
    let missing = Partitions::all(manifest.partitions).without(&present);
    if !missing.is_empty() && !damaged.is_empty() {
        return Err(no_copy(&damaged, &missing));
    }
    if !missing.is_empty() && manifest.stop.is_none() {
        return Err(no_snapshot(first, elsewhere(&folders, &missing)));
    }
    let mut sources = intact(parts.clone(), manifest.stop.is_some(), selection, &mut damaged);
    let chosen = sources.iter().flat_map(|source| source.partitions.iter()).collect();
    let broken = present.without(&chosen);
    if !broken.is_empty() {
        sources.extend(intact_days(parts, &broken, selection, &mut damaged)?);
    }
    let manifests = || folders.iter().map(|(_, manifest)| manifest);
    let oldest = manifests().min_by_key(|manifest| manifest.index).filter(|_| missing.is_empty());
    let feeds = oldest.map(|oldest| oldest.feeds.clone()).unwrap_or_default();
    let names = manifests().map(|manifest| manifest.name.clone()).collect();
    let follows_loss = manifests().any(|manifest| manifest.follows_loss);
    let losses = manifests().flat_map(|manifest| manifest.lacks()).collect();
    let tables = latest_tables(manifests());
    Ok(Choice {
        manifest: Manifest { feeds, follows_loss, losses, tables, ..manifest.clone() },
        sources,
        names,
        damaged,
        missing,
    })
}

/// The names of tables in the directories of a snapshot. It passes over manifests that cannot be
/// read, which [`choose`] reports.
pub fn tables_in(directories: &[PathBuf]) -> Tables {
    latest_tables(Vec::from_iter(directories.iter().flat_map(|it| Manifest::read(it))).iter())
}

/// Tables and fields are only added, so the manifest with the most has them all.
fn latest_tables<'a>(manifests: impl Iterator<Item = &'a Manifest>) -> Tables {
    let all = manifests.map(|manifest| &manifest.tables);
    let size = |tables: &&Tables| tables.iter().map(|it| 1 + it.fields.len()).sum::<usize>();
    all.max_by_key(size).cloned().unwrap_or_default()
}

/// Refuses two folders of different snapshots, or of different stops.
fn belong_together((_, one): &Folder<'_>, (path, other): &Folder<'_>) -> Result<(), SnapshotError> {
    let is_same =
        (&one.name, &one.cluster, one.index) == (&other.name, &other.cluster, other.index);
    // Sequences begin again with each start, so the ends of different stops cannot be compared.
    let is_later = |earlier: &Manifest, later: &Manifest| {
        let mut files = later.here().flat_map(|part| &part.files);
        files.any(|file| started_ms(&file.path).is_some_and(|at_ms| at_ms > earlier.cut_ms))
    };
    let is_same_stop = other.stop.is_some()
        && one.cluster == other.cluster
        && one.here().all(|part| other.here().all(|other| other.node != part.node))
        && !is_later(one, other)
        && !is_later(other, one);
    let why = match one.stop {
        _ if is_same => return Ok(()),
        Some(_) if is_same_stop => return Ok(()),
        Some(_) => format!(
            "it does not belong to the same stop as {}; name only the directories of one stop",
            one.name
        ),
        None => format!("it is snapshot {}, not {}", other.name, one.name),
    };
    Err(no_snapshot(path, why))
}

/// All parts, each with the partitions of which no other part has more ticks.
fn complete_parts(folders: &[Folder<'_>]) -> Vec<Source> {
    let ends_of = |(_, manifest): &Folder<'_>| -> BTreeMap<PartitionId, u64> {
        let is_here = |id| manifest.here().any(|part| part.partitions.contains(id));
        manifest.stop.iter().flatten().copied().filter(|(id, _)| is_here(*id)).collect()
    };
    let ends: Vec<_> = folders.iter().map(ends_of).collect();
    let parts = folders.iter().zip(&ends).flat_map(|((directory, manifest), own)| {
        manifest.sources(directory, |id| ends.iter().all(|other| other.get(&id) <= own.get(&id)))
    });
    parts.collect()
}

/// Takes each partition from the first intact part that has it, or from the last. A part that is
/// not needed is not checked.
fn intact(
    mut parts: Vec<Source>,
    from_last: bool,
    selection: &Selection,
    damaged: &mut Vec<SnapshotError>,
) -> Vec<Source> {
    // A restore continues only with the same sources in the same order, including a restore that an
    // earlier release has begun.
    if from_last {
        parts.reverse();
    }
    let mut taken = Partitions::default();
    parts.retain_mut(|source| {
        source.partitions = source.partitions.without(&taken);
        let is_used = !source.partitions.is_empty()
            && check_selected(source, selection).map_err(|error| damaged.push(error)).is_ok();
        if is_used {
            taken = taken.iter().chain(source.partitions.iter()).collect();
        }
        is_used
    });
    if from_last {
        parts.reverse();
    }
    parts
}

/// Takes each day of some partitions from the first part in which its files are intact.
fn intact_days(
    mut parts: Vec<Source>,
    broken: &Partitions,
    selection: &Selection,
    damaged: &mut Vec<SnapshotError>,
) -> Result<Vec<Source>, SnapshotError> {
    parts.retain(|source| source.partitions.iter().any(|id| broken.contains(id)));
    let files = parts.iter().flat_map(|it| &it.part.files).filter(|file| selection.needs(file));
    let mut lacking: BTreeMap<u64, Partitions> =
        files.filter_map(|file| Some((file.day()?, broken.clone()))).collect();
    let mut sources = Vec::new();
    for source in parts {
        let Some(bad_days) = damaged_days(&source, selection, damaged) else { continue };
        // The days of this part, by the partitions that they are read for.
        let mut groups = BTreeMap::<Vec<PartitionId>, BTreeSet<u64>>::new();
        for (day, left) in lacking.iter_mut().filter(|(day, _)| !bad_days.contains(day)) {
            let taken = left.iter().filter(|id| source.partitions.contains(*id)).collect();
            groups.entry(taken).or_default().insert(*day);
            *left = left.without(&source.partitions);
        }
        for (taken, days) in groups.into_iter().filter(|(taken, _)| !taken.is_empty()) {
            let partitions = taken.into_iter().collect();
            sources.push(Source { partitions, days: Some(days), ..source.clone() });
        }
    }
    if sources.is_empty() {
        return Err(no_copy(damaged, broken));
    }
    let lost: Partitions = lacking.values().flat_map(Partitions::iter).collect();
    if lost.is_empty() { Ok(sources) } else { Err(no_copy(damaged, &lost)) }
}

/// The selected days of which a part has a damaged file. `None` if it cannot be read day by day:
/// its totals, which tell the partition of each symbol, are damaged, or ticks have no day.
fn damaged_days(
    source: &Source,
    selection: &Selection,
    damaged: &mut Vec<SnapshotError>,
) -> Option<BTreeSet<u64>> {
    let mut days = BTreeSet::new();
    for file in source.part.files.iter().filter(|file| selection.needs(file)) {
        let Err(error) = open_checked(&source.directory, file) else { continue };
        if damaged.iter().all(|known| known.to_string() != error.to_string()) {
            damaged.push(error);
        }
        days.insert(file.day()?);
    }
    source.part.tick_files().all(|file| file.day().is_some()).then_some(days)
}

/// Says where the missing partitions are.
fn elsewhere(folders: &[Folder<'_>], missing: &Partitions) -> String {
    let (_, manifest) = &folders[0];
    let is_other = |part: &&Part| folders.iter().all(|(_, named)| named.folder != part.folder);
    let nodes: Vec<&str> = manifest
        .parts
        .iter()
        .filter(is_other)
        .flat_map(|part| part.nodes())
        .map(String::as_str)
        .collect();
    format!(
        "{} of its {} partitions are only in the folders of other nodes ({}); name their \
         directories, too",
        missing.len(),
        manifest.partitions,
        nodes.join(", ")
    )
}

fn no_snapshot(path: &Path, why: String) -> SnapshotError {
    SnapshotError::NoSnapshot { path: path.into(), why }
}

fn no_copy(damaged: &[SnapshotError], lost: &Partitions) -> SnapshotError {
    let damaged: Vec<String> = damaged.iter().map(ToString::to_string).collect();
    SnapshotError::NoCopy { damaged: damaged.join("; "), partitions: lost.len() }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::manifest::tests::{own_folders, part};
    use crate::manifest::{FILE, FileEntry};
    use std::fs;

    /// Writes manifests into directories of their own, each with one file for each part.
    fn written(base: &Path, manifests: impl IntoIterator<Item = Manifest>) -> Vec<PathBuf> {
        let write = |(number, mut manifest): (usize, Manifest)| {
            let directory = base.join(number.to_string());
            fs::create_dir_all(directory.join("symbols")).unwrap();
            // The node has run for a second.
            let path = format!("symbols/1-{}-1.parquet", manifest.cut_ms.saturating_sub(1_000));
            fs::write(directory.join(&path), "").unwrap();
            let checksum = format!("{:016x}", xxhash_rust::xxh3::xxh3_64(b""));
            let file = FileEntry { path, checksum, ..FileEntry::default() };
            manifest.parts.iter_mut().for_each(|part| part.files = vec![file.clone()]);
            manifest.write(&directory).unwrap();
            directory
        };
        manifests.into_iter().enumerate().map(write).collect()
    }

    fn three(base: &Path) -> Vec<PathBuf> {
        written(base, ["1", "2", "3"].map(|f| Manifest { folder: f.into(), ..own_folders() }))
    }

    fn stop(node: &str, cut_ms: u64, partitions: &str, ends: [u64; 4]) -> Manifest {
        let part = part(node, node, partitions);
        let stop = Some(part.partitions.iter().zip(ends).collect());
        let name = format!("{cut_ms}-stop-{node}");
        let folder = node.to_owned();
        Manifest { name, folder, cut_ms, parts: vec![part], stop, ..own_folders() }
    }

    fn chosen(paths: &[PathBuf]) -> Result<Vec<String>, SnapshotError> {
        let choice = choose(paths, &Selection::default())?;
        Ok(choice.sources.iter().map(|s| format!("{} {}", s.part.node, s.partitions)).collect())
    }

    fn damage(directory: &Path) {
        fs::remove_dir_all(directory.join("symbols")).unwrap();
    }

    #[test]
    fn each_partition_is_read_from_one_folder() {
        let base = tempfile::tempdir().unwrap();
        let paths = three(base.path());
        assert_eq!(chosen(&paths).unwrap(), ["a 0-3", "b 4-5"]);
        assert_eq!(chosen(&paths[1..]).unwrap(), ["b 2-5", "c 0-1"]);
        let one = chosen(&paths[..1]).unwrap_err().to_string();
        assert!(one.contains("2 of its 6 partitions") && one.contains("(b, c)"), "{one}");
        Manifest { name: "m".into(), ..own_folders() }.write(&paths[2]).unwrap();
        let mixed = chosen(&paths).unwrap_err().to_string();
        assert!(mixed.ends_with("it is snapshot m, not n"), "{mixed}");
    }

    #[test]
    fn other_copy_replaces_a_damaged_one() {
        let base = tempfile::tempdir().unwrap();
        let paths = three(base.path());
        damage(&paths[0]);
        assert_eq!(chosen(&paths).unwrap(), ["b 2-5", "c 0-1"]);
        let none = chosen(&paths[..2]).unwrap_err().to_string();
        assert!(none.contains("0/symbols/1-0-1.parquet") && none.contains("of 2 part"), "{none}");
        fs::write(paths[0].join(FILE), "{").unwrap();
        assert_eq!(choose(&paths, &Selection::default()).unwrap().damaged.len(), 1);
        assert!(chosen(&paths[..2]).unwrap_err().to_string().contains("0/manifest.json"));
    }

    #[test]
    fn each_partition_of_a_stop_is_read_where_it_has_most_ticks() {
        let base = tempfile::tempdir().unwrap();
        let stops = [stop("a", 5_000, "0-3", [9, 5, 5, 5]), stop("b", 5_500, "1-4", [5, 6, 4, 2])];
        let paths = written(base.path(), stops);
        assert_eq!(chosen(&paths).unwrap(), ["a 0,3", "b 1-2,4"]);
        assert_eq!(choose(&paths, &Selection::default()).unwrap().missing.to_string(), "5");
        damage(&paths[1]);
        let shorter = chosen(&paths).unwrap_err().to_string();
        assert!(shorter.contains("of 2 partitions"), "only partition 1 has a full copy: {shorter}");
    }

    #[test]
    fn different_stops_are_not_mixed() {
        let first = stop("a", 5_000, "0-3", [9; 4]);
        let next_night = stop("b", 7_000, "2-5", [1; 4]);
        for other in [next_night, stop("a", 5_100, "2-5", [1; 4]), own_folders()] {
            let base = tempfile::tempdir().unwrap();
            let mut paths = written(base.path(), [first.clone(), other]);
            assert!(chosen(&paths).unwrap_err().to_string().contains("same stop"));
            paths.reverse();
            assert!(chosen(&paths).is_err());
        }
    }
}

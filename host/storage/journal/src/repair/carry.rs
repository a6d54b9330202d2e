//! Carries sound checkpoints into a new generation, so that damage to a log costs only that log.
//!
//! 1. A start gives each file with ticks a second name in the new generation ([`link`]).
//! 2. The first checkpoint keeps their slices, like any other, and writes the replayed ticks.
//! 3. The root commits the generation.
//! 4. The old names go ([`release`]), and what is left of a damaged stream is set aside.
//!
//! Until step 3 the old generation is untouched. After a crash within step 4, the next start
//! repeats it.

use crate::checkpoint::inventory::Inventory;
use crate::disk::Disk;
use crate::error::{JournalError, Result};
use crate::format::catalog_log::CatalogLog;
use crate::format::manifest::{Manifest, Read};
use crate::format::names::{Kind, Stream};
use std::collections::BTreeSet;

/// Links the files of a manifest of `old` into `new`, and returns the manifest from which the first
/// checkpoint there goes on. `None` if the file system refuses: all ticks are then written again.
pub(crate) fn link(
    disk: &(dyn Disk + 'static),
    old: Stream,
    new: Stream,
    mut manifest: Manifest,
    inventory: &Inventory,
) -> Result<Option<Manifest>> {
    let files = Vec::from_iter(manifest.files().map(|(kind, _)| kind));
    manifest.catalog.retired.clear();
    let linked = files.iter().try_for_each(|kind| disk.link(&old.name(*kind), &new.name(*kind)));
    if let Err(error) = linked {
        tracing::warn!(%error, "the journal cannot link its checkpoints, and writes them again");
        return Ok(None);
    }
    for kind in files {
        inventory.add(kind, disk.stamp(&new.name(kind))?);
    }
    // The files of the catalog stay behind. The first checkpoint writes its own.
    let catalog_log = manifest.catalog_log.as_ref().map(|_| CatalogLog::default());
    Ok(Some(Manifest { position: 0, catalog_log, ..manifest }))
}

/// Removes the names that files of the committed generation `current` have in the stream `old`. The
/// manifest of `old` loses their slices first, so that a salvage does not miss them.
pub(crate) fn release(
    disk: &(dyn Disk + 'static),
    names: &BTreeSet<&str>,
    old: Stream,
    current: u64,
) -> Result<()> {
    let new = Stream { generation: current, ..old };
    let mut carried = BTreeSet::new();
    for name in names {
        if let Some((stream, kind @ Kind::Rows(number))) = Stream::of(name)
            && stream == old
            && names.contains(&*new.name(kind))
            && is_same_file(disk, name, &new.name(kind))?
        {
            carried.insert(number);
        }
    }
    if !carried.is_empty() && names.contains(&*old.manifest()) {
        forget_files(disk, old, &carried)?;
    }
    carried.into_iter().try_for_each(|it| disk.delete(&old.name(Kind::Rows(it))))
}

/// A running shard may have removed the new name meanwhile.
fn is_same_file(disk: &(dyn Disk + 'static), old: &str, new: &str) -> Result<bool> {
    let stamp = disk.stamp(old)?;
    Ok(stamp.identity != 0 && disk.find(new, stamp)?.is_some())
}

fn forget_files(disk: &(dyn Disk + 'static), stream: Stream, files: &BTreeSet<u64>) -> Result<()> {
    let mut manifest = match Manifest::read(disk, |kind| stream.name(kind)) {
        Err(JournalError::Damaged { .. }) | Ok(Read { layers: Some(_), .. }) => return Ok(()),
        read => read?.manifest,
    };
    let catalog = &mut manifest.catalog;
    catalog.slices.values_mut().for_each(|all| all.retain(|it| !files.contains(&it.file)));
    catalog.prune();
    manifest.catalog_log = manifest.history.is_some().then(|| CatalogLog::of(catalog));
    let name = stream.manifest();
    disk.replace(&name, &manifest.seal(&name)?).map(drop)
}

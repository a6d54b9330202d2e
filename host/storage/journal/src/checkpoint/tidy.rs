//! Removes the files of a shard that its manifest on the disk does not need.

use crate::error::Result;
use crate::format::manifest::{Manifest, SavedFile};
use crate::format::names::{Format, Kind};
use crate::shared::{Log, Shared};
use std::collections::BTreeMap;
use std::sync::atomic::Ordering::Relaxed;
use zepto_core::lock::Lock;

/// Removes the logs before the manifest's position, and the files with ticks that it does not name.
/// With `keeps_spare`, one log of the usual size stays for the writer.
pub(crate) fn tidy(
    shared: &Shared,
    log: &Log,
    manifest: &Manifest,
    keeps_spare: bool,
) -> Result<()> {
    let needed = manifest.files();
    let is_obsolete = |kind| match kind {
        Kind::Log(..) => kind < manifest.first_log(),
        Kind::Rows(..) => !needed.contains_key(&kind),
        Kind::Manifest | Kind::Position => false,
    };
    let spare = log.inventory.files().into_iter().find(|(kind, stamp)| {
        let has_size = stamp.is_some_and(|stamp| stamp.size / shared.interval == 1);
        keeps_spare && has_size && matches!(kind, Kind::Log(_, Format::Two)) && is_obsolete(*kind)
    });
    let spare = spare.map(|(kind, _)| log.stream.name(kind));
    log.spare.locked().clone_from(&spare);
    log.inventory.forget(is_obsolete);
    remove(shared, log, manifest, &needed, |name, kind| {
        is_obsolete(kind) && spare.as_deref() != Some(name)
    })
}

/// Removes obsolete files of ticks that were kept only because readers were still using them.
pub(crate) fn remove_released(shared: &Shared, log: &Log, manifest: &Manifest) -> Result<()> {
    let needed = manifest.files();
    remove(shared, log, manifest, &needed, |_, kind| {
        matches!(kind, Kind::Rows(..)) && !needed.contains_key(&kind)
    })
}

/// Removes or sets aside the obsolete files that no reader holds. `needed` are the files with the
/// ticks of the manifest.
fn remove(
    shared: &Shared,
    log: &Log,
    manifest: &Manifest,
    needed: &BTreeMap<Kind, SavedFile>,
    is_obsolete: impl Fn(&str, Kind) -> bool,
) -> Result<()> {
    assert_eq!(manifest.position, log.checkpoint.load(Relaxed), "the manifest is committed");
    let is_retired = |number| manifest.catalog().is_some_and(|it| it.retired.contains(&number));
    let names = shared.disk.names()?;
    for (name, kind) in log.stream.files(&names).filter(|(name, kind)| is_obsolete(name, *kind)) {
        let is_needed = match kind {
            Kind::Log(..) => kind >= manifest.first_log(),
            Kind::Rows(..) => needed.contains_key(&kind),
            Kind::Manifest | Kind::Position => true,
        };
        assert!(!is_needed, "the next start needs {name}");
        match kind {
            _ if log.cold.get().is_some_and(|cold| cold.is_held(name)) => {}
            Kind::Rows(number, _) if is_retired(number) => shared.disk.set_aside(name, &names)?,
            _ => shared.disk.delete(name)?,
        }
    }
    Ok(())
}

//! Removes the files of a shard that its manifest on the disk does not need.

use crate::error::Result;
use crate::format::manifest::Manifest;
use crate::format::names::{Format, Kind};
use crate::shared::{Log, Shared};
use zepto_core::lock::Lock;

/// If it `keeps_spare`, one log of the usual size stays for the writer.
pub(crate) fn tidy(
    shared: &Shared,
    log: &Log,
    manifest: &Manifest,
    keeps_spare: bool,
) -> Result<()> {
    let needed = manifest.files();
    let is_obsolete = |kind| match kind {
        Kind::Log(..) => kind < Kind::Log(manifest.position, manifest.format()),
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
    remove(shared, log, manifest, |name, kind| is_obsolete(kind) && spare.as_deref() != Some(name))
}

/// Removes the files that only readers of cold ticks have kept.
pub(crate) fn remove_released(shared: &Shared, log: &Log, manifest: &Manifest) -> Result<()> {
    let needed = manifest.files();
    remove(shared, log, manifest, |_, kind| {
        matches!(kind, Kind::Rows(..)) && !needed.contains_key(&kind)
    })
}

fn remove(
    shared: &Shared,
    log: &Log,
    manifest: &Manifest,
    is_obsolete: impl Fn(&str, Kind) -> bool,
) -> Result<()> {
    let is_retired = |number| manifest.catalog().is_some_and(|it| it.retired.contains(&number));
    let names = shared.disk.names()?;
    for (name, kind) in log.stream.files(&names).filter(|(name, kind)| is_obsolete(name, *kind)) {
        match kind {
            _ if log.cold.get().is_some_and(|cold| cold.is_held(name)) => {}
            Kind::Rows(number, _) if is_retired(number) => shared.disk.set_aside(name, &names)?,

            _ => shared.disk.delete(name)?,
        }
    }
    Ok(())
}

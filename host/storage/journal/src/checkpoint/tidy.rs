//! Removes the files of a shard that its manifest on the disk does not need.
//!
//! A long history has a million files, so the folder is listed only at a start and after a failed
//! checkpoint. At other times, the inventory has all files that can become obsolete.

use crate::error::Result;
use crate::format::manifest::Manifest;
use crate::format::names::Kind;
use crate::shared::{Log, Shared};
use std::collections::BTreeMap;
use std::sync::atomic::Ordering::Relaxed;
use zepto_core::lock::Lock;

/// The files that may be in the folder although the inventory lacks them, by name.
#[derive(Default)]
pub(crate) struct Leftovers(BTreeMap<String, Leftover>);

#[derive(Clone, Copy)]
struct Leftover {
    kind: Kind,
    /// Its part of [`Log::passing_bytes`].
    passing_bytes: u64,
}

fn is_obsolete(manifest: &Manifest, kind: Kind) -> bool {
    match kind {
        Kind::Log(start) => start < manifest.position,
        Kind::Rows(_) | Kind::Catalog(_) => manifest.file(kind).is_none(),
        Kind::Manifest | Kind::Position => false,
        // A conversion was killed after its commit.
        Kind::Old(_) => true,
    }
}

impl Leftovers {
    /// Adds the obsolete files that the folder has.
    pub fn list(&mut self, shared: &Shared, log: &Log, manifest: &Manifest) -> Result<()> {
        let names = shared.disk.names()?;
        let obsolete = log.stream.files(&names).filter(|(_, kind)| is_obsolete(manifest, *kind));
        self.0.extend(
            obsolete.map(|(name, kind)| (name.into(), Leftover { kind, passing_bytes: 0 })),
        );
        Ok(())
    }

    /// Counts on no file to go soon any more. A reader that still holds one may do so for hours.
    pub fn expect_none(&mut self, log: &Log) {
        self.0.values_mut().for_each(|file| file.passing_bytes = 0);
        log.passing_bytes.store(0, Relaxed);
    }

    /// Removes the logs before the manifest's position, and the files that it does not name. With
    /// `keeps_spare`, one log of the usual size stays for the writer.
    pub fn tidy(
        &mut self,
        shared: &Shared,
        log: &Log,
        manifest: &Manifest,
        keeps_spare: bool,
    ) -> Result<()> {
        // Both lists are in order, which saves a search for each of perhaps a million files.
        let mut named = manifest.files().map(|(kind, _)| kind).peekable();
        let forgotten = log.inventory.forget(|kind| {
            while named.next_if(|it| *it < kind).is_some() {}
            named.peek() != Some(&kind) && is_obsolete(manifest, kind)
        });
        let spare = forgotten.iter().find(|(kind, stamp)| {
            let has_size = stamp.is_some_and(|stamp| stamp.size / shared.interval == 1);
            keeps_spare && has_size && matches!(kind, Kind::Log(_))
        });
        let spare = spare.map(|(kind, _)| log.stream.name(*kind));
        log.spare.locked().clone_from(&spare);
        self.expect_none(log);
        for (kind, stamp) in forgotten {
            let is_log = matches!(kind, Kind::Log(_));
            let passing_bytes = stamp.filter(|_| !is_log).map_or(0, |stamp| stamp.size);
            log.passing_bytes.fetch_add(passing_bytes, Relaxed);
            self.0.insert(log.stream.name(kind), Leftover { kind, passing_bytes });
        }
        self.remove(shared, log, manifest, |name, _| spare.as_deref() != Some(name))
    }

    /// Removes obsolete files of ticks that were kept only because readers were still using them.
    pub fn remove_released(
        &mut self,
        shared: &Shared,
        log: &Log,
        manifest: &Manifest,
    ) -> Result<()> {
        self.remove(shared, log, manifest, |_, kind| matches!(kind, Kind::Rows(_)))
    }

    /// Removes or sets aside the chosen files, unless a reader holds them.
    fn remove(
        &mut self,
        shared: &Shared,
        log: &Log,
        manifest: &Manifest,
        is_chosen: impl Fn(&str, Kind) -> bool,
    ) -> Result<()> {
        assert_eq!(manifest.position, log.checkpoint.load(Relaxed), "the manifest is committed");
        let is_held = |number| log.cold.get().is_some_and(|cold| cold.is_held(log.stream, number));
        let is_retired = |number| manifest.catalog.retired.contains(&number);
        // A later checkpoint reuses the numbers of one that has failed.
        self.0.retain(|_, file| is_obsolete(manifest, file.kind));
        for (name, file) in self.0.clone().into_iter().filter(|it| is_chosen(&it.0, it.1.kind)) {
            match file.kind {
                Kind::Rows(number) if is_held(number) => continue,
                Kind::Rows(number) if is_retired(number) => {
                    let names = shared.disk.names()?;
                    if names.contains(&name) {
                        shared.disk.set_aside(&name, &names)?;
                    }
                }
                _ => shared.disk.delete(&name)?,
            }
            log.passing_bytes.fetch_sub(file.passing_bytes, Relaxed);
            self.0.remove(&name);
        }
        Ok(())
    }
}

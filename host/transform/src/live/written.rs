//! Keeps the [`Authorship`] of a running transform in its folder.

use crate::authorship::{Audit, Authorship};
use crate::folder::{Folder, FolderError, Start};
use std::fs::File;
use zepto_core::Tick;

/// Invariant: the folder knows of each tick before it is sent. The sums in the folder have only
/// ticks that the cluster has for good, and the others follow as digests.
pub(super) struct Written<'a> {
    folder: &'a Folder,
    /// As in the folder.
    kept: Authorship,
    /// The digests that follow it there.
    since: Vec<u64>,
    /// With the output up to now.
    current: Authorship,
    file: File,
}

impl<'a> Written<'a> {
    pub fn open(folder: &'a Folder, start: &Start) -> Result<Self, FolderError> {
        let (mut kept, since) = folder.authorship()?;
        if kept.session != start.session {
            kept = inherited(Some(folder), start, false)?;
        }
        let file = folder.keep_authorship(&kept, &since)?;
        Ok(Self { folder, current: kept.clone(), kept, since, file })
    }

    pub fn authorship(&self) -> &Authorship {
        &self.current
    }

    /// Notes the output of the entry that ends at a position, unless the sums have it.
    pub fn add<'n>(
        &mut self,
        position: u64,
        ticks: impl Iterator<Item = (&'n str, &'n Tick)>,
    ) -> Result<(), FolderError> {
        let before = self.since.len();
        if position > self.kept.position {
            self.since.extend(ticks.map(|(name, tick)| self.current.add(name, tick)));
        }
        match &self.since[before..] {
            [] => Ok(()),
            new => self.folder.note_output(&self.file, new),
        }
    }

    /// Notes that the old output of some symbols is deleted. They have no new output yet.
    pub fn forget(&mut self, audits: Vec<Audit>) -> Result<(), FolderError> {
        for audit in audits {
            self.kept.forget(audit.clone());
            self.current.forget(audit);
        }
        self.keep()
    }

    /// Call it when the cluster has all output up to a position for good.
    pub fn commit(&mut self, position: u64) -> Result<(), FolderError> {
        self.current.position = position;
        (self.kept, self.since) = (self.current.clone(), Vec::new());
        self.keep()
    }

    fn keep(&mut self) -> Result<(), FolderError> {
        self.file = self.folder.keep_authorship(&self.kept, &self.since)?;
        Ok(())
    }
}

/// What a new start inherits from the earlier ones in a folder.
pub(super) fn inherited(
    folder: Option<&Folder>,
    start: &Start,
    replaces_all: bool,
) -> Result<Authorship, FolderError> {
    let earlier = folder.map(Folder::authorship).transpose()?;
    let (mut all, since) = earlier.filter(|(it, _)| it.table == start.into).unwrap_or_default();
    all.unsure.extend(since);
    (all.table, all.session, all.position) = (start.into, start.session, 0);
    all.replaces_all = replaces_all;
    Ok(all)
}

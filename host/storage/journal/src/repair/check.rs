//! Detects files of a running journal that another program has removed, replaced or truncated. The
//! root and the position files are rewritten here; a checkpoint replaces any other lost file.

use crate::error::{JournalError, Result};
use crate::format::names::ROOT;
use crate::format::root::Root;
use crate::shared::{Shared, Worker};
use std::io;
use zepto_core::lock::Lock;

impl Shared {
    /// See [`Journal::check_files`](crate::Journal::check_files).
    pub fn check_files(&self, lost: &mut Vec<String>) -> Result<()> {
        // The lock on the root is held throughout, so that neither a second check nor the recording
        // of a clean stop runs concurrently.
        let root = self.root.locked();
        if !self.is_complete() || root.is_stopped || self.failure.get().is_some() {
            return Ok(());
        }
        let has_root = self.has_root(&root).inspect_err(|error| {
            if matches!(error, JournalError::Foreign(_) | JournalError::Format(_)) {
                self.fail(&format!("its folder was replaced, and {error}"));
            }
        })?;
        let disk = &*self.disk;
        for log in &self.logs {
            let missing = log.inventory.missing(disk, log.stream, self.has_history())?;
            for (kind, _) in missing.iter().filter(|it| log.inventory.lose(it.0, it.1)) {
                lost.push(log.stream.name(*kind));
                log.wake(Worker::Shard);
            }
            if !log.positions.is_there(disk)? {
                // A failed restore fails the journal, unless the next check can repeat it: the
                // positions might go on to an unlinked file, which no restart would find.
                let restored = log.positions.restore(disk);
                restored.inspect_err(|error| self.fail_unless_shortage(error))?;
                lost.push(log.stream.position());
            }
        }
        if !has_root {
            root.write(disk).inspect_err(|error| self.fail_unless_shortage(error))?;
            lost.push(ROOT.into());
        }
        Ok(())
    }

    pub fn fail_unless_shortage(&self, error: &JournalError) {
        if !error.is_shortage() {
            self.fail(error);
        }
    }

    /// Whether the root file on disk equals `own`. Fails if the folder now belongs to another
    /// process, node, cluster or run of this node, whose root must not be overwritten.
    pub fn has_root(&self, own: &Root) -> Result<bool> {
        match self.disk.reclaim() {
            Err(error) if error.kind() == io::ErrorKind::WouldBlock => {
                return Err(JournalError::Foreign("another process".into()));
            }
            claimed => claimed.map_err(JournalError::disk("open", "the folder"))?,
        }
        let found = match Root::read(&*self.disk) {
            Err(JournalError::Damaged { .. }) => return Ok(false),
            read => read?.value,
        };
        found.check_node(&own.node)?;
        found.check_cluster(own.cluster)?;
        // A root from an unknown incarnation belongs to a journal that this node has not replayed,
        // as when a volume is mounted over the folder after the start.
        let last = found.incarnations.last().map(|record| record.incarnation);
        if last.is_some_and(|last| own.incarnations.iter().all(|record| record.incarnation != last))
        {
            return Err(JournalError::Foreign("another start of this node".into()));
        }
        Ok(found == *own)
    }
}

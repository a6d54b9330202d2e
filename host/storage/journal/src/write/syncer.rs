//! Syncs the log of a shard: a second after it was written, and at once if the shard waits. It is
//! apart from the writer, so that other ticks do not wait for the disk.

use crate::shared::{Shared, Worker};
use core::time::Duration;
use std::sync::Arc;
use std::sync::atomic::Ordering::Relaxed;
use zepto_core::lock::Lock;
use zepto_core::time::Nanos;

/// Longest time for which a written block waits for its sync.
const SYNC_AFTER: Duration = Duration::from_secs(1);

/// Syncs the log of one shard.
pub struct Syncer {
    pub(crate) shared: Arc<Shared>,
    pub(crate) shard: usize,
    /// When the log and its positions are synced next.
    pub(crate) due: Option<Nanos>,
}

impl Syncer {
    /// Syncs if that is due. Returns the time until the next step; `None` until the syncer is
    /// woken.
    pub fn step(&mut self, now: Nanos) -> Option<Duration> {
        let shared = &self.shared;
        let log = &self.shared.logs[self.shard];
        let (is_written, is_wanted) = {
            let unsynced = log.unsynced.locked();
            (!unsynced.files.is_empty(), unsynced.is_wanted)
        };
        if shared.failure.get().is_some() {
            return None;
        }
        if is_written {
            self.due.get_or_insert(now.after(SYNC_AFTER));
        }
        let is_due = self.due.take_if(|due| now >= *due).is_some();
        if !is_due && !is_wanted {
            return self.due.map(|due| due.since(now));
        }
        let synced = log.calling(Worker::Syncer, || {
            shared.sync(log)?;
            match log.positions.set_synced(log.synced.load(Relaxed), is_due) {
                // A file system that copies on write needs room even to overwrite.
                Err(error) if error.is_no_room() => {
                    self.due.get_or_insert(now.after(SYNC_AFTER));
                    Ok(())
                }
                noted => noted,
            }
        });
        if let Err(error) = synced {
            shared.fail(&error);
        }
        Some(Duration::ZERO)
    }
}

//! Sends those ticks of a source that a cluster lacks.
//!
//! Two histories use the same sequences for different ticks, so all other fields are compared.
//! A tick that the source has twice is there twice afterwards. So a merge can be repeated.

use crate::deleted::Deleted;
use crate::overlap::compare::Comparison;
use crate::overlap::pairing::Equality;
use crate::overlap::retention::Room;
use crate::overlap::{Names, OverlapError};
use zepto_client::blocking::Blocking;
use zepto_client::message::{KnownDeletions, Operation};
use zepto_client::sending::{Gauges, STALLED_AFTER, SendError, Sending};
use zepto_client::{Client, ClientError, ProducerOptions, Refusal};
use zepto_core::Tick;
use zepto_core::limits::INTERN_BATCH_MAX;

/// Once a batch has this many ticks, it is sent at the end of the current series.
const BATCH_TICKS: usize = 1 << 19;

/// Why not all ticks are in the cluster.
#[derive(Debug, thiserror::Error)]
pub enum MergeError {
    /// The ticks of the cluster could not be read.
    #[error(transparent)]
    Overlap(#[from] OverlapError),
    /// The control log does not answer.
    #[error(transparent)]
    Client(#[from] ClientError),
    /// Ticks could not be sent.
    #[error(transparent)]
    Send(#[from] SendError),
    /// Owners have refused ticks.
    #[error("ticks were refused ({0}); `zepto-host status` shows why")]
    Refused(Refusal),
}

/// What has become of the ticks.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Merged {
    /// Those that were sent.
    pub sent: u64,
    /// Those that the cluster had.
    pub present: u64,
    /// Ticks that were not sent, because a deletion newer than the source selects them.
    pub deleted: u64,
    /// Ticks that were not sent, because a deletion selects them and it is unknown whether the
    /// deletion is older or newer than the source.
    pub undecided: u64,
    /// Ticks that were not sent, because retention would have dropped newer ticks to make room.
    pub without_room: u64,
    /// Whether a source may be older than the deletions that the cluster remembers.
    pub may_undelete: bool,
}

/// A merge. Its calls block.
pub struct Merge<'a> {
    cluster: Blocking<'a>,
    sending: Sending<'a>,
    deletions: KnownDeletions,
    /// Whether deletions that happen during the merge are respected, too.
    follows_deletions: bool,
    /// The log index up to which the source has applied deletions, if that is known.
    applied_index: Option<u64>,
    /// The deletions after `applied_index`; all of them if it is unknown.
    later: Deleted,
    /// Whether ticks of the source are [`Merged::undecided`] or [`Merged::without_room`].
    has_rest: bool,
    /// The current batch, all of one table. The `symbol` of each tick is an index into `names`.
    names: Vec<String>,
    ticks: Vec<Tick>,
    merged: Merged,
}

impl<'a> Merge<'a> {
    /// A merge that leaves out the ticks of these deletions and later ones. With `None`, it
    /// sends deleted ticks, too.
    pub fn new(client: &'a Client, deletions: Option<KnownDeletions>, gauges: &'a Gauges) -> Self {
        let sending =
            Sending::new(client.producer(ProducerOptions::default()), None, (0, 0), gauges);
        Self {
            cluster: Blocking { client, gauges },
            sending,
            follows_deletions: deletions.is_some(),
            deletions: deletions.unwrap_or_default(),
            applied_index: None,
            later: Deleted::default(),
            has_rest: false,
            names: Vec::new(),
            ticks: Vec::new(),
            merged: Merged::default(),
        }
    }

    /// Begins a source that has carried out the deletions up to an index of the log, if known.
    pub fn begin_source(&mut self, deleted: Option<u64>) {
        self.applied_index = deleted;
        self.has_rest = false;
        let later = self.deletions.list.iter().filter(|(at, _)| *at > deleted.unwrap_or(0));
        self.later = Deleted::new(later.map(|(_, selector)| selector.clone()));
    }

    /// Sends the rest of the source. Returns whether every tick of the source is now either stored
    /// or known to be deleted.
    ///
    /// # Errors
    /// Ticks are not in the cluster.
    pub fn end_source(&mut self) -> Result<bool, MergeError> {
        self.send_batch().map(|()| !self.has_rest)
    }

    /// Adds a tick. Those of a series must come together.
    ///
    /// # Errors
    /// Earlier ticks are not in the cluster.
    pub fn push(&mut self, name: &str, tick: Tick) -> Result<(), MergeError> {
        let is_same_table = self.ticks.last().is_some_and(|last| last.table == tick.table);
        if !is_same_table || self.names.last().is_none_or(|last| last != name) {
            let is_full = self.ticks.len() >= BATCH_TICKS || self.names.len() == INTERN_BATCH_MAX;
            if is_full || !is_same_table {
                self.send_batch()?;
            }
            self.names.push(name.to_owned());
        }
        self.ticks.push(Tick { symbol: self.names.len() as u32 - 1, sequence: 0, ..tick });
        Ok(())
    }

    /// As [`Self::push`], for a source whose series are in order of time and may exceed the memory.
    /// A batch may then end within a series, between two times.
    ///
    /// # Errors
    /// As for [`Self::push`].
    pub fn push_in_order(&mut self, name: &str, tick: Tick) -> Result<(), MergeError> {
        if self.ticks.len() >= BATCH_TICKS
            && self.ticks.last().is_some_and(|last| last.event_time_ns != tick.event_time_ns)
        {
            self.send_batch()?;
        }
        self.push(name, tick)
    }

    /// Waits until all ticks are on the disks of the cluster, also those that it had.
    ///
    /// # Errors
    /// Some ticks may not be stored or synced.
    pub fn finish(mut self) -> Result<Merged, MergeError> {
        self.send_batch()?;
        self.sending.finish()?;
        Ok(self.merged)
    }

    fn send(&mut self, tick: &Tick) -> Result<(), MergeError> {
        if self.merged.sent == 0 {
            self.sending.ask(note_restore)?;
        }
        self.sending.take(tick)?;
        self.merged.sent += 1;
        self.merged.may_undelete |= self.applied_index.unwrap_or(0) < self.deletions.forgotten;
        Ok(())
    }

    /// Learns of new deletions, whose ticks a comparison may have found missing.
    fn follow_deletions(&mut self) -> Result<(), ClientError> {
        let known = self.deletions.list.last().map_or(0, |(index, _)| *index);
        self.deletions = crate::survey::deletions(self.cluster)?;
        for (_, selector) in self.deletions.list.iter().filter(|(index, _)| *index > known) {
            self.later.add(selector.clone());
        }
        Ok(())
    }

    /// Sends the ticks that were added. Equal ticks that are added later then count as present.
    ///
    /// # Errors
    /// Ticks are not in the cluster.
    pub fn send_batch(&mut self) -> Result<(), MergeError> {
        let names = core::mem::take(&mut self.names);
        let ticks = core::mem::take(&mut self.ticks);
        if ticks.is_empty() {
            return Ok(());
        }
        let ids = self.sending.producer.symbols(&names, STALLED_AFTER)?;
        let count = ticks.len();
        let names = Names { texts: &names, ids: &ids };
        let missing = missing(self.cluster, names, ticks)?;
        self.merged.present += (count - missing.len()) as u64;
        if self.follows_deletions && !missing.is_empty() {
            self.follow_deletions()?;
        }
        let mut room = Room::new(self.cluster)?;
        for (sequence, tick) in (0..).zip(missing) {
            match (self.later.takes(&names.resolve(&tick)), self.applied_index) {
                (true, Some(_)) => self.merged.deleted += 1,
                (true, None) => {
                    self.merged.undecided += 1;
                    self.has_rest = true;
                }
                _ if room.is_limited() => room.hold(&Tick { sequence, ..tick })?,
                _ => self.send(&names.resolve(&tick))?,
            }
        }
        let without_room = room.finish(names, |tick| self.send(&names.resolve(tick)))?;
        self.merged.without_room += without_room.ticks;
        self.has_rest |= without_room.ticks > 0;
        self.sending.settle(STALLED_AFTER)?;
        let refused = self.sending.producer.account().refused;
        refused.into_keys().next().map_or(Ok(()), |reason| Err(MergeError::Refused(reason)))
    }
}

/// Records in the control log that a restore begins to send ticks.
async fn note_restore(client: Client) -> Result<(), ClientError> {
    client.operate(Operation::NoteRestore, STALLED_AFTER).await.map(drop)
}

/// The ticks of a batch that the cluster lacks.
fn missing(
    cluster: Blocking<'_>,
    names: Names<'_>,
    ticks: Vec<Tick>,
) -> Result<Vec<Tick>, OverlapError> {
    let mut comparison = Comparison::new(cluster, Equality::Exact);
    for (sequence, tick) in (0..).zip(&ticks) {
        comparison.holds(names, &Tick { sequence, ..*tick })?;
    }
    let mut stored = vec![false; ticks.len()];
    comparison.finish(names, |tick, is_stored| {
        stored[tick.sequence as usize] = is_stored;
        Ok(())
    })?;
    Ok(ticks
        .into_iter()
        .zip(stored)
        .filter(|(_, is_stored)| !is_stored)
        .map(|(tick, _)| tick)
        .collect())
}

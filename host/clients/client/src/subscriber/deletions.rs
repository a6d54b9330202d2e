//! Notifies a subscriber of deletions. Every deletion produces a new view, so a background task
//! fetches new deletions whenever the view changes.

use super::Event;
use crate::connection::ask::{TRY_PAUSES, answer};
use crate::market::BookKind;
use crate::message::{Request, Response};
use crate::query::KindSet;
use crate::scan::Symbols;
use crate::task::Task;
use crate::{Client, ClientError, SubscriberOptions};
use core::fmt;
use core::ops::RangeInclusive;
use std::collections::VecDeque;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use tokio::sync::mpsc;
use tokio::time::sleep;
use zepto_cluster::topology::deletions::{Deletion as Entry, in_words};
use zepto_core::hash::partition_of;
use zepto_core::symbols::{for_cluster, for_programs};
use zepto_core::{Tick, text};
use zepto_store::query::KIND_NAMES;
use zepto_transport::waiting::Poller;

/// The most symbol names that the description of a deletion lists.
const NAMES_SHOWN: usize = 5;

/// A deletion that may concern the ticks of a subscriber.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Deletion {
    entry: Entry,
    names: Vec<String>,
    partition_bits: u8,
}

impl Deletion {
    /// Whether a delivered tick is deleted. Ticks that were stored later are not, such as those
    /// that replace the deleted ones.
    pub fn has(&self, tick: &Tick) -> bool {
        let tick = Tick { symbol: for_cluster(tick.symbol), ..*tick };
        self.entry.has(partition_of(tick.table, tick.symbol, self.partition_bits), &tick)
    }

    /// The names of its symbols; empty if it is about all of the table.
    pub fn symbols(&self) -> &[String] {
        &self.names
    }

    /// Its event times.
    pub fn times(&self) -> RangeInclusive<u64> {
        self.entry.selector.first_ns..=self.entry.selector.last_ns
    }

    /// Its kinds.
    pub fn kinds(&self) -> KindSet {
        self.entry.selector.kinds
    }

    /// The deletion in words, with its times as `show` writes them.
    pub fn describe(&self, show: impl Fn(u64) -> String) -> String {
        fmt::from_fn(|f| self.write(f, &show)).to_string()
    }

    /// Whether it may have taken ticks of the book of a symbol.
    pub(super) fn changes_book_of(&self, symbol: u32) -> bool {
        let selector = &self.entry.selector;
        selector.has_series(selector.table, for_cluster(symbol))
            && self.kinds().intersects(BookKind::needs(None))
    }

    fn concerns(&self, wanted: &SubscriberOptions) -> bool {
        let is_wanted = |name: &String| match &wanted.symbols {
            Symbols::All => true,
            Symbols::Named(names) => names.binary_search(name).is_ok(),
            Symbols::Prefix(prefix) => name.starts_with(prefix),
        };
        self.entry.ticks > 0
            && self.entry.selector.table == wanted.table
            && self.kinds().intersects(wanted.kinds)
            && wanted.from_ns.unwrap_or(0) <= *self.times().end()
            && (self.names.is_empty() || self.names.iter().any(is_wanted))
    }

    fn write(&self, f: &mut fmt::Formatter<'_>, show: impl Fn(u64) -> String) -> fmt::Result {
        write!(f, "deleted {} of ", in_words(self.entry.ticks))?;
        match self.names.len() {
            0 => f.write_str("all symbols")?,
            1..=NAMES_SHOWN => f.write_str(&self.names.join(", "))?,
            count => f.write_str(&text::counted(count as u64, "symbol"))?,
        }
        if self.kinds() != KindSet::ALL && self.entry.selector.single.is_none() {
            let name = |kind: u8| {
                KIND_NAMES.get(usize::from(kind)).map_or(kind.to_string(), |it| (*it).into())
            };
            let kinds = (0..=u8::MAX).filter(|kind| self.kinds().contains(*kind)).map(name);
            write!(f, " ({})", Vec::from_iter(kinds).join(", "))?;
        }
        match (self.entry.selector.single, self.times().into_inner()) {
            (Some(tick), _) => write!(f, " with sequence {}", tick.sequence),
            (None, (0, u64::MAX)) => Ok(()),
            (None, (first_ns, u64::MAX)) => write!(f, " from time {} on", show(first_ns)),
            (None, (0, last_ns)) => write!(f, " through time {}", show(last_ns)),
            (None, (first_ns, last_ns)) => {
                write!(f, " from time {} through {}", show(first_ns), show(last_ns))
            }
        }
    }
}

impl fmt::Display for Deletion {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.write(f, |time_ns| time_ns.to_string())
    }
}

/// An event, and the index of its entry in the log.
type Found = (u64, Event);

/// The deletions after an index of the log. The task waits for a slow subscriber, so it fetches no
/// further ones meanwhile.
pub(super) struct Deletions {
    /// The deletions between a saved position and the start of this subscriber.
    earlier: VecDeque<Found>,
    found: mpsc::Receiver<Found>,
    /// The log index of the last deletion that the subscriber has taken.
    taken: u64,
    /// The log index up to which the task has queued all deletions.
    searched: Arc<AtomicU64>,
    _task: Task,
}

impl Deletions {
    /// Finds the deletions after the log index `taken`: up to `start` now, and later ones as they
    /// come.
    pub async fn follow(
        client: Client,
        mut wanted: SubscriberOptions,
        taken: u64,
        start: u64,
        poller: Arc<Poller>,
    ) -> Result<Self, ClientError> {
        if let Symbols::Named(names) = &mut wanted.symbols {
            names.sort_unstable();
        }
        let mut earlier = VecDeque::new();
        let mut known = taken.max(start);
        if taken < start {
            let listed = between(&client, &wanted, taken, start).await?;
            let unknown = client.deletions().await?.forgotten;
            earlier.extend((unknown > taken).then_some((unknown, Event::UnknownDeletions)));
            earlier.extend(listed);
        }
        let searched = Arc::new(AtomicU64::new(known));
        let progress = Arc::clone(&searched);
        let (sender, found) = mpsc::channel(1);
        let mut index = client.inner.index.subscribe();
        let task = client.inner.runtime.clone().spawn(async move {
            while let Ok(newest) = index.wait_for(|index| *index > known).await.map(|it| *it) {
                match between(&client, &wanted, known, newest).await {
                    Ok(all) => {
                        for deletion in all {
                            let Ok(()) = sender.send(deletion).await else { return };
                            poller.wake();
                        }
                        known = newest;
                        progress.store(known, Ordering::Release);
                        // Views come in bursts while partitions move.
                        sleep(TRY_PAUSES.first).await;
                    }
                    Err(error) => {
                        tracing::debug!(%error, "a subscriber asks for deletions again");
                        sleep(TRY_PAUSES.longest).await;
                    }
                }
            }
        });
        Ok(Self { earlier, found, taken, searched, _task: Task(task) })
    }

    pub fn poll(&mut self) -> Option<Event> {
        let (index, event) = self.earlier.pop_front().or_else(|| self.found.try_recv().ok())?;
        self.taken = index;
        Some(event)
    }

    /// The log index up to which the subscriber has taken all deletions.
    pub fn delivered_index(&self) -> u64 {
        let searched = self.searched.load(Ordering::Acquire);
        let is_done = self.earlier.is_empty() && self.found.is_empty();
        if is_done { self.taken.max(searched) } else { self.taken }
    }
}

async fn between(
    client: &Client,
    wanted: &SubscriberOptions,
    after: u64,
    applied: u64,
) -> Result<Vec<Found>, ClientError> {
    let response = client.ask(Request::DeletionsAfter { after, applied }).await?;
    let entries = answer!(response, Response::DeletionsAfter(entries) => entries)?;
    let partition_bits = client.view().partitions().trailing_zeros() as u8;
    let mut all = Vec::new();
    for (index, entry) in entries.into_iter().filter(|(index, _)| *index <= applied) {
        let ids: Vec<u32> = entry.selector.named().iter().copied().map(for_programs).collect();
        let names = client.symbol_names(&ids).await?.into_iter().flatten().collect();
        let deletion = Box::new(Deletion { entry, names, partition_bits });
        all.extend(deletion.concerns(wanted).then_some((index, Event::Deleted(deletion))));
    }
    Ok(all)
}

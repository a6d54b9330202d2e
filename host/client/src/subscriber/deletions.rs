//! Tells a subscriber of deletions. Each makes a new view, after which a task asks for it.

use crate::ask::{TRY_PAUSES, answer};
use crate::message::{Request, Response};
use crate::query::KindSet;
use crate::scan::Symbols;
use crate::task::Task;
use crate::{Client, ClientError, SubscriberOptions};
use core::fmt;
use core::ops::RangeInclusive;
use std::sync::Arc;
use tokio::sync::mpsc;
use tokio::time::sleep;
use zepto_core::hash::partition_of;
use zepto_core::symbols::{for_cluster, for_programs};
use zepto_core::topology::deletions::Deletion as Entry;
use zepto_core::{Tick, text};
use zepto_store::query::KIND_NAMES;
use zepto_transport::waiting::Poller;

/// Names that the text of a deletion has.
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
}

impl fmt::Display for Deletion {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "deleted {} of ", text::counted(self.entry.ticks, "tick"))?;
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
            (None, (first_ns, u64::MAX)) => write!(f, " from time {first_ns} on"),
            (None, (first_ns, last_ns)) => write!(f, " from time {first_ns} through {last_ns}"),
        }
    }
}

/// The deletions after an index of the log. Those that a slow subscriber has not taken wait there.
pub(super) struct Deletions {
    found: mpsc::Receiver<Deletion>,
    _task: Task,
}

impl Deletions {
    pub fn follow(
        client: Client,
        mut wanted: SubscriberOptions,
        mut known: u64,
        poller: Arc<Poller>,
    ) -> Self {
        if let Symbols::Named(names) = &mut wanted.symbols {
            names.sort_unstable();
        }
        let (sender, found) = mpsc::channel(1);
        let mut index = client.inner.index.subscribe();
        let task = client.inner.runtime.clone().spawn(async move {
            while let Ok(newest) = index.wait_for(|index| *index > known).await.map(|it| *it) {
                match between(&client, known, newest).await {
                    Ok(all) => {
                        for deletion in all.into_iter().filter(|one| one.concerns(&wanted)) {
                            let Ok(()) = sender.send(deletion).await else { return };
                            poller.wake();
                        }
                        known = newest;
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
        Self { found, _task: Task(task) }
    }

    pub fn poll(&mut self) -> Option<Deletion> {
        self.found.try_recv().ok()
    }
}

async fn between(client: &Client, after: u64, applied: u64) -> Result<Vec<Deletion>, ClientError> {
    let response = client.ask(Request::DeletionsAfter { after, applied }).await?;
    let entries = answer!(response, Response::DeletionsAfter(entries) => entries)?;
    let partition_bits = client.view().partitions().trailing_zeros() as u8;
    let mut all = Vec::new();
    for (_, entry) in entries.into_iter().filter(|(index, _)| *index <= applied) {
        let ids: Vec<u32> = entry.selector.named().iter().copied().map(for_programs).collect();
        let names = client.symbol_names(&ids).await?.into_iter().flatten().collect();
        all.push(Deletion { entry, names, partition_bits });
    }
    Ok(all)
}

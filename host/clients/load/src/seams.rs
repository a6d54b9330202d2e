//! Joins the books of an input to the stored ones, where its event times step back.
//!
//! Changes apply in the order in which they were received. Within a file, the feed restates a
//! change that came after one with a later event time. The first rows of a file may step back
//! behind the end of the file before, so those are restated here, once they are stored. That
//! depends only on the stored ticks, so it may be repeated. Orders are left alone: a cancellation
//! must not count twice.

use crate::corrections::store;
use crate::pump::Sent;
use crate::survey::despite_deletions;
use std::collections::BTreeMap;
use zepto_client::blocking::Blocking;
use zepto_client::scan::{KindSet, Selection};
use zepto_client::{Client, ClientError};
use zepto_core::{Kind, Tick};
use zepto_market::{BookKind, Extras, Venue};

/// How far an event time may be from the time of its receipt, and so how long a seam is.
const SEAM_NS: u64 = 60_000_000_000;

/// Where the books of an input begin.
#[derive(Debug, Default)]
pub struct Seams {
    /// By the index of the symbol.
    heads: Vec<Option<Head>>,
}

#[derive(Clone, Copy, Debug)]
struct Head {
    event_ns: u64,
    received_ns: u64,
}

fn is_change(tick: &Tick) -> bool {
    matches!(BookKind::of(tick), Some(BookKind::Top | BookKind::Levels))
        && tick.receive_time_ns > 0
        && !Extras::of(tick).is_restated
}

impl Seams {
    /// Takes the next rows of the input.
    pub fn note(&mut self, Sent { names, rows, .. }: Sent<'_>) {
        self.heads.resize(names.len(), None);
        for row in rows.iter().filter(|row| row.receive_time_ns > 0 && row.kind != Kind::TRADE) {
            let head = &mut self.heads[row.symbol as usize];
            if head.is_none() && is_change(&row.tick(0)) {
                *head =
                    Some(Head { event_ns: row.event_time_ns, received_ns: row.receive_time_ns });
            }
        }
    }

    /// Restates the changes that lie before stored ones which were received earlier. Call it once
    /// all rows are acknowledged.
    ///
    /// # Errors
    /// The cluster does not give its ticks, or does not take the new ones.
    pub fn join(
        &self,
        cluster: Blocking<'_>,
        table: u16,
        names: &[String],
    ) -> Result<(), ClientError> {
        let mut restated = Vec::new();
        for (name, head) in names.iter().zip(&self.heads) {
            let Some(head) = *head else { continue };
            let read = || cluster.persist(|| around(cluster.client, table, name, head));
            for changes in despite_deletions(cluster, |_| true, read)?.into_values() {
                restated.extend(restatements(changes, head.received_ns));
            }
        }
        if restated.is_empty() { Ok(()) } else { store(cluster, &restated, "a restated change") }
    }
}

/// The stored changes of each venue at the start of a symbol.
async fn around(
    client: &Client,
    table: u16,
    name: &str,
    head: Head,
) -> Result<BTreeMap<Option<Venue>, Vec<Tick>>, ClientError> {
    let kinds = [Kind::BID, Kind::ASK, Kind::CLEAR].map(KindSet::of);
    let kinds = kinds.into_iter().fold(KindSet::NONE, KindSet::union);
    let times = head.event_ns..head.event_ns.saturating_add(SEAM_NS);
    let selection = Selection { table, kinds, ..Selection::of(name).during(times) };
    let mut scan = client.scan_what_is_left(None, selection).await?;
    let mut all = BTreeMap::<_, Vec<Tick>>::new();
    while let Some(block) = scan.next_block().await? {
        for tick in block.ticks().map(|(_, tick)| tick).filter(is_change) {
            all.entry(Venue::of(&tick)).or_default().push(tick);
        }
    }
    Ok(all)
}

/// The ticks that put the changes of one book, which are sorted by time, in the order of their
/// receipt around `received_ns`. None if they have that order already.
fn restatements(mut changes: Vec<Tick>, received_ns: u64) -> Vec<Tick> {
    let is_earlier = |tick: &Tick| tick.receive_time_ns < received_ns;
    let Some(end_ns) = changes.iter().rfind(|it| is_earlier(it)).map(|it| it.event_time_ns) else {
        return Vec::new();
    };
    changes.retain(|tick| !is_earlier(tick) && tick.event_time_ns <= end_ns);
    let (behind, at_end) =
        changes.split_at(changes.partition_point(|it| it.event_time_ns < end_ns));
    let change = |it: &Tick| (it.receive_time_ns, it.kind, it.price, it.size);
    if behind.last().is_none_or(|last| at_end.iter().any(|it| change(it) == change(last))) {
        return Vec::new();
    }
    changes.into_iter().map(|tick| Tick { event_time_ns: end_ns, ..tick }).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn late_change_is_restated_once() {
        let bid = |event_time_ns, receive_time_ns, size| Tick {
            event_time_ns,
            receive_time_ns,
            kind: Kind::BID,
            size,
            ..Tick::default()
        };
        let (removal, addition, later) = (bid(3, 21, 0), bid(5, 20, 7), bid(9, 22, 1));
        let restated = restatements(vec![removal, addition, later], 21);
        assert_eq!(restated, [bid(5, 21, 0)]);
        assert_eq!(restatements(vec![removal, addition, restated[0], later], 21), []);
        assert_eq!(restatements(vec![addition, later], 22), []);
    }
}

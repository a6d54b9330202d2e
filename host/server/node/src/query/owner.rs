//! The owner's part of a query: answers from the stores of its shards, if the coordinator knows the
//! same epochs.

use super::images::Images;
use crate::context::Joined;
use crate::service::refusal::unread;
use crate::shards::{ShardPort, ask_shards, by_shard, confirm, is_replicated, port_of};
use core::num::NonZeroU64;
use std::sync::Arc;
use tokio::time::Instant;
use zepto_cluster::view::View;
use zepto_control::ControlLog;
use zepto_control::State;
use zepto_core::limits::{BARS_MAX, RANGE_ROWS_MAX};
use zepto_core::slot;
use zepto_core::{Epoch, NodeId, PartitionId, Refusal, fence};
use zepto_protocol::message::{Figure, PartialResult, SeriesQuery};
use zepto_rpc::Rejection;
use zepto_store::StoreReader;
use zepto_store::query::{Filter, KindSet, TimeRange};

/// Ticks that a scan may read, and that a page may return, in about the time of any request.
const SHORT_SCAN_ROWS: usize = 16_384;
const SHORT_PAGE_ROWS: usize = 256;

/// Answers the parts of queries that concern this node.
pub struct Owner {
    /// This node.
    pub me: NodeId,
    /// The applied topology.
    pub state: Arc<State>,
    /// This node's shards.
    pub shards: Vec<ShardPort>,
    /// The images of books.
    pub images: Images,
}

/// The outcome of [`Scan::run_if_short`].
pub enum Checked {
    /// Few ticks had to be read.
    Answer(PartialResult),
    /// Many ticks have to be read, now or later.
    Long(Scan),
}

/// A read of one series that has not begun.
pub struct Scan {
    reader: StoreReader,
    partition: PartitionId,
    /// The epoch of the partition, and the one in which it was last empty.
    held: Epoch,
    base_epoch: Epoch,
    table: u16,
    symbol: u32,
    range: TimeRange,
    of: SeriesQuery,
}

impl Scan {
    /// Reads the ticks.
    ///
    /// # Errors
    /// `NotOwner` if the partition has changed since the check.
    pub fn run(&self) -> Result<PartialResult, Rejection> {
        let read =
            || read(&self.reader, self.table, self.symbol, self.range, &self.of, self.base_epoch);
        read_unchanged(&self.reader, self.partition, self.held, read)
    }

    /// The answer to a query for the last tick, if that is found without holding up the thread.
    ///
    /// # Errors
    /// As for [`Self::run`].
    pub fn run_at_once(&self) -> Option<Result<PartialResult, Rejection>> {
        let Self {
            table,
            symbol,
            range,
            of: SeriesQuery::Last(kinds) | SeriesQuery::UnconfirmedLast(kinds),
            ..
        } = *self
        else {
            return None;
        };
        let reader = self.reader.at_once();
        let last = reader.last(table, symbol, range, &kinds).ok()?;
        let part = PartialResult::Last(last.as_ref().map(slot::slot_of));
        let is_right = reader.wrong_unit(table, symbol, range).ok()?.is_none();
        is_right.then(|| read_unchanged(&reader, self.partition, self.held, || Ok(part)))
    }

    /// Makes this scan stop reading cold ticks at a deadline.
    pub fn until(self, deadline: Instant) -> Self {
        Self { reader: until(&self.reader, deadline), ..self }
    }

    /// Reads the ticks, if they are few.
    ///
    /// # Errors
    /// As for [`Self::run`].
    pub fn run_if_short(self) -> Result<Checked, Rejection> {
        if self.is_long() { Ok(Checked::Long(self)) } else { self.run().map(Checked::Answer) }
    }

    fn is_long(&self) -> bool {
        let rows = match self.of {
            SeriesQuery::Last(_) | SeriesQuery::UnconfirmedLast(_) | SeriesQuery::Since { .. } => {
                return false;
            }
            SeriesQuery::Range { limit, .. } if limit as usize <= SHORT_PAGE_ROWS => return false,
            SeriesQuery::Range { .. } => SHORT_PAGE_ROWS,
            // The last tick of a rare venue may be far back.
            SeriesQuery::Summary
            | SeriesQuery::Aggregate(_)
            | SeriesQuery::Bars { .. }
            | SeriesQuery::Counted { .. } => SHORT_SCAN_ROWS,
        };
        self.reader.scans_more_than(self.table, self.symbol, self.range, rows)
    }
}

impl Owner {
    pub(crate) fn of(joined: &Joined, images: Images) -> Self {
        Self {
            me: joined.node,
            state: Arc::clone(joined.log.state()),
            shards: joined.shards.clone(),
            images,
        }
    }

    /// Checks a part about one series, and returns the read that answers it.
    ///
    /// # Errors
    /// `StaleEpoch`, `AheadEpoch` or `NotOwner` if the coordinator's view differs from the one
    /// installed here; `NotReady` if not all replicas confirm that this node is the owner.
    pub async fn series(
        &self,
        table: u16,
        symbol: u32,
        epoch: Epoch,
        range: TimeRange,
        of: SeriesQuery,
    ) -> Result<Scan, Rejection> {
        let (scan, needs_confirmation) = self.check(table, symbol, epoch, range, of)?;
        if needs_confirmation {
            ask_shards(&self.shards, by_shard([scan.partition], self.shards.len())).await?;
        }
        Ok(scan)
    }

    /// Like [`Self::series`], but does not ask the replicas. Also returns whether they have to
    /// confirm the read.
    pub(super) fn check(
        &self,
        table: u16,
        symbol: u32,
        epoch: Epoch,
        range: TimeRange,
        of: SeriesQuery,
    ) -> Result<(Scan, bool), Rejection> {
        let view = self.state.view();
        if view.placement().is_blank {
            return Err(Rejection::new(
                Refusal::NotReady,
                "this node does not know the symbol yet",
            ));
        }
        let partition = view.route(table, symbol).partition;
        let reader = port_of(&self.shards, partition).reader().clone();
        let held = reader.epoch(partition);
        let absent = || Rejection::new(Refusal::NotOwner, "the partition is not on this node");
        let held = held.ok_or_else(absent)?;
        fence::check(held, epoch).map_err(|reason| Rejection::new(reason, reason.to_string()))?;
        // At least as new as the view that the shard has installed.
        let view = self.state.view();
        let base_epoch = base_epoch(&view, partition, held)?;
        let needs_confirmation =
            is_replicated(&view, partition) && !matches!(of, SeriesQuery::UnconfirmedLast(_));
        Ok((
            Scan { reader, partition, held, base_epoch, table, symbol, range, of },
            needs_confirmation,
        ))
    }

    /// Checks a part about all series that this node owns, and returns the view in which it does.
    ///
    /// # Errors
    /// As for [`Self::series`].
    pub async fn everything(&self, ownership: u64) -> Result<Arc<View>, Rejection> {
        let view = self.state.view();
        if view.ownership(self.me) != ownership {
            return Err(Rejection::new(Refusal::StaleEpoch, "this node has another view"));
        }
        let owned: Vec<PartitionId> = view.placement().owned_by(self.me).collect();
        confirm(&self.shards, &view, &owned).await?;
        Ok(view)
    }

    /// The summaries of all series that this node owns in the view of [`Self::everything`].
    ///
    /// # Errors
    /// `NotOwner` if a partition has changed since the check.
    pub fn summaries(&self, view: &View) -> Result<PartialResult, Rejection> {
        let owned = view.placement().owned_by(self.me);
        let mut rows = Vec::new();
        for (port, owned) in self.shards.iter().zip(by_shard(owned, self.shards.len())) {
            let held: Vec<_> = owned.into_iter().map(|id| (id, view.epoch(id))).collect();
            // A shard installs a view between two batches: it may not have this one yet, or already
            // have the next one.
            let read = port.reader().summary(&held).map_err(unread)?.ok_or_else(moved)?;
            rows.extend(read);
        }
        Ok(PartialResult::Summaries(rows))
    }
}

/// Reads a series.
fn read(
    reader: &StoreReader,
    table: u16,
    symbol: u32,
    range: TimeRange,
    of: &SeriesQuery,
    base_epoch: Epoch,
) -> Result<PartialResult, Rejection> {
    if let Some(found) = reader.wrong_unit(table, symbol, range).map_err(unread)? {
        return Err(Rejection::new(Refusal::Malformed, found.to_string()));
    }
    let rows = |limit: u32| (limit as usize).clamp(1, RANGE_ROWS_MAX);
    let figure = |figure, filter| read_figure(reader, table, symbol, range, figure, filter);
    Ok(match of {
        SeriesQuery::Summary => figure(Figure::Summary, (&KindSet::ALL).into())?,
        SeriesQuery::Aggregate(kinds) => figure(Figure::Aggregate, kinds.into())?,
        SeriesQuery::Last(kinds) | SeriesQuery::UnconfirmedLast(kinds) => {
            figure(Figure::Last, kinds.into())?
        }
        &SeriesQuery::Bars { interval_ns, ref kinds, limit } => {
            figure(Figure::Bars { interval_ns, limit }, kinds.into())?
        }
        &SeriesQuery::Counted { figure: wanted, kinds, counting } => {
            figure(wanted, Filter { kinds, counting })?
        }
        SeriesQuery::Range { after, limit } => {
            let page = reader.range(table, symbol, range, *after, rows(*limit)).map_err(unread)?;
            let ticks = page.ticks.iter().map(slot::slot_of).collect();
            PartialResult::Range { ticks, next: page.next }
        }
        SeriesQuery::Since { life: known, from, limit } => {
            // After the partition was emptied, earlier sequences mean nothing: all ticks are new.
            let from = if known.is_none_or(|known| known == base_epoch) { *from } else { 1 };
            let new = reader.since(table, symbol, from, rows(*limit)).map_err(unread)?;
            let new = new.ok_or_else(moved)?;
            let ticks = new.ticks.iter().map(slot::slot_of).collect();
            PartialResult::Since { ticks, life: base_epoch, next: new.next }
        }
    })
}

fn read_figure(
    reader: &StoreReader,
    table: u16,
    symbol: u32,
    range: TimeRange,
    figure: Figure,
    filter: Filter,
) -> Result<PartialResult, Rejection> {
    let read = match figure {
        Figure::Summary => reader
            .counted_summary(table, symbol, range, filter.counting)
            .map(PartialResult::Summary),
        Figure::Aggregate => {
            reader.aggregate(table, symbol, range, filter).map(PartialResult::Aggregate)
        }
        Figure::Last => {
            let last = reader.last(table, symbol, range, filter);
            last.map(|last| PartialResult::Last(last.as_ref().map(slot::slot_of)))
        }
        Figure::Bars { interval_ns, limit } => {
            let interval = NonZeroU64::new(interval_ns);
            let interval =
                interval.ok_or(Rejection::new(Refusal::Malformed, "the interval must not be 0"))?;
            let limit = (limit as usize).clamp(1, BARS_MAX);
            let bars = reader.ohlcv(table, symbol, range, interval, filter, limit);
            bars.map(|bars| PartialResult::Bars { bars: bars.bars, next_ns: bars.next_start_ns })
        }
    };
    read.map_err(unread)
}

/// A reader that gives up cold ticks at a deadline.
pub(super) fn until(reader: &StoreReader, deadline: Instant) -> StoreReader {
    reader.patient_while(move || Instant::now() < deadline)
}

/// The epoch in which the partition was last empty, if the view has the same epoch as the shard.
/// Otherwise the shard is about to install another view, in which this node may not be the owner.
fn base_epoch(view: &View, partition: PartitionId, held: Epoch) -> Result<Epoch, Rejection> {
    let assignment = view.placement().assignment(partition);
    let current = assignment.filter(|assignment| assignment.epoch == held);
    let other = || Rejection::new(Refusal::StaleEpoch, "this node has another view");
    current.map(|assignment| assignment.base_epoch).ok_or_else(other)
}

/// The result of `read`, if the partition has not changed meanwhile. Otherwise it may have been
/// closed during the read, and ticks may be missing.
fn read_unchanged(
    reader: &StoreReader,
    partition: PartitionId,
    held: Epoch,
    read: impl FnOnce() -> Result<PartialResult, Rejection>,
) -> Result<PartialResult, Rejection> {
    let part = read()?;
    if reader.epoch(partition) == Some(held) { Ok(part) } else { Err(moved()) }
}

fn moved() -> Rejection {
    Rejection::new(Refusal::NotOwner, "the partition moved during the query")
}

#[cfg(test)]
mod tests {
    use super::*;
    use zepto_cluster::topology::{Command, Topology};
    use zepto_core::{Kind, Tick};
    use zepto_store::{Retention, StoreConfig};

    #[test]
    fn read_fails_when_partition_closes() {
        let config =
            StoreConfig { partition_bits: 1, bytes_max: 1 << 20, retention: Retention::default() };
        let (mut store, reader) = zepto_store::open(config).unwrap();
        let partition = PartitionId(0);
        let epoch = Epoch(3);
        store.open_partition(partition, epoch, 1).unwrap();
        let of = SeriesQuery::Range { after: None, limit: 9 };
        let page = || read(&reader, 0, 0, TimeRange::ALL, &of, Epoch(1));
        assert!(read_unchanged(&reader, partition, epoch, page).is_ok());
        let closed = read_unchanged(&reader, partition, epoch, || {
            store.close_partition(partition);
            page()
        });
        assert!(matches!(closed, Err(Rejection { reason: Refusal::NotOwner, .. })), "{closed:?}");
    }

    /// Programs ask with any numbers.
    #[test]
    fn range_in_other_unit_is_refused() {
        let config =
            StoreConfig { partition_bits: 1, bytes_max: 64 << 20, retention: Retention::default() };
        let (mut store, reader) = zepto_store::open(config).unwrap();
        for partition in [0, 1].map(PartitionId) {
            store.open_partition(partition, Epoch(1), 1).unwrap();
        }
        let time_ns = 1_735_689_600_000_000_000;
        let series = store.create_series(0, 0).unwrap();
        store.append(series, &Tick { event_time_ns: time_ns, ..Tick::default() }).unwrap();
        store.publish();
        let ask = |from_ns, to_ns| {
            let range = TimeRange { from_ns, to_ns };
            read(&reader, 0, 0, range, &SeriesQuery::Summary, Epoch(1))
        };
        assert!(ask(time_ns, TimeRange::NO_END).is_ok());
        assert!(ask(0, time_ns).is_ok());
        for (from_ns, to_ns) in [(time_ns / 1000, TimeRange::NO_END), (0, time_ns / 1_000_000)] {
            let refused = ask(from_ns, to_ns).unwrap_err();
            assert_eq!(refused.reason, Refusal::Malformed, "{refused:?}");
        }
    }

    #[test]
    fn epoch_must_match_the_view() {
        let mut topology = Topology::empty();
        topology.apply(1, 0, &Command::Bootstrap { cluster: 1, bits: 1, copies: 1 });
        let mut placement = topology.placement;
        placement.assignments[0].epoch = Epoch(7);
        placement.assignments[0].base_epoch = Epoch(4);
        let view = View::compile(placement);
        assert_eq!(base_epoch(&view, PartitionId(0), Epoch(7)), Ok(Epoch(4)));
        // The log has given the partition to another owner, and the shard does not know it yet.
        let late = base_epoch(&view, PartitionId(0), Epoch(6));
        assert!(matches!(late, Err(Rejection { reason: Refusal::StaleEpoch, .. })), "{late:?}");
    }

    #[test]
    fn emptied_partition_is_read_from_start() {
        let config =
            StoreConfig { partition_bits: 1, bytes_max: 64 << 20, retention: Retention::default() };
        let (mut store, reader) = zepto_store::open(config).unwrap();
        for partition in [0, 1].map(PartitionId) {
            store.open_partition(partition, Epoch(9), 1).unwrap();
        }
        let series = store.create_series(0, 0).unwrap();
        for _ in 0..5 {
            store.append(series, &Tick { kind: Kind::TRADE, ..Tick::default() }).unwrap();
        }
        store.publish();
        let count = |life| {
            let of = SeriesQuery::Since { life, from: 4, limit: 10 };
            match read(&reader, 0, 0, TimeRange::ALL, &of, Epoch(9)) {
                Ok(PartialResult::Since { ticks, life: Epoch(9), next: 6 }) => ticks.len(),
                other => panic!("{other:?}"),
            }
        };
        assert_eq!(count(Some(Epoch(9))), 2, "ticks 4 and 5");
        assert_eq!(count(None), 2);
        assert_eq!(count(Some(Epoch(3))), 5, "the partition was emptied since then");
    }
}

//! Sends a feed to a cluster through one producer, and counts the outcome of every row.
//!
//! This runs on a thread that may block, batch by batch: read rows, ask for the ids of new names,
//! ingest. The caller sees each batch after it was sent. The pump waits as long as the cluster
//! acknowledges rows, and gives up after a while without any acknowledgement.

use core::time::Duration;

use thiserror::Error;
use zepto_client::producer::{Account, RowAccount};
use zepto_client::sending::{STALLED_AFTER, Sending};
use zepto_client::{ClientError, FeedPosition, Tick, TickProducer};
use zepto_core::time::Nanos;
use zepto_feed::{Exchanges, Feed, FeedError, Position, Row, UnclearError};

use crate::exchanges;
use crate::overlap::{Gate, Names, OverlapError};

pub use zepto_client::sending::{Gauges, SendError};

/// Rows of a batch. They fit the second-level cache.
pub const BATCH_ROWS: usize = 4096;
/// Batches per second of a feed with a rate limit.
const PACED_BATCHES_PER_S: u64 = 50;
/// Time without any acknowledgement after which the pump gives up, if the feed has ended with an
/// error. A partition without an owner never acknowledges its rows.
const FAILED_SETTLES_WITHIN: Duration = Duration::from_secs(2);
/// Time for the control log to issue the ids of a batch of names.
const INTERN_WITHIN: Duration = Duration::from_secs(15);

/// Which rows to send, and where.
#[derive(Clone, Copy, Debug, Default)]
pub struct Target {
    /// Table of the symbols.
    pub table: u16,
    /// Number of the feed's first row, which its tick carries in the first user word.
    pub first_row: u64,
    /// Rows per second; `None` sends as fast as the cluster takes them.
    pub rows_per_s: Option<u64>,
    /// Rows at the beginning that are not sent: an earlier feed has stored them.
    pub skip_rows: u64,
    /// The feed position at which the feed and its producer resume. If set, the feed saves its
    /// progress in the cluster as it goes; with `None`, it does not.
    pub from: Option<FeedPosition>,
}

/// A batch that was sent.
#[derive(Clone, Copy, Debug)]
pub struct Sent<'a> {
    /// The feed's names.
    pub names: &'a [String],
    /// The cluster's id of each.
    pub ids: &'a [u32],
    /// The rows.
    pub rows: &'a [Row],
    /// Whether all rows so far are acknowledged, and a pipe has no more. `rows` is then empty.
    pub is_pause: bool,
}

/// The reason why not all rows were sent or acknowledged.
#[derive(Debug, Error)]
#[non_exhaustive]
pub enum PumpError {
    /// The feed has an error. Rows before it were sent.
    #[error(transparent)]
    Feed(#[from] FeedError),
    /// The cluster issues no symbol ids. Rows before the new names were sent.
    #[error("no ids for new symbols: {0}")]
    Symbols(#[source] ClientError),
    /// A symbol has ticks of another exchange. Rows before its first one were sent.
    #[error("{0}")]
    Exchange(Box<UnclearError>),
    /// The cluster does not tell the exchange of a symbol. Rows before its first one were sent.
    #[error("the exchanges of the stored symbols are unknown: {0}")]
    LastTicks(#[source] ClientError),
    /// Not all rows were sent or acknowledged.
    #[error(transparent)]
    Send(#[from] SendError),
    /// Rows could not be compared with the stored ticks, and were not sent.
    #[error(transparent)]
    Overlap(OverlapError),
}

impl From<OverlapError> for PumpError {
    fn from(error: OverlapError) -> Self {
        match error {
            OverlapError::Send(error) => Self::Send(error),
            error => Self::Overlap(error),
        }
    }
}

/// The result of sending a feed.
#[derive(Debug)]
pub struct Pumped {
    /// The outcome of every row that was sent.
    pub account: Account,
    /// Parked rows that never left this process.
    pub not_sent: u64,
    /// By index of the feed's names: the cluster's id.
    pub ids: Vec<u32>,
    /// Ticks of the feed that are stored or were sent, by this feed or an earlier one.
    pub rows: u64,
    /// Time from the first row until the last one was acknowledged and synced.
    pub elapsed: Duration,
    /// The error that ended the feed, if any.
    pub end: Result<(), PumpError>,
}

impl Pumped {
    /// The result for a feed that sends nothing, because so many rows were stored before.
    pub fn nothing(rows: u64, end: Result<(), PumpError>) -> Self {
        Self {
            account: Account::default(),
            not_sent: 0,
            ids: Vec::new(),
            rows,
            elapsed: Duration::ZERO,
            end,
        }
    }

    /// Rows that were sent and have no outcome: they may be stored.
    pub fn unknown(&self) -> u64 {
        self.account.in_flight + self.account.parked - self.not_sent
    }
}

/// What [`pump`] returns.
pub struct Finished {
    /// What happened to the rows.
    pub pumped: Pumped,
    /// The producer, which may be able to [send another input](TickProducer::begin_again).
    pub producer: TickProducer,
}

/// Sends the whole feed and waits until every row is acknowledged or refused; with a journal, also
/// until the rows are synced. Call it on a thread that may block, not in a Tokio task. `sent` is
/// called with each batch, in order. Nothing here is generic, so that the loop is compiled in this
/// optimised crate.
pub fn pump(
    producer: TickProducer,
    feed: &mut dyn Feed,
    target: Target,
    gate: &mut Gate<'_>,
    gauges: &Gauges,
    sent: &mut dyn FnMut(Sent<'_>),
) -> Finished {
    if target.from.is_none() && !gate.has_record() {
        feed.forgo_positions();
    }
    let started = producer.now();
    let rows = (target.first_row, target.skip_rows);
    let mut sending = Sending::new(producer, target.from, rows, gauges);
    if let Err(error) = gate.begin(&mut sending) {
        return Finished {
            pumped: Pumped::nothing(0, Err(error.into())),
            producer: sending.producer,
        };
    }
    let mut pump = Pump { sending, target, rows: 0, ids: Vec::new(), tags: Vec::new() };
    let mut first_batch_at = None;
    let mut fed = pump.feed(feed, gate, &mut first_batch_at, sent);
    if matches!(fed, Ok(()) | Err(PumpError::Feed(_))) {
        let names = Names { texts: feed.names(), ids: &pump.ids };
        fed = gate.release(&mut pump.sending, names).map_err(PumpError::from).and(fed);
    }
    // After an error, wait for the rows that were sent, unless the user interrupted.
    let settled = match fed {
        Ok(()) => pump.sending.settle(STALLED_AFTER).and_then(|()| pump.sending.finish()),
        Err(PumpError::Send(SendError::Stopped | SendError::Stalled)) => Ok(()),
        Err(_) => pump.sending.settle(FAILED_SETTLES_WITHIN),
    };
    let Pump { mut sending, ids, rows, .. } = pump;
    if let Some(time_ns) = feed.last_quote_ns() {
        gate.include(target.table, time_ns);
    }
    if let Some(position) = feed.position() {
        gate.advance_record(position, rows);
    }
    if target.from.is_some() && rows > 0 {
        keep_position(&mut sending, feed);
    }
    let end = fed.and_then(|()| Ok(settled.and_then(|()| sending.insist_on_position())?));
    let elapsed = sending.producer.now().since(first_batch_at.unwrap_or(started));
    let RowAccount { account, never_sent: not_sent } = sending.row_account();
    let pumped = Pumped { account, not_sent, ids, rows, elapsed, end };
    Finished { pumped, producer: sending.producer }
}

/// Converts row `number` of an input to a tick for a [`Gate`]. `tag` identifies the row's exchange.
#[inline]
pub(crate) fn tick_of(row: &Row, table: u16, number: u64, tag: u64) -> Tick {
    let tick = row.tick(number);
    Tick { table, user: [tick.user[0], Exchanges::tagged(row.word, tag)], ..tick }
}

fn keep_position(sending: &mut Sending<'_>, feed: &mut dyn Feed) {
    if let Some(Position { bytes, checksum }) = feed.position() {
        sending.keep_position(bytes, checksum);
    }
}

/// The number of rows in a batch: fewer with a rate limit, so that rows are sent evenly.
pub fn batch_rows(rows_per_s: Option<u64>) -> usize {
    let paced = rows_per_s.map(|rate| (rate / PACED_BATCHES_PER_S).clamp(1, BATCH_ROWS as u64));
    paced.map_or(BATCH_ROWS, |rows| rows as usize)
}

struct Pump<'a> {
    sending: Sending<'a>,
    target: Target,
    /// Rows that the gate has taken.
    rows: u64,
    /// By index of the feed's names: the cluster's id.
    ids: Vec<u32>,
    /// By the same index: the tag of the exchange. Empty for most feeds.
    tags: Vec<u64>,
}

impl Pump<'_> {
    fn feed(
        &mut self,
        feed: &mut dyn Feed,
        gate: &mut Gate<'_>,
        first_batch_at: &mut Option<Nanos>,
        sent: &mut dyn FnMut(Sent<'_>),
    ) -> Result<(), PumpError> {
        let batch_rows = batch_rows(self.target.rows_per_s);
        let mut rows = Vec::with_capacity(batch_rows);
        loop {
            rows.clear();
            self.pace(*first_batch_at)?;
            let read = feed.next_batch(&mut rows, self.next_batch_rows(batch_rows));
            gate.add_rows_read(rows.len() as u64);
            self.intern_new_names(feed)?;
            first_batch_at.get_or_insert(self.sending.producer.now());
            if !rows.is_empty() && self.sending.is_keep_due() {
                // The position covers the bytes of this batch before it is sent. So after a kill,
                // only an input with the same rows continues the feed.
                self.sending.prepare_position()?;
                keep_position(&mut self.sending, feed);
                self.sending.check_known()?;
                gate.check_alone(&mut self.sending)?;
            }
            let before = self.rows;
            let names = Names { texts: feed.names(), ids: &self.ids };
            let taken = rows.iter().try_for_each(|row| {
                let tag = self.tags.get(row.symbol as usize).copied().unwrap_or(0);
                let tick = tick_of(row, self.target.table, self.target.first_row + self.rows, tag);
                gate.take(&mut self.sending, names, &tick).map(|()| self.rows += 1)
            });
            gate.check();
            let rows = &rows[..(self.rows - before) as usize];
            sent(Sent { names: feed.names(), ids: &self.ids, rows, is_pause: false });
            let reported = self.sending.report(feed.progress().done);
            taken?;
            reported?;
            match read? {
                0 => return Ok(()),
                // Nothing polls the producer while the next read of a silent pipe waits, so the
                // rows so far are acknowledged first.
                count if count < batch_rows && feed.progress().total.is_none() => {
                    self.sending.settle(STALLED_AFTER)?;
                    sent(Sent { names: feed.names(), ids: &self.ids, rows: &[], is_pause: true });
                }
                _ => {}
            }
        }
    }

    /// The size of the next batch. One ends at the position where the feed continues, so that no
    /// later row is sent before a new position covers its bytes.
    fn next_batch_rows(&self, most: usize) -> usize {
        match self.target.from.map_or(0, |from| from.rows.saturating_sub(self.rows)) {
            0 => most,
            left => left.min(most as u64) as usize,
        }
    }

    /// With a rate limit, waits until the next batch is due.
    fn pace(&mut self, first_batch_at: Option<Nanos>) -> Result<(), PumpError> {
        let Some(rate) = self.target.rows_per_s else { return Ok(()) };
        let Some(first_batch_at) = first_batch_at else { return Ok(()) };
        let due_ns = u128::from(self.rows) * 1_000_000_000;
        let due = Duration::from_nanos((due_ns / u128::from(rate.max(1))) as u64);
        loop {
            let left = due.saturating_sub(self.sending.producer.now().since(first_batch_at));
            if left.is_zero() {
                return Ok(());
            }
            self.sending.rest(left)?;
        }
    }

    /// Asks for the ids of names that are new.
    fn intern_new_names(&mut self, feed: &dyn Feed) -> Result<(), PumpError> {
        let known = self.ids.len();
        let new = feed.names().get(known..).unwrap_or_default();
        if new.is_empty() {
            return Ok(());
        }
        let ids = self.sending.symbols(new, INTERN_WITHIN).map_err(PumpError::Symbols)?;
        let has_exchange = |all: &&Exchanges| (known..known + new.len()).any(|at| all.tag(at) != 0);
        if let Some(all) = feed.exchanges().filter(has_exchange) {
            exchanges::check(&mut self.sending, self.target.table, all, feed.names(), known)?;
            self.tags.extend((self.tags.len()..feed.names().len()).map(|at| all.tag(at)));
        }
        self.ids.extend(ids);
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn slow_feed_has_small_batches() {
        let rates = [None, Some(0), Some(2_000), Some(100_000), Some(u64::MAX)];
        assert_eq!(rates.map(batch_rows), [4096, 1, 40, 2000, 4096]);
    }
}

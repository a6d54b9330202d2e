//! Queries. Answers are exact integers: times in nanoseconds since 1970, prices and sizes in units
//! of 1e-9.
//!
//! A query names a [`Series`], or just its symbol, and a range of event times: `from..to`, `from..`
//! or `..`.

mod auction;
mod bars;
mod calendar;
mod direct;
mod gaps;
mod pages;
mod route;
mod session;
mod usual;

pub use bars::Bars;
pub use calendar::{BarLength, Calendar, CalendarError, Period};
pub(crate) use direct::DirectConnections;
#[doc(hidden)]
pub use gaps::GapCheck;
pub use pages::{TickPage, Ticks};
pub use session::Session;
pub(crate) use session::SessionFilter;
#[doc(hidden)]
pub use usual::UsualInterval;
pub use zepto_core::counting::{Eligibility, TradeRule};
pub use zepto_store::query::{
    Aggregate, Bar, Edge, KIND_NAMES, KindSet, Position, Summary, price_of,
};

use crate::connection::ask::impossible;
use crate::message::{
    Answer, AnswerBody, Figure, Missing, PartialResult, Query, QueryKind, SeriesQuery,
};
use crate::scan::Found;
use crate::{Client, ClientError};
use core::num::NonZeroU64;
use core::ops::{Bound, RangeBounds};
use core::time::Duration;
use zepto_core::limits::TABLES_MAX;
use zepto_core::{Tick, slot, symbols};
use zepto_store::query::{self as stored, Filter, TimeRange};
use zepto_store::reading::{Question, Wanted};

const NO_VENUES: &str =
    "a range of ticks has all venues; ask for the trades or quotes of this one, or for a scan";
const NO_CUT: &str = "a range of ticks reads no cut; ask the client of many symbols for a scan";

/// The ticks of one symbol in one table. A name converts to the series of table 0.
///
/// ```
/// use zepto_client::Kind;
/// use zepto_client::query::{KindSet, Series};
///
/// let bids = Series { table: 3, kinds: Some(KindSet::of(Kind::BID)), .."ES".into() };
/// assert_eq!(bids.symbol, "ES");
/// ```
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Series {
    /// The table, 0 to 255.
    pub table: u16,
    /// The name of the symbol.
    pub symbol: String,
    /// The kinds of ticks. `None` means trades for prices and bars, and all kinds for counts, ticks
    /// and subscriptions.
    pub kinds: Option<KindSet>,
}

impl From<&str> for Series {
    fn from(symbol: &str) -> Self {
        Self { table: 0, symbol: symbol.to_owned(), kinds: None }
    }
}

/// The summaries of all symbols. They are not a snapshot of one moment.
#[derive(Clone, Debug, PartialEq)]
pub struct Summaries {
    /// Table, symbol and summary, sorted.
    pub rows: Vec<(u16, String, Summary)>,
    /// The owners whose symbols are missing; empty unless the client is [`Client::partial`].
    pub missing: Vec<Missing>,
}

/// A series and a range of times, ready to be asked about.
#[derive(Clone, Debug)]
pub(crate) struct Selection {
    client: Client,
    series: Series,
    range: TimeRange,
}

impl Selection {
    pub(crate) fn new(client: &Client, series: Series, range: impl RangeBounds<u64>) -> Self {
        Self { client: client.clone(), series, range: time_range(range) }
    }

    /// The kinds whose prices count.
    fn priced_kinds(&self) -> KindSet {
        self.series.kinds.unwrap_or(KindSet::TRADES)
    }

    /// The query for a figure of the ticks whose prices count.
    fn figure(&self, figure: Figure) -> SeriesQuery {
        let kinds = self.priced_kinds();
        SeriesQuery::of(figure, Filter { kinds, counting: self.client.counting })
    }

    /// The answer from the cut of the client; `None` if it has no cut.
    async fn at_cut(&self, wanted: Wanted) -> Result<Option<Found>, ClientError> {
        let Some(at_cut) = &self.client.at_cut else { return Ok(None) };
        let table = Some(self.series.table);
        let question = Question { table, times: self.range, kinds: self.priced_kinds(), wanted };
        at_cut.find(&self.client, &self.series, question).await.map(Some)
    }

    /// The first bars that begin at multiples of an interval: `limit` or fewer.
    async fn bars(&self, interval_ns: NonZeroU64, limit: u32) -> Result<stored::Bars, ClientError> {
        let counting = self.client.counting;
        if let Some(found) = self.at_cut(Wanted::Bars { interval_ns, limit, counting }).await? {
            return found.bars.unpack().ok_or_else(mismatch);
        }
        let query = self.figure(Figure::Bars { interval_ns: interval_ns.get(), limit });
        let PartialResult::Bars { bars, next_ns } = self.ask(query).await? else {
            return Err(mismatch());
        };
        Ok(stored::Bars { bars, next_start_ns: next_ns })
    }

    /// Unpacks the ticks of an answer, and keeps those of the selected kinds.
    pub(crate) fn ticks(&self, slots: &[slot::Slot]) -> Vec<Tick> {
        let kinds = self.series.kinds.unwrap_or(KindSet::ALL);
        slots.iter().map(slot::tick_of).filter(|tick| kinds.contains(tick.kind)).collect()
    }

    fn last(&self) -> SeriesQuery {
        match self.figure(Figure::Last) {
            SeriesQuery::Last(kinds) if self.client.is_unconfirmed => {
                SeriesQuery::UnconfirmedLast(kinds)
            }
            query => query,
        }
    }

    fn question(&self, of: SeriesQuery) -> QueryKind {
        QueryKind::Series {
            table: self.series.table,
            symbol: self.series.symbol.clone(),
            range: self.range,
            of,
        }
    }

    pub(crate) async fn ask(&self, of: SeriesQuery) -> Result<PartialResult, ClientError> {
        check_table(self.series.table)?;
        let client = &self.client;
        if client.at_cut.is_some() {
            return Err(impossible(NO_CUT.into()));
        }
        if client.counting.venue.is_some() && !matches!(of, SeriesQuery::Counted { .. }) {
            return Err(impossible(NO_VENUES.into()));
        }
        let ask = self.question(of);
        let answer = client.query(client.query_of(ask), client.timeout).await?;
        match answer.body {
            AnswerBody::Series(part) => part.ok_or(ClientError::Missing(answer.missing)),
            AnswerBody::Summaries(_) => Err(mismatch()),
        }
    }
}

/// A kind's name, or its number.
pub fn show_kind(kind: u8) -> String {
    KIND_NAMES.get(usize::from(kind)).map_or_else(|| kind.to_string(), |name| (*name).to_owned())
}

pub(crate) fn time_range(range: impl RangeBounds<u64>) -> TimeRange {
    let from_ns = match range.start_bound() {
        Bound::Included(from_ns) => *from_ns,
        Bound::Excluded(before_ns) => before_ns.saturating_add(1),
        Bound::Unbounded => 0,
    };
    let to_ns = match range.end_bound() {
        Bound::Included(last_ns) => last_ns.saturating_add(1),
        Bound::Excluded(to_ns) => *to_ns,
        Bound::Unbounded => TimeRange::NO_END,
    };
    TimeRange { from_ns, to_ns }
}

pub(crate) fn check_table(table: u16) -> Result<(), ClientError> {
    if table >= TABLES_MAX {
        return Err(impossible(format!("table {table} is not below {TABLES_MAX}")));
    }
    Ok(())
}

pub(crate) fn mismatch() -> ClientError {
    ClientError::Protocol("the answer does not match the query".into())
}

/// A query fails with [`ClientError::Refused`] if the symbol is unknown, or if an owner has failed;
/// the error names the owner.
impl Client {
    /// The volume-weighted average price, rounded down; `None` without volume, or if the sum of
    /// price times size exceeds 128 bits.
    ///
    /// ```no_run
    /// # async fn example(client: zepto_client::Client) -> Result<(), zepto_client::ClientError> {
    /// let open_ns = 1_723_123_800_000_000_000;
    /// let close_ns = 1_723_147_200_000_000_000;
    /// let session = client.vwap("ES", open_ns..close_ns).await?;
    /// let ever = client.vwap("ES", ..).await?;
    /// # Ok(()) }
    /// ```
    pub async fn vwap(
        &self,
        series: impl Into<Series>,
        range: impl RangeBounds<u64>,
    ) -> Result<Option<i64>, ClientError> {
        Ok(self.aggregate(series, range).await?.vwap())
    }

    /// Count, open, high, low, close, volume and notional.
    pub async fn aggregate(
        &self,
        series: impl Into<Series>,
        range: impl RangeBounds<u64>,
    ) -> Result<Aggregate, ClientError> {
        let of = Selection::new(self, series.into(), range);
        if self.at_cut.is_some() {
            // All times lie in the first two of the longest bars.
            let mut all = Aggregate::default();
            of.bars(NonZeroU64::MAX, 2).await?.bars.iter().for_each(|it| all.merge(&it.aggregate));
            return Ok(all);
        }
        let part = of.ask(of.figure(Figure::Aggregate)).await?;
        if let PartialResult::Aggregate(all) = part { Ok(all) } else { Err(mismatch()) }
    }

    /// The number of ticks.
    pub async fn count(
        &self,
        series: impl Into<Series>,
        range: impl RangeBounds<u64>,
    ) -> Result<u64, ClientError> {
        match series.into() {
            all @ Series { kinds: None, .. } => Ok(self.summary(all, range).await?.ticks),
            some => Ok(self.aggregate(some, range).await?.count),
        }
    }

    /// The last tick in the order of event time and sequence, if there is one. It passes over
    /// trades of size 0, and those whose [sale conditions](Self::with_trades) set no last price.
    pub async fn last(
        &self,
        series: impl Into<Series>,
        range: impl RangeBounds<u64>,
    ) -> Result<Option<Tick>, ClientError> {
        let of = Selection::new(self, series.into(), range);
        if let Some(found) = of.at_cut(Wanted::Last(self.counting)).await? {
            return Ok(found.last);
        }
        let PartialResult::Last(last) = of.ask(of.last()).await? else {
            return Err(mismatch());
        };
        Ok(last.as_ref().map(slot::tick_of))
    }

    /// Counts by kind, the time span, and the aggregate of the trades. It covers all kinds.
    pub async fn summary(
        &self,
        series: impl Into<Series>,
        range: impl RangeBounds<u64>,
    ) -> Result<Summary, ClientError> {
        let of = Selection::new(self, series.into(), range);
        if let Some(found) = of.at_cut(Wanted::Summaries(self.counting)).await? {
            return Ok(found.summary);
        }
        let part = of.ask(of.figure(Figure::Summary)).await?;
        if let PartialResult::Summary(summary) = part { Ok(summary) } else { Err(mismatch()) }
    }

    /// The summaries of all symbols in one answer.
    pub(crate) async fn summaries_at_once(&self) -> Result<Summaries, ClientError> {
        let query = self.query_of(QueryKind::Summary);
        match self.query(query, self.timeout).await? {
            Answer { body: AnswerBody::Summaries(rows), missing } => {
                Ok(Summaries { rows, missing })
            }
            Answer { body: AnswerBody::Series(_), .. } => Err(mismatch()),
        }
    }

    fn query_of(&self, ask: QueryKind) -> Query {
        Query { ask, partial: self.is_partial, allows_gaps: self.allows_gaps }
    }

    /// Sends a raw query message. The typed query methods are built on this one.
    pub async fn query(&self, query: Query, deadline: Duration) -> Result<Answer, ClientError> {
        let mut answer = self.within(deadline).send_query(query).await?;
        if let AnswerBody::Series(Some(part)) = &mut answer.body {
            for_programs(part);
        }
        Ok(answer)
    }

    /// Sends a query to one member.
    pub async fn query_at(
        &self,
        address: &str,
        query: Query,
        deadline: Duration,
    ) -> Result<Answer, ClientError> {
        self.at(address).query(query, deadline).await
    }
}

/// Converts the symbol ids in an answer from the cluster's numbering to that of the public API.
fn for_programs(part: &mut PartialResult) {
    for tick in part.ticks_mut() {
        *tick = slot::with_symbol(tick, symbols::for_programs(slot::series_of(tick).1));
    }
}

//! The readers of bars, depths, quotes and trades, in one shape.

use zepto_client::market::{
    BarReader, Depth, DepthRow, Depths, Flaws, MarketError, Quote, Quotes, TradePage, Trades,
};
use zepto_client::query::Bar;
use zepto_client::subscriber::Position;

/// The rows of an answer.
pub(crate) trait Rows: Default + Send {
    fn times_ns(&self) -> impl ExactSizeIterator<Item = u64>;
    fn add(&mut self, more: Self);
    /// Keeps the memory.
    fn clear(&mut self);
}

/// A row that needs no other list beside its own.
trait Row: Send {
    fn time_ns(&self) -> u64;
}

impl Row for Bar {
    fn time_ns(&self) -> u64 {
        self.start_ns
    }
}

impl Row for DepthRow {
    fn time_ns(&self) -> u64 {
        self.time_ns
    }
}

impl Row for Quote {
    fn time_ns(&self) -> u64 {
        self.time_ns
    }
}

impl<R: Row> Rows for Vec<R> {
    fn times_ns(&self) -> impl ExactSizeIterator<Item = u64> {
        self.iter().map(R::time_ns)
    }

    fn add(&mut self, more: Self) {
        if self.capacity() == 0 { *self = more } else { self.extend(more) }
    }

    fn clear(&mut self) {
        Vec::clear(self);
    }
}

impl Rows for TradePage {
    fn times_ns(&self) -> impl ExactSizeIterator<Item = u64> {
        self.trades.iter().map(|trade| trade.event_time_ns)
    }

    fn add(&mut self, more: Self) {
        if self.trades.capacity() == 0 { *self = more } else { self.append(more) }
    }

    fn clear(&mut self) {
        self.truncate(0);
    }
}

/// Gives the answer about one symbol, page by page.
pub(crate) trait Reader: Send {
    type Rows: Rows;

    fn page(&mut self) -> impl Future<Output = Result<Option<Self::Rows>, MarketError>> + Send;

    /// After the last page.
    fn ending(&self) -> Ending;
}

/// What is known about an answer beside its rows.
pub(crate) struct Ending {
    pub flaws: Flaws,
    pub position: Option<Position>,
}

impl Reader for BarReader {
    type Rows = Vec<Bar>;

    async fn page(&mut self) -> Result<Option<Self::Rows>, MarketError> {
        self.next_page().await
    }

    fn ending(&self) -> Ending {
        Ending { flaws: self.flaws(), position: None }
    }
}

impl Reader for Depths {
    type Rows = Vec<DepthRow>;

    async fn page(&mut self) -> Result<Option<Self::Rows>, MarketError> {
        Ok(self.next_page().await?.map(|page| page.iter().flat_map(Depth::rows).collect()))
    }

    fn ending(&self) -> Ending {
        Ending { flaws: self.flaws(), position: None }
    }
}

impl Reader for Quotes {
    type Rows = Vec<Quote>;

    async fn page(&mut self) -> Result<Option<Self::Rows>, MarketError> {
        self.next_page().await
    }

    fn ending(&self) -> Ending {
        Ending { flaws: self.flaws(), position: None }
    }
}

impl Reader for Trades {
    type Rows = TradePage;

    async fn page(&mut self) -> Result<Option<Self::Rows>, MarketError> {
        self.next_page().await
    }

    fn ending(&self) -> Ending {
        Ending { flaws: self.flaws(), position: Some(self.position()) }
    }
}

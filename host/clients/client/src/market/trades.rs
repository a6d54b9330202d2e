//! The trades of a symbol, with the quotes before and after them.

use super::bookmark::Bookmark;
use super::source::OpenBook;
use super::{Flaws, Limit, MarketError, Venue};
use crate::query::{KindSet, Series, time_range};
use crate::scan::{Scan, Selection, TimeRange};
use crate::subscriber::Position;
use crate::{Client, Tick};
use core::ops::RangeBounds;
use zepto_market::{Join, JoinOptions, TradePage};

/// Which trades [`Client::trades`] gives.
#[derive(Clone, Debug, Default)]
pub struct TradeOptions {
    /// With it, each trade has its quotes.
    pub quotes: Option<JoinOptions>,
    /// The most trades.
    pub limit: Option<u64>,
}

/// Reads trades in order. It holds the book, and the trades that wait for later quotes.
#[derive(Debug)]
pub struct Trades {
    scan: Scan,
    join: Option<Join>,
    venue: Option<Venue>,
    /// As [`Flaws::mixed_ns`].
    mixed_ns: Option<u64>,
    allows_gaps: bool,
    limit: Limit,
    /// Where the range or the limit ends the trades.
    rest: Option<Bookmark>,
    end: Option<Result<(), MarketError>>,
}

impl Client {
    /// The trades in a range of times. The quote of a trade is that of the ticks before its time,
    /// and of the best prices that [say that they precede it](super::word::mark). The kinds of the
    /// series do not count.
    ///
    /// ```no_run
    /// use zepto_client::market::{JoinOptions, MarketError, TradeOptions, word};
    ///
    /// # async fn example(client: zepto_client::Client) -> Result<(), MarketError> {
    /// let options = TradeOptions { quotes: Some(JoinOptions::default()), limit: Some(100) };
    /// let page = client.trades("ES", .., options).await?.all().await?;
    /// for (trade, quote) in page.trades.iter().zip(&page.quotes[0]) {
    ///     println!("{:?} at {}, middle {:?}", word::side_of(trade), trade.price, quote.mid());
    /// }
    /// # Ok(()) }
    /// ```
    ///
    /// # Errors
    /// Those of a [scan](Client::scan), and wrong options.
    pub async fn trades(
        &self,
        series: impl Into<Series>,
        range: impl RangeBounds<u64>,
        TradeOptions { quotes, limit }: TradeOptions,
    ) -> Result<Trades, MarketError> {
        let series = series.into();
        let times = time_range(range);
        let kinds = KindSet::TRADES;
        let (scan, join, mixed_ns) = if let Some(options) = quotes {
            let needed = TimeRange { to_ns: options.end_ns(times.to_ns), ..times };
            let OpenBook { builder, scan, mixed_ns, .. } =
                self.open_book(&series, kinds, needed, options.book).await?;
            (scan, Some(Join::new(times, &options)?.after(builder)), mixed_ns)
        } else {
            let all = Selection { table: series.table, ..Selection::of(&*series.symbol) };
            (self.prompt_scan(Selection { times, kinds, ..all }).await?, None, None)
        };
        Ok(Trades {
            mixed_ns,
            allows_gaps: self.allows_gaps,
            scan,
            join,
            venue: self.counting.venue,
            limit: Limit::new(limit),
            rest: Bookmark::after_range(times),
            end: None,
        })
    }
}

impl Trades {
    /// The next page, which may be empty; `None` after the last one.
    ///
    /// # Errors
    /// Those of [`Client::book`], and too many trades that wait for later quotes. Later calls give
    /// the same error.
    pub async fn next_page(&mut self) -> Result<Option<TradePage>, MarketError> {
        if let Some(end) = &self.end {
            return end.clone().map(|()| None);
        }
        let page = self.read().await;
        let page =
            page.and_then(|it| super::check_sound(self.flaws(), self.allows_gaps).map(|()| it));
        let mut page = page.inspect_err(|error| self.end = Some(Err(error.clone())))?;
        let beyond = usize::try_from(self.limit.left).ok().and_then(|at| page.trades.get(at));
        self.rest = beyond.map(Bookmark::before).or(self.rest);
        page.trades = self.limit.apply(page.trades, |trade| trade.event_time_ns);
        page.truncate(page.trades.len());
        if self.limit.next_ns.is_some() {
            self.end = Some(Ok(()));
        }
        Ok(Some(page))
    }

    async fn read(&mut self) -> Result<TradePage, MarketError> {
        let Some(block) = self.scan.next_block().await? else {
            self.end = Some(Ok(()));
            return Ok(self.join.as_mut().map(Join::end).transpose()?.unwrap_or_default());
        };
        let page = match &mut self.join {
            Some(join) => join.add_block(&block).and_then(|()| join.take())?,
            None => {
                let ticks = block.ticks().map(|(_, tick)| tick);
                let trades = ticks.filter(|it| Venue::admits(self.venue, it.user)).collect();
                TradePage { trades, quotes: Vec::new() }
            }
        };
        block.recycle();
        Ok(page)
    }

    /// All remaining pages as one.
    ///
    /// # Errors
    /// Those of a page.
    pub async fn all(&mut self) -> Result<TradePage, MarketError> {
        let mut all = TradePage::default();
        while let Some(page) = self.next_page().await? {
            all.append(page);
        }
        Ok(all)
    }

    /// After the last page: the time of the first trade beyond the limit, if there is one.
    pub fn next_ns(&self) -> Option<u64> {
        self.limit.next_ns
    }

    /// After the last page: the [position](Scan::position) after its trades.
    pub fn position(&self) -> Position {
        self.scan.position().with_bookmark(self.rest)
    }

    /// The position just before a trade of any page.
    pub fn position_before(&self, trade: &Tick) -> Position {
        self.scan.position().with_bookmark(Some(Bookmark::before(trade)))
    }

    /// As [`Quotes::has_beginning`](super::Quotes::has_beginning).
    pub fn has_beginning(&self) -> bool {
        self.flaws().has_beginning()
    }

    /// The flaws of the books behind the quotes so far.
    pub fn flaws(&self) -> Flaws {
        let mut flaws = self.join.as_ref().map(Join::flaws).unwrap_or_default();
        flaws.mixed_ns = self.mixed_ns;
        flaws
    }
}

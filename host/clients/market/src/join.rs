//! Gives each trade the quote before it, and later ones.
//!
//! The quote at a time is built from strictly earlier ticks, so the order in which two files were
//! fed does not matter. The exception is a best price marked `BEST_BEFORE_TRADES` or
//! `BEST_AMONG_TRADES`, which can apply to trades with the same timestamp. And among orders that
//! are stored by their receive times, a trade gets the quote after the events before it.

use crate::thinning::needed_rows;
use crate::tops::Tops;
use crate::word::{self, mark};
use crate::{BookError, BookKind, Builder, Flaws, Quote};
use core::time::Duration;
use zepto_abi::{Kind, Tick};
use zepto_store::query::TimeRange;
use zepto_store::reading::Block;

/// Most later quotes of a trade.
pub(crate) const MARKOUTS_MAX: usize = 16;
/// Most trades that wait for later quotes, times the number of their quotes.
const WAITING_MAX: usize = 1 << 23;

/// Which quotes a trade gets.
#[derive(Clone, Debug, Default)]
pub struct JoinOptions {
    /// What the book is built from, where the ticks do not say it.
    pub book: Option<BookKind>,
    /// There is no quote if the last tick of the book is older than this.
    pub tolerance: Option<Duration>,
    /// For markouts: the times after the trade at which it gets further quotes.
    pub after: Vec<Duration>,
}

impl JoinOptions {
    /// Checks the options without a join.
    ///
    /// # Errors
    /// The times of `after` are too many, or one is zero or there twice.
    pub fn check(&self) -> Result<(), BookError> {
        let after = &self.after;
        let is_wrong = |at: usize| after[at].is_zero() || after[..at].contains(&after[at]);
        if after.len() > MARKOUTS_MAX || (0..after.len()).any(is_wrong) {
            return Err(BookError::Markouts);
        }
        Ok(())
    }

    /// What the names of each quote's columns end with: nothing, and then such as `_500ms`.
    pub fn endings(&self) -> Vec<String> {
        const UNITS: [(&str, u64); 5] = [
            ("h", 3_600_000_000_000),
            ("m", 60_000_000_000),
            ("s", 1_000_000_000),
            ("ms", 1_000_000),
            ("us", 1_000),
        ];
        let ending = |length_ns: u64| {
            let unit = UNITS.into_iter().find(|(_, unit_ns)| length_ns.is_multiple_of(*unit_ns));
            let (name, unit_ns) = unit.unwrap_or(("ns", 1));
            format!("_{}{name}", length_ns / unit_ns)
        };
        [String::new()]
            .into_iter()
            .chain(self.after.iter().copied().map(nanos).map(ending))
            .collect()
    }

    /// The end of the ticks that the trades before a time need.
    pub fn end_ns(&self, to_ns: u64) -> u64 {
        to_ns.saturating_add(self.after.iter().copied().max().map_or(0, nanos))
    }
}

/// Trades in order, and their quotes.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct TradePage {
    /// The trades.
    pub trades: Vec<Tick>,
    /// The quote before each trade, and then a list for each time of [`JoinOptions::after`]. The
    /// time of a quote is that of the last tick of its book. A missing one is the default.
    pub quotes: Vec<Vec<Quote>>,
}

impl TradePage {
    /// Keeps the first trades.
    pub fn truncate(&mut self, trades: usize) {
        self.trades.truncate(trades);
        self.quotes.iter_mut().for_each(|quotes| quotes.truncate(trades));
    }

    /// Adds the next page.
    pub fn append(&mut self, page: Self) {
        self.trades.extend(page.trades);
        self.quotes.resize(page.quotes.len(), Vec::new());
        self.quotes.iter_mut().zip(page.quotes).for_each(|(all, more)| all.extend(more));
    }
}

/// Takes the ticks of one symbol in the order of a scan. It holds their book, and the trades that
/// wait for later quotes.
#[derive(Debug)]
pub struct Join {
    builder: Builder,
    times: TimeRange,
    tolerance_ns: u64,
    after_ns: Vec<u64>,
    /// The time of the last tick, and the quotes before that time.
    now_ns: u64,
    before: Tops,
    /// The trades of that time, and the best prices that precede any of them.
    present: Vec<Tick>,
    /// Earlier trades, with the quotes that they have so far.
    waiting: TradePage,
    /// The next quote that one of these trades gets.
    due: Option<Markout>,
    flaws: Flaws,
}

/// A later quote that a trade waits for. The earliest sorts first.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
struct Markout {
    due_ns: u64,
    /// Its index in [`JoinOptions::after`].
    index: usize,
}

fn nanos(length: Duration) -> u64 {
    length.as_nanos().try_into().unwrap_or(u64::MAX)
}

impl Join {
    /// A join for the trades in a range.
    ///
    /// # Errors
    /// Those of [`JoinOptions::check`].
    pub fn new(times: TimeRange, options: &JoinOptions) -> Result<Self, BookError> {
        let JoinOptions { book, tolerance, after } = options;
        options.check()?;
        Ok(Self {
            builder: Builder::new(*book),
            times,
            tolerance_ns: tolerance.map_or(u64::MAX, nanos),
            after_ns: after.iter().copied().map(nanos).collect(),
            now_ns: 0,
            before: Tops::default(),
            present: Vec::new(),
            waiting: TradePage { trades: Vec::new(), quotes: vec![Vec::new(); 1 + after.len()] },
            due: None,
            flaws: Flaws::default(),
        })
    }

    /// Before the first tick: continues the book of a builder, which has no tick from the start of
    /// the range on. Its venue is also that of the trades.
    #[must_use]
    pub fn after(self, builder: Builder) -> Self {
        let mut before = Tops::default();
        before.read(builder.book());
        Self { builder, before, ..self }
    }

    /// Whether the book of each quote so far [had its beginning](crate::Book::has_beginning).
    pub fn has_beginning(&self) -> bool {
        self.flaws.has_beginning()
    }

    /// The flaws of the quotes so far.
    pub fn flaws(&self) -> Flaws {
        self.flaws
    }

    /// Takes the next tick, of any kind.
    ///
    /// # Errors
    /// The ticks give no book. Drop the join.
    #[inline]
    pub fn add(&mut self, tick: &Tick) -> Result<(), BookError> {
        if tick.event_time_ns != self.now_ns {
            self.advance(tick.event_time_ns)?;
            self.before.read(self.builder.book_before(tick.event_time_ns)?);
            self.now_ns = tick.event_time_ns;
        }
        let is_kept = match tick.kind {
            Kind::TRADE => {
                if self.builder.precedes(tick) {
                    self.quote_present();
                    self.before.read(self.builder.book());
                }
                self.times.contains(tick.event_time_ns) && self.builder.book().has_venue_of(tick)
            }
            _ => {
                self.builder.add(tick, &mut |_| ())?;
                matches!(mark_of(tick), mark::BEST_BEFORE_TRADES | mark::BEST_AMONG_TRADES)
                    && self.builder.book().has_best_price_in(tick)
            }
        };
        if is_kept {
            self.present.push(*tick);
        }
        Ok(())
    }

    /// Takes the next ticks, which are those of one symbol. It is faster than [`Self::add`].
    ///
    /// # Errors
    /// As for [`Self::add`].
    pub fn add_block(&mut self, block: &Block) -> Result<(), BookError> {
        let symbol = block.series.first().map_or(0, |series| series.symbol);
        let may_skip = self.after_ns.is_empty() && self.builder.is_simple();
        let wanted = self.builder.book().parts().0.wanted;
        let rows = may_skip.then(|| needed_rows(block, wanted)).flatten();
        for row in rows.unwrap_or_else(|| (0..block.len() as u32).collect()) {
            self.add(&block.tick(row as usize, symbol))?;
        }
        Ok(())
    }

    /// Removes and returns the trades that have all their quotes. Returns none until these are a
    /// quarter of the buffer, because each removal copies the remaining trades.
    ///
    /// # Errors
    /// Too many trades wait.
    pub fn take(&mut self) -> Result<TradePage, BookError> {
        let TradePage { trades, quotes } = &mut self.waiting;
        let complete = quotes.iter().map(Vec::len).min().unwrap_or(0);
        if (trades.len() - complete + self.present.len()) * quotes.len() > WAITING_MAX {
            return Err(BookError::TooManyWaiting(WAITING_MAX / quotes.len()));
        }
        let count = if 4 * complete >= trades.len() { complete } else { 0 };
        let quotes = quotes.iter_mut().map(|quotes| first(quotes, count)).collect();
        Ok(TradePage { trades: first(trades, count), quotes })
    }

    /// After the last tick: the remaining trades.
    ///
    /// # Errors
    /// The ticks give no book.
    pub fn end(&mut self) -> Result<TradePage, BookError> {
        self.advance(u64::MAX)?;
        self.take()
    }

    /// Gives trades the quotes that are due by a time. All ticks before that time must have come.
    #[inline]
    fn advance(&mut self, time_ns: u64) -> Result<(), BookError> {
        if !self.present.is_empty() {
            self.quote_present();
        }
        while let Some(Markout { due_ns, index }) = self.due.filter(|it| it.due_ns <= time_ns) {
            let book = self.builder.book_before(due_ns)?;
            let quote = book.quote();
            self.flaws.merge(book.flaws());
            let quote = self.unless_stale(quote, due_ns);
            self.waiting.quotes[1 + index].push(quote);
            self.find_due();
        }
        Ok(())
    }

    /// Gives the trades of the last time the quotes before them.
    fn quote_present(&mut self) {
        let precedes_all = |tick: &&Tick| mark_of(tick) == mark::BEST_BEFORE_TRADES;
        let quotes = self.present.iter().filter(|tick| tick.kind != Kind::TRADE);
        quotes.filter(precedes_all).for_each(|tick| self.before.change(tick));
        for tick in &self.present {
            if tick.kind == Kind::TRADE {
                self.flaws.merge(self.before.flaws());
                let quote = self.unless_stale(self.before.best(), self.now_ns);
                self.waiting.trades.push(*tick);
                self.waiting.quotes[0].push(quote);
            } else if !precedes_all(&tick) {
                self.before.change(tick);
            }
        }
        self.present.clear();
        self.find_due();
    }

    #[inline]
    fn find_due(&mut self) {
        let TradePage { trades, quotes } = &self.waiting;
        let due = |(index, after_ns): (usize, &u64)| {
            let next = trades.get(quotes[1 + index].len())?;
            Some(Markout { due_ns: next.event_time_ns.saturating_add(*after_ns), index })
        };
        self.due = self.after_ns.iter().enumerate().filter_map(due).min();
    }

    #[inline]
    fn unless_stale(&self, quote: Quote, time_ns: u64) -> Quote {
        let is_stale = time_ns.saturating_sub(quote.time_ns) > self.tolerance_ns;
        if is_stale { Quote::default() } else { quote }
    }
}

#[inline]
fn mark_of(tick: &Tick) -> u8 {
    word::parts(tick.user[1]).0
}

/// Removes and returns the first items.
fn first<T>(all: &mut Vec<T>, count: usize) -> Vec<T> {
    if count == 0 {
        return Vec::new();
    }
    // The next page is likely to be as long, and growing would copy it several times.
    let mut rest = Vec::with_capacity(all.len());
    rest.extend(all.drain(count..));
    core::mem::replace(all, rest)
}

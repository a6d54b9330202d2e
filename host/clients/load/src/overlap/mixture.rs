//! Checks the books in which the ticks of an input lie among those of another source.
//!
//! A book is *mixed* if its stored ticks yield neither the input's book nor the old book. Only the
//! user can repair that. Interleaving alone is no proof: both sources may describe the same book,
//! as when the input fills a gap in a recording.

use super::sorter::{Sorted, Sorter};
use super::{Mixed, OverlapError, grown};
use futures_util::future::try_join_all;
use std::collections::BTreeMap;
use zepto_client::Client;
use zepto_client::market::BookKind;
use zepto_client::query::Series;
use zepto_client::scan::{Cut, KindSet, Scan, Selection, TimeRange};
use zepto_cluster::topology::mixtures::Mixture;
use zepto_core::symbols::for_cluster;
use zepto_core::{Kind, Tick};
use zepto_market::{Builder, Extras, Hole, Overlay, Source};

/// The books that are checked. Orders have ids, so they do not mix.
const KINDS: [BookKind; 2] = [BookKind::Top, BookKind::Levels];
/// Ticks after an input among which the next change of its book is looked for.
const TICKS_AFTER_MAX: usize = 1 << 16;
/// Books whose beginnings are looked for together: each takes a dozen round trips.
const BOOKS_AT_ONCE: usize = 16;

/// The times in which an input changes a book.
#[derive(Clone, Copy)]
struct Span {
    first_ns: u64,
    last_ns: u64,
    is_sent: bool,
    /// Up to this time, an earlier feed has stored the input.
    passed_ns: Option<u64>,
}

impl Default for Span {
    fn default() -> Self {
        Self { first_ns: u64::MAX, last_ns: 0, is_sent: false, passed_ns: None }
    }
}

impl Span {
    #[inline]
    fn add(&mut self, time_ns: u64, is_sent: bool) {
        self.first_ns = self.first_ns.min(time_ns);
        self.last_ns = self.last_ns.max(time_ns);
        self.is_sent |= is_sent;
    }

    /// From this time on, old ticks are those of another source, and concern the input.
    fn shared_from_ns(&self) -> u64 {
        self.passed_ns.map_or(self.first_ns, |it| it.saturating_add(1))
    }
}

/// The best prices and levels of an input.
#[derive(Default)]
pub(super) struct Quoted {
    /// By table and [`index_of`].
    spans: Vec<Vec<Span>>,
    /// The ticks for which the cluster may have others or none, by book, time and row.
    compared: Sorter<7>,
}

/// The index of a tick's book within its table. Each symbol has one book per entry of `KINDS`.
#[inline]
fn index_of(tick: &Tick) -> Option<usize> {
    let kind = BookKind::of(tick)?;
    Some(tick.symbol as usize * KINDS.len() + KINDS.iter().position(|it| *it == kind)?)
}

fn key_of(table: u16, index: usize) -> u64 {
    u64::from(table) << 48 | index as u64
}

/// What a book needs of a tick, behind the words by which it is sorted.
fn record_of(key: u64, tick: &Tick) -> [u64; 7] {
    let Tick { event_time_ns, sequence, kind, flags, price, size, user, .. } = *tick;
    // Without a number or a long id, the third and fourth bytes of the extras are free.
    let bytes = Extras::of(tick).word(0) | u64::from_le_bytes([0, 0, kind, flags, 0, 0, 0, 0]);
    [key, event_time_ns, sequence, bytes, price.cast_unsigned(), size, user[1]]
}

fn tick_of([_, event_time_ns, _, bytes, price, size, word]: [u64; 7]) -> Tick {
    let [_, _, kind, flags, ..] = bytes.to_le_bytes();
    let price = price.cast_signed();
    Tick { event_time_ns, kind, flags, price, size, user: [bytes, word], ..Tick::default() }
}

impl Quoted {
    #[inline]
    pub fn add_sent(&mut self, tick: &Tick) {
        if let Some(index) = index_of(tick) {
            self.span(tick.table, index).add(tick.event_time_ns, true);
        }
    }

    pub fn add_compared(&mut self, tick: &Tick) -> std::io::Result<()> {
        let Some(index) = index_of(tick) else { return Ok(()) };
        self.span(tick.table, index).add(tick.event_time_ns, false);
        self.compared.push(record_of(key_of(tick.table, index), tick))
    }

    /// Notes a tick that an earlier feed of the input has stored.
    #[inline]
    pub fn add_passed(&mut self, tick: &Tick) {
        if let Some(index) = index_of(tick) {
            let span = self.span(tick.table, index);
            span.passed_ns = span.passed_ns.max(Some(tick.event_time_ns));
        }
    }

    #[inline]
    fn span(&mut self, table: u16, index: usize) -> &mut Span {
        grown(grown(&mut self.spans, table.into()), index)
    }

    pub fn is_empty(&self) -> bool {
        self.spans.is_empty()
    }

    /// The books that are mixed, now that all ticks are stored.
    pub async fn check(
        self,
        before: Before<'_>,
        names: &[String],
    ) -> Result<Vec<Mixed>, OverlapError> {
        let mut books = Vec::new();
        for (table, spans) in (0..).zip(self.spans) {
            let sent = spans.into_iter().enumerate().filter(|(_, span)| span.is_sent);
            let sent = sent.map(|(index, span)| {
                let name = index / KINDS.len();
                let kind = KINDS[index % KINDS.len()];
                let series = Series { table, symbol: names[name].clone(), kinds: None };
                InputBook { before, series, kind, key: key_of(table, index), span }
            });
            books.extend(before.having_quotes(table, sent.collect()).await?);
        }
        let mut compared = self.compared.finish()?;
        let mut all = Vec::new();
        for some in books.chunks(BOOKS_AT_ONCE) {
            let scans = try_join_all(some.iter().map(InputBook::scan)).await?;
            for (book, scan) in some.iter().zip(scans) {
                if let Some((scan, holes)) = scan
                    && let Some(time_ns) = book.first_mixed(scan, holes, &mut compared).await?
                {
                    let Series { table, ref symbol, .. } = book.series;
                    let last_ns = book.span.last_ns.max(time_ns);
                    all.push(Mixed { table, symbol: symbol.clone(), time_ns, last_ns });
                }
            }
        }
        Ok(all)
    }
}

/// Has the cluster keep mixed books, so that queries warn of them.
pub(super) async fn keep(client: &Client, all: &[Mixed]) -> Result<(), OverlapError> {
    if all.is_empty() {
        return Ok(());
    }
    let ids = client.find_symbols(&Vec::from_iter(all.iter().map(|it| it.symbol.clone()))).await?;
    let mixture = |(&Mixed { table, time_ns, last_ns, .. }, id): (&Mixed, Option<u32>)| {
        Some(Mixture { table, symbol: for_cluster(id?), first_ns: time_ns, last_ns })
    };
    Ok(client.note_mixtures(&Vec::from_iter(all.iter().zip(ids).filter_map(mixture))).await?)
}

/// The cluster before an input.
#[derive(Clone, Copy)]
pub(super) struct Before<'a> {
    pub client: &'a Client,
    pub cut: &'a Cut,
    /// The ticks of this cut do not count. After their deletion, queries warn.
    pub replaced: Option<&'a Cut>,
}

impl Before<'_> {
    /// Those books of one table whose symbols may have had quotes in their times, or later ones.
    async fn having_quotes<'a>(
        &self,
        table: u16,
        mut books: Vec<InputBook<'a>>,
    ) -> Result<Vec<InputBook<'a>>, OverlapError> {
        let Some(from_ns) = books.iter().map(|it| it.span.shared_from_ns()).min() else {
            return Ok(books);
        };
        let mut names = Vec::from_iter(books.iter().map(|it| it.series.symbol.clone()));
        names.dedup();
        let later = Selection { table, ..Selection::of(names).during(from_ns..) };
        let mut counts = BTreeMap::<String, u64>::new();
        for cut in self.replaced.into_iter().chain([self.cut]) {
            let scan = self.client.scan_what_is_left(Some(cut), later.clone()).await?;
            for (name, summary) in scan.summaries().await? {
                // The second cut has the ticks of the first one, too.
                let count = counts.entry(name).or_default();
                *count = count.abs_diff(summary.bids + summary.asks);
            }
        }
        books.retain(|it| counts.get(&it.series.symbol) > Some(&0));
        Ok(books)
    }
}

/// One book of an input.
struct InputBook<'a> {
    before: Before<'a>,
    series: Series,
    kind: BookKind,
    key: u64,
    span: Span,
}

impl InputBook<'_> {
    /// The stored ticks from the beginning of the book on, and their deletions; `None` if the input
    /// stands alone.
    async fn scan(&self) -> Result<Option<(Scan, Vec<Hole>)>, OverlapError> {
        if !self.meets_old_ticks().await? {
            return Ok(None);
        }
        let from_ns = self.span.first_ns.min(self.span.shared_from_ns());
        let times = TimeRange { from_ns, to_ns: TimeRange::NO_END };
        Ok(Some(
            self.before.client.allowing_gaps().scan_book(&self.series, times, self.kind).await?,
        ))
    }

    /// Whether another source has ticks within the input's time range, or may continue after it
    /// with updates instead of a full book.
    async fn meets_old_ticks(&self) -> Result<bool, OverlapError> {
        let selection = Selection {
            table: self.series.table,
            kinds: BookKind::changes(Some(self.kind)).union(KindSet::of(Kind::CLEAR)),
            ..Selection::of(&*self.series.symbol).during(self.span.shared_from_ns()..)
        };
        let mut next = Builder::new(Some(self.kind));
        let old = self.before.client.scan_what_is_left(Some(self.before.cut), selection).await?;
        let within = self.read(old, |tick, _| {
            next.add(tick, &mut |_| ())?;
            // An unmarked best price would pass for a whole book.
            Ok((tick.event_time_ns <= self.span.last_ns || BookKind::of(tick).is_none())
                .then_some(()))
        });
        if within.await?.is_some() {
            return Ok(true);
        }
        let next = next.end(u64::MAX, &mut |_| ())?;
        Ok(next.changed_ns().is_some() && !next.has_beginning())
    }

    /// The first time at which the stored book is found to be mixed.
    async fn first_mixed(
        &self,
        scan: Scan,
        holes: Vec<Hole>,
        compared: &mut Sorted<7>,
    ) -> Result<Option<u64>, OverlapError> {
        let Self { kind, key, span, .. } = *self;
        while compared.pop_if(|record| record[0] < key)?.is_some() {}
        let mut books = Overlay::new(kind, holes);
        let mut now_ns = 0;
        let mut compared_ns = None;
        let found = self.read(scan, |tick, is_old| {
            let time_ns = tick.event_time_ns;
            let is_due = books.is_due() || time_ns > span.last_ns;
            if time_ns > now_ns && is_due && books.is_mixed() {
                return Ok(Some(now_ns));
            }
            now_ns = time_ns;
            while let Some(own) = compared.pop_if(|it| it[..2] <= [key, time_ns][..])?.map(tick_of)
            {
                books.add(Source::New, &own)?;
                compared_ns = Some(own.event_time_ns);
            }
            // Ticks that other producers have added outside the input's time range count as old
            // ticks.
            let is_sent = !is_old && (span.first_ns..=span.last_ns).contains(&time_ns);
            if !is_sent {
                books.add(Source::Old, tick)?;
            }
            if (is_sent || Some(time_ns) <= span.passed_ns) && compared_ns != Some(time_ns) {
                books.add(Source::New, tick)?;
            }
            books.add_stored(tick)?;
            Ok(None)
        });
        Ok(found.await?.or_else(|| books.is_mixed().then_some(now_ns)))
    }

    /// Calls `find` for each tick of the book, with whether it predates the input, until `find`
    /// returns a value. Stops after the first timestamp beyond the input, because later ticks do
    /// not change whether the book is mixed.
    async fn read<T>(
        &self,
        mut scan: Scan,
        mut find: impl FnMut(&Tick, bool) -> Result<Option<T>, OverlapError>,
    ) -> Result<Option<T>, OverlapError> {
        let Before { client, cut, replaced } = self.before;
        let view = client.view();
        let mut end_ns = u64::MAX;
        let mut others_after = 0;
        while let Some(block) = scan.next_block().await? {
            for (_, tick) in block.ticks() {
                if tick.event_time_ns > end_ns || others_after > TICKS_AFTER_MAX {
                    return Ok(None);
                }
                let partition = view.partition(tick.table, for_cluster(tick.symbol));
                let is_below = |cut: &Cut| cut.has(partition, tick.sequence);
                let is_after = tick.event_time_ns > self.span.last_ns;
                let is_of_other_book = BookKind::of(&tick).is_some_and(|kind| kind != self.kind);
                if is_of_other_book || replaced.is_some_and(is_below) {
                    others_after += usize::from(is_after);
                } else if let Some(found) = find(&tick, is_below(cut))? {
                    return Ok(Some(found));
                } else if is_after {
                    end_ns = tick.event_time_ns;
                }
            }
        }
        Ok(None)
    }
}

//! Scans: the ticks of many symbols as blocks of columns, straight from their owners.
//!
//! ```no_run
//! use zepto_client::scan::{Selection, Symbols};
//!
//! # async fn example(client: zepto_client::Client) -> Result<(), zepto_client::ClientError> {
//! let mut scan = client.scan(Selection::of(Symbols::Prefix("spot:".into()))).await?;
//! while let Some(block) = scan.next_block().await? {
//!     println!("{} ticks, the highest price is {:?}", block.len(), block.prices.iter().max());
//! }
//! # Ok(()) }
//! ```
//!
//! A scan reads one [`Cut`]. It has every tick that was acknowledged before it began, and none that
//! came after the cut, however long it takes and wherever partitions move meanwhile. Nodes keep
//! nothing for it, so retention goes on: symbols that it has not reached may lose ticks, which
//! [`Scan::missed`] counts. The crate `zepto-arrow` makes Arrow batches of the blocks.

mod at_cut;
mod bundle;
mod cut;
mod extent;
mod many;
mod overview;
mod owners;
mod pages;
mod progress;
mod runs;
mod split;

pub use crate::symbols::Symbols;
pub(crate) use at_cut::{AtCut, Found, NotedSeries};
pub use cut::Cut;
pub(crate) use extent::Extent;
pub use many::ManySymbols;
pub use overview::Totals;
pub(crate) use owners::Owners;
pub use progress::Progress;
pub(crate) use progress::by_partition;
pub use split::Split;
pub use zepto_store::query::{KindSet, TimeRange};
pub use zepto_store::reading::{Block, BlockSeries, ColumnSet, Count};

use crate::query::{Summary, check_table, time_range};
use crate::{Client, ClientError};
use core::ops::RangeBounds;
use pages::Pages;
use runs::Runs;
use serde::{Deserialize, Serialize};
use zepto_chunk::decode_page;
use zepto_core::Tick;
use zepto_core::text::counted;
use zepto_protocol::message::Questions;
use zepto_store::reading::{Page, Question, Wanted};

/// Which ticks a scan reads, and which of their columns.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Selection {
    /// The table, 0 to 255.
    pub table: u16,
    /// The symbols. An unknown name is refused.
    pub symbols: Symbols,
    /// Event times.
    pub times: TimeRange,
    /// Kinds.
    pub kinds: KindSet,
    /// Columns.
    pub columns: ColumnSet,
}

impl Selection {
    /// All that some symbols have in table 0.
    pub fn of(symbols: impl Into<Symbols>) -> Self {
        Self {
            table: 0,
            symbols: symbols.into(),
            times: TimeRange::ALL,
            kinds: KindSet::ALL,
            columns: ColumnSet::ALL,
        }
    }

    /// The same in a range of event times: `from..to`, `from..` or `..to`.
    #[must_use]
    pub fn during(self, range: impl RangeBounds<u64>) -> Self {
        Self { times: time_range(range), ..self }
    }

    pub(crate) fn question(&self, wanted: Wanted) -> Question {
        Question { table: Some(self.table), times: self.times, kinds: self.kinds, wanted }
    }

    /// What a reader of its ticks wants.
    pub(crate) fn ticks(&self) -> Wanted {
        Wanted::Chunks(self.columns)
    }
}

/// A scan in progress. It reads a few blocks ahead from each owner, on the runtime of its client.
#[derive(Debug)]
pub struct Scan {
    selection: Selection,
    /// The scan at its beginning.
    start: Pages,
    runs: Option<Runs>,
    is_over: bool,
    failure: Option<ClientError>,
    /// The ticks at the beginning, and those that were returned.
    counted: Option<u64>,
    returned: u64,
}

/// These calls fail with [`ClientError::Refused`] for an unknown name, and if an owner has failed;
/// with [`ClientError::Gap`] if selected ticks may be lost.
impl Client {
    /// Takes a cut, and begins to read it.
    pub async fn scan(&self, selection: Selection) -> Result<Scan, ClientError> {
        let ticks = selection.ticks();
        let start = self.open(&selection, ticks, &[Wanted::Count, ticks]).await?;
        Scan::new(selection, start, None).counted().await
    }

    /// Begins to read a cut that was taken before. Scans of the same cut agree with each other.
    pub async fn scan_at(&self, cut: &Cut, selection: Selection) -> Result<Scan, ClientError> {
        self.uncounted_scan(Some(cut), selection).await?.counted().await
    }

    /// The last selected tick of each symbol that has one, sorted by name. As for
    /// [`Client::last`], a trade of size 0 is none. The ticks have all their columns.
    pub async fn last_ticks(
        &self,
        selection: Selection,
    ) -> Result<Vec<(String, Tick)>, ClientError> {
        let last = Wanted::Last(self.counting);
        let mut pages = self.open(&selection, last, &[last]).await?;
        let mut all = Vec::new();
        let owned = |(name, tick): (&str, Tick)| (name.to_owned(), tick);
        pages.all(|page| all.extend(page.block.ticks().map(owned))).await?;
        all.sort_unstable_by(|a, b| a.0.cmp(&b.0));
        Ok(all)
    }

    /// The summary of each selected symbol, sorted by name. It covers all kinds.
    pub async fn summaries_of(
        &self,
        selection: Selection,
    ) -> Result<Vec<(String, Summary)>, ClientError> {
        let wanted = Wanted::Summaries(self.counting);
        let pages = self.open(&selection, wanted, &[wanted]).await?;
        let rows = pages.summaries(self.counting).await?.rows;
        Ok(rows.into_iter().map(|(_, name, summary)| (name, summary)).collect())
    }

    /// A scan whose [`Scan::missed`] is always zero.
    #[doc(hidden)]
    pub async fn uncounted_scan(
        &self,
        cut: Option<&Cut>,
        selection: Selection,
    ) -> Result<Scan, ClientError> {
        let start = self.begin(cut, &selection, selection.ticks()).await?;
        // Only the cut of a split may lack partitions.
        if cut.is_some_and(|cut| cut.ends.len() != start.owners.view.partitions()) {
            return Err(cut::foreign());
        }
        Ok(Scan::new(selection, start, None))
    }

    /// As [`Self::uncounted_scan`], for a writer that asks what is stored, whatever was lost.
    #[doc(hidden)]
    pub async fn scan_what_is_left(
        &self,
        cut: Option<&Cut>,
        selection: Selection,
    ) -> Result<Scan, ClientError> {
        self.allowing_gaps().uncounted_scan(cut, selection).await
    }

    /// As [`Self::uncounted_scan`] at a new cut, for a caller that reads at once.
    pub(crate) async fn prompt_scan(&self, selection: Selection) -> Result<Scan, ClientError> {
        let start = self.open(&selection, selection.ticks(), &[selection.ticks()]).await?;
        Ok(Scan::new(selection, start, None))
    }

    /// As [`Self::begin`] at a new cut. For one symbol, the answers to `ahead` come with the cut.
    async fn open(
        &self,
        selection: &Selection,
        wanted: Wanted,
        ahead: &[Wanted],
    ) -> Result<Pages, ClientError> {
        check_table(selection.table)?;
        let first = ahead.iter().map(|wanted| selection.question(*wanted)).collect();
        let ahead = Questions { first, ..Questions::default() };
        match self.open_bundled(selection, selection.question(wanted), ahead).await? {
            Some(opened) => Ok(opened.pages),
            None => self.begin(None, selection, wanted).await,
        }
    }

    /// Begins at a cut: the given one, that of the client, or a new one.
    async fn begin(
        &self,
        cut: Option<&Cut>,
        selection: &Selection,
        wanted: Wanted,
    ) -> Result<Pages, ClientError> {
        let &Selection { table, ref symbols, .. } = selection;
        check_table(table)?;
        let question = selection.question(wanted);
        if let (Some(at_cut), None) = (&self.at_cut, cut) {
            return at_cut.pages(self, question, &at_cut.ids_of(table, symbols)?).await;
        }
        let mut unlisted_from = 0;
        let mut ids = match symbols {
            Symbols::All => None,
            Symbols::Named(names) => Some(self.known_ids(names).await?),
            Symbols::Prefix(prefix) => {
                let mut ids = Vec::new();
                unlisted_from = self.each_symbol(prefix, 0, None, |id, _| ids.push(id)).await?;
                Some(ids)
            }
        };
        // Nothing could tell the caller what a partial answer lacks.
        let owners = Owners::of(&Self { is_partial: false, ..self.clone() }).await?;
        let mut pages = Pages::begin(owners, cut, question, ids.as_deref()).await?;
        // A symbol may have got its id and ticks between the list and the cut. A subscriber that
        // continues at the cut would skip these ticks.
        if let (Symbols::Prefix(prefix), Some(ids), None, Wanted::Chunks(_)) =
            (symbols, &mut ids, cut, wanted)
        {
            self.each_symbol(prefix, unlisted_from, None, |id, _| ids.push(id)).await?;
            pages.restart(question, ids);
        }
        Ok(pages)
    }
}

impl Scan {
    fn new(selection: Selection, start: Pages, counted: Option<u64>) -> Self {
        Self { selection, start, runs: None, is_over: false, failure: None, counted, returned: 0 }
    }

    /// Any owner may have retention, also one that takes over later. So every scan counts first.
    async fn counted(self) -> Result<Self, ClientError> {
        Ok(Self { counted: Some(self.count().await?), ..self })
    }

    /// The next block, which is not empty; `None` after the last one. The ticks of a symbol are
    /// together, also across blocks. Symbols come in no particular order. Dropping the future loses
    /// no block.
    ///
    /// # Errors
    /// An owner has failed, and no other node has taken its place within three times the timeout of
    /// the client. [`ClientError::Failed`] if ticks of the cut are gone: they were lost or deleted,
    /// or retention has overtaken the scan. If it has taken only ticks of symbols that the scan had
    /// not reached, the error follows the last block. Later calls give the same error.
    pub async fn next_block(&mut self) -> Result<Option<Block>, ClientError> {
        if let Some(failure) = &self.failure {
            return Err(failure.clone());
        }
        if self.is_over {
            return Ok(None);
        }
        let runs = || Runs::new(&self.start, self.counted.unwrap_or(0));
        let page = self.runs.get_or_insert_with(runs).next().await;
        // Decode here, not in the tasks, so that these fetch the next pages meanwhile.
        let decode = |page| decoded(page, self.selection.columns);
        let block = page.and_then(|page| page.map(decode).transpose());
        let block = block.inspect_err(|error| self.failure = Some(error.clone()))?;
        self.is_over = block.is_none();
        self.returned += block.as_ref().map_or(0, Block::len) as u64;
        if let missed @ 1.. = self.missed() {
            let failure = ClientError::Failed(format!(
                "retention has dropped {} before the scan reached them, or the identity has lost \
                 their symbols; all others were delivered",
                counted(missed, "tick")
            ));
            return Err(self.failure.insert(failure).clone());
        }
        Ok(block)
    }

    /// The number of ticks in the whole scan. The owners count them.
    pub async fn count(&self) -> Result<u64, ClientError> {
        if let Some(counted) = self.counted {
            return Ok(counted);
        }
        let counts = self.start.clone().counts().await?.tables;
        Ok(counts.values().map(|count| count.ticks).sum())
    }

    /// After the last block: how many ticks of the cut retention has dropped before the scan
    /// reached their symbols.
    pub fn missed(&self) -> u64 {
        let counted = self.counted.filter(|_| self.is_over);
        counted.map_or(0, |counted| counted.saturating_sub(self.returned))
    }

    /// What the scan reads.
    pub fn selection(&self) -> &Selection {
        &self.selection
    }
}

/// Ticks of one table as a block with all columns. Unlike in a scan, symbols may take turns.
pub fn block_of(ticks: &[Tick], name_of: impl Fn(u32) -> String) -> Block {
    let series = |ticks: &[Tick]| {
        let symbol = ticks[0].symbol;
        BlockSeries { symbol, name: name_of(symbol), rows: ticks.len() as u32 }
    };
    let series = ticks.chunk_by(|a, b| a.symbol == b.symbol).map(series).collect();
    Block { series, ..columns_of(ticks, ColumnSet::ALL) }
}

/// Some columns of the ticks of one table, as the block of one nameless symbol.
#[doc(hidden)]
pub fn columns_of(ticks: &[Tick], columns: ColumnSet) -> Block {
    fn column<T>(ticks: &[Tick], value: impl Fn(&Tick) -> T) -> Vec<T> {
        ticks.iter().map(value).collect()
    }
    let of = |column| if columns.contains(column) { ticks } else { &[] };
    // Sizes and flags say which ticks have no price.
    let priced = |column| if columns.contains(ColumnSet::PRICE) { ticks } else { of(column) };
    Block {
        series: vec![BlockSeries { symbol: 0, name: String::new(), rows: ticks.len() as u32 }],
        table: ticks.first().map_or(0, |tick| tick.table),
        sequences: column(of(ColumnSet::SEQUENCE), |tick| tick.sequence),
        event_times_ns: column(of(ColumnSet::TIME), |tick| tick.event_time_ns),
        kinds: column(of(ColumnSet::KIND), |tick| tick.kind),
        prices: column(of(ColumnSet::PRICE), |tick| tick.price),
        sizes: column(priced(ColumnSet::SIZE), |tick| tick.size),
        flags: column(priced(ColumnSet::FLAGS), |tick| tick.flags),
        receive_times_ns: column(of(ColumnSet::RECEIVE_TIME), |tick| tick.receive_time_ns),
        user: [0, 1].map(|word| column(of(ColumnSet::USER), |tick| tick.user[word])),
    }
}

fn decoded(mut page: Page, columns: ColumnSet) -> Result<Block, ClientError> {
    decode_page(&mut page, columns).map_err(|error| ClientError::Protocol(error.to_string()))?;
    Ok(page.block)
}

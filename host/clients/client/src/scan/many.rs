//! Many symbols at one cut, for the questions that are about one symbol each.
//!
//! A client that has the cut answers them all with scans of it. So bars, quotes and trades of many
//! symbols need no code of their own, and cannot differ from those of one.

use super::owners::Owners;
use super::pages::Pages;
use super::{Cut, Extent, Selection, Symbols, TimeRange};
use crate::connection::ask::impossible;
use crate::query::{Series, Summary};
use crate::subscriber::Position;
use crate::{Client, ClientError, Tick};
use arc_swap::ArcSwap;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use tokio::sync::Mutex;
use zepto_cluster::view::View;
use zepto_core::symbols::for_cluster;
use zepto_store::query::Bars;
use zepto_store::reading::{Question, Wanted};

/// The symbols whose figures are asked for together.
const AHEAD_SYMBOLS: usize = 256;
/// The most bars of each of them. Together, they take 40 MB at most.
const AHEAD_BARS: u32 = 1024;

/// Symbols, and a client that answers about each of them from the same cut.
#[derive(Clone, Debug)]
pub struct ManySymbols {
    client: Client,
    series: Vec<Series>,
    position: Position,
}

impl Client {
    /// Takes a cut of the selected symbols that have a tick in the selected times. Only the table,
    /// the symbols and the times of the selection count.
    ///
    /// ```no_run
    /// use zepto_client::query::Calendar;
    /// use zepto_client::scan::{Selection, Symbols};
    ///
    /// # use zepto_client::{Client, ClientError};
    /// # async fn example(client: Client, minutes: Calendar) -> Result<(), ClientError> {
    /// let many = client.many_symbols(Selection::of(Symbols::Prefix("spot:".into()))).await?;
    /// for series in many.series() {
    ///     let bars = many.client().bars(series.clone(), .., minutes.clone()).all().await?;
    ///     println!("{} has {} bars", series.symbol, bars.len());
    /// }
    /// # Ok(()) }
    /// ```
    ///
    /// # Errors
    /// Those of a [scan](Client::scan).
    pub async fn many_symbols(&self, selection: Selection) -> Result<ManySymbols, ClientError> {
        let client = Self { is_partial: false, at_cut: None, ..self.clone() };
        let Selection { table, times, .. } = selection;
        let Extent { spans, position, pages, .. } = Extent::of(&client, None, selection).await?;
        let series = spans.iter().map(|it| Series { table, symbol: it.name.clone(), kinds: None });
        let series = series.collect();
        let at_cut = AtCut {
            cut: pages.cut,
            view: ArcSwap::new(pages.owners.view),
            table,
            times,
            ids: spans.into_iter().map(|span| (span.name, span.id)).collect(),
            ahead: Mutex::default(),
        };
        let client = Self { at_cut: Some(Arc::new(at_cut)), ..client };
        Ok(ManySymbols { client, series, position })
    }
}

impl ManySymbols {
    /// The series, sorted by name.
    pub fn series(&self) -> &[Series] {
        &self.series
    }

    /// The client whose queries, scans, books, quotes and trades of one of the series read the cut.
    /// It refuses these for other series, and [`Client::ticks`] for all.
    ///
    /// Ask in the order of the series, and for the selected times: then one request to each owner
    /// brings the bars or last ticks of hundreds of symbols.
    pub fn client(&self) -> &Client {
        &self.client
    }

    /// The [position](super::Scan::position) after the selected times of all symbols.
    pub fn position(&self) -> &Position {
        &self.position
    }
}

/// The cut of a [`ManySymbols::client`].
pub(crate) struct AtCut {
    cut: Arc<Cut>,
    /// The newest view, for a client that follows no placement.
    pub(super) view: ArcSwap<View>,
    table: u16,
    times: TimeRange,
    /// The cluster's ids of the symbols, by name.
    ids: BTreeMap<String, u32>,
    ahead: Mutex<Ahead>,
}

/// What was read before it was asked for.
#[derive(Default)]
struct Ahead {
    /// The first question about all selected times. Others are not read ahead: they are usually
    /// about a few symbols only.
    question: Option<Question>,
    found: BTreeMap<u32, Found>,
}

/// What an owner says about a series. Only the field that was asked for is set.
#[derive(Default)]
pub(crate) struct Found {
    pub last: Option<Tick>,
    pub summary: Summary,
    pub bars: Bars,
}

impl AtCut {
    /// The cluster's ids of some names, if the cut has them all.
    pub fn known_ids(&self, names: &[String]) -> Option<Vec<u32>> {
        names.iter().map(|name| self.ids.get(name).copied()).collect()
    }

    pub(super) fn ids_of(&self, table: u16, symbols: &Symbols) -> Result<Vec<u32>, ClientError> {
        match symbols {
            Symbols::Named(names) if table == self.table => self.known_ids(names),
            _ => None,
        }
        .ok_or_else(not_of_cut)
    }

    /// Begins to read some symbols. The cut of the pages has only their partitions.
    pub(super) async fn pages(
        &self,
        client: &Client,
        question: Question,
        ids: &[u32],
    ) -> Result<Pages, ClientError> {
        // Nothing could tell the caller what a partial answer lacks.
        let owners = Owners::of(&Client { is_partial: false, ..client.clone() }).await?;
        let needed =
            BTreeSet::from_iter(ids.iter().map(|it| owners.view.partition(self.table, *it)));
        let ends = needed.into_iter().filter_map(|partition| self.cut.end_of(partition)).collect();
        Pages::begin(owners, Some(&Cut { ends, ..*self.cut }), question, Some(ids)).await
    }

    /// Asks for the last tick, the summary or the first bars of a symbol.
    pub async fn find(
        &self,
        client: &Client,
        symbol: &str,
        mut question: Question,
    ) -> Result<Found, ClientError> {
        let id = self.ids.get(symbol).filter(|_| question.table == Some(self.table));
        let id = *id.ok_or_else(not_of_cut)?;
        if question.times == self.times {
            if let Wanted::Bars { limit, .. } = &mut question.wanted {
                *limit = AHEAD_BARS.min(*limit);
            }
            let mut ahead = self.ahead.lock().await;
            if *ahead.question.get_or_insert(question) == question {
                if !ahead.found.contains_key(&id) {
                    let next = self.ids.range(symbol.to_owned()..).take(AHEAD_SYMBOLS);
                    let ids = Vec::from_iter(next.map(|(_, id)| *id));
                    ahead.found = self.read(client, question, &ids).await?;
                }
                return Ok(ahead.found.remove(&id).unwrap_or_default());
            }
        }
        Ok(self.read(client, question, &[id]).await?.remove(&id).unwrap_or_default())
    }

    /// The result has an entry for each id.
    async fn read(
        &self,
        client: &Client,
        question: Question,
        ids: &[u32],
    ) -> Result<BTreeMap<u32, Found>, ClientError> {
        let mut all = BTreeMap::from_iter(ids.iter().map(|id| (*id, Found::default())));
        let mut pages = self.pages(client, question, ids).await?;
        while let Some(page) = pages.next().await? {
            for (_, tick) in page.block.ticks() {
                all.entry(for_cluster(tick.symbol)).or_default().last = Some(tick);
            }
            for (_, symbol, _, summary) in page.summaries {
                all.entry(for_cluster(symbol)).or_default().summary = summary;
            }
            for series in page.bars {
                all.entry(for_cluster(series.symbol)).or_default().bars = series.bars;
            }
        }
        Ok(all)
    }
}

fn not_of_cut() -> ClientError {
    impossible("the client of many symbols answers only about its own series; name one".into())
}

//! The cut of a client that answers all its questions from the same ticks.

use super::bundle::{Opened, Ready};
use super::owners::Owners;
use super::pages::Pages;
use super::{Cut, Selection, Symbols, TimeRange};
use crate::connection::ask::{answer, impossible};
use crate::message::{Request, Response};
use crate::query::{Series, Summary, check_table};
use crate::task::spawn;
use crate::{Client, ClientError, Tick};
use arc_swap::ArcSwap;
use futures_util::future::try_join;
use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::sync::{Arc, Mutex};
use tokio::sync::OnceCell;
use zepto_cluster::view::View;
use zepto_core::PartitionId;
use zepto_core::lock::Lock;
use zepto_core::symbols::for_cluster;
use zepto_protocol::message::{BookNotes, Questions};
use zepto_store::reading::{BookStart, PackedBars, Page, Question, Wanted};

/// The symbols that are asked about together.
const BATCH_SYMBOLS: usize = 128;
/// The most bars of each of them. Together, they take 32 MB at most.
const BATCH_BARS: u32 = 2048;
/// The questions that are remembered, to see which of them recur.
const QUESTIONS_MAX: usize = 16;

/// Some symbols of a table at one cut.
pub(crate) struct AtCut {
    cut: Arc<Cut>,
    /// The newest view, for a client that follows no placement.
    pub(super) view: ArcSwap<View>,
    table: u16,
    times: TimeRange,
    /// The names, sorted, and the cluster's ids in the same order.
    names: Vec<String>,
    ids: Vec<u32>,
    ready: Arc<Ready>,
    /// The latest question first.
    asked: Mutex<VecDeque<Asked>>,
    notes: OnceCell<BookNotes>,
    /// The definition of the table, if it has fields.
    pub(crate) with_fields: OnceCell<Option<crate::tables::Table>>,
}

/// A question that other symbols may get, too.
struct Asked {
    question: Question,
    /// The symbol that got it first.
    first_id: u32,
    /// Its answers, by the place of the symbols divided by [`BATCH_SYMBOLS`].
    batches: BTreeMap<usize, Arc<Batch>>,
}

/// The answers about some symbols that nobody has taken yet.
type Batch = OnceCell<Mutex<BTreeMap<u32, Found>>>;

/// What an owner says about a series. Only the field that was asked for is set.
#[derive(Default)]
pub(crate) struct Found {
    pub last: Option<Tick>,
    pub summary: Summary,
    pub bars: PackedBars,
}

/// A series of a cut, and what the control log knows about its book.
pub(crate) struct NotedSeries<'a> {
    /// The cluster's id of the symbol.
    pub symbol: u32,
    pub partition: PartitionId,
    /// They may also be about other series.
    pub notes: &'a BookNotes,
}

impl Client {
    /// The cut from which this client reads the book of a series: its own, or else a new one. With
    /// that, it asks the questions that are likely to follow.
    pub(crate) async fn cut_for_book(
        &self,
        series: &Series,
        likely: Questions,
    ) -> Result<Arc<AtCut>, ClientError> {
        if let Some(at_cut) = &self.at_cut {
            return Ok(Arc::clone(at_cut));
        }
        check_table(series.table)?;
        let all = Selection { table: series.table, ..Selection::of(&*series.symbol) };
        let bundled = self.open_bundled(&all, all.question(Wanted::Count), likely).await?;
        let Opened { pages, notes } = match bundled {
            Some(opened) => opened,
            None => Opened { pages: self.begin(None, &all, Wanted::Count).await?, notes: None },
        };
        let symbols = [(series.symbol.clone(), pages.ids[0])];
        Ok(Arc::new(AtCut::new(pages, all.table, all.times, symbols, notes)))
    }
}

impl AtCut {
    /// The cut of a scan. The names are sorted, and their ids are those of the cluster.
    pub(super) fn new(
        pages: Pages,
        table: u16,
        times: TimeRange,
        symbols: impl IntoIterator<Item = (String, u32)>,
        notes: Option<BookNotes>,
    ) -> Self {
        let (names, ids) = symbols.into_iter().unzip();
        Self {
            cut: pages.cut,
            view: ArcSwap::new(pages.owners.view),
            table,
            times,
            names,
            ids,
            ready: pages.ready,
            asked: Mutex::default(),
            notes: OnceCell::new_with(notes),
            with_fields: OnceCell::new(),
        }
    }

    /// The cluster's ids of some names, if the cut has them all.
    pub fn known_ids(&self, names: &[String]) -> Option<Vec<u32>> {
        names.iter().map(|name| Some(self.ids[self.names.binary_search(name).ok()?])).collect()
    }

    pub(super) fn ids_of(&self, table: u16, symbols: &Symbols) -> Result<Vec<u32>, ClientError> {
        match symbols {
            Symbols::Named(names) if table == self.table => self.known_ids(names),
            _ => None,
        }
        .ok_or_else(not_of_cut)
    }

    fn place_of(&self, series: &Series) -> Result<usize, ClientError> {
        let place = self.names.binary_search(&series.symbol).ok();
        place.filter(|_| series.table == self.table).ok_or_else(not_of_cut)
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
        let cut = Cut { ends, lost: self.cut.lost.clone(), ..*self.cut };
        let mut pages = Pages::begin(owners, Some(&cut), question, Some(ids)).await?;
        pages.ready = Arc::clone(&self.ready);
        Ok(pages)
    }

    /// Asks for the last tick, the summary or the first bars of a series. Once a second symbol gets
    /// the same question, it is asked for batches of symbols, and one batch ahead.
    pub async fn find(
        self: &Arc<Self>,
        client: &Client,
        series: &Series,
        question: Question,
    ) -> Result<Found, ClientError> {
        let place = self.place_of(series)?;
        let id = self.ids[place];
        let number = place / BATCH_SYMBOLS;
        if let Some(batch) = self.batch(client, question, id, number) {
            let answers = self.read_batch(client, question, number, &batch).await?;
            if let Some(found) = answers.locked().remove(&id) {
                return Ok(found);
            }
        }
        Ok(self.read(client, question, &[id]).await?.remove(&id).unwrap_or_default())
    }

    /// The batch with this number, if the question recurs. It begins to read the next one.
    fn batch(
        self: &Arc<Self>,
        client: &Client,
        question: Question,
        id: u32,
        number: usize,
    ) -> Option<Arc<Batch>> {
        // Batches for the later pages of long answers would take too much memory.
        let is_long = matches!(question.wanted, Wanted::Bars { limit, .. } if limit > BATCH_BARS);
        if is_long && question.times != self.times {
            return None;
        }
        let mut all = self.asked.locked();
        let known = all.iter().position(|it| it.question == question).and_then(|it| all.remove(it));
        all.truncate(QUESTIONS_MAX - 1);
        all.push_front(known.unwrap_or(Asked { question, first_id: id, batches: BTreeMap::new() }));
        let batches = &mut all.front_mut().filter(|it| it.first_id != id)?.batches;
        batches.retain(|other, _| other.abs_diff(number) <= 1);
        let next = number + 1;
        if next * BATCH_SYMBOLS < self.ids.len() && !batches.contains_key(&next) {
            let batch = Arc::clone(batches.entry(next).or_default());
            let (at_cut, client) = (Arc::clone(self), client.clone());
            spawn(&client.inner.runtime.clone(), async move {
                if let Err(error) = at_cut.read_batch(&client, question, next, &batch).await {
                    tracing::debug!(%error, "a batch of symbols is read again when it is needed");
                }
            });
        }
        Some(Arc::clone(batches.entry(number).or_default()))
    }

    async fn read_batch<'a>(
        &self,
        client: &Client,
        mut question: Question,
        number: usize,
        batch: &'a Batch,
    ) -> Result<&'a Mutex<BTreeMap<u32, Found>>, ClientError> {
        if let Wanted::Bars { limit, .. } = &mut question.wanted {
            *limit = BATCH_BARS.min(*limit);
        }
        let ids = self.ids.chunks(BATCH_SYMBOLS).nth(number).unwrap_or_default();
        let read = || async { self.read(client, question, ids).await.map(Mutex::new) };
        batch.get_or_try_init(read).await
    }

    /// The result has an entry for each id.
    async fn read(
        &self,
        client: &Client,
        question: Question,
        ids: &[u32],
    ) -> Result<BTreeMap<u32, Found>, ClientError> {
        let mut all = BTreeMap::from_iter(ids.iter().map(|id| (*id, Found::default())));
        let keep = |page: Page| {
            for (_, tick) in page.block.ticks() {
                all.entry(for_cluster(tick.symbol)).or_default().last = Some(tick);
            }
            for (_, symbol, _, summary) in page.summaries {
                all.entry(for_cluster(symbol)).or_default().summary = summary;
            }
            for series in page.bars {
                all.entry(for_cluster(series.symbol)).or_default().bars = series.bars;
            }
        };
        self.pages(client, question, ids).await?.all(keep).await?;
        Ok(all)
    }

    /// Whether the cut has other symbols, which share the requests for their last ticks.
    pub fn has_many(&self) -> bool {
        self.ids.len() > 1
    }

    /// Asks from where a book is built; `None` if its owner cannot tell.
    pub async fn book_start(
        &self,
        client: &Client,
        series: &Series,
        question: Question,
    ) -> Result<Option<BookStart>, ClientError> {
        let mut pages = self.pages(client, question, &[self.ids[self.place_of(series)?]]).await?;
        let mut start = None;
        pages.all(|page| start = page.book).await?;
        Ok(start)
    }

    /// The deletions and mixtures up to the cut, at least.
    pub async fn noted(
        &self,
        client: &Client,
        series: &Series,
    ) -> Result<NotedSeries<'_>, ClientError> {
        let symbol = self.ids[self.place_of(series)?];
        let applied = self.cut.index;
        let deletions = async {
            let response = client.ask(Request::DeletionsAfter { after: 0, applied }).await?;
            let all = answer!(response, Response::DeletionsAfter(all) => all)?;
            Ok::<_, ClientError>(all.into_iter().map(|(_, deletion)| deletion).collect())
        };
        let mixtures = async {
            let symbol = (self.ids.len() == 1).then_some(symbol);
            let response =
                client.ask(Request::Mixtures { table: self.table, symbol, applied }).await?;
            answer!(response, Response::Mixtures(all) => all)
        };
        let ask = || async {
            let (deletions, mixtures) = try_join(deletions, mixtures).await?;
            Ok::<_, ClientError>(BookNotes { deletions, mixtures })
        };
        let notes = self.notes.get_or_try_init(ask).await?;
        Ok(NotedSeries { symbol, partition: self.view.load().partition(self.table, symbol), notes })
    }
}

fn not_of_cut() -> ClientError {
    impossible("the client of many symbols answers only about its own series; name one".into())
}

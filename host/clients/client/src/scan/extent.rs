//! Reads one cut in pieces of time, for the readers that need another order than that of a scan.

use super::pages::Pages;
use super::{Block, ColumnSet, Cut, Scan, Selection, TimeRange};
use crate::subscriber::Position;
use crate::{Client, ClientError};
use core::sync::atomic::AtomicU64;
use core::sync::atomic::Ordering::Relaxed;
use futures_util::future::try_join;
use zepto_store::reading::{Question, Wanted};

/// A symbol with ticks in the selected times, of any kind.
#[derive(Clone, Debug)]
pub(crate) struct Span {
    /// The id in the cluster.
    pub id: u32,
    pub name: String,
    pub first_ns: u64,
    pub last_ns: u64,
}

impl Span {
    pub fn overlaps(&self, times: TimeRange) -> bool {
        times.from_ns <= self.last_ns && times.last_ns().is_some_and(|last| self.first_ns <= last)
    }
}

/// The selected ticks of a cut, and the piece of them that is being read.
#[derive(Debug)]
pub(crate) struct Extent {
    /// Sorted by name.
    pub spans: Vec<Span>,
    pub selection: Selection,
    /// The position after all selected ticks.
    pub position: Position,
    pub(super) pages: Pages,
    /// Reads half of the symbols of [`Self::collect`].
    second: Pages,
}

impl Extent {
    /// Begins at a cut, or takes one.
    pub async fn of(
        client: &Client,
        cut: Option<&Cut>,
        selection: Selection,
    ) -> Result<Self, ClientError> {
        let start = client.begin(cut, &selection, Wanted::Chunks(selection.columns)).await?;
        let scan = Scan::new(selection, start, None);
        let position = scan.position();
        let summaries = scan.start.clone().present_summaries().await?;
        let (names, summaries): (Vec<_>, Vec<_>) = summaries.into_iter().unzip();
        let named = client.known_ids(&names).await?.into_iter().zip(names);
        let spans = named.zip(summaries).filter_map(|((id, name), summary)| {
            Some(Span {
                id,
                name,
                first_ns: summary.first_time_ns?,
                last_ns: summary.last_time_ns?,
            })
        });
        let second = scan.start.clone();
        let pages = scan.start;
        Ok(Self { spans: spans.collect(), selection: scan.selection, position, pages, second })
    }

    /// The number of selected ticks in some times. It ends the piece that is being read.
    pub async fn count(&mut self, times: TimeRange) -> Result<u64, ClientError> {
        let [first, second] = self.halves(times, Wanted::Count);
        let (first, second) = try_join(count(first), count(second)).await?;
        Ok(first + second)
    }

    /// Reads all blocks in `times`; `None` if they exceed `most` ticks. Each symbol's blocks are in
    /// order. Cancels any read started with [`Self::begin`].
    pub async fn collect(
        &mut self,
        times: TimeRange,
        most: u64,
    ) -> Result<Option<Vec<Block>>, ClientError> {
        let columns = self.selection.columns;
        let ticks = &AtomicU64::new(0);
        let has_room = || ticks.load(Relaxed) <= most;
        let read = |pages| async move {
            let pages: &mut Pages = pages;
            let mut blocks = Vec::new();
            while has_room()
                && let Some(block) = next_block(pages, columns).await?
            {
                ticks.fetch_add(block.len() as u64, Relaxed);
                blocks.extend(Some(block).filter(|block| !block.is_empty()));
            }
            Ok::<_, ClientError>(blocks)
        };
        let [first, second] = self.halves(times, Wanted::Chunks(columns));
        let (mut first, second) = try_join(read(first), read(second)).await?;
        first.extend(second);
        Ok(has_room().then_some(first))
    }

    /// Begins to read some times of one symbol.
    pub fn begin(&mut self, times: TimeRange, id: u32) {
        self.pages.restart(self.question(times, Wanted::Chunks(self.selection.columns)), &[id]);
    }

    /// The next block of the piece, which may be empty.
    pub async fn next_block(&mut self) -> Result<Option<Block>, ClientError> {
        next_block(&mut self.pages, self.selection.columns).await
    }

    /// The ids of the symbols that may have ticks in some times, by name.
    pub fn ids(&self, times: TimeRange) -> Vec<u32> {
        self.spans.iter().filter(|it| it.overlaps(times)).map(|it| it.id).collect()
    }

    /// Two readers of half the symbols each, so that an owner can serve one reader while the client
    /// processes the other's page.
    fn halves(&mut self, times: TimeRange, wanted: Wanted) -> [&mut Pages; 2] {
        let ids = self.ids(times);
        let question = self.question(times, wanted);
        let (first, second) = ids.split_at(ids.len().div_ceil(2));
        self.pages.restart(question, first);
        self.second.restart(question, second);
        [&mut self.pages, &mut self.second]
    }

    fn question(&self, times: TimeRange, wanted: Wanted) -> Question {
        let Selection { table, kinds, .. } = self.selection;
        Question { table: Some(table), times, kinds, wanted }
    }
}

async fn count(pages: &mut Pages) -> Result<u64, ClientError> {
    let mut ticks = 0;
    while let Some(page) = pages.next().await? {
        ticks += page.counts.values().map(|count| count.ticks).sum::<u64>();
    }
    Ok(ticks)
}

async fn next_block(pages: &mut Pages, columns: ColumnSet) -> Result<Option<Block>, ClientError> {
    pages.next().await?.map(|page| super::decoded(page, columns)).transpose()
}

//! Reads one cut in pieces of time, for the readers that need another order than that of a scan.

use super::pages::Pages;
use super::{Block, Selection, TimeRange};
use crate::{Client, ClientError};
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
    pages: Pages,
}

impl Extent {
    /// Takes a cut.
    pub async fn of(client: &Client, selection: Selection) -> Result<Self, ClientError> {
        let scan = client.uncounted_scan(None, selection).await?;
        let mut summaries = scan.summaries().await?;
        summaries.retain(|(_, summary)| summary.ticks > 0);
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
        Ok(Self { spans: spans.collect(), selection: scan.selection, pages: scan.start })
    }

    /// The number of selected ticks in some times. It ends the piece that is being read.
    pub async fn count(&mut self, times: TimeRange) -> Result<u64, ClientError> {
        self.restart(times, None, Wanted::Count);
        let mut ticks = 0;
        while let Some(page) = self.pages.next().await? {
            ticks += page.counts.values().map(|count| count.ticks).sum::<u64>();
        }
        Ok(ticks)
    }

    /// Begins to read some times: of one symbol, or of all.
    pub fn begin(&mut self, times: TimeRange, only: Option<u32>) {
        self.restart(times, only, Wanted::Chunks(self.selection.columns));
    }

    /// The next block of the piece, which may be empty.
    pub async fn next_block(&mut self) -> Result<Option<Block>, ClientError> {
        let page = self.pages.next().await?;
        page.map(|page| super::decoded(page, self.selection.columns)).transpose()
    }

    fn restart(&mut self, times: TimeRange, only: Option<u32>, wanted: Wanted) {
        let ids = match only {
            Some(id) => vec![id],
            None => self.spans.iter().filter(|it| it.overlaps(times)).map(|it| it.id).collect(),
        };
        let Selection { table, kinds, .. } = self.selection;
        self.pages.restart(Question { table: Some(table), times, kinds, wanted }, &ids);
    }
}

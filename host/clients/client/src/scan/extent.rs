//! Reads one cut in pieces of time, for the readers that need another order than that of a scan.

use super::pages::{Pages, Present};
use super::{Block, Cut, Scan, Selection, TimeRange};
use crate::subscriber::Position;
use crate::{Client, ClientError};
use core::ops::ControlFlow;
use zepto_store::reading::{Page, Question, Wanted};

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
}

impl Extent {
    /// Begins at a cut, or takes one.
    pub async fn of(
        client: &Client,
        cut: Option<&Cut>,
        selection: Selection,
    ) -> Result<Self, ClientError> {
        let start = match cut {
            Some(_) => client.begin(cut, &selection, selection.ticks()).await?,
            None => client.open(&selection, selection.ticks(), &[Wanted::Spans]).await?,
        };
        let scan = Scan::new(selection, start, None);
        let position = scan.position();
        let span = |Present { id, name, summary }| {
            Some(Span {
                id,
                name,
                first_ns: summary.first_time_ns?,
                last_ns: summary.last_time_ns?,
            })
        };
        let present = scan.start.clone().present(Wanted::Spans).await?;
        let spans = present.into_iter().filter_map(span).collect();
        Ok(Self { spans, selection: scan.selection, position, pages: scan.start })
    }

    /// The number of selected ticks in some times. It ends the piece that is being read.
    pub async fn count(&mut self, times: TimeRange) -> Result<u64, ClientError> {
        self.pages.restart(self.question(times, Wanted::Count), &self.ids(times));
        let mut ticks = 0;
        let add = |page: Page| ticks += page.counts.values().map(|it| it.ticks).sum::<u64>();
        self.pages.all(add).await?;
        Ok(ticks)
    }

    /// Reads all blocks in `times`; `None` if they exceed `most` ticks. Each symbol's blocks are in
    /// order. Cancels any read started with [`Self::begin`].
    pub async fn collect(
        &mut self,
        times: TimeRange,
        most: u64,
    ) -> Result<Option<Vec<Block>>, ClientError> {
        self.pages.restart(self.question(times, self.selection.ticks()), &self.ids(times));
        let columns = self.selection.columns;
        let mut blocks = Vec::new();
        let mut ticks = 0;
        let keep = |page| {
            let block = super::decoded(page, columns)?;
            ticks += block.len() as u64;
            blocks.extend(Some(block).filter(|block| !block.is_empty()));
            Ok(if ticks > most { ControlFlow::Break(()) } else { ControlFlow::Continue(()) })
        };
        self.pages.each(keep).await?;
        Ok((ticks <= most).then_some(blocks))
    }

    /// Begins to read some times of one symbol.
    pub fn begin(&mut self, times: TimeRange, id: u32) {
        self.pages.restart(self.question(times, self.selection.ticks()), &[id]);
    }

    /// The next block of the piece, which may be empty.
    pub async fn next_block(&mut self) -> Result<Option<Block>, ClientError> {
        let page = self.pages.next().await?;
        page.map(|page| super::decoded(page, self.selection.columns)).transpose()
    }

    /// The ids of the symbols that may have ticks in some times, by name.
    pub fn ids(&self, times: TimeRange) -> Vec<u32> {
        self.spans.iter().filter(|it| it.overlaps(times)).map(|it| it.id).collect()
    }

    fn question(&self, times: TimeRange, wanted: Wanted) -> Question {
        Question { times, ..self.selection.question(wanted) }
    }
}

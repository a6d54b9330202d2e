//! Asks owners for the pages of a scan, and goes on with other owners after moves and failures.

use super::bundle::Ready;
use super::owners::{Failed, Owners, running_owner};
use super::{Cut, Progress, Totals, cut};
use crate::ClientError;
use crate::connection::ask::impossible;
use crate::message::{Missing, ReadAnswer, ReadRequest};
use crate::query::{Summaries, mismatch};
use core::ops::ControlFlow;
use futures_util::StreamExt;
use futures_util::stream::FuturesUnordered;
use std::collections::BTreeSet;
use std::sync::Arc;
use tokio::runtime::Handle;
use tokio::time::Instant;
use zepto_core::counting::Counting;
use zepto_core::partitions::Partitions;
use zepto_core::symbols::{for_cluster, for_programs};
use zepto_store::query::Summary;
use zepto_store::reading::{Page, Question, Step, StepError, Wanted};

/// A page may take this many timeouts of the client. With the defaults, a failover takes one.
const TIMEOUTS: u32 = 3;
/// With so many parts, even one owner gets two requests at a time. It then serves one while the
/// client works on the page of the other.
const PARTS_FOR_TWO_RUNS: usize = 8;

/// A symbol that has ticks in a scan.
pub(super) struct Present {
    /// The id in the cluster.
    pub id: u32,
    pub name: String,
    pub summary: Summary,
}

/// The pages of a scan that are left.
#[derive(Clone, Debug)]
pub(super) struct Pages {
    pub owners: Owners,
    pub cut: Arc<Cut>,
    /// The cluster's ids of the selected symbols; empty for all.
    pub ids: Arc<[u32]>,
    progress: Progress,
    /// The pages that came with the cut.
    pub ready: Arc<Ready>,
    /// The owners that a partial client has given up.
    pub missing: Vec<Missing>,
}

impl Pages {
    /// Begins at a cut, or takes one. The ids are those of the cluster; `None` means all.
    pub async fn begin(
        mut owners: Owners,
        cut: Option<&Cut>,
        question: Question,
        ids: Option<&[u32]>,
    ) -> Result<Self, ClientError> {
        let view = owners.view.clone();
        let table = question.table.unwrap_or(0);
        let (taken, missing) = match (cut, ids) {
            (Some(cut), _) if cut.fits(&view) => (cut.clone(), Vec::new()),
            (Some(_), _) => return Err(cut::foreign()),
            (None, None) => owners.cut(Partitions::all(view.partitions() as u32)).await?,
            (None, Some(ids)) => {
                let all: BTreeSet<_> = ids.iter().map(|id| view.partition(table, *id)).collect();
                owners.cut(all.into_iter().collect()).await?
            }
        };
        let progress = Progress::new(question, &taken, &view, ids);
        Ok(Self {
            owners,
            cut: Arc::new(taken),
            ids: ids.unwrap_or_default().into(),
            progress,
            ready: Arc::default(),
            missing,
        })
    }

    /// Begins another question about symbols of the cut, with what is known about their owners.
    pub fn restart(&mut self, question: Question, ids: &[u32]) {
        self.progress = Progress::new(question, &self.cut, &self.owners.view, Some(ids));
    }

    pub fn runtime(&self) -> Handle {
        self.owners.client.inner.runtime.clone()
    }

    /// As [`Progress::divide`].
    pub fn divide(&self, count: u64) -> Vec<Self> {
        let run = |progress| Self {
            owners: self.owners.clone(),
            cut: Arc::clone(&self.cut),
            ids: Arc::clone(&self.ids),
            progress,
            ready: Arc::clone(&self.ready),
            missing: Vec::new(),
        };
        self.progress.divide(&self.owners.view, count).into_iter().map(run).collect()
    }

    /// Reads a scan that has not begun from all owners at once, until `take` breaks off. The pages
    /// of each symbol come in order.
    pub async fn each(
        &mut self,
        mut take: impl FnMut(Page) -> Result<ControlFlow<()>, ClientError>,
    ) -> Result<(), ClientError> {
        let read = |mut run: Self| async move { (run.next().await, run) };
        let count = if self.progress.parts() >= PARTS_FOR_TWO_RUNS { 2 } else { 1 };
        let mut runs = FuturesUnordered::from_iter(self.divide(count).into_iter().map(read));
        while let Some((page, run)) = runs.next().await {
            let Some(page) = page? else {
                self.learn_from(run);
                continue;
            };
            runs.push(read(run));
            if take(page)?.is_break() {
                break;
            }
        }
        Ok(())
    }

    /// As [`Self::each`], for a reader that takes all pages.
    pub async fn all(&mut self, mut take: impl FnMut(Page)) -> Result<(), ClientError> {
        self.each(|page| {
            take(page);
            Ok(ControlFlow::Continue(()))
        })
        .await
    }

    /// Keeps what a run has found out about the owners.
    fn learn_from(&mut self, run: Self) {
        if run.owners.view.index() > self.owners.view.index() {
            self.owners.view = run.owners.view;
        }
        for missing in run.missing {
            if let Err(place) = self.missing.binary_search_by(|it| it.node.cmp(&missing.node)) {
                self.missing.insert(place, missing);
            }
        }
    }

    /// The next page, with the ids that programs use; `None` after the last one.
    pub async fn next(&mut self) -> Result<Option<Page>, ClientError> {
        let until = Instant::now() + self.owners.client.timeout * TIMEOUTS;
        let mut failures = 0;
        while let Some(step) = self.progress.step(&self.owners.view) {
            let failed = match self.ask(step).await? {
                Ok(page) if self.progress.advance(&page) => return Ok(Some(page)),
                Ok(_) => return Err(mismatch()),
                Err(failed) => failed,
            };
            if self.owners.client.is_partial && failed.is_silent() {
                self.missing.push(failed.missing());
                self.progress.skip_owner(&self.owners.view);
            } else if failed.may_pass() && Instant::now() < until {
                tracing::debug!(node = failed.node, error = %failed.error, "a scan asks again");
                self.owners.pause(failures, until).await;
                failures += 1;
            } else {
                return Err(failed.into_error());
            }
        }
        Ok(None)
    }

    /// The outer error ends the scan; the inner one is about the owner.
    async fn ask(&self, step: Step) -> Result<Result<Page, Failed>, ClientError> {
        let mut page = match self.ready.page(&step) {
            Some(page) => page,
            None => match self.ask_owner(step).await? {
                Ok(page) => page,
                failed => return Ok(failed),
            },
        };
        page.bars.iter_mut().for_each(|it| it.symbol = for_programs(it.symbol));
        let of_block = page.block.series.iter_mut().map(|it| (&mut it.symbol, &mut it.name));
        let of_summaries = page.summaries.iter_mut().map(|(_, symbol, name, _)| (symbol, name));
        let mut unnamed = Vec::new();
        for (symbol, name) in of_block.chain(of_summaries) {
            *symbol = for_programs(*symbol);
            unnamed.extend(name.is_empty().then_some((*symbol, name)));
        }
        // The owner had ticks of these symbols before their names.
        let ids: Vec<u32> = unnamed.iter().map(|(symbol, _)| *symbol).collect();
        let names = self.owners.client.symbol_names(&ids).await?;
        for ((symbol, name), found) in unnamed.into_iter().zip(names) {
            *name = found.unwrap_or_else(|| format!("#{symbol}"));
        }
        Ok(Ok(page))
    }

    async fn ask_owner(&self, step: Step) -> Result<Result<Page, Failed>, ClientError> {
        let owner = match running_owner(&self.owners.view, step.parts[0].end.partition) {
            Ok(owner) => owner,
            Err(failed) => return Ok(Err(failed)),
        };
        let step = Step { allows_gaps: self.owners.client.allows_gaps, ..step };
        let answer = match self.owners.ask(owner, ReadRequest::Step(step)).await {
            Ok(answer) => answer,
            Err(failed) => return Ok(Err(failed)),
        };
        let ReadAnswer::Step(page) = answer else { return Err(mismatch()) };
        match page {
            Ok(page) => Ok(Ok(*page)),
            Err(moved @ StepError::Moved(_)) => Ok(Err(Failed::moving(owner, moved.to_string()))),
            Err(StepError::WrongUnit(text)) => Err(impossible(text)),
            Err(gone) => Err(ClientError::Failed(gone.to_string())),
        }
    }

    /// Sums up the ticks instead of reading them.
    pub async fn summaries(mut self, counting: Counting) -> Result<Summaries, ClientError> {
        self.progress.question.wanted = Wanted::Summaries(counting);
        let mut rows = Vec::new();
        let row = |(table, _, name, summary)| (table, name, summary);
        self.all(|page| rows.extend(page.summaries.into_iter().map(row))).await?;
        rows.sort_unstable_by(|a, b| (a.0, &a.1).cmp(&(b.0, &b.1)));
        Ok(Summaries { rows, missing: self.missing })
    }

    /// The symbols that have ticks of any kind, sorted by name. `wanted` says how much of their
    /// summaries is needed.
    pub async fn present(mut self, wanted: Wanted) -> Result<Vec<Present>, ClientError> {
        self.progress.question.wanted = wanted;
        let mut all = Vec::new();
        let present = |(_, id, name, summary)| Present { id: for_cluster(id), name, summary };
        self.all(|page| all.extend(page.summaries.into_iter().map(present))).await?;
        all.retain(|it| it.summary.first_time_ns.is_some());
        all.sort_unstable_by(|a, b| a.name.cmp(&b.name));
        Ok(all)
    }

    /// Counts the ticks instead of reading them.
    pub async fn counts(mut self) -> Result<Totals, ClientError> {
        self.progress.question.wanted = Wanted::Count;
        let mut totals = Totals::default();
        let mut add = |(table, count)| totals.tables.entry(table).or_default().add(count);
        self.all(|page| page.counts.into_iter().for_each(&mut add)).await?;
        Ok(Totals { missing: self.missing, ..totals })
    }
}

//! Asks owners for the pages of a scan, and goes on with other owners after moves and failures.

use super::owners::{Failed, Owners, running_owner};
use super::{Cut, Progress, Totals, cut};
use crate::ClientError;
use crate::connection::ask::impossible;
use crate::message::{Missing, ReadAnswer, ReadRequest};
use crate::query::{Summaries, mismatch};
use std::collections::BTreeSet;
use std::sync::Arc;
use tokio::runtime::Handle;
use tokio::time::Instant;
use zepto_core::counting::Counting;
use zepto_core::partitions::Partitions;
use zepto_core::symbols::for_programs;
use zepto_store::query::Summary;
use zepto_store::reading::{Page, Question, Step, StepError, Wanted};

/// A page may take this many timeouts of the client. With the defaults, a failover takes one.
const TIMEOUTS: u32 = 3;

/// The pages of a scan that are left.
#[derive(Clone, Debug)]
pub(super) struct Pages {
    pub owners: Owners,
    pub cut: Arc<Cut>,
    /// The cluster's ids of the selected symbols; empty for all.
    pub ids: Arc<[u32]>,
    progress: Progress,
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
            let older = match self.progress.question.wanted {
                Wanted::Chunks(columns) => Some(Wanted::Ticks(columns)),
                Wanted::PresentSummaries => Some(Wanted::Summaries),
                _ => None,
            };
            if let (Some(older), ClientError::Unsupported(_)) = (older, &failed.error) {
                self.progress.question.wanted = older;
            } else if self.owners.client.is_partial && failed.is_silent() {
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
        let owner = match running_owner(&self.owners.view, step.parts[0].end.partition) {
            Ok(owner) => owner,
            Err(failed) => return Ok(Err(failed)),
        };
        let mut page = match self.owners.ask(owner, ReadRequest::Step(step)).await {
            Ok(ReadAnswer::Step(Ok(page))) => *page,
            Ok(ReadAnswer::Chunks(page, chunks)) => Page { chunks, ..*page },
            Ok(ReadAnswer::Bars(page, bars)) => Page { bars, ..*page },
            Ok(ReadAnswer::Step(Err(moved @ StepError::Moved(_)))) => {
                return Ok(Err(Failed::moving(owner, moved.to_string())));
            }
            Ok(ReadAnswer::Step(Err(StepError::WrongUnit(text)))) => return Err(impossible(text)),
            Ok(ReadAnswer::Step(Err(gone))) => return Err(ClientError::Failed(gone.to_string())),
            Ok(_) => return Err(mismatch()),
            Err(failed) => return Ok(Err(failed)),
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

    /// Sums up what is left instead of reading it.
    pub async fn summaries(self, counting: Counting) -> Result<Summaries, ClientError> {
        self.sum_up(Wanted::summaries(counting)).await
    }

    /// The summaries of the symbols that have ticks in what is left, sorted by name.
    pub async fn present_summaries(self) -> Result<Vec<(String, Summary)>, ClientError> {
        let rows = self.sum_up(Wanted::PresentSummaries).await?.rows.into_iter();
        Ok(rows.filter(|(.., it)| it.ticks > 0).map(|(_, name, it)| (name, it)).collect())
    }

    async fn sum_up(mut self, wanted: Wanted) -> Result<Summaries, ClientError> {
        self.progress.question.wanted = wanted;
        let mut rows = Vec::new();
        while let Some(page) = self.next().await? {
            rows.extend(page.summaries.into_iter().map(|(table, _, name, of)| (table, name, of)));
        }
        rows.sort_unstable_by(|a, b| (a.0, &a.1).cmp(&(b.0, &b.1)));
        Ok(Summaries { rows, missing: self.missing })
    }

    /// Counts what is left instead of reading it.
    pub async fn counts(mut self) -> Result<Totals, ClientError> {
        self.progress.question.wanted = Wanted::Count;
        let mut totals = Totals::default();
        while let Some(page) = self.next().await? {
            for (table, count) in page.counts {
                totals.tables.entry(table).or_default().add(count);
            }
        }
        Ok(Totals { missing: self.missing, ..totals })
    }
}

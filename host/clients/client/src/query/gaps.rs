//! Acknowledged ticks that answers may lack: lost ticks, and those that an automatic restore has
//! not brought back yet.

use super::Series;
use crate::admin::Problem;
use crate::connection::ask::answer;
use crate::message::{Gaps, Request, Response};
use crate::{Client, ClientError};
use core::time::Duration;

/// Polling interval while an automatic restore runs.
const ASK_EVERY: Duration = Duration::from_millis(100);

/// Finds out whether the answers between [`Client::check_gaps`] and [`GapCheck::end`] may lack
/// ticks. Only a client that [allows gaps](Client::allowing_gaps) gets such answers.
#[derive(Clone, Debug)]
pub struct GapCheck {
    client: Client,
    series: Option<Series>,
    before: Gaps,
    /// What the answers lack for a reason that was known at the beginning.
    pub known: Option<String>,
}

impl GapCheck {
    /// What the answers may lack because partitions came back empty meanwhile, or that the check
    /// has failed. `None` if a gap was [`known`](Self::known) anyway.
    pub async fn end(&self) -> Option<String> {
        if self.known.is_some() {
            return None;
        }
        let after = match self.client.known_gaps(self.series.as_ref()).await {
            Ok(after) => after,
            Err(error) => return Some(format!("the check for lost ticks failed: {error}")),
        };
        let gap = self.client.explain_gaps(&after).await;
        gap.or_else(|| Problem::between(&self.before, &after)).map(|gap| gap.text)
    }
}

impl Client {
    /// Begins a check for answers about one series, or about any.
    pub async fn check_gaps(&self, series: Option<&Series>) -> Result<GapCheck, ClientError> {
        let before = self.known_gaps(series).await?;
        let known = self.explain_gaps(&before).await.map(|gap| gap.text);
        Ok(GapCheck { client: self.clone(), series: series.cloned(), before, known })
    }

    /// The acknowledged ticks that answers about a symbol of a table may lack, or answers about all
    /// symbols. Ask before and after a query; see [`Gaps::generation`].
    ///
    /// # Errors
    /// No member answers.
    pub async fn gaps(
        &self,
        series: Option<(u16, String)>,
        deadline: Duration,
    ) -> Result<Gaps, ClientError> {
        let response = self.within(deadline).ask(Request::Gaps { series }).await?;
        answer!(response, Response::Gaps(gaps) => gaps)
    }

    /// Like [`Client::gaps`], for a [`Series`] and with the timeout of this handle.
    /// [`Client::explain_gaps`] puts them into words.
    pub async fn known_gaps(&self, series: Option<&Series>) -> Result<Gaps, ClientError> {
        let series = series.map(|series| (series.table, series.symbol.clone()));
        self.gaps(series, self.timeout).await
    }

    /// Like [`Problem::of_gaps`], but asks the member which of the partitions have kept their
    /// ticks, and may only lack the last ones. If it does not tell, all count as lost.
    pub async fn explain_gaps(&self, gaps: &Gaps) -> Option<Problem> {
        let journal = if gaps.lost.is_empty() { None } else { self.journal().await.ok().flatten() };
        Problem::of_losses(gaps, &journal.unwrap_or_default())
    }

    /// Waits until no automatic restore runs, because ticks sent meanwhile could duplicate restored
    /// ones. Calls `waiting` once if a restore is running.
    pub async fn wait_for_return(&self, waiting: impl FnOnce(&Gaps)) -> Result<(), ClientError> {
        let ask = || self.persist(|| self.known_gaps(None));
        let mut gaps = ask().await?;
        if gaps.returning > 0 {
            waiting(&gaps);
        }
        while gaps.returning > 0 {
            tokio::time::sleep(ASK_EVERY).await;
            gaps = ask().await?;
        }
        Ok(())
    }
}

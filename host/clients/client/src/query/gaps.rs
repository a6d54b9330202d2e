//! Acknowledged ticks that answers may lack: lost ticks, and those that an automatic restore has
//! not brought back yet.

use super::Series;
use crate::admin::Problem;
use crate::connection::ask::answer;
use crate::message::{Gaps, Request, Response};
use crate::{Client, ClientError};
use core::time::Duration;
use std::sync::{Arc, Mutex};
use zepto_core::lock::Lock;
use zepto_protocol::message::GapsAround;

/// Polling interval while an automatic restore runs.
const ASK_EVERY: Duration = Duration::from_millis(100);

/// Finds out whether the answers between [`Client::check_gaps`] and [`GapCheck::end`] may lack
/// ticks.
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
        self.try_end().await.unwrap_or_else(|failed| Some(failed.to_string()))
    }

    /// As [`Self::end`], but a failed check is an error.
    #[doc(hidden)]
    pub async fn try_end(&self) -> Result<Option<String>, FailedCheck> {
        if self.known.is_some() {
            return Ok(None);
        }
        let after = self.client.known_gaps(self.series.as_ref()).await?;
        Ok(self.end_with(&after).await)
    }

    async fn end_with(&self, after: &Gaps) -> Option<String> {
        let gap = self.client.explain_gaps(after).await;
        gap.or_else(|| Problem::between(&self.before, after)).map(|gap| gap.text)
    }
}

/// It is unknown whether an answer lacks ticks.
#[derive(Debug, thiserror::Error)]
#[error("the check for lost ticks failed: {0}")]
pub struct FailedCheck(#[from] ClientError);

/// The gaps around the reads of one series. Bundles bring them along, so that a small read and its
/// check take one round trip.
#[derive(Debug)]
pub(crate) struct GapNotes {
    series: Series,
    seen: Mutex<Seen>,
}

#[derive(Clone, Debug, Default)]
struct Seen {
    /// Before the first query or cut.
    before: Option<Gaps>,
    /// After the last one. Later pages of a cut need no check: they fail if its ticks are gone.
    after: Option<Gaps>,
}

impl GapNotes {
    pub fn note(&self, GapsAround { before, after }: GapsAround) {
        let mut seen = self.seen.locked();
        seen.before.get_or_insert(before);
        seen.after = Some(after);
    }
}

impl Client {
    /// The same client for one call about a series. Instead of a [`GapCheck`] around the call, ask
    /// for [`Client::noted_gap`] after it.
    #[doc(hidden)]
    #[must_use]
    pub fn noting_gaps(&self, series: Series) -> Self {
        let notes = GapNotes { series, seen: Mutex::default() };
        Self { gap_notes: Some(Arc::new(notes)), ..self.clone() }
    }

    /// What the answers of a client that [notes gaps](Client::noting_gaps) may lack. After a call
    /// without an answer, it tells only what was known before that call.
    #[doc(hidden)]
    pub async fn noted_gap(&self, has_answer: bool) -> Result<Option<String>, FailedCheck> {
        let Some(GapNotes { series, seen }) = self.gap_notes.as_deref() else { return Ok(None) };
        let Seen { before, after } = seen.locked().clone();
        let check = match before {
            Some(before) => self.check_from(Some(series), before).await,
            None if !has_answer => return Ok(None),
            None => return Ok(self.check_gaps(Some(series)).await?.known),
        };
        match after {
            _ if check.known.is_some() || !has_answer => Ok(check.known),
            Some(after) => Ok(check.end_with(&after).await),
            None => check.try_end().await,
        }
    }

    pub(crate) fn gap_notes_of(&self, table: u16, symbol: &str) -> Option<&GapNotes> {
        self.gap_notes
            .as_deref()
            .filter(|it| it.series.table == table && it.series.symbol == symbol)
    }

    /// Precedes a query or a cut that is not in a bundle.
    pub(crate) async fn note_lone_read(&self) -> Result<(), ClientError> {
        let Some(GapNotes { series, seen }) = self.gap_notes.as_deref() else { return Ok(()) };
        if seen.locked().before.is_none() {
            let before = self.known_gaps(Some(series)).await?;
            seen.locked().before.get_or_insert(before);
        }
        seen.locked().after = None;
        Ok(())
    }

    async fn check_from(&self, series: Option<&Series>, before: Gaps) -> GapCheck {
        let known = self.explain_gaps(&before).await.map(|gap| gap.text);
        GapCheck { client: self.clone(), series: series.cloned(), before, known }
    }
}

impl Client {
    /// Begins a check for answers about one series, or about any.
    pub async fn check_gaps(&self, series: Option<&Series>) -> Result<GapCheck, ClientError> {
        let before = self.known_gaps(series).await?;
        Ok(self.check_from(series, before).await)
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

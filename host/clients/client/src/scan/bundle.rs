//! Takes the cut of one series and reads its first pages, in one round trip.
//!
//! A bundle is only a short cut. It gets one quick attempt, and after any failure the reader makes
//! its requests one by one, which handle moves and failovers.

use super::owners::Owners;
use super::pages::Pages;
use super::{Block, Cut, Selection, Symbols};
use crate::connection::ask::answer;
use crate::message::{ReadAnswer, Request, Response};
use crate::query::check_table;
use crate::{Client, ClientError};
use core::time::Duration;
use std::sync::Arc;
use zepto_core::limits::BUNDLE_ROWS_MAX;
use zepto_protocol::message::{BookNotes, Bundle, Questions, SeriesAtCut};
use zepto_store::reading::{Page, Part, Question, Step, Wanted};

/// The time for a bundle. A tenth of the client's timeout applies if that is shorter.
const ANSWER_WITHIN: Duration = Duration::from_secs(1);

/// The whole answers to some questions about one series of a cut.
#[derive(Debug, Default)]
pub(super) struct Ready {
    symbol: u32,
    answers: Vec<(Question, Page)>,
}

impl Ready {
    /// The page that answers a step of the same cut, if it is here.
    pub fn page(&self, step: &Step) -> Option<Page> {
        let [Part { symbols: Some(symbols), .. }] = &step.parts[..] else { return None };
        let (_, page) = self.answers.iter().find(|(question, _)| *question == step.question)?;
        (step.cursor.is_none() && symbols[..] == [self.symbol]).then(|| page.clone())
    }
}

/// A scan at a new cut.
pub(super) struct Opened {
    pub pages: Pages,
    /// Only from a bundle that has asked for them.
    pub notes: Option<BookNotes>,
}

impl Client {
    /// At least so many of the last selected ticks of one symbol, or all. `None` if they do not
    /// come in a bundle.
    pub(crate) async fn bundled_tail(
        &self,
        selection: &Selection,
        ticks: usize,
    ) -> Result<Option<Block>, ClientError> {
        check_table(selection.table)?;
        // The owner may add as many again.
        let Some(ticks) = u32::try_from(ticks).ok().filter(|it| *it < BUNDLE_ROWS_MAX / 2) else {
            return Ok(None);
        };
        let question = selection.question(Wanted::Tail(ticks));
        let ahead = Questions { first: vec![question], ..Questions::default() };
        match self.open_bundled(selection, question, ahead).await? {
            Some(Opened { mut pages, .. }) if !pages.ready.answers.is_empty() => {
                Ok(Some(pages.next().await?.map(|page| page.block).unwrap_or_default()))
            }
            _ => Ok(None),
        }
    }

    /// Takes a cut in a bundle, which also asks some questions about it. The scan is one of
    /// `question`. `None` unless the selection has one name, and its owner has answered.
    pub(super) async fn open_bundled(
        &self,
        &Selection { table, ref symbols, .. }: &Selection,
        question: Question,
        ahead: Questions,
    ) -> Result<Option<Opened>, ClientError> {
        let (Symbols::Named(names), None, None) = (symbols, &self.given, &self.at_cut) else {
            return Ok(None);
        };
        let [name] = &names[..] else { return Ok(None) };
        let id = self.known_ids(names).await?[0];
        let owners = Owners::of(&Self { is_partial: false, ..self.clone() }).await?;
        let partition = owners.view.partition(table, id);
        let Some(owner) = self.inner.connected_owner(&owners.view, partition) else {
            return Ok(None);
        };
        let request = Request::Bundle(Box::new(Bundle {
            table,
            symbol: name.clone(),
            allows_gaps: self.allows_gaps,
            questions: ahead.clone(),
        }));
        let within = ANSWER_WITHIN.min(self.timeout / 10);
        let asked = self.inner.ask_one(&owner.address, &request, within, false).await;
        let read =
            match asked.and_then(|response| answer!(response, Response::Bundle(read) => read)) {
                Ok(all) => all,
                Err(error @ ClientError::Denied(_)) => return Err(error),
                Err(error) => {
                    tracing::debug!(%error, "a read goes on without its bundle");
                    return Ok(None);
                }
            };
        let Some(read) = read else { return Ok(None) };
        let SeriesAtCut { symbol, index, end, pages, notes } = *read;
        if (symbol, end.partition) != (id, partition) {
            return Ok(None);
        }
        let whole = |(question, answer)| match answer {
            ReadAnswer::Step(Ok(page)) if page.done == 1 => Some((question, *page)),
            _ => None,
        };
        let follow_up = ahead.follow_up(&pages);
        let answers =
            ahead.first.into_iter().chain(follow_up).zip(pages).filter_map(whole).collect();
        // A bundle does not tell, so the owner judges every later question.
        let lost = [partition].into_iter().collect();
        let cut = Cut { cluster: owners.view.placement().cluster, index, ends: vec![end], lost };
        let mut pages = Pages::begin(owners, Some(&cut), question, Some(&[id])).await?;
        pages.ready = Arc::new(Ready { symbol, answers });
        Ok(Some(Opened { pages, notes }))
    }
}

//! Finds the owner of the symbol that a query names.
//!
//! Partitions follow from the ids of symbols, so the first query about a name goes to any member,
//! and the client learns the id. The id only chooses the member: the query still has the name, so
//! a wrong one costs a hop and nothing else.

use crate::connection::ask::{LOG_TRY, answer, has_time_for_another};
use crate::message::{Answer, AnswerBody, Query, QueryKind, Request, Response};
use crate::{Client, ClientError, Refusal};
use tokio::time::Instant;
use zepto_core::slot;
use zepto_protocol::message::{Bundle, BundleAnswer, BundledAnswers, BundledReads};

/// The series of a query.
#[derive(Clone, Copy)]
struct Named<'a> {
    table: u16,
    symbol: &'a str,
}

impl Client {
    /// Sends a query with the timeout of this handle: to the owner of its symbol, if that is known
    /// and the caller has given no address.
    pub(super) async fn send_query(&self, query: Query) -> Result<Answer, ClientError> {
        let until = Instant::now() + self.timeout;
        let (table, symbol) = match &query.ask {
            QueryKind::Series { table, symbol, .. } if self.given.is_none() => (*table, symbol),
            _ => {
                self.note_lone_read().await?;
                return answer_of(self.ask(Request::Query(query)).await?);
            }
        };
        let series = Named { table, symbol };
        let mut answer = match self.query_with_gaps(series, &query, until).await? {
            Some(answer) => answer,
            None => {
                self.note_lone_read().await?;
                answer_of(self.ask_about(series, &Request::Query(query.clone()), until).await?)?
            }
        };
        if let AnswerBody::Series(Some(part)) = &mut answer.body
            && self.cached_id(symbol).is_none()
        {
            let id = match part.ticks_mut().first() {
                Some(tick) => Ok(slot::series_of(tick).1),
                None => self.id_of(symbol, until).await,
            };
            match id {
                Ok(id) => self.cache_id(symbol, id),
                Err(error) => tracing::debug!(%error, "the id of a symbol stays unknown"),
            }
        }
        Ok(answer)
    }

    /// Sends a query in a bundle with the gaps of its series, if the client notes these. `None` if
    /// the query has to go alone.
    async fn query_with_gaps(
        &self,
        series: Named<'_>,
        query: &Query,
        until: Instant,
    ) -> Result<Option<Answer>, ClientError> {
        let Named { table, symbol } = series;
        let Some(notes) = self.gap_notes_of(table, symbol) else { return Ok(None) };
        let reads = BundledReads::Query(query.clone());
        let bundle = Bundle { table, symbol: symbol.to_owned(), with_gaps: true, reads };
        let asked = self.ask_about(series, &Request::Bundle(Box::new(bundle)), until).await;
        match asked.and_then(|response| answer!(response, Response::Bundle(all) => *all)) {
            Ok(BundleAnswer { gaps: Some(gaps), reads: BundledAnswers::Query(answer) }) => {
                notes.note(gaps);
                Ok(Some(answer))
            }
            Ok(_) => Err(super::mismatch()),
            // A gap may be the reason why a symbol is unknown.
            Err(ClientError::Refused { reason: Refusal::UnknownSymbol, .. }) => Ok(None),
            Err(ClientError::Unknown(_)) if has_time_for_another(until) => Ok(None),
            Err(error) => Err(error),
        }
    }

    async fn ask_about(
        &self,
        Named { table, symbol }: Named<'_>,
        request: &Request,
        until: Instant,
    ) -> Result<Response, ClientError> {
        match self.cached_id(symbol) {
            Some(id) => {
                let partition = self.inner.views.load().partition(table, id);
                self.ask_owner(request, partition, until).await
            }
            None => self.ask_any(request, self.timeout, until).await,
        }
    }

    /// The id of a symbol that exists. Members know it without the control log.
    async fn id_of(&self, symbol: &str, until: Instant) -> Result<u32, ClientError> {
        let request = Request::Intern { names: vec![symbol.to_owned()] };
        let response = self.ask_any(&request, LOG_TRY, until.min(Instant::now() + LOG_TRY)).await?;
        answer!(response, Response::Interned { ids } if ids.len() == 1 => ids[0])
    }
}

fn answer_of(response: Response) -> Result<Answer, ClientError> {
    answer!(response, Response::Answer(answer) => answer)
}

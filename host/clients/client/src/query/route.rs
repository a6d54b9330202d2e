//! Finds the owner of the symbol that a query names.
//!
//! Partitions follow from the ids of symbols, so the first query about a name goes to any member,
//! and the client learns the id. The id only chooses the member: the query still has the name, so
//! a wrong one costs a hop and nothing else.

use crate::connection::ask::{LOG_TRY, answer};
use crate::message::{Answer, AnswerBody, Query, QueryKind, Request, Response};
use crate::{Client, ClientError};
use tokio::time::Instant;
use zepto_core::slot;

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
            _ => return answer_of(self.ask(Request::Query(query)).await?),
        };
        let series = Named { table, symbol };
        let request = Request::Query(query.clone());
        let mut answer = answer_of(self.ask_about(series, &request, until).await?)?;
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

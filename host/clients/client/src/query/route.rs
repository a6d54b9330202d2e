//! Finds the owner of the symbol that a query names.
//!
//! Partitions follow from the ids of symbols, so the first query about a name goes to any member,
//! and the client learns the id. The id only chooses the member: the query still has the name, so
//! a wrong one costs a hop and nothing else.

use crate::connection::ask::{LOG_TRY, answer};
use crate::message::{Answer, AnswerBody, Query, QueryKind, Request, Response};
use crate::{Client, ClientError};
use std::collections::BTreeMap;
use std::sync::Mutex;
use tokio::time::Instant;
use zepto_core::hash::digest;
use zepto_core::lock::Lock;
use zepto_core::slot;

/// The most ids that a client caches. With more, the cache is cleared.
const IDS_MAX: usize = 1 << 18;

/// The ids of the symbols that were asked about, by the digests of their names.
#[derive(Default)]
pub(crate) struct SymbolIds(Mutex<BTreeMap<u64, u32>>);

impl SymbolIds {
    pub(super) fn get(&self, name: &str) -> Option<u32> {
        self.0.locked().get(&digest(name.as_bytes())).copied()
    }

    fn remember(&self, name: &str, id: u32) {
        let mut ids = self.0.locked();
        if ids.len() >= IDS_MAX {
            ids.clear();
        }
        ids.insert(digest(name.as_bytes()), id);
    }
}

impl Client {
    /// Sends a query with the timeout of this handle: to the owner of its symbol, if that is known
    /// and the caller has given no address.
    pub(super) async fn send_query(&self, query: Query) -> Result<Answer, ClientError> {
        let request = Request::Query(query);
        let until = Instant::now() + self.timeout;
        let (table, symbol) = match &request {
            Request::Query(Query { ask: QueryKind::Series { table, symbol, .. }, .. })
                if self.given.is_none() =>
            {
                (*table, symbol)
            }
            _ => return answer_of(self.ask(request).await?),
        };
        if let Some(id) = self.inner.ids.get(symbol) {
            let partition = self.inner.views.load().partition(table, id);
            return answer_of(self.ask_owner(&request, partition, until).await?);
        }
        let mut answer = answer_of(self.ask_any(&request, self.timeout, until).await?)?;
        if let AnswerBody::Series(Some(part)) = &mut answer.body {
            let id = match part.ticks_mut().first() {
                Some(tick) => Ok(slot::series_of(tick).1),
                None => self.id_of(symbol, until).await,
            };
            match id {
                Ok(id) => self.inner.ids.remember(symbol, id),
                Err(error) => tracing::debug!(%error, "the id of a symbol stays unknown"),
            }
        }
        Ok(answer)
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

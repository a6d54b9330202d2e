//! Names and ids of symbols, and sets of them. Nothing here issues an id.

mod ids;
pub(crate) mod patterns;

pub(crate) use ids::SymbolIds;

use crate::connection::ask::{LOG_TRY, answer};
use crate::message::{ReadAnswer, ReadRequest, Request, Response};
use crate::query::mismatch;
use crate::{Client, ClientError, Refusal};
use core::time::Duration;
use std::sync::atomic::Ordering;
use tokio::time::Instant;
use zepto_core::limits::{INTERN_BATCH_MAX, SCAN_SYMBOLS_MAX, SYMBOL_NAME_BYTES_MAX};
use zepto_core::symbols::{for_cluster, for_programs};

/// Time for a member to answer, which may have to reach the control log first.
const ONE_TRY: Duration = LOG_TRY.saturating_mul(3);

/// Some symbols. One name or a list of names converts to it.
#[derive(Clone, Debug, PartialEq, Eq, serde::Serialize, serde::Deserialize)]
pub enum Symbols {
    /// Every symbol.
    All,
    /// The symbols with these names.
    Named(Vec<String>),
    /// The symbols whose names begin with this text.
    Prefix(String),
}

impl From<&str> for Symbols {
    fn from(name: &str) -> Self {
        Self::Named(vec![name.to_owned()])
    }
}

impl From<Vec<String>> for Symbols {
    fn from(names: Vec<String>) -> Self {
        Self::Named(names)
    }
}

impl<const N: usize> From<[&str; N]> for Symbols {
    fn from(names: [&str; N]) -> Self {
        Self::Named(names.map(str::to_owned).into())
    }
}

/// The end of a list of symbols.
struct Listed {
    /// The first id that was not issued yet.
    next: u32,
    /// Whether it is from a node that has not reached the leader.
    may_be_stale: bool,
}

impl Client {
    /// All symbols whose names begin with a prefix, with their ids, sorted by name. A symbol stays
    /// in the list when its ticks are gone.
    pub async fn list_symbols(&self, prefix: &str) -> Result<Vec<(u32, String)>, ClientError> {
        let mut all = Vec::new();
        let give = |id, name| all.push((for_programs(id), name));
        if self.list_from(prefix, 0, None, give).await?.may_be_stale {
            // A node that is cut off from the others takes no cut, as for a read of their ticks.
            self.allowing_gaps().cut().await?;
        }
        all.sort_unstable_by(|a, b| a.1.cmp(&b.1));
        Ok(all)
    }

    /// The ids of names; `None` for a name that has none. Unlike [`Client::intern`], it issues
    /// nothing.
    pub async fn find_symbols(&self, names: &[String]) -> Result<Vec<Option<u32>>, ClientError> {
        let mut all = Vec::with_capacity(names.len());
        for batch in names.chunks(INTERN_BATCH_MAX) {
            let answer = self.ask_about_symbols(ReadRequest::Find(batch.to_vec())).await?;
            let ReadAnswer::Find(ids) = answer else { return Err(mismatch()) };
            self.note_issued(ids.iter().flatten().copied());
            all.extend(ids.into_iter().map(|id| id.map(for_programs)));
        }
        if all.len() == names.len() { Ok(all) } else { Err(mismatch()) }
    }

    /// The names of ids; `None` for an id that was never issued.
    pub async fn symbol_names(&self, ids: &[u32]) -> Result<Vec<Option<String>>, ClientError> {
        let mut all = Vec::with_capacity(ids.len());
        for batch in ids.chunks(SCAN_SYMBOLS_MAX) {
            // In programs, zero means that a tick has no symbol.
            let of_cluster = |id: &u32| if *id == 0 { u32::MAX } else { for_cluster(*id) };
            let batch: Vec<u32> = batch.iter().map(of_cluster).collect();
            let answer = self.ask_about_symbols(ReadRequest::Names(batch.clone())).await?;
            let ReadAnswer::Names(names) = answer else { return Err(mismatch()) };
            self.note_issued(
                batch.iter().zip(&names).filter_map(|(id, it)| it.as_ref().map(|_| *id)),
            );
            all.extend(names);
        }
        if all.len() == ids.len() { Ok(all) } else { Err(mismatch()) }
    }

    fn note_issued(&self, ids: impl Iterator<Item = u32>) {
        let issued = ids.max().map_or(0, |id| id.saturating_add(1));
        self.inner.symbols.fetch_max(issued, Ordering::AcqRel);
    }

    /// The cluster's ids of names that must exist.
    pub(crate) async fn known_ids(&self, names: &[String]) -> Result<Vec<u32>, ClientError> {
        if let Some(ids) = self.at_cut.as_ref().and_then(|at_cut| at_cut.known_ids(names)) {
            return Ok(ids);
        }
        if let [name] = names
            && let Some(id) = self.cached_id(name)
        {
            return Ok(vec![id]);
        }
        let ids = self.find_symbols(names).await?;
        if let ([name], [Some(id)]) = (names, &ids[..]) {
            self.cache_id(name, for_cluster(*id));
        }
        let mut unknown = names.iter().zip(&ids).filter(|(_, id)| id.is_none());
        let Some((name, _)) = unknown.next() else {
            return Ok(ids.into_iter().flatten().map(for_cluster).collect());
        };
        let name: String = name.chars().take(SYMBOL_NAME_BYTES_MAX).collect();
        let text = match unknown.count() {
            0 if name.contains(['*', '?']) => {
                format!("there is no symbol {name:?}; names and prefixes are no patterns")
            }
            0 => format!("there is no symbol {name:?}"),
            more => format!("there is no symbol {name:?}, and {more} more names are unknown"),
        };
        Err(ClientError::Refused { reason: Refusal::UnknownSymbol, text })
    }

    /// Calls `give` with the cluster id and name of each symbol with `prefix`, starting at id
    /// `from`. Ids below `issued` are known to exist. Returns the first id that was not examined.
    pub(crate) async fn each_symbol(
        &self,
        prefix: &str,
        from: u32,
        issued: Option<u32>,
        give: impl FnMut(u32, String),
    ) -> Result<u32, ClientError> {
        Ok(self.list_from(prefix, from, issued, give).await?.next)
    }

    async fn list_from(
        &self,
        prefix: &str,
        mut from: u32,
        mut issued: Option<u32>,
        mut give: impl FnMut(u32, String),
    ) -> Result<Listed, ClientError> {
        let mut may_be_stale = false;
        loop {
            let request = ReadRequest::List { prefix: prefix.to_owned(), from, issued };
            let answer = self.ask_about_symbols(request).await?;
            let ReadAnswer::List { symbols, next, issued: known, may_be_stale: is_behind } = answer
            else {
                return Err(mismatch());
            };
            may_be_stale |= is_behind;
            symbols.into_iter().for_each(|(id, name)| give(id, name));
            if next >= known {
                self.note_issued(known.checked_sub(1).into_iter());
                return Ok(Listed { next, may_be_stale });
            } else if next <= from {
                return Err(mismatch());
            }
            from = next;
            issued = Some(known);
        }
    }

    async fn ask_about_symbols(&self, request: ReadRequest) -> Result<ReadAnswer, ClientError> {
        let until = Instant::now() + self.timeout;
        let response = self.ask_again(&Request::Read(request), ONE_TRY, until).await?;
        answer!(response, Response::Read(answer) => answer)
    }
}

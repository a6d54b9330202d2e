//! Counts and summaries of all symbols. While these are few, one member collects them in one
//! answer, which all who ask at the same time share. With more, a scan reads them page by page.

use super::owners::Owners;
use super::pages::Pages;
use super::{Count, KindSet, TimeRange};
use crate::connection::ask::answer;
use crate::message::{Missing, ReadAnswer, ReadRequest, Request, Response};
use crate::query::{Summaries, Summary};
use crate::{Client, ClientError};
use std::collections::BTreeMap;
use zepto_core::counting::Counting;
use zepto_core::limits::SCAN_SYMBOLS_MAX;
use zepto_store::reading::{Question, Wanted};

/// How much each table has.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Totals {
    /// The tables that have symbols.
    pub tables: BTreeMap<u16, Count>,
    /// The owners whose symbols are missing; empty unless the client is [`Client::partial`].
    pub missing: Vec<Missing>,
}

impl Client {
    /// The numbers of symbols and ticks in each table.
    pub async fn totals(&self) -> Result<Totals, ClientError> {
        if self.has_many_symbols().await? {
            return self.pages_of_all(Wanted::Count).await?.counts().await;
        }
        let Summaries { rows, missing } = self.summaries_at_once().await?;
        let mut tables = BTreeMap::<u16, Count>::new();
        for (table, _, summary) in rows {
            tables.entry(table).or_default().add(Count { symbols: 1, ticks: summary.ticks });
        }
        Ok(Totals { tables, missing })
    }

    /// The summary of every symbol in every table.
    pub async fn summaries(&self) -> Result<Summaries, ClientError> {
        if self.counting != Counting::default() || self.has_many_symbols().await? {
            let pages = self.pages_of_all(Wanted::Summaries(self.counting)).await?;
            return pages.summaries(self.counting).await;
        }
        self.summaries_at_once().await
    }

    /// Gives `take` the table, the name and the summary of every symbol, in no order. Unlike
    /// [`Self::summaries`], it holds only a few pages.
    #[doc(hidden)]
    pub async fn each_summary(
        &self,
        mut take: impl FnMut(u16, String, Summary),
    ) -> Result<(), ClientError> {
        let mut pages = self.pages_of_all(Wanted::Summaries(Counting::default())).await?;
        pages
            .all(|page| {
                for (table, _, name, summary) in page.summaries {
                    take(table, name, summary);
                }
            })
            .await
    }

    async fn pages_of_all(&self, wanted: Wanted) -> Result<Pages, ClientError> {
        let question = Question { table: None, times: TimeRange::ALL, kinds: KindSet::ALL, wanted };
        Pages::begin(Owners::of(self).await?, None, question, None).await
    }

    async fn has_many_symbols(&self) -> Result<bool, ClientError> {
        let request = ReadRequest::List { prefix: String::new(), from: u32::MAX, issued: Some(0) };
        let response = self.ask(Request::Read(request)).await?;
        let issued = answer!(response, Response::Read(ReadAnswer::List { issued, .. }) => issued)?;
        Ok(issued as usize > SCAN_SYMBOLS_MAX)
    }
}

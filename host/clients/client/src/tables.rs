//! The names of tables. All other calls take their numbers.
//!
//! ```no_run
//! use zepto_client::query::Series;
//!
//! # async fn example(client: zepto_client::Client) -> Result<(), Box<dyn std::error::Error>> {
//! let table = client.table_number(&"simulated".parse()?).await?;
//! let last = client.last(Series { table, .."ES".into() }, ..).await?;
//! # Ok(()) }
//! ```

pub use zepto_core::tables::{Table, TableError, TableName, TableRef, Tables};

use crate::admin::Operation;
use crate::connection::ask::{answer, impossible};
use crate::message::{Request, Response};
use crate::{Client, ClientError};
use zepto_core::limits::TABLES_MAX;
use zepto_core::lock::Lock;

/// The error of a client for a name that gives no table.
#[doc(hidden)]
pub fn refused(error: &TableError) -> ClientError {
    impossible(error.to_string())
}

/// These calls fail with [`ClientError::Unsupported`] at a node that knows no names of tables.
impl Client {
    /// The tables that have names, and that the identity may use.
    ///
    /// # Errors
    /// The control log cannot be reached.
    pub async fn tables(&self) -> Result<Tables, ClientError> {
        self.ask_for_tables(true).await
    }

    /// As [`Self::tables`], but without a leader, so the newest may be missing.
    #[doc(hidden)]
    pub async fn tables_at_node(&self) -> Result<Tables, ClientError> {
        self.ask_for_tables(false).await
    }

    /// The number of a table. A number needs no request, nor does a name that a connected
    /// client knows. Only an unknown name needs a leader.
    ///
    /// # Errors
    /// [`ClientError::Refused`] if no table has the name, or the identity may not use it.
    pub async fn table_number(&self, table: &TableRef) -> Result<u16, ClientError> {
        let cached = self.inner.tables.locked().number_of(table).ok();
        let is_number = matches!(table, TableRef::Number(_));
        if let Some(number) = cached.filter(|_| is_number || self.knows_its_cluster()) {
            return Ok(number);
        }
        match self.tables_at_node().await?.number_of(table) {
            Ok(number) => Ok(number),
            Err(_) => self.tables().await?.number_of(table).map_err(|why| refused(&why)),
        }
    }

    /// Gives a table a name for good. Without a `number`, it takes the highest table that has
    /// neither a name nor ticks.
    ///
    /// # Errors
    /// [`ClientError::Refused`] if the name or the number is defined already, or no table is free.
    pub async fn create_table(
        &self,
        name: &TableName,
        number: Option<u16>,
    ) -> Result<Table, ClientError> {
        let mut known = self.tables().await?;
        loop {
            if let Some(table) = known.named(name) {
                return Err(refused(&TableError::Defined(table.clone())));
            }
            let chosen = match number {
                Some(number) => number,
                None => self.free_table(&known).await?,
            };
            let table = Table { number: chosen, name: name.clone() };
            let Err(error) = self.define_table(&table).await else { return Ok(table) };
            if number.is_some() || !matches!(error, ClientError::Refused { .. }) {
                return Err(error);
            }
            // Another client may have taken that number meanwhile.
            known = self.tables().await?;
            if known.numbered(chosen).is_none() && known.named(name).is_none() {
                return Err(error);
            }
        }
    }

    /// Has the cluster keep a definition, unless it has the same one.
    #[doc(hidden)]
    pub async fn define_table(&self, table: &Table) -> Result<(), ClientError> {
        self.operate(Operation::DefineTable(table.clone()), self.timeout).await.map(drop)
    }

    async fn free_table(&self, known: &Tables) -> Result<u16, ClientError> {
        let used = Self { is_partial: false, ..self.clone() }.totals().await?.tables;
        let is_free = |number: &u16| {
            known.numbered(*number).is_none() && used.get(number).is_none_or(|it| it.ticks == 0)
        };
        // Table 0 gets the ticks of all who name none.
        (1..TABLES_MAX).rfind(is_free).ok_or_else(|| {
            impossible(format!("all {TABLES_MAX} tables have a name or ticks; use one of them"))
        })
    }

    async fn ask_for_tables(&self, is_current: bool) -> Result<Tables, ClientError> {
        let response = self.ask(Request::Tables { is_current }).await?;
        let all = answer!(response, Response::Tables(all) => all)?;
        self.inner.tables.locked().clone_from(&all);
        Ok(all)
    }
}

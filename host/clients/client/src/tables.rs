//! The names and the fields of tables. All other calls take their numbers.
//!
//! ```no_run
//! use zepto_client::query::Series;
//!
//! # async fn example(client: zepto_client::Client) -> Result<(), Box<dyn std::error::Error>> {
//! let table = client.table_number(&"simulated".parse()?).await?;
//! let last = client.last(Series { table, .."ES".into() }, ..).await?;
//! # Ok(()) }
//! ```

pub use zepto_core::fields::{Field, FieldError, FieldType, Fields};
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

impl Client {
    /// The tables that have names, and that the identity may use.
    ///
    /// # Errors
    /// The control log cannot be reached.
    pub async fn tables(&self) -> Result<Tables, ClientError> {
        self.ask_for_tables(true).await
    }

    /// As [`Self::tables`], but it also answers without a leader.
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

    /// The definition of a table that has fields; `None` for one of plain ticks.
    /// It needs a leader only if the node knows less than this client.
    ///
    /// # Errors
    /// No node answers.
    pub async fn table_with_fields(&self, number: u16) -> Result<Option<Table>, ClientError> {
        if number == 0 {
            return Ok(None);
        }
        let fields = |all: &Tables| all.numbered(number).map_or(0, |table| table.fields.len());
        let cached = self.inner.tables.locked().numbered(number).map(|table| table.fields.len());
        // A named table of plain ticks never gets fields.
        if cached == Some(0) && self.knows_its_cluster() {
            return Ok(None);
        }
        let known = cached.unwrap_or(0);
        let mut all = self.tables_at_node().await?;
        if fields(&all) < known {
            all = self.tables().await?;
        }
        Ok(all.numbered(number).filter(|table| table.has_fields()).cloned())
    }

    /// The definition of a table that must have fields.
    ///
    /// # Errors
    /// [`ClientError::Refused`] if there is no such table, or it has plain ticks.
    pub async fn row_table(&self, table: &TableRef) -> Result<Table, ClientError> {
        let number = self.table_number(table).await?;
        let plain = || refused(&TableError::NoFields(table.clone()));
        self.table_with_fields(number).await?.ok_or_else(plain)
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
        self.create_table_with(name, number, &Fields::default()).await
    }

    /// As [`Self::create_table`], for [rows](crate::rows) with these fields.
    ///
    /// # Errors
    /// Also refused if the table with this `number` has ticks, which no reader of rows would see.
    pub async fn create_table_with(
        &self,
        name: &TableName,
        number: Option<u16>,
        fields: &Fields,
    ) -> Result<Table, ClientError> {
        let mut known = self.tables().await?;
        loop {
            if let Some(table) = known.named(name) {
                return Err(refused(&TableError::Defined(table.clone())));
            }
            let chosen = match number {
                Some(number) if fields.is_empty() => number,
                Some(number) if !self.used_tables().await?.contains(&number) => number,
                Some(number) => {
                    return Err(impossible(format!(
                        "table {number} has ticks, so it cannot get fields; leave the number out"
                    )));
                }
                None => self.free_table(&known).await?,
            };
            let table = Table { number: chosen, name: name.clone(), fields: fields.clone() };
            known.define(&table).map_err(|why| refused(&why))?;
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

    /// Adds fields behind those of a table, and returns its definition. Its stored rows have no
    /// values in them.
    ///
    /// # Errors
    /// [`ClientError::Refused`] if the table has plain ticks, a field of such a name, or too many.
    pub async fn add_fields(&self, table: &TableRef, more: &Fields) -> Result<Table, ClientError> {
        let mut known = self.tables().await?;
        loop {
            let number = known.number_of(table).map_err(|why| refused(&why))?;
            let old = known.numbered(number).filter(|it| it.has_fields()).cloned();
            let old = old.ok_or_else(|| refused(&TableError::NoFields(table.clone())))?;
            let mut new = old.clone();
            let added = more.iter().try_for_each(|field| new.fields.push(field.clone()));
            added.map_err(|why| impossible(format!("table {}: {why}", old.name)))?;
            let Err(error) = self.define_table(&new).await else { return Ok(new) };
            if !matches!(error, ClientError::Refused { .. }) {
                return Err(error);
            }
            // Another client may have added fields meanwhile.
            known = self.tables().await?;
            if known.numbered(number) == Some(&old) {
                return Err(error);
            }
        }
    }

    /// Has the cluster keep a definition, unless it has the same one.
    #[doc(hidden)]
    pub async fn define_table(&self, table: &Table) -> Result<(), ClientError> {
        let defined = self.operate(Operation::DefineTable(table.clone()), self.timeout).await;
        defined?;
        let tables = &mut *self.inner.tables.locked();
        // What contradicts it is from another cluster.
        if tables.define(table).is_err() {
            *tables = Tables::default();
        }
        Ok(())
    }

    /// The numbers of the tables that have ticks.
    async fn used_tables(&self) -> Result<Vec<u16>, ClientError> {
        let all = Self { is_partial: false, ..self.allowing_gaps() }.totals().await?.tables;
        Ok(all.into_iter().filter(|(_, count)| count.ticks > 0).map(|(number, _)| number).collect())
    }

    async fn free_table(&self, known: &Tables) -> Result<u16, ClientError> {
        let used = self.used_tables().await?;
        let is_free = |number: &u16| known.numbered(*number).is_none() && !used.contains(number);
        // Table 0 gets the ticks of all who name none.
        (1..TABLES_MAX).rfind(is_free).ok_or_else(|| {
            impossible(format!("all {TABLES_MAX} tables have a name or ticks; use one of them"))
        })
    }

    async fn ask_for_tables(&self, is_current: bool) -> Result<Tables, ClientError> {
        let response = self.ask(Request::Tables { is_current }).await?;
        let all = answer!(response, Response::Tables(all) => all)?;
        *self.inner.tables.locked() = all.clone();
        Ok(all)
    }
}

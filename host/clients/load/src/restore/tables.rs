//! Gives the tables of a snapshot or a journal their names in the cluster that gets the ticks.

use zepto_client::tables::{Table, TableError, Tables};
use zepto_client::{Client, ClientError};

/// Why tables do not get their names.
#[derive(Debug, thiserror::Error)]
pub enum NamingError {
    /// The cluster does not answer, or refuses.
    #[error(transparent)]
    Cluster(#[from] ClientError),
    /// The cluster has another definition. Ticks keep their number, so they would get another name.
    #[error(
        "table {} of these files is called {}{}, but in the cluster {why}",
        .table.number,
        .table.name,
        with_fields(.table)
    )]
    Differs {
        /// The definition in the files.
        table: Table,
        /// What the cluster has.
        why: TableError,
    },
}

fn with_fields(table: &Table) -> String {
    if table.has_fields() { format!(" and has the fields {}", table.fields) } else { String::new() }
}

/// What a restore does to the definitions of tables.
#[derive(Debug, Default)]
pub struct Naming {
    /// The definitions of the files that the cluster lacks, or has with fewer fields.
    pub new: Vec<Table>,
    /// The definitions of the cluster that the files lack.
    pub only_in_cluster: Vec<Table>,
}

impl Naming {
    /// Compares the names in the files with those of a cluster. Changes nothing.
    ///
    /// # Errors
    /// They contradict each other, or no node answers.
    pub async fn compare(client: &Client, wanted: &Tables) -> Result<Self, NamingError> {
        let mut known = match wanted.is_empty() {
            // Files without names need no leader.
            true => client.tables_at_node().await?,
            false => client.tables().await?,
        };
        let mut new = Vec::new();
        for table in wanted.iter() {
            let differs = |why| NamingError::Differs { table: table.clone(), why };
            new.extend(known.define(table).map_err(differs)?.then(|| table.clone()));
        }
        known.retain(|number| wanted.numbered(number).is_none());
        Ok(Self { new, only_in_cluster: known.iter().cloned().collect() })
    }

    /// Has the cluster keep the new definitions.
    ///
    /// # Errors
    /// The control log cannot decide, or has got another definition meanwhile.
    pub async fn define(&self, client: &Client) -> Result<(), ClientError> {
        for table in &self.new {
            client.define_table(table).await?;
        }
        Ok(())
    }
}

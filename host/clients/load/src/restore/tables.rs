//! Gives the tables of a snapshot their names in the cluster that it is restored into.

use zepto_client::tables::{Table, TableError, Tables};
use zepto_client::{Client, ClientError};

/// Why the tables of a snapshot do not get their names.
#[derive(Debug, thiserror::Error)]
pub enum NamingError {
    /// The cluster does not answer, or refuses.
    #[error(transparent)]
    Cluster(#[from] ClientError),
    /// The cluster has another definition. Ticks keep their number, so they would get another name.
    #[error(
        "table {} of the snapshot is called {}, but in the cluster {why}; restore its other tables \
         with --table, or restore it into another cluster",
        .table.number,
        .table.name
    )]
    Differs {
        /// The definition in the snapshot.
        table: Table,
        /// What the cluster has.
        why: TableError,
    },
}

/// The definitions that a cluster lacks.
///
/// # Errors
/// One of them contradicts the cluster's, or a node of it knows no names.
pub async fn lacking(client: &Client, wanted: &Tables) -> Result<Vec<Table>, NamingError> {
    let mut lacking = Vec::new();
    if wanted.is_empty() {
        return Ok(lacking);
    }
    let mut known = client.tables().await?;
    for table in wanted.iter() {
        let differs = |why| NamingError::Differs { table: table.clone(), why };
        lacking.extend(known.define(table).map_err(differs)?.then(|| table.clone()));
    }
    Ok(lacking)
}

/// Has a cluster keep the definitions that it lacks, or none if one contradicts its own.
///
/// # Errors
/// As for [`lacking`], or the control log cannot decide.
pub async fn define(client: &Client, wanted: &Tables) -> Result<(), NamingError> {
    for table in lacking(client, wanted).await? {
        client.define_table(&table).await?;
    }
    Ok(())
}

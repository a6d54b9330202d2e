//! Tells the operator what a restore does to the names of tables.

use zepto_client::Client;
use zepto_client::tables::{Table, Tables};
use zepto_console::failure::Failure;
use zepto_console::remark;
use zepto_load::restore::tables::{Naming, NamingError};

/// The files from which ticks are restored.
pub(super) struct Files<'a> {
    /// The names of their tables.
    pub names: Tables,
    /// Whether ticks of a table may be sent.
    pub may_have_ticks: &'a (dyn Fn(u16) -> bool + Sync),
    /// What the operator can do if a name contradicts the cluster's.
    pub advice: &'a str,
}

/// Compares the names with the cluster's, and says where they differ.
pub(super) async fn check(
    client: &Client,
    files: Files<'_>,
    doing: &str,
) -> Result<Naming, Failure> {
    let naming = match Naming::compare(client, &files.names).await {
        Ok(naming) => naming,
        Err(NamingError::Cluster(error)) => return Err(Failure::of_client(doing, &error)),
        Err(error) => return Err(Failure::failed(doing, format!("{error}; {}", files.advice))),
    };
    for Table { number, name, fields } in &naming.new {
        let more =
            if fields.is_empty() { String::new() } else { format!(" and the fields {fields}") };
        remark!(
            "zepto-host: the restore gives table {number} the name {name}{more}, as in the files"
        );
    }
    for Table { number, name, .. } in &naming.only_in_cluster {
        if (files.may_have_ticks)(*number) {
            remark!(
                "zepto-host: warning: the files have no name for table {number}; any ticks of it \
                 go to the cluster's table {name}"
            );
        }
    }
    Ok(naming)
}

//! The cluster and the selection to which a position belongs.

use super::SubscriberOptions;
use crate::ClientError;
use crate::connection::ask::impossible;
use crate::query::KindSet;
use crate::scan::Symbols;
use sha2::{Digest, Sha256};
use std::collections::BTreeSet;

/// What a position belongs to.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Origin {
    pub cluster: u128,
    /// The digest of the selection.
    pub selection: u64,
    /// For a list of names, the cluster's ids in ascending order: they show which names of a longer
    /// list are new. Positions of format 1 have none.
    pub listed: Vec<u32>,
}

impl Origin {
    /// The origin of a subscriber. `ids` are those of its symbols.
    pub fn of(cluster: u128, options: &SubscriberOptions, ids: &[u32]) -> Self {
        let SubscriberOptions { table, kinds, from_ns, symbols, .. } = options;
        let filter = format!("{table} {} {}", from_ns.unwrap_or(0), kinds_text(*kinds));
        Self::new(cluster, filter, symbols, ids)
    }

    /// The origin of a read, after which a subscriber may choose any kinds and start time.
    pub fn of_read(cluster: u128, table: u16, symbols: &Symbols, ids: &[u32]) -> Self {
        Self::new(cluster, format!("{table} read"), symbols, ids)
    }

    fn new(cluster: u128, mut text: String, symbols: &Symbols, ids: &[u32]) -> Self {
        let mut listed = Vec::new();
        match symbols {
            Symbols::All => text.push('*'),
            Symbols::Prefix(prefix) => text.extend(["*", prefix]),
            Symbols::Named(names) => {
                text.extend(BTreeSet::from_iter(names).into_iter().flat_map(|name| [",", name]));
                listed.extend(BTreeSet::from_iter(ids));
            }
        }
        Self { cluster, selection: digest(&text), listed }
    }

    /// Whether a selected symbol was added to the list since.
    pub fn lacks(&self, id: u32) -> bool {
        !self.listed.is_empty() && self.listed.binary_search(&id).is_err()
    }

    pub fn check_cluster(&self, ours: u128) -> Result<(), ClientError> {
        let theirs = self.cluster;
        if ours == theirs {
            return Ok(());
        }
        Err(impossible(format!(
            "the position is of cluster {theirs:032x}, not of {ours:032x}; connect to that \
             cluster, or begin without the position"
        )))
    }

    /// Whether the options select the same, apart from added names. For a list of names, `ids` has
    /// the id of each.
    pub fn fits(&self, options: &SubscriberOptions, ids: &[u32]) -> bool {
        let mut before = options.clone();
        if let Symbols::Named(names) = &mut before.symbols {
            let mut ids = ids.iter();
            names.retain(|_| !ids.next().is_some_and(|id| self.lacks(*id)));
        }
        let of_read = Self::of_read(self.cluster, before.table, &before.symbols, &[]);
        [Self::of(self.cluster, &before, &[]), of_read]
            .iter()
            .any(|it| it.selection == self.selection)
    }
}

pub(crate) fn other_selection() -> ClientError {
    let text = "the position is of another selection; select the same symbols, table, kinds and \
                start time, or begin without the position; names can be added to a position that \
                this release has saved";
    impossible(text.into())
}

fn kinds_text(kinds: KindSet) -> String {
    (0..=u8::MAX).map(|kind| if kinds.contains(kind) { '1' } else { '0' }).collect()
}

pub(crate) fn kinds_digest(kinds: KindSet) -> u64 {
    digest(&kinds_text(kinds))
}

pub(super) fn digest(text: &str) -> u64 {
    Sha256::digest(text).iter().take(8).fold(0, |word, byte| word << 8 | u64::from(*byte))
}

//! What the control log and the manifest of a snapshot both say about it.

use crate::feeds::FeedPosition;
use crate::hash::{digest, mix};
use crate::partitions::Partitions;
use serde::{Deserialize, Serialize};
use zepto_abi::{Incarnation, NodeId};

/// What the control log has fixed about a snapshot whose files are being written.
#[derive(Clone, Copy, Debug)]
pub struct Header<'a> {
    /// The name of the snapshot.
    pub name: &'a str,
    /// Whether the cluster makes the snapshot by itself.
    pub is_scheduled: bool,
    /// Index of the log entry that fixed the cut.
    pub index: u64,
    /// The time of the cut: milliseconds since 1970, UTC.
    pub cut_ms: u64,
    /// How far feeds were.
    pub feeds: &'a [FeedPosition],
}

/// The node that wrote a snapshot when it stopped.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Writer {
    /// The node.
    pub node: NodeId,
    /// Its incarnation.
    pub incarnation: Incarnation,
    /// The last index at which any partition was empty. Nodes that stop together have the same.
    pub generation: u64,
}

/// What a node has written, as far as a manifest names it.
#[derive(Clone, Copy, Debug)]
pub struct Written<'a> {
    /// The node.
    pub node: NodeId,
    /// Its folder.
    pub folder: &'a str,
    /// The partitions.
    pub partitions: &'a Partitions,
    /// A digest of the checksums of its files.
    pub files: u64,
}

/// Identifies what all nodes have written, in the order of their ids. A manifest of this round is
/// about exactly this.
pub fn round<'a>(all: impl IntoIterator<Item = Written<'a>>) -> u64 {
    let written = all.into_iter().filter(|written| !written.partitions.is_empty());
    written.fold(0, |sum, Written { node, folder, partitions, files }| {
        let folder = digest(folder.as_bytes());
        let partitions = digest(partitions.to_string().as_bytes());
        [u64::from(node.0), folder, partitions, files]
            .iter()
            .fold(sum, |sum, word| mix(sum ^ mix(*word)).wrapping_add(1))
    })
}

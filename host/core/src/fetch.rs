//! How a copy asks another one for ticks, and the answer.

use crate::slot::Expired;
use serde::{Deserialize, Serialize};
use zepto_abi::{Epoch, Incarnation, NodeId, PartitionId};

/// A table and a symbol.
pub type SeriesKey = (u16, u32);

/// A request for the next ticks of a partition. Repeating it does no harm.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Fetch {
    /// The partition.
    pub partition: PartitionId,
    /// The first sequence.
    pub from: u64,
    /// What the ticks are for.
    pub purpose: Purpose,
}

/// What ticks are fetched for.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Purpose {
    /// A hole in a copy that a journal has brought back.
    Repair {
        /// The base epoch of the copy that the other node has offered.
        base_epoch: Epoch,
        /// The sequence after the hole.
        to: u64,
        /// The lowest and the highest series of the hole.
        series: (SeriesKey, SeriesKey),
    },
    /// A new copy. The owner knows where its pages end.
    Fill {
        /// The incarnation of the owner, and its [number](crate::slot::Control::Fetch) of the fill.
        attempt: (Incarnation, u64),
        /// The node with the copy.
        node: NodeId,
        /// The ticks that the copy has stored in this attempt; `None` before the first page.
        stored: Option<u64>,
        /// Whether the copy takes no further page. It tells why when the owner ends the fill.
        has_failed: bool,
    },
}

/// All that a copy has of the wanted ticks, up to a sequence.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Page {
    /// The sequence at which the next page begins.
    pub to: u64,
    /// The ticks, as chunks.
    #[serde(with = "serde_bytes")]
    pub chunks: Vec<u8>,
    /// The copy has carried out the deletions up to this index of the log.
    pub deleted: u64,
    /// Every later owner has the same ticks below this sequence. Zero if that is not told.
    pub settled: u64,
    /// Whether the copy may have a hole among these ticks.
    pub has_holes: bool,
    /// `None` unless its retention has dropped ticks of this page or of later ones.
    pub retained: Option<Retained>,
}

/// What retention has left of the series of a [`Page`].
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Retained {
    /// The series that still have a tick before the page, in order. They lack no later one.
    pub unbroken: Vec<SeriesKey>,
    /// The dropped ticks of the page. One entry stands for all series that were removed.
    pub expired: Vec<Expired>,
}

/// Why there is no page.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum NoPage {
    /// Ask again after a pause.
    Later,
    /// The copy has nothing more to give.
    End,
}

impl Fetch {
    /// Whether the request asks for the ticks of a series.
    pub fn wants(&self, key: SeriesKey) -> bool {
        match self.purpose {
            Purpose::Repair { series: (low, high), .. } => (low..=high).contains(&key),
            Purpose::Fill { .. } => true,
        }
    }
}

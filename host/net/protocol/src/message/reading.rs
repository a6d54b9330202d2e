//! Scans, subscriptions, and what readers ask about symbols.

use super::encoding::bounded_names;
use serde::{Deserialize, Serialize};
use zepto_core::partitions::Partitions;
use zepto_core::version::Version;
use zepto_core::{Incarnation, NodeId};
use zepto_store::reading::{
    BookStart, End, Page, SeriesBars, Step, StepError, StoredChunk, Wanted,
};
use zepto_store::subscription::ShardRequest;

/// A request of a reader. It changes nothing in the cluster.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum ReadRequest {
    /// The owner's part of a cut: the ends of those of these partitions that the node owns.
    Ends(Partitions),
    /// A page of a scan.
    Step(Step),
    /// Opens a lane to a subscriber.
    Subscribe(SubscribeRequest),
    /// The ids of at most `INTERN_BATCH_MAX` names.
    Find(#[serde(deserialize_with = "bounded_names")] Vec<String>),
    /// The names of at most `SCAN_SYMBOLS_MAX` ids.
    Names(Vec<u32>),
    /// A page of the symbols whose names begin with a prefix, in order of id.
    List {
        /// The prefix.
        prefix: String,
        /// The first id.
        from: u32,
        /// The ids below this one exist. A node that knows fewer catches up with the log, or
        /// refuses. Without it, the node catches up if it can.
        issued: Option<u32>,
    },
    /// As [`Self::Ends`], for a partial answer: the log may confirm the owner for a silent replica.
    PartialEnds(Partitions),
}

impl ReadRequest {
    pub(super) const fn since(&self) -> Version {
        match self {
            Self::Step(step) => match step.question.wanted {
                Wanted::CountedLast(_)
                | Wanted::CountedSummaries(_)
                | Wanted::PresentSummaries
                | Wanted::Spans
                | Wanted::First(_)
                | Wanted::Bars { .. }
                | Wanted::Book(_)
                | Wanted::Tail(_) => Version::CHECKS,
                Wanted::Chunks(_) => Version::HISTORY,
                _ => Version::SCANS,
            },
            Self::PartialEnds(_) => Version::CORRECTIONS,
            _ => Version::SCANS,
        }
    }
}

/// The answer to a [`ReadRequest`] of the same name.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum ReadAnswer {
    /// To [`ReadRequest::Ends`].
    Ends {
        /// The index of the owner's view.
        index: u64,
        /// All copies have the ticks below these sequences.
        ends: Vec<End>,
    },
    /// To [`ReadRequest::Step`].
    Step(Result<Box<Page>, StepError>),
    /// To [`ReadRequest::Subscribe`]: the node has offered a lane in shared memory, or waits for
    /// one over TCP.
    Subscribe,
    /// To [`ReadRequest::Find`].
    Find(Vec<Option<u32>>),
    /// To [`ReadRequest::Names`].
    Names(Vec<Option<String>>),
    /// To [`ReadRequest::List`].
    List {
        /// Ids and names.
        symbols: Vec<(u32, String)>,
        /// The first id of the next page.
        next: u32,
        /// The ids below this one exist.
        issued: u32,
    },
    /// To [`ReadRequest::Step`]: a page, and its [`Page::chunks`].
    Chunks(Box<Page>, Vec<StoredChunk>),
    /// To [`ReadRequest::Step`]: a page, and its [`Page::bars`].
    Bars(Box<Page>, Vec<SeriesBars>),
    /// To [`ReadRequest::Step`]: a page, and its [`Page::book`].
    Book(Box<Page>, BookStart),
}

impl ReadAnswer {
    /// The answer to a step. It has room for the fields that a page does not encode.
    pub fn of_step(page: Result<Page, StepError>) -> Self {
        let mut page = match page {
            Ok(page) => Box::new(page),
            Err(error) => return Self::Step(Err(error)),
        };
        if !page.chunks.is_empty() {
            let chunks = core::mem::take(&mut page.chunks);
            Self::Chunks(page, chunks)
        } else if !page.bars.is_empty() {
            let bars = core::mem::take(&mut page.bars);
            Self::Bars(page, bars)
        } else if let Some(start) = page.book.take() {
            Self::Book(page, start)
        } else {
            Self::Step(Ok(page))
        }
    }

    /// The reverse of [`Self::of_step`]; `None` for the answer to another request.
    pub fn into_step(self) -> Option<Result<Page, StepError>> {
        match self {
            Self::Step(page) => Some(page.map(|page| *page)),
            Self::Chunks(page, chunks) => Some(Ok(Page { chunks, ..*page })),
            Self::Bars(page, bars) => Some(Ok(Page { bars, ..*page })),
            Self::Book(page, start) => Some(Ok(Page { book: Some(start), ..*page })),
            _ => None,
        }
    }
}

/// A request for a lane from a shard to a subscriber.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct SubscribeRequest {
    /// The node of the shard. Another incarnation refuses.
    pub node: NodeId,
    /// The incarnation in the view of the subscriber.
    pub incarnation: Incarnation,
    /// The shard.
    pub shard: u16,
    /// Slots of the lane.
    pub slots: u32,
    /// A new random number that identifies the lane.
    pub nonce: u128,
    /// Whether the subscriber listens for a lane in shared memory. If not, it connects over TCP.
    pub is_shared: bool,
    /// What the shard is to send.
    pub terms: ShardRequest,
}

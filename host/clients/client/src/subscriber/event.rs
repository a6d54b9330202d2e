//! What a subscriber is told.

use super::Deletion;
use core::fmt;
use std::collections::BTreeMap;
use zepto_core::Tick;

/// What a [`Subscriber`](super::Subscriber) has next.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum Event {
    /// Ticks, which are in [`Subscriber::ticks`](super::Subscriber::ticks) until the next call.
    Ticks,
    /// All ticks that were stored when the subscriber began have been delivered. It comes once, and
    /// only to a subscriber that has asked for the past or continues from a position.
    CaughtUp,
    /// Ticks are missing.
    Gap(Gap),
    /// Some symbols get no ticks for now, for this reason. The subscriber keeps trying, and skips
    /// none. It comes a second time if a node then denies its key or certificate.
    Interrupted(String),
    /// The interruption is over.
    Resumed,
    /// Ticks were deleted. Some of them may have been delivered, or still be on their way.
    Deleted(Box<Deletion>),
    /// The cluster no longer remembers all deletions since the position from which the subscriber
    /// continues. Any tick that was delivered before may be deleted.
    UnknownDeletions,
    /// A [replay](crate::market::Replay) has given all its ticks. Each later call says so again.
    Ended,
    /// A replay cannot give its other ticks, for this reason. Each later call says so again.
    /// A subscriber gets it once, when its own replay fails or its client has to connect again.
    Failed(String),
    /// The identity has lost the right to a subscribed symbol or its table. Subscribe again without
    /// it. Otherwise the subscriber stays interrupted until the right is back.
    Denied(String),
    /// The [live book](super::Subscriber::book) of this symbol was read from the stored ticks
    /// again.
    Rebuilt(u32),
}

/// Live or stored ticks for the same loop: a [`Subscriber`](super::Subscriber), or a
/// [`Replay`](crate::market::Replay).
pub trait TickSource {
    /// Waits for the next event. Dropping the future loses none.
    fn next(&mut self) -> impl Future<Output = Event> + Send;

    /// The ticks of the last [`Event::Ticks`].
    fn ticks(&self) -> &[Tick];
}

impl Event {
    /// [`Self::UnknownDeletions`] in words.
    pub const UNKNOWN_DELETIONS: &str = "ticks from before the position may have been deleted: \
                                         the cluster does not remember all deletions since then";
}

/// Ticks that a subscriber does not get. It comes before the later ticks of the symbol.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Gap {
    /// Why not.
    pub reason: GapReason,
    /// The partition of the symbol.
    pub partition: u32,
    /// The symbol; `None` if it may be any of the partition.
    pub symbol: Option<u32>,
}

impl Gap {
    /// The gap in words, with the name of its symbol if that is among these.
    pub fn describe(&self, names: &BTreeMap<u32, String>) -> String {
        let name = self.symbol.and_then(|id| names.get(&id));
        name.map_or_else(|| self.to_string(), |name| format!("symbol {name:?}: {}", self.reason))
    }
}

/// Why a subscriber does not get some ticks.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum GapReason {
    /// Retention has dropped them, or they are recorded as damaged or lost. They may have been
    /// of other kinds or times than the subscriber wants.
    Dropped,
    /// The partition has begun again, because its copies were lost or stopped together. What it has
    /// now is delivered from its first tick on, so ticks that it has got back come a second time.
    Lost,
}

impl fmt::Display for GapReason {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::Dropped => {
                "retention has dropped ticks before they were delivered, or they were damaged or \
                 lost"
            }
            Self::Lost => "the partition has begun again; ticks may be lost, or come a second time",
        })
    }
}

impl fmt::Display for Gap {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.symbol {
            Some(symbol) => write!(f, "symbol {symbol}: {}", self.reason),
            None => write!(f, "partition {}: {}", self.partition, self.reason),
        }
    }
}

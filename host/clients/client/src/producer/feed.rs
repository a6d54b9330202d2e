//! The producer of a feed. Another producer can continue it under the same id, after a crash too.
//!
//! The n-th row that a feed sends to a partition always gets sequence number n. So the owner stores
//! a row once, however many producers send it. Three rules keep it that way:
//!
//! * *A continued feed passes all rows before its position.* They are counted, not sent. If their
//!   partition began empty meanwhile, they are sent again.
//! * *The producer tells each owner where its numbers continue.* An owner may have forgotten the
//!   producer while no lane was open. Then it cannot know which rows it has stored after the
//!   position, so the caller looks for these, and passes them, too.
//! * *The first refused row ends the feed.* Its number is never given to another row.
//!
//! If two producers send the same feed at the same time, owners refuse the one that opened its
//! lanes earlier, as an unknown producer.

use super::{IngestError, Lanes, Producer};
use std::sync::Arc;
use zepto_cluster::topology::FeedPosition;
use zepto_cluster::view::View;
use zepto_core::defect::Defect;
use zepto_core::slot::AsSlot;
use zepto_core::{Epoch, Refusal};

/// What the producer of a feed knows about it.
pub(super) struct Feed {
    /// The position at which this producer continues.
    from: FeedPosition,
    /// The view when this producer began.
    pub begun: Arc<View>,
    /// Rows before the position that were passed.
    passed: u64,
    /// How many of them were sent again.
    repeated: u64,
    /// Rows after the position that were found in the cluster.
    found: u64,
    /// Why a row was refused.
    refused: Option<Refusal>,
    /// The rows of the last position that the cluster has kept for this producer.
    kept_rows: Option<u64>,
}

impl Feed {
    /// Whether the feed takes rows after its position.
    pub fn check(&self) -> Result<(), IngestError> {
        match self.refused {
            Some(reason) => Err(IngestError::Refused(reason)),
            None if self.passed < self.from.rows => Err(IngestError::Misplaced),
            None => Ok(()),
        }
    }

    /// Whether a row was refused. Then not all earlier numbers of its partition are acknowledged.
    pub fn is_over(&self) -> bool {
        self.refused.is_some()
    }

    /// A partition that began empty after this index has lost rows that this producer counts on.
    pub fn since(&self) -> Epoch {
        Epoch(self.begun.index())
    }
}

impl<L: Lanes> Producer<L> {
    /// Makes this the producer of a feed that continues at a position. Must be called first.
    pub fn continue_feed(&mut self, from: FeedPosition) {
        debug_assert!(self.windows.is_empty(), "lanes know the id of the producer");
        self.ids = vec![from.feed];
        self.refuse_offline();
        let begun = Arc::clone(&self.installed);
        self.feed = Some(Feed {
            from,
            begun,
            passed: 0,
            repeated: 0,
            found: 0,
            refused: None,
            kept_rows: None,
        });
        self.update_fast_path();
    }

    /// Passes a row before the position of a continued feed. Most are only counted; rows that the
    /// cluster has lost are sent again.
    ///
    /// # Errors
    /// Why the row was not taken. It may be offered again.
    pub fn pass<T: AsSlot>(&mut self, tick: &T) -> Result<(), IngestError> {
        let (table, symbol) = tick.series();
        let partition = self.installed.partition(table, symbol);
        let is_kept = match &self.feed {
            Some(Feed { refused: Some(reason), .. }) => return Err(IngestError::Refused(*reason)),
            Some(feed) if feed.passed < feed.from.rows => {
                let placement = feed.begun.placement();
                feed.from.is_kept(partition, placement) || Defect::LostRowsPassed.planted()
            }
            _ => return Err(IngestError::Misplaced),
        };
        if symbol >= self.symbols {
            return Err(IngestError::UnknownSymbol);
        }
        if is_kept {
            self.streams[partition.0 as usize].sequence += 1;
        } else {
            self.take(tick)?;
        }
        if let Some(feed) = &mut self.feed {
            feed.passed += 1;
            feed.repeated += u64::from(!is_kept);
            if feed.passed == feed.from.rows {
                self.update_fast_path();
            }
        }
        Ok(())
    }

    /// Counts a row after the position that an earlier producer is known to have stored. No row of
    /// its partition may have been sent before it.
    ///
    /// # Errors
    /// The feed takes no rows.
    pub fn pass_found<T: AsSlot>(&mut self, tick: &T) -> Result<(), IngestError> {
        let feed = self.feed.as_mut().ok_or(IngestError::Misplaced)?;
        feed.check()?;
        feed.found += 1;
        let (table, symbol) = tick.series();
        self.streams[self.installed.partition(table, symbol).0 as usize].sequence += 1;
        Ok(())
    }

    /// The position behind all rows that the feed has taken; `None` unless all of them are
    /// acknowledged. `bytes` and `checksum` say which input it is; see [`FeedPosition::bytes`].
    pub fn feed_position(&self, bytes: u64, checksum: u64) -> Option<FeedPosition> {
        let feed = self.feed.as_ref().filter(|feed| feed.check().is_ok() && self.is_final())?;
        let rows = feed.from.rows + feed.found + self.account.accepted - feed.repeated;
        Some(FeedPosition { bytes, checksum, rows, since: feed.since(), ..feed.from })
    }

    /// Notes that the cluster has kept a position of this feed.
    pub(crate) fn note_kept(&mut self, position: &FeedPosition) {
        if let Some(feed) = &mut self.feed {
            feed.kept_rows = Some(position.rows);
        }
    }

    /// Whether the cluster has kept any position of this producer.
    pub(crate) fn has_kept_position(&self) -> bool {
        self.feed.as_ref().is_some_and(|feed| feed.kept_rows.is_some())
    }

    /// Whether the kept position covers all rows, so that no later producer sends one again.
    pub(super) fn is_feed_kept(&self) -> bool {
        let kept_rows = self.feed.as_ref().and_then(|feed| feed.kept_rows);
        self.feed_position(0, 0).is_some_and(|position| Some(position.rows) == kept_rows)
    }

    /// Ends a feed, because a row was refused.
    pub(super) fn end(&mut self, reason: Refusal) {
        if let Some(feed) = &mut self.feed {
            feed.refused.get_or_insert(reason);
            self.update_fast_path();
        }
    }

    /// Why the feed takes no more rows.
    #[inline]
    pub fn ended(&self) -> Option<Refusal> {
        self.feed.as_ref()?.refused
    }

    /// Disables the fast path while the feed accepts no rows, so that each tick reaches
    /// [`Feed::check`].
    pub(super) fn update_fast_path(&mut self) {
        let is_open = self.feed.as_ref().is_none_or(|feed| feed.check().is_ok());
        self.fast_symbols = if is_open { self.symbols } else { 0 };
    }
}

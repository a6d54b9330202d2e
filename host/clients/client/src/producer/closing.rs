//! The end of a producer: its last flush, and the report of what that could not store.

use crate::TickProducer;
use core::time::Duration;

/// How long the end of a producer waits for its ticks. It covers a failover.
pub const CLOSE_WITHIN: Duration = Duration::from_secs(15);

/// The ticks that a producer has taken, and that are not known to be stored.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{refused} ticks are refused, and {unknown} have no answer and may be missing")]
pub struct Unstored {
    /// Refused since the flush before. They are not stored.
    pub refused: u64,
    /// In flight or parked. They may or may not be stored.
    pub unknown: u64,
}

/// What the end of a producer still has to do.
#[derive(Default)]
pub(super) struct Closing {
    /// The end neither waits nor reports.
    is_waived: bool,
    /// The refused ticks in the account of the last flush.
    pub refused_at_flush: u64,
}

impl TickProducer {
    /// Ends the producer, after a flush of at most [`CLOSE_WITHIN`]. Dropping it does the same, but
    /// can only log the error.
    ///
    /// # Errors
    /// Ticks have no answer, or were refused since the last flush.
    pub fn close(mut self) -> Result<(), Unstored> {
        self.flush_last()
    }

    /// Ends the producer at once. Ticks without an acknowledgement may be lost.
    pub fn abandon(mut self) {
        self.waive_last_flush();
    }

    /// Lets the end of the producer abandon its ticks, for an owner that accounts for them itself.
    #[doc(hidden)]
    pub fn waive_last_flush(&mut self) {
        self.closing.is_waived = true;
    }

    /// The ticks that were refused since the last [`Self::flush`].
    pub fn refused_since_flush(&self) -> u64 {
        self.account().refused_total().saturating_sub(self.closing.refused_at_flush)
    }

    /// The flush of [`Self::close`]. It happens once, and logs its error.
    ///
    /// # Errors
    /// As for [`Self::close`].
    #[doc(hidden)]
    pub fn flush_last(&mut self) -> Result<(), Unstored> {
        if core::mem::replace(&mut self.closing.is_waived, true) {
            return Ok(());
        }
        let reported = self.closing.refused_at_flush;
        let account = self.flush(CLOSE_WITHIN);
        let refused = account.refused_total() - reported;
        if refused == 0 && account.is_final() {
            return Ok(());
        }
        let unstored = Unstored { refused, unknown: account.in_flight + account.parked };
        tracing::error!("a producer has ended before all its ticks were stored: {unstored}");
        Err(unstored)
    }
}

impl Drop for TickProducer {
    fn drop(&mut self) {
        // A panic may have left the windows half changed.
        if !std::thread::panicking() {
            let _logged = self.flush_last();
            self.producer.close();
        }
    }
}

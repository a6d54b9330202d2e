//! The new ticks of a series. A subscription polls the owner.

use crate::message::{PartialResult, SeriesQuery};
use crate::query::{Selection, Series, mismatch};
use crate::{Client, ClientError};
use core::time::Duration;
use zepto_core::limits::RANGE_ROWS_MAX;
use zepto_core::{Epoch, Tick};

/// Time between two polls when there are no new ticks.
const POLL_INTERVAL: Duration = Duration::from_millis(1);
/// Time between two polls while the owner cannot be reached.
const RETRY_INTERVAL: Duration = Duration::from_millis(100);

/// Delivers the new ticks of a series in the order in which their owner took them, once the
/// declared number of copies have them.
///
/// A slow reader misses the ticks that retention drops meanwhile. If all copies of the partition
/// are lost, the subscription continues with the ticks that come afterwards.
#[derive(Debug)]
pub struct Subscription {
    selection: Selection,
    /// The epoch in which the partition last began empty. Sequences of different ones are not
    /// comparable.
    base_epoch: Option<Epoch>,
    /// The sequence of the next new tick.
    from: u64,
    limit: u32,
    /// Time to wait before the next poll.
    pause: Duration,
}

impl Client {
    /// Subscribes to the ticks that arrive from now on. A new symbol gets an id.
    ///
    /// ```no_run
    /// # async fn example(client: zepto_client::Client) -> Result<(), zepto_client::ClientError> {
    /// let mut subscription = client.subscribe("ES").await?;
    /// loop {
    ///     match subscription.poll().await {
    ///         Ok(ticks) => ticks.iter().for_each(|tick| println!("{}", tick.price)),
    ///         Err(error) => eprintln!("waiting for the owner: {error}"),
    ///     }
    /// }
    /// # }
    /// ```
    pub async fn subscribe(&self, series: impl Into<Series>) -> Result<Subscription, ClientError> {
        let series = series.into();
        self.intern(core::slice::from_ref(&series.symbol), self.timeout).await?;
        let selection = Selection::new(self, series, ..);
        // A sequence above all others returns no ticks, only the current end.
        let (from, limit, pause) = (u64::MAX, RANGE_ROWS_MAX as u32, Duration::ZERO);
        let mut subscription = Subscription { selection, base_epoch: None, from, limit, pause };
        subscription.poll().await?;
        Ok(subscription)
    }
}

impl Subscription {
    /// Delivers at most this many ticks at a time.
    #[must_use]
    pub fn limit(self, ticks: u32) -> Self {
        Self { limit: ticks, ..self }
    }

    /// The ticks since the last call, which may be none. It pauses first if the last call brought
    /// nothing, so a loop needs no pause of its own. Dropping the future loses no tick.
    ///
    /// # Errors
    /// The owner has failed, or the partition is moving. A later call continues without a gap.
    pub async fn poll(&mut self) -> Result<Vec<Tick>, ClientError> {
        if !self.pause.is_zero() {
            tokio::time::sleep(self.pause).await;
        }
        self.pause = RETRY_INTERVAL;
        let query =
            SeriesQuery::Since { life: self.base_epoch, from: self.from, limit: self.limit };
        let PartialResult::Since { ticks, life, next } = self.selection.ask(query).await? else {
            return Err(mismatch());
        };
        (self.base_epoch, self.from) = (Some(life), next);
        self.pause = if ticks.is_empty() { POLL_INTERVAL } else { Duration::ZERO };
        Ok(self.selection.ticks(&ticks))
    }
}

//! What the control log keeps for writers: the positions of feeds, names and leases.

use crate::connection::ask::{LOG_TRY, answer};
use crate::message::{Request, Response};
use crate::real::random;
use crate::{Client, ClientError, FeedPosition};
use core::time::Duration;
use tokio::time::Instant;
use zepto_cluster::topology::writers::{Numbers, Scope, Writer, WriterStep};
use zepto_core::{Epoch, ProducerId};

/// Time for one member to carry out a step that syncs all disks.
const SYNC_TRY: Duration = Duration::from_secs(30);

impl Client {
    /// The start of a feed into a table. `first_row` is a checksum of the first row that the input
    /// gives.
    pub fn new_feed(&self, table: u16, first_row: u64) -> FeedPosition {
        let feed = ProducerId(random());
        let since = Epoch(self.view().index());
        FeedPosition { feed, table, first_row, bytes: 0, checksum: 0, rows: 0, since }
    }

    /// How far each feed got, the oldest position first. To continue at one, open a producer with
    /// it; see [`crate::ProducerOptions::feed`].
    ///
    /// # Errors
    /// The control log cannot be reached.
    pub async fn feed_positions(&self, within: Duration) -> Result<Vec<FeedPosition>, ClientError> {
        let until = Instant::now() + within;
        let answer = self.ask_again(&Request::FeedPositions, LOG_TRY, until).await?;
        let (positions, index) =
            answer!(answer, Response::FeedPositions { positions, index } => (positions, index))?;
        // The view shows which partitions have lost rows since.
        let left = until.saturating_duration_since(Instant::now());
        self.wait_until("the newest placement", left, |now| now.index >= index).await?;
        Ok(positions)
    }

    /// Waits until the view has everything that the control log has decided so far.
    pub(crate) async fn update_view(&self, within: Duration) -> Result<(), ClientError> {
        self.feed_positions(within).await.map(drop)
    }

    /// Keeps how far a feed got, in place of its earlier position.
    ///
    /// # Errors
    /// As for [`Client::feed_positions`]. The position may be kept nevertheless.
    pub async fn keep_feed_position(
        &self,
        position: &FeedPosition,
        within: Duration,
    ) -> Result<(), ClientError> {
        let until = Instant::now() + within;
        let request = Request::KeepFeedPosition(*position);
        answer!(self.ask_again(&request, LOG_TRY, until).await?, Response::FeedPositionKept => ())
    }

    pub(crate) async fn writers(&self, until: Instant) -> Result<Vec<Writer>, ClientError> {
        let response = self.ask_again(&Request::Writers, LOG_TRY, until).await?;
        answer!(response, Response::Writers(all) => all)
    }

    /// The index of the last sign of life of a writer that excludes a scope, if there is one.
    pub(crate) async fn held_at(
        &self,
        scope: &Scope,
        until: Instant,
    ) -> Result<Option<Epoch>, ClientError> {
        let all = self.writers(until).await?;
        Ok(all.iter().filter(|it| it.scope.excludes(scope)).map(|it| it.renewed).max())
    }

    /// Returns the writer after a step, if it holds its scope.
    pub(crate) async fn step(
        &self,
        holder: u64,
        step: WriterStep,
        until: Instant,
    ) -> Result<Option<(Writer, Numbers)>, ClientError> {
        let each = match step {
            WriterStep::Keep { .. } | WriterStep::Take { scope: Scope::Lease(_), .. } => SYNC_TRY,
            _ => LOG_TRY,
        };
        let response = self.ask_again(&Request::Writer(holder, step), each, until).await?;
        answer!(response, Response::Writer(held) => held)
    }
}

//! How safe a tick is once it is acknowledged, and how to wait for the disks afterwards.

use crate::connection::ask::{TRY_PAUSES, answer};
use crate::message::{LanePurpose, Request, Response, Role};
use crate::{Client, ClientError, ProducerOptions, Refusal, TickProducer};
use core::time::Duration;
use tokio::time::Instant;

/// What has happened to a tick when it is acknowledged. A later level is safer.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
#[non_exhaustive]
pub enum Durability {
    /// Its owner has it in memory. It may be lost with that process.
    Memory,
    /// Every in-sync copy has it. With a journal, each has written it, so it survives the death of
    /// all processes. A power cut on all their machines may lose the last second.
    #[default]
    Replicated,
    /// It is on the disk of every in-sync copy, so it survives a power cut. Needs a journal.
    Synced,
}

impl Durability {
    pub(crate) fn purpose(self) -> LanePurpose {
        match self {
            Self::Memory => LanePurpose::Producer { memory_only: true },
            Self::Replicated => LanePurpose::Producer { memory_only: false },
            Self::Synced => LanePurpose::SyncedProducer,
        }
    }
}

impl Client {
    /// Like [`Client::producer`], at this level. [`ProducerOptions::memory_only`] is not used.
    ///
    /// ```no_run
    /// # async fn example(client: zepto_client::Client) -> Result<(), zepto_client::ClientError> {
    /// use zepto_client::{Durability, ProducerOptions};
    ///
    /// let producer = client.producer_for(Durability::Synced, ProducerOptions::default()).await?;
    /// # Ok(()) }
    /// ```
    ///
    /// # Errors
    /// [`ClientError::Denied`] if the identity may send no ticks. For [`Durability::Synced`],
    /// because a level is never lowered: [`ClientError::Unsupported`] if the cluster has no
    /// journal, or no member answers.
    pub async fn producer_for(
        &self,
        durability: Durability,
        options: ProducerOptions,
    ) -> Result<TickProducer, ClientError> {
        self.check_role(Role::Producer).await?;
        if durability == Durability::Synced {
            self.check_journal("the durability \"synced\"").await?;
        }
        Ok(self.new_producer(durability, options))
    }

    /// Fails if the cluster has no journal, which `what` needs.
    pub(crate) async fn check_journal(&self, what: &str) -> Result<(), ClientError> {
        if self.has_journal().await? {
            return Ok(());
        }
        Err(ClientError::Unsupported(format!(
            "{what} needs a journal; switch it on with `zepto-host journal on`"
        )))
    }

    /// Waits until all ticks that were acknowledged before, to any producer, are on the disks of
    /// their copies. Returns `false` if the cluster has no journal: then no tick is on a disk.
    ///
    /// One call after many ticks costs less than [`Durability::Synced`] for each of them. On the
    /// thread of a producer, use [`TickProducer::sync`].
    ///
    /// ```no_run
    /// # async fn example(client: zepto_client::Client) -> Result<(), zepto_client::ClientError> {
    /// if !client.within(std::time::Duration::from_secs(60)).sync().await? {
    ///     println!("the ticks are only in memory");
    /// }
    /// # Ok(()) }
    /// ```
    ///
    /// # Errors
    /// No member answers, or a partition stays offline or a disk does not finish within the time
    /// of this handle. The call may be repeated.
    ///
    /// [`ClientError::Failed`] if producers of this client or its clones may have lost acknowledged
    /// ticks since the last sync, as in a power cut. Calls after that report succeed again.
    pub async fn sync(&self) -> Result<bool, ClientError> {
        let syncing = self.inner.unsynced.begin_sync();
        let has_journal = self.sync_disks().await?;
        if has_journal && !syncing.is_empty() {
            // Each member has synced, and so knows all earlier losses.
            let ask = |request| self.ask(request);
            self.inner.take(self.inner.news(Duration::ZERO, ask).await?)?;
            syncing.check(self.view().placement())?;
        }
        Ok(has_journal)
    }

    /// Like [`Self::sync`], for a caller that looks for losses itself.
    pub(crate) async fn sync_disks(&self) -> Result<bool, ClientError> {
        let until = Instant::now() + self.timeout;
        loop {
            match self.ask_again(&Request::Sync, self.timeout, until).await {
                // Its nodes may be starting.
                Err(ClientError::Refused { reason: Refusal::Offline, .. })
                    if Instant::now() + 2 * TRY_PAUSES.longest < until =>
                {
                    tokio::time::sleep(TRY_PAUSES.longest).await;
                }
                asked => return answer!(asked?, Response::Synced { has_journal } => has_journal),
            }
        }
    }
}

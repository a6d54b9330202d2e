//! The lease on a table. A command holds it while it compares its rows with the stored ticks.
//! Otherwise two commands would find the same row missing, and both store it.

use crate::producer::sending::STALLED_AFTER;
use crate::real::random;
use crate::task::{Task, spawn};
use crate::{Client, ClientError, TickProducer};
use core::time::Duration;
use tokio::runtime::Handle;
use tokio::time::{Instant, sleep};
use zepto_cluster::topology::writers::{Scope, WriterStep};
use zepto_core::Epoch;

const RENEW_EVERY: Duration = Duration::from_secs(1);
const POLL_EVERY: Duration = Duration::from_millis(200);
/// The holder is fenced after this many answers of the log without a renewal. Answers are counted
/// instead of time, so that no lease expires while the log has no leader.
const SILENT_POLLS_MAX: u32 = 25;
/// Time for the log to record the end of a lease. If it does not, the lease expires.
const END_WITHIN: Duration = Duration::from_secs(2);

/// A lease, which is renewed until it is dropped.
#[derive(Debug)]
pub struct Lease {
    client: Client,
    holder: u64,
    token: Epoch,
    _renewing: Task,
}

impl Lease {
    /// Waits for the lease on a table, or on all, as long as its holder renews it. Calls `waits`
    /// once if there is a holder.
    pub async fn take(
        client: &Client,
        table: Option<u16>,
        waits: impl FnOnce(),
    ) -> Result<Self, ClientError> {
        let patient = client.patient();
        let scope = Scope::Lease(table);
        let holder = random();
        let mut waits = Some(waits);
        let mut seen = None;
        let mut silent_polls = 0;
        loop {
            let until = Instant::now() + STALLED_AFTER;
            let held = patient.held_at(&scope, until).await?;
            silent_polls =
                if core::mem::replace(&mut seen, held) == held { silent_polls + 1 } else { 0 };
            if held.is_none() || silent_polls >= SILENT_POLLS_MAX {
                // Slow disks delay the answer, so renewals begin now.
                let _renewing = Task(spawn(&Handle::current(), renew(client.clone(), holder)));
                let take =
                    WriterStep::Take { scope: scope.clone(), seen: held.unwrap_or_default() };
                if let Some((writer, _)) = patient.step(holder, take, until).await? {
                    return Ok(Self {
                        client: client.clone(),
                        holder,
                        token: writer.token,
                        _renewing,
                    });
                }
            }
            if let Some(waits) = waits.take() {
                waits();
            }
            sleep(POLL_EVERY).await;
        }
    }

    /// Has owners refuse the ticks of a new producer once the lease has ended.
    pub fn bind(&self, producer: &mut TickProducer) {
        producer.producer.set_token(self.token);
    }

    /// Lets the next command begin at once.
    pub async fn end(self) {
        let step = self.client.step(self.holder, WriterStep::End, Instant::now() + END_WITHIN);
        if let Err(error) = step.await {
            tracing::debug!(%error, "the turn is left to expire");
        }
    }
}

async fn renew(client: Client, holder: u64) {
    loop {
        sleep(RENEW_EVERY).await;
        if let Err(error) =
            client.step(holder, WriterStep::Renew, Instant::now() + STALLED_AFTER).await
        {
            tracing::debug!(%error, "the turn was not renewed");
        }
    }
}

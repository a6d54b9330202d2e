//! Commands that compare their rows with the stored ticks take turns. Otherwise two would find the
//! same row missing, and both store it.

use crate::connection::ask::if_supported;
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
const LOOK_EVERY: Duration = Duration::from_millis(200);
/// Answers of the log without a renewal, after which the holder is fenced. They are counted, so
/// that a time without a leader costs nobody the turn.
const SILENT_LOOKS: u32 = 25;
/// Time for the log to note the end. Without that, the turn expires.
const END_WITHIN: Duration = Duration::from_secs(2);

/// A turn, which is renewed until it is dropped.
#[derive(Debug)]
pub struct Turn {
    client: Client,
    holder: u64,
    token: Epoch,
    _renewing: Task,
}

impl Turn {
    /// Waits for the turn of a table, or of all, as long as its holder runs. Calls `waits` once if
    /// there is a holder. `None` if the cluster is too old to have turns.
    pub async fn take(
        client: &Client,
        table: Option<u16>,
        waits: impl FnOnce(),
    ) -> Result<Option<Self>, ClientError> {
        let patient = client.patient();
        let scope = Scope::Turn(table);
        let holder = random();
        let mut waits = Some(waits);
        let mut seen = None;
        let mut looks = 0;
        loop {
            let until = Instant::now() + STALLED_AFTER;
            let Some(held) = if_supported(patient.held_at(&scope, until).await)? else {
                return Ok(None);
            };
            looks = if core::mem::replace(&mut seen, held) == held { looks + 1 } else { 0 };
            if held.is_none() || looks >= SILENT_LOOKS {
                // Slow disks delay the answer, so renewals begin now.
                let _renewing = Task(spawn(&Handle::current(), renew(client.clone(), holder)));
                let take =
                    WriterStep::Take { scope: scope.clone(), seen: held.unwrap_or_default() };
                if let Some((writer, _)) = patient.step(holder, take, until).await? {
                    return Ok(Some(Self {
                        client: client.clone(),
                        holder,
                        token: writer.token,
                        _renewing,
                    }));
                }
            }
            waits.take().into_iter().for_each(|waits| waits());
            sleep(LOOK_EVERY).await;
        }
    }

    /// Has owners refuse the ticks of a new producer once the turn is over.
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

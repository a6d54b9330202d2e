//! Gives up the damaged ticks that no copy has, so that their times can be read again.

use super::History;
use crate::journal::sync::{self, AGAIN_AFTER, STUCK_MAX, left};
use crate::journal::verify::{missing, unrepaired};
use crate::service::refusal::{catch_up, refused};
use tokio::time::{Instant, sleep};
use zepto_cluster::topology::Member;
use zepto_cluster::topology::history::HistoryStep;
use zepto_control::ControlLog;
use zepto_core::Refusal;
use zepto_journal::Journal;
use zepto_protocol::message::HistoryAnswer;
use zepto_rpc::HandlerError;
use zepto_shard::ShardCommand;

impl History {
    /// Gives up the damaged ticks. All shards know of the loss before the journal forgets it:
    /// owners tell their subscribers.
    pub(super) async fn discard(
        &self,
        is_dry: bool,
        until: Instant,
    ) -> Result<HistoryAnswer, HandlerError> {
        let joined = &self.joined;
        let holes = || self.journal.get().map(|it| it.findings().cold_holes).unwrap_or_default();
        let begun = Instant::now();
        let lost = loop {
            catch_up(&joined.log, left(until)).await?;
            // Damage that a query has just met becomes a hole with the next checkpoint.
            let is_searching = self.journal.get().is_some_and(Journal::is_rewriting);
            let view = joined.log.state().view();
            let all = holes();
            if let Some(Member { name, .. }) =
                view.placement().members.iter().find(|it| !it.takes_part() && !all.is_empty())
            {
                return Err(refused(
                    Refusal::Malformed,
                    &format!("node {name} may have the damaged ticks; start it, or remove it"),
                ));
            }
            if !is_searching && unrepaired(joined, &all).await {
                break all;
            }
            if is_searching {
                self.check_room(begun, "shows which ticks are damaged")?;
            }
            if left(until) <= AGAIN_AFTER {
                return Err(refused(
                    Refusal::NotReady,
                    "it still looks for copies of its damaged ticks; try again",
                ));
            }
            sleep(AGAIN_AFTER).await;
        };
        if !is_dry && !lost.is_empty() {
            let step = HistoryStep::Discard(joined.node, lost.iter().map(|it| it.0).collect());
            let index = self.propose(step, until).await?;
            sync::members(joined, &self.local.peers, index, until).await?;
            for port in &joined.shards {
                port.send(ShardCommand::Discard(lost.clone()));
            }
            let sent = Instant::now();
            while holes().iter().any(|hole| lost.contains(hole)) {
                self.check_room(sent, "gives the ticks up, whose loss is on record")?;
                if left(until) <= AGAIN_AFTER {
                    return Err(HandlerError::Unknown(
                        "its journal has not written a checkpoint yet; try again".into(),
                    ));
                }
                sleep(AGAIN_AFTER).await;
            }
        }
        let (ticks, first) = missing(joined, [(true, lost)]);
        Ok(HistoryAnswer::Discard(ticks, first))
    }

    /// Fails if the disk still has no room for a checkpoint `STUCK_MAX` after `since`.
    fn check_room(&self, since: Instant, purpose: &str) -> Result<(), HandlerError> {
        if since.elapsed() > STUCK_MAX && self.journal.get().and_then(Journal::blocked).is_some() {
            let why = format!(
                "its disk has no room for the checkpoint that {purpose}; free some MiB there, and \
                 try again"
            );
            return Err(refused(Refusal::LimitReached, &why));
        }
        Ok(())
    }
}

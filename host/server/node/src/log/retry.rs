//! Repeats proposals that the log refuses because another proposal about the same subject is in
//! flight (C7).

use core::convert::Infallible;
use core::time::Duration;
use tokio::time::{Instant, sleep};
use zepto_cluster::topology::Placement;
use zepto_control::{Command, ControlLog, Outcome, Reason};

/// Pause before a proposal is repeated.
const RETRY_AFTER: Duration = Duration::from_millis(20);
/// Time for the log to take a note, and the pause if it has not.
const NOTE_WITHIN: Duration = Duration::from_secs(1);
const NOTE_AGAIN_AFTER: Duration = Duration::from_millis(100);

/// Proposes the command that `command` derives from the placement, and repeats this while another
/// proposal about the same subject is in flight. When the time is up, returns the last refusal.
///
/// # Errors
/// Those of `command`.
pub(crate) async fn propose_with_retry<E>(
    log: &impl ControlLog,
    within: Duration,
    command: impl Fn(&Placement) -> Result<Command, E>,
) -> Result<Outcome, E> {
    let until = Instant::now() + within;
    loop {
        let left = until.saturating_duration_since(Instant::now());
        let command = command(log.state().view().placement())?;
        match log.propose(command, left).await {
            Outcome::Refused { why: Reason::InFlight(_), .. } if left > 2 * RETRY_AFTER => {
                sleep(RETRY_AFTER).await;
            }
            outcome => return Ok(outcome),
        }
    }
}

/// Like [`propose_with_retry`], for a command that does not depend on the placement.
pub(crate) async fn propose_fixed(
    log: &impl ControlLog,
    within: Duration,
    command: Command,
) -> Outcome {
    let same = |_: &_| Ok::<_, Infallible>(command.clone());
    let Ok(outcome) = propose_with_retry(log, within, same).await;
    outcome
}

/// Proposes a command that the caller repeats as long as the placement does not show it.
pub(crate) async fn propose_note(log: &impl ControlLog, command: Command) {
    let outcome = propose_fixed(log, NOTE_WITHIN, command).await;
    if !matches!(outcome, Outcome::Committed { .. }) {
        tracing::debug!(?outcome, "the log has not taken a note");
        sleep(NOTE_AGAIN_AFTER).await;
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::testing::StubLog;
    use zepto_control::Subject;
    use zepto_core::{Incarnation, NodeId};

    async fn outcome(refusals: u32) -> Outcome {
        let command = Command::Activate { node: NodeId(1), incarnation: Incarnation(1) };
        propose_fixed(&StubLog::new(refusals), Duration::from_secs(1), command).await
    }

    #[tokio::test(start_paused = true)]
    async fn proposal_waits_while_subject_is_busy() {
        assert_eq!(outcome(20).await, Outcome::Committed { index: 7 });
    }

    #[tokio::test(start_paused = true)]
    async fn timeout_returns_the_last_refusal() {
        let why = Reason::InFlight(Subject::Cluster);
        assert_eq!(outcome(u32::MAX).await, Outcome::Refused { index: None, why });
    }
}

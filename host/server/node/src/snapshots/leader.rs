//! Leads a snapshot to its end, while this node leads the log, and begins those that are due. It
//! drives the controller ([`zepto_cluster::controllers::snapshot`]).

use super::{Snapshots, veto};
use crate::log::wait;
use core::time::Duration;
use futures_util::future::join_all;
use std::collections::BTreeMap;
use std::sync::Arc;
use zepto_cluster::controllers::snapshot::{Answer, Effect, cut_of, next};
use zepto_cluster::controllers::stall::{USUAL_MS, Watch, deadline_ms};
use zepto_cluster::topology::snapshots::{Snapshot, SnapshotStep, Snapshots as Known, Stage};
use zepto_cluster::topology::{Member, Placement};
use zepto_control::{Command, ControlLog, Outcome};
use zepto_core::backoff::Backoff;
use zepto_core::lock::Lock;
use zepto_protocol::message::{SnapshotAnswer, SnapshotRequest};
use zepto_snapshot::directory::name_of;
use zepto_snapshot::manifest::{Manifest, Part};

/// Time for the log to decide.
const PROPOSE_WITHIN: Duration = Duration::from_secs(5);
/// Time for a node to tell how far it is.
const ANSWER_WITHIN: Duration = Duration::from_secs(2);
/// Time for a node to prepare, to look at all its ticks, or to write a manifest.
const WORK_WITHIN: Duration = Duration::from_secs(60);
/// Shortest pause between two checks of a running snapshot.
const POLL_EVERY: Duration = Duration::from_millis(50);
/// Longest time between two checks whether a snapshot is due.
const CHECK_EVERY: Duration = Duration::from_secs(1);
/// Pause after a snapshot of the cluster was given up. It doubles with each further one, so that a
/// plugin that allows none for hours is not asked all the time.
const AGAIN_AFTER_MS: u64 = 60_000;
/// Shortest pause after a veto that names a time to try again.
const VETO_MS_MIN: u64 = 10_000;
/// Time after the start of a node in which other nodes may be starting, too.
const SETTLED_MS: u64 = 30_000;
/// How far the clock of an earlier leader may be ahead.
const CLOCKS_DIFFER_MS: u64 = 60_000;

/// Runs until the node ends.
pub(super) async fn run(snapshots: Arc<Snapshots>) {
    let state = snapshots.log.state();
    if snapshots.every.is_some() && snapshots.notes.kept.locked().scheduled_since_ms.is_none() {
        let now_ms = snapshots.env.wall_ms();
        snapshots.notes.change(|kept| kept.scheduled_since_ms = Some(now_ms)).await;
    }
    let mut watch = Watch::default();
    loop {
        let index = state.index();
        let mut pause = CHECK_EVERY;
        if snapshots.log.is_leader() {
            let known = state.snapshots();
            match known.running() {
                Some(snapshot) => pause = advance(&snapshots, snapshot, &mut watch).await,
                None => begin_if_due(&snapshots, &known).await,
            }
        }
        wait::for_change(state, index, pause).await;
    }
}

/// Begins a snapshot if the configured time has passed since the last one.
async fn begin_if_due(snapshots: &Snapshots, known: &Known) {
    let Some(every) = snapshots.every else { return };
    let now_ms = snapshots.env.wall_ms();
    let own = known.iter().rev().filter(|snapshot| snapshot.asked_by.is_empty());
    let started_ms = snapshots.notes.kept.locked().scheduled_since_ms.unwrap_or(now_ms);
    let every_ms = every.as_millis() as u64;
    if !is_due(due_ms(own, every_ms, started_ms), every_ms, now_ms) || is_early(snapshots) {
        return;
    }
    let begin = SnapshotStep::Begin {
        name: name_of(now_ms, ""),
        directory: String::new(),
        asked_by: String::new(),
        at_ms: now_ms,
        deadline_ms: deadline_ms(now_ms, USUAL_MS, snapshots.has_history()),
    };
    propose_step(snapshots, begin).await;
}

/// Whether the time of the next snapshot has come. No pause is longer than `every_ms`, so a time
/// beyond that is from a clock that was ahead, and is not waited for.
fn is_due(due_ms: u64, every_ms: u64, now_ms: u64) -> bool {
    due_ms <= now_ms || due_ms - now_ms > every_ms.saturating_add(CLOCKS_DIFFER_MS)
}

/// Whether an automatic restore runs, or may be about to begin. Just after a start, the log still
/// counts on nodes that have stopped.
fn is_early(snapshots: &Snapshots) -> bool {
    let view = snapshots.log.state().view();
    let is_heard = |member: &Member| {
        let seen = snapshots.opinions.of(member.id, member.incarnation);
        member.id == snapshots.node || seen.is_some_and(|seen| seen.heard.is_some())
    };
    let mut members = view.placement().members.iter().filter(|member| member.takes_part());
    let is_whole = members.all(is_heard) && view.placement().offline().next().is_none();
    (!is_whole && snapshots.env.wall_ms() < snapshots.started_ms + SETTLED_MS)
        || snapshots.gaps(None).returning > 0
}

/// When the cluster begins its next snapshot by itself. `own` has the earlier ones, the newest
/// first.
fn due_ms<'a>(own: impl Iterator<Item = &'a Snapshot>, every_ms: u64, started_ms: u64) -> u64 {
    let mut own = own.peekable();
    // Snapshots that were given up without a time to begin again.
    let is_open = |one: &&Snapshot| match &one.stage {
        Stage::Aborted { why, .. } => veto::again_ms(why).is_none(),
        _ => false,
    };
    let (since_ms, pause_ms) = match own.peek().map(|last| (last.begun_ms, &last.stage)) {
        None => (started_ms, every_ms),
        Some((_, Stage::Aborted { at_ms, why })) => match veto::again_ms(why) {
            Some(again_ms) => (*at_ms, again_ms.saturating_sub(*at_ms).max(VETO_MS_MIN)),
            None => {
                let [first, longest] = [AGAIN_AFTER_MS, every_ms].map(Duration::from_millis);
                let earlier = own.take_while(is_open).count() as u32 - 1;
                (*at_ms, Backoff { first, longest }.whole_pause(earlier).as_millis() as u64)
            }
        },
        Some((begun_ms, _)) => (begun_ms, every_ms),
    };
    since_ms.saturating_add(pause_ms.min(every_ms))
}

/// Proposes a step of a snapshot or of an automatic restore. Returns whether it took effect.
pub(super) async fn propose(snapshots: &Snapshots, command: Command) -> bool {
    match snapshots.log.propose(command, PROPOSE_WITHIN).await {
        Outcome::Committed { .. } => return true,
        Outcome::Refused { why, .. } => tracing::info!(%why, "a step of a snapshot was refused"),
        Outcome::Unknown(why) => tracing::info!(why, "no answer to a step of a snapshot"),
    }
    // A refused entry counts as a change of the log, so the caller would try again at once.
    tokio::time::sleep(POLL_EVERY).await;
    false
}

async fn propose_step(snapshots: &Snapshots, step: SnapshotStep) {
    propose(snapshots, Command::Snapshot(Box::new(step))).await;
}

/// Does what is next for a running snapshot. Returns the pause before the next check.
async fn advance(snapshots: &Snapshots, snapshot: &Snapshot, watch: &mut Watch) -> Duration {
    let view = snapshots.log.state().view();
    let placement = view.placement();
    let id = snapshot.id.0;
    let request = SnapshotRequest::Part { id };
    let answers = snapshots.ask_all(&placement.members, &request, ANSWER_WITHIN).await;
    let answers: BTreeMap<_, _> = answers
        .into_iter()
        .map(|(member, answer)| {
            let answer = match answer {
                Ok(SnapshotAnswer::Part(Some(part))) => Answer::Part(part),
                Ok(SnapshotAnswer::Part(None)) => Answer::Absent,
                _ => Answer::Silent,
            };
            (member.id, answer)
        })
        .collect();
    let now_ms = snapshots.env.wall_ms();
    let effects = match watch.check(snapshot, &answers, now_ms) {
        Some(abort) => vec![abort],
        None => next(placement, snapshot, &answers, now_ms),
    };
    if effects.is_empty() {
        // Each check walks all partitions, so a long snapshot gets fewer checks.
        let age = Duration::from_millis(now_ms.saturating_sub(snapshot.begun_ms));
        return (age / 8).clamp(POLL_EVERY, CHECK_EVERY / 2);
    }
    carry_out(snapshots, placement, snapshot, effects).await;
    POLL_EVERY
}

/// Sends the requests and proposes the steps that the controller has decided on.
async fn carry_out(
    snapshots: &Snapshots,
    placement: &Placement,
    snapshot: &Snapshot,
    effects: Vec<Effect>,
) {
    let id = snapshot.id.0;
    let now_ms = snapshots.env.wall_ms();
    let mut requests = Vec::new();
    for effect in effects {
        match effect {
            Effect::Prepare(node) => requests.push((node, SnapshotRequest::Prepare { id })),
            Effect::Write(node, partitions) => {
                let Stage::Writing(cut) = &snapshot.stage else { continue };
                let request = SnapshotRequest::Write { id, cut: cut.index, partitions };
                requests.push((node, request));
            }
            Effect::Cut => return cut(snapshots, placement, snapshot).await,
            Effect::Seal(node, round) => {
                if requests.is_empty() {
                    let Some(manifest) = gather(snapshots, placement, snapshot, round).await else {
                        return;
                    };
                    let Ok(manifest) = serde_json::to_vec(&manifest) else { return };
                    requests.push((node, SnapshotRequest::Seal { id, round, manifest }));
                } else {
                    let same = requests[0].1.clone();
                    requests.push((node, same));
                }
            }
            Effect::Commit(round) => {
                if let Some(manifest) = gather(snapshots, placement, snapshot, round).await {
                    let id = snapshot.id;
                    let ticks = manifest.ticks;
                    let bytes = manifest.bytes();
                    let commit = SnapshotStep::Commit { id, at_ms: now_ms, ticks, bytes };
                    propose_step(snapshots, commit).await;
                }
                return;
            }
            Effect::Abort(why) => {
                let abort = SnapshotStep::Abort { id: snapshot.id, at_ms: now_ms, why };
                propose_step(snapshots, abort).await;
                return;
            }
        }
    }
    let sent = requests.into_iter().filter_map(|(node, request)| {
        let member = placement.member(node)?;
        Some(snapshots.ask(member, request, WORK_WITHIN))
    });
    for error in join_all(sent).await.into_iter().filter_map(Result::err) {
        tracing::debug!(error = error.to_string(), "a node did not take part in a snapshot");
    }
}

/// Asks the owners how far they are, and fixes the cut. Partitions may move meanwhile: then the
/// next check finds the rest.
async fn cut(snapshots: &Snapshots, placement: &Placement, snapshot: &Snapshot) {
    let request = SnapshotRequest::Ends { id: snapshot.id.0 };
    let mut all = Vec::new();
    let mut is_long = false;
    for (_, answer) in snapshots.ask_all(&placement.members, &request, WORK_WITHIN).await {
        let Ok(SnapshotAnswer::Ends { ends: told, is_long: long }) = answer else { continue };
        is_long |= long;
        all.extend(told);
    }
    let Some(ends) = cut_of(placement.assignments.len(), all) else { return };
    let at_ms = snapshots.env.wall_ms();
    propose_step(snapshots, SnapshotStep::Cut { id: snapshot.id, at_ms, is_long, ends }).await;
}

/// The manifest of everything that was written in a round.
async fn gather(
    snapshots: &Snapshots,
    placement: &Placement,
    snapshot: &Snapshot,
    round: u64,
) -> Option<Manifest> {
    let request = SnapshotRequest::Files { id: snapshot.id.0 };
    let mut all = BTreeMap::new();
    for (member, answer) in snapshots.ask_all(&placement.members, &request, ANSWER_WITHIN).await {
        match answer {
            Ok(SnapshotAnswer::Files { part, ticks }) => {
                let part: Part = serde_json::from_slice(&part).ok()?;
                all.insert(member.id, (part, ticks.into_iter().collect()));
            }
            _ => tracing::debug!(node = member.name, "a node has no part in the snapshot"),
        }
    }
    let partitions = placement.assignments.len() as u32;
    let manifest = Manifest::of(snapshot.header()?, snapshots.cluster, partitions, all, round)?;
    let losses = snapshots.carried_losses();
    Some(Manifest {
        follows_loss: !losses.is_empty(),
        losses,
        tables: snapshots.tables(),
        ..manifest
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use zepto_cluster::topology::jobs::JobId;

    const MINUTE_MS: u64 = 60_000;

    fn snapshot(begun_ms: u64, stage: Stage) -> Snapshot {
        Snapshot {
            id: JobId(1),
            name: String::new(),
            directory: String::new(),
            asked_by: String::new(),
            begun_ms,
            deadline_ms: u64::MAX,
            stage,
            feeds: Vec::new(),
        }
    }

    fn aborted(minute: u64, why: &str) -> Snapshot {
        let at_ms = minute * MINUTE_MS;
        snapshot(at_ms, Stage::Aborted { at_ms, why: why.into() })
    }

    /// The minute of the next snapshot, if there is one every ten minutes.
    fn due(own: &[Snapshot]) -> u64 {
        due_ms(own.iter(), 10 * MINUTE_MS, 7) / MINUTE_MS
    }

    #[test]
    fn pause_doubles_while_snapshots_are_given_up() {
        let complete = Stage::Complete { at_ms: 5, cut_ms: 5, ticks: 0, bytes: 0 };
        assert_eq!(due(&[]), 10);
        let mut own = vec![snapshot(MINUTE_MS, complete)];
        assert_eq!(due(&own), 11);
        for (at, next) in [(11, 12), (12, 14), (14, 18), (18, 26), (26, 36), (36, 46)] {
            own.insert(0, aborted(at, "no room"));
            assert_eq!(due(&own), next);
        }
    }

    #[test]
    fn vetoed_snapshot_begins_at_the_named_time() {
        let vetoed = |until| {
            let veto = veto::text("auction", until * MINUTE_MS * 1_000_000, "the auction runs");
            [aborted(20, &format!("node b: {veto}")), aborted(19, "no room")]
        };
        assert_eq!((due(&vetoed(21)), due(&vetoed(27))), (21, 27));
        assert_eq!(due(&vetoed(90)), 30, "not later than without the veto");
        let [last, earlier] = vetoed(21);
        assert_eq!(
            due(&[aborted(21, "no room"), last, earlier]),
            22,
            "a pause of one minute again"
        );
        let past = due_ms(vetoed(3).iter(), 10 * MINUTE_MS, 7);
        assert_eq!(past, 20 * MINUTE_MS + VETO_MS_MIN);
    }
}

//! The coordinator of a query: which owners it asks, when it asks again, and what a failure means.

use super::gather::{Gathered, Rows};
use crate::service::refusal::refused;
use core::time::Duration;
use futures_util::future::join_all;
use std::collections::BTreeMap;
use tokio::time::{Instant, timeout_at};
use zepto_cluster::topology::Member;
use zepto_cluster::view::{OFFLINE, View};
use zepto_control::ControlLog;
use zepto_core::backoff::Backoff;
use zepto_core::{NodeId, PartitionId, Refusal};
use zepto_protocol::message::{
    Answer, AnswerBody, Missing, PartialResult, Query, QueryKind, SubQuery,
};
use zepto_protocol::{AskError, ask_part};
use zepto_rpc::{HandlerError, Peers};

/// Pauses before an owner is asked again because its view differs.
const RETRY_PAUSES: Backoff =
    Backoff { first: Duration::from_millis(5), longest: Duration::from_millis(160) };
/// Time to learn from the log what happened to an owner that failed.
const CAUGHT_UP_WITHIN: Duration = Duration::from_millis(500);
/// Part of the deadline that is left for sending the answer.
const MARGIN: Duration = Duration::from_millis(50);

/// The id of a symbol. If the name is not known here, this node first catches up with the log,
/// because the id may be new.
async fn symbol_id(log: &impl ControlLog, name: &str, until: Instant) -> Result<u32, HandlerError> {
    if let Some(id) = log.state().symbol_id(name) {
        return Ok(id);
    }
    let left = until.saturating_duration_since(Instant::now());
    let reached = log.read_barrier(left).await;
    log.state().symbol_id(name).ok_or_else(|| match reached {
        Ok(_) => refused(Refusal::UnknownSymbol, &format!("there is no symbol {name:?}")),
        Err(error) => {
            let text = format!("symbol {name:?} is not known to this node, and {error}");
            refused(Refusal::NoLeader, &text)
        }
    })
}

/// Answers queries over the whole cluster.
pub struct Coordinator<L> {
    /// The log, for new symbols.
    pub log: L,
    /// This node.
    pub me: NodeId,
    /// Connections to the other owners.
    pub peers: Peers,
}

impl<L: ControlLog> Coordinator<L> {
    /// Answers a query. `local` answers this node's part.
    pub async fn answer<F>(
        &self,
        query: Query,
        deadline: Instant,
        local: impl Fn(SubQuery) -> F,
    ) -> Result<Answer, HandlerError>
    where
        F: Future<Output = Result<PartialResult, HandlerError>>,
    {
        let until = deadline - MARGIN.min(deadline.saturating_duration_since(Instant::now()) / 4);
        match &query.ask {
            QueryKind::Summary => self.summary(query.partial, until, local).await,
            QueryKind::Series { table, symbol, range, of } => {
                let table = *table;
                let id = symbol_id(&self.log, symbol, until).await?;
                let target = |view: &View| {
                    let partition = view.route(table, id).partition;
                    let epoch = view.epoch(partition);
                    let range = *range;
                    let of = of.clone();
                    let part = SubQuery::Series { table, symbol: id, epoch, range, of };
                    Ok(Target { owner: owner_of(view, partition)?.id, ownership: epoch.0, part })
                };
                match self.ask_owner(target, until, &local).await {
                    Ok((_, part)) => {
                        Ok(Answer { body: AnswerBody::Series(Some(part)), missing: Vec::new() })
                    }
                    Err((missing, _)) if query.partial => {
                        Ok(Answer { body: AnswerBody::Series(None), missing: vec![missing] })
                    }
                    Err((missing, failure)) => Err(with_node(&missing, failure)),
                }
            }
        }
    }

    /// Asks all owners, and asks again until all answers belong to one view.
    async fn summary<F>(
        &self,
        partial: bool,
        until: Instant,
        local: impl Fn(SubQuery) -> F,
    ) -> Result<Answer, HandlerError>
    where
        F: Future<Output = Result<PartialResult, HandlerError>>,
    {
        let mut gathered = Gathered::default();
        loop {
            let view = self.log.state().view();
            let answers = gathered.missing(&view).into_iter().map(|owner| {
                let target = move |view: &View| {
                    let owner = running_owner(view, owner)?.id;
                    let ownership = view.ownership(owner);
                    let part = SubQuery::Summary { ownership, is_partial: partial };
                    Ok(Target { owner, ownership, part })
                };
                let answer = self.ask_owner(target, until, &local);
                async move { (owner, answer.await) }
            });
            let mut failed: BTreeMap<Option<NodeId>, Failed> = BTreeMap::new();
            for (owner, part) in join_all(answers).await {
                match (owner, part) {
                    (Some(owner), Ok((ownership, PartialResult::Summaries(rows)))) => {
                        gathered.put(owner, ownership, rows);
                    }
                    (_, Ok(_)) => return Err(HandlerError::Unknown("wrong kind of answer".into())),
                    (owner, Err(failure)) => drop(failed.insert(owner, failure)),
                }
            }
            // The view may have changed meanwhile. Answers that are complete in the earlier view
            // suffice.
            if gathered.missing(&view).is_empty() {
                return Ok(self.with_names(gathered.rows(&view), Vec::new()));
            }
            // In the newest view, the missing partitions may have other owners.
            let view = self.log.state().view();
            let unanswered = gathered.missing(&view);
            let is_late = Instant::now() + RETRY_PAUSES.first >= until;
            let why = |owner| {
                failed.remove(owner).or_else(|| is_late.then(|| still_moving(&view, *owner)))
            };
            let missing: Vec<Failed> = unanswered.iter().filter_map(why).collect();
            if !partial && let Some((node, failure)) = missing.first() {
                return Err(with_node(node, failure.clone()));
            }
            if missing.len() == unanswered.len() {
                let missing = missing.into_iter().map(|(node, _)| node).collect();
                return Ok(self.with_names(gathered.rows(&view), missing));
            }
        }
    }

    /// Replaces the ids of symbols by their names.
    fn with_names(&self, rows: Rows, missing: Vec<Missing>) -> Answer {
        let state = self.log.state();
        let mut summaries: Vec<_> = rows
            .into_iter()
            .map(|(table, symbol, summary)| {
                // A name that is not applied here yet is replaced by its id.
                let name = state.symbol_name(symbol).unwrap_or_else(|| format!("#{symbol}"));
                (table, name, summary)
            })
            .collect();
        summaries.sort_by(|a, b| (a.0, &a.1).cmp(&(b.0, &b.1)));
        Answer { body: AnswerBody::Summaries(summaries), missing }
    }

    /// Asks the owner that `target` returns for the newest view, and asks again while views differ.
    /// Returns the answer with its ownership.
    async fn ask_owner<F>(
        &self,
        target: impl Fn(&View) -> Result<Target, Missing>,
        until: Instant,
        local: &impl Fn(SubQuery) -> F,
    ) -> Result<(u64, PartialResult), Failed>
    where
        F: Future<Output = Result<PartialResult, HandlerError>>,
    {
        let mut failures = 0;
        let mut refusal = None;
        loop {
            let view = self.log.state().view();
            let asked = target(&view).map_err(unavailable)?;
            let owner = running_owner(&view, Some(asked.owner)).map_err(unavailable)?;
            let failure = match self.ask_once(owner, asked.part.clone(), until, local).await {
                Ok(part) => return Ok((asked.ownership, part)),
                // The last attempt has hardly any time, so an earlier refusal says more.
                Err(late) if Instant::now() >= until => refusal.take().unwrap_or(late),
                Err(failure) => failure,
            };
            let view_differs = view_differs(&failure);
            if !view_differs && !matches!(failure, HandlerError::Refused(Refusal::Overloaded, _)) {
                // The log may already have the reason: the owner has left, or was replaced.
                let left = until.saturating_duration_since(Instant::now()).min(CAUGHT_UP_WITHIN);
                let caught_up = self.log.read_barrier(left).await;
                tracing::debug!(node = owner.name, ?failure, ?caught_up, "an owner failed");
            }
            let is_same =
                |target: Target| (target.owner, target.ownership) == (asked.owner, asked.ownership);
            let is_final = !view_differs && target(&self.log.state().view()).is_ok_and(is_same);
            let pause = RETRY_PAUSES.whole_pause(failures);
            if is_final || Instant::now() + pause >= until {
                let why = match &failure {
                    HandlerError::Refused(_, text) | HandlerError::Unknown(text) => text.clone(),
                };
                return Err((Missing { node: owner.name.clone(), why }, failure));
            }
            refusal = Some(failure);
            tokio::time::sleep(pause).await;
            failures += 1;
        }
    }

    /// Asks an owner once.
    async fn ask_once<F>(
        &self,
        owner: &Member,
        part: SubQuery,
        until: Instant,
        local: &impl Fn(SubQuery) -> F,
    ) -> Result<PartialResult, HandlerError>
    where
        F: Future<Output = Result<PartialResult, HandlerError>>,
    {
        if owner.id == self.me {
            let late = |_| Err(refused(Refusal::NotReady, "it did not answer in time"));
            return timeout_at(until, local(part)).await.unwrap_or_else(late);
        }
        let left = until.saturating_duration_since(Instant::now());
        ask_part(&self.peers, &owner.address, part, left).await.map_err(into_failure)
    }
}

/// An owner to ask, and its part of the query.
struct Target {
    owner: NodeId,
    /// The epoch of the partition, or the digest of the epochs of all partitions of the owner.
    ownership: u64,
    part: SubQuery,
}

/// The part that is missing, and the error if the whole query fails.
type Failed = (Missing, HandlerError);

/// Whether the owner refused because its view differs: then it is worth asking again.
fn view_differs(failure: &HandlerError) -> bool {
    use Refusal::{AheadEpoch, Draining, NotOwner, NotReady, StaleEpoch};
    matches!(
        failure,
        HandlerError::Refused(AheadEpoch | Draining | NotOwner | NotReady | StaleEpoch, _)
    )
}

fn owner_of(view: &View, partition: PartitionId) -> Result<&Member, Missing> {
    let owner = view.owner(partition).ok_or_else(no_owner)?;
    if view.destination(partition) == OFFLINE {
        return Err(offline(view, owner.id));
    }
    Ok(owner)
}

fn running_owner(view: &View, owner: Option<NodeId>) -> Result<&Member, Missing> {
    let owner = owner.ok_or_else(no_owner)?;
    let takes_part = |member: &&Member| member.takes_part();
    view.placement().member(owner).filter(takes_part).ok_or_else(|| offline(view, owner))
}

fn unavailable(missing: Missing) -> Failed {
    let failure = HandlerError::Refused(Refusal::Offline, missing.why.clone());
    (missing, failure)
}

fn still_moving(view: &View, owner: Option<NodeId>) -> Failed {
    let member = owner.and_then(|owner| view.placement().member(owner));
    let node = member.map_or_else(|| no_owner().node, |member| member.name.clone());
    let why = view.placement().why_unserved(owner.unwrap_or_default());
    (Missing { node, why: why.into() }, refused(Refusal::NotReady, why))
}

fn offline(view: &View, owner: NodeId) -> Missing {
    match view.placement().member(owner) {
        Some(member) => {
            let state = format!("{:?}", member.state).to_uppercase();
            let why = format!(
                "its partitions are offline: it is {state}, and no other node has an in-sync copy"
            );
            Missing { node: member.name.clone(), why }
        }
        None => no_owner(),
    }
}

fn no_owner() -> Missing {
    Missing { node: Missing::NOBODY.into(), why: "some partitions have no owner yet".into() }
}

fn with_node(missing: &Missing, failure: HandlerError) -> HandlerError {
    let text = |why| Missing { node: missing.node.clone(), why }.to_string();
    match failure {
        HandlerError::Refused(reason, why) => HandlerError::Refused(reason, text(why)),
        HandlerError::Unknown(why) => HandlerError::Unknown(text(why)),
    }
}

fn into_failure(error: AskError) -> HandlerError {
    match error {
        AskError::Refused { reason, text } => HandlerError::Refused(reason, text),
        // A read changes nothing, so an unknown outcome is the same as no answer.
        other => HandlerError::Refused(Refusal::Offline, other.to_string()),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::testing::StubLog;
    use zepto_cluster::topology::{AssignmentChange, ChangeKind, Command};
    use zepto_core::Incarnation;
    use zepto_rpc::{Config, Hello, Identity};
    use zepto_store::query::Summary;

    const A: NodeId = NodeId(1);
    const B: NodeId = NodeId(2);
    const INCARNATION: Incarnation = Incarnation(1);

    /// The coordinator of a member. B, which cannot be reached, owns all partitions; A is in sync.
    fn coordinator(me: NodeId) -> Coordinator<StubLog> {
        let log = StubLog::new(0);
        log.apply(&Command::Bootstrap { cluster: 1, bits: 2, copies: 2 });
        for name in ["a", "b"] {
            let name = name.into();
            let address = "127.0.0.1:1".into();
            log.apply(&Command::Join {
                name,
                incarnation: INCARNATION,
                address,
                shards: 1,
                weight: 100,
                zone: String::new(),
            });
        }
        log.apply(&Command::Activate { node: B, incarnation: INCARNATION });
        log.apply(&Command::Activate { node: A, incarnation: INCARNATION });
        let view = log.state().view();
        let admit = |partition| AssignmentChange {
            partition,
            epoch: view.epoch(partition),
            what: ChangeKind::Admit(A),
        };
        let changes = view.placement().owned_by(B).map(admit).collect();
        log.apply(&Command::Change { node: B, incarnation: INCARNATION, changes });
        let hello = || Hello::new(Identity::client("test"));
        Coordinator { log, me, peers: Peers::new(Config::default(), 1, hello) }
    }

    fn everything(partial: bool) -> Query {
        Query { ask: QueryKind::Summary, partial, allows_gaps: false }
    }

    fn within(time_ms: u64) -> Instant {
        Instant::now() + Duration::from_millis(time_ms)
    }

    #[tokio::test(start_paused = true)]
    async fn silent_owner_is_named_before_deadline() {
        let coordinator = coordinator(B);
        let slow = |_| async {
            tokio::time::sleep(Duration::from_secs(1)).await;
            Err(refused(Refusal::NotReady, "not all replicas confirm"))
        };
        let deadline = within(1_500);
        let whole = coordinator.answer(everything(false), deadline, slow).await;
        let Err(HandlerError::Refused(Refusal::NotReady, why)) = whole else { panic!("{whole:?}") };
        assert!(why.contains("\"b\""), "{why}");
        assert!(Instant::now() < deadline);
        let deadline = within(1_500);
        let partial = coordinator.answer(everything(true), deadline, slow).await.unwrap();
        assert_eq!(partial.missing.len(), 1, "{partial:?}");
        assert_eq!(partial.missing[0].node, "b");
        assert!(Instant::now() < deadline);
    }

    #[tokio::test]
    async fn view_may_change_during_summary() {
        let coordinator = coordinator(B);
        let log = &coordinator.log;
        let local = |part| async move {
            let SubQuery::Summary { .. } = part else { panic!("{part:?}") };
            let view = log.state().view();
            let partition = PartitionId(0);
            let what = ChangeKind::Renew;
            let changes = vec![AssignmentChange { partition, epoch: view.epoch(partition), what }];
            log.apply(&Command::Change { node: B, incarnation: INCARNATION, changes });
            assert_ne!(log.state().view().ownership(B), view.ownership(B));
            Ok(PartialResult::Summaries(vec![(0, 1, Summary::default())]))
        };
        let answer = coordinator.answer(everything(false), within(300), local).await;
        let AnswerBody::Summaries(rows) = answer.unwrap().body else { panic!("summaries") };
        assert_eq!(rows.len(), 1);
    }

    #[tokio::test]
    async fn next_owner_answers_for_dead_owner() {
        let local = |part| async move {
            let SubQuery::Summary { .. } = part else { panic!("{part:?}") };
            Ok(PartialResult::Summaries(vec![(0, 1, Summary::default())]))
        };
        let coordinator = coordinator(A);
        let failed = coordinator.answer(everything(false), within(5_000), local).await;
        assert!(matches!(failed, Err(HandlerError::Refused(Refusal::Offline, _))), "{failed:?}");
        // The log has declared B dead, and this node learns it when it catches up.
        coordinator.log.at_barrier(Command::DeclareDead { node: B, incarnation: INCARNATION });
        let answer = coordinator.answer(everything(false), within(5_000), local).await;
        let AnswerBody::Summaries(rows) = answer.unwrap().body else { panic!("summaries") };
        assert_eq!(rows.len(), 1, "from A, the new owner");
    }

    #[tokio::test]
    async fn symbol_is_unknown_only_after_barrier() {
        let within = Instant::now() + Duration::from_millis(10);
        let led = symbol_id(&StubLog::new(0), "BTCUSDT", within).await;
        assert!(matches!(led, Err(HandlerError::Refused(Refusal::UnknownSymbol, _))), "{led:?}");
        let cut_off = symbol_id(&StubLog::without_leader(), "BTCUSDT", within).await;
        assert!(matches!(cut_off, Err(HandlerError::Refused(Refusal::NoLeader, _))), "{cut_off:?}");
    }
}

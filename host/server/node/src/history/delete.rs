//! Deletes ticks. Any member leads a deletion:
//!
//! 1. The owners tell the *cut*: how far their partitions are on all copies, and what is selected.
//!    For a deletion of some kinds or one tick, and for a replacement, the client asks them.
//! 2. All members sync their journals, so that no sequence below the cut is ever used again.
//! 3. One entry of the log says what is deleted ([`zepto_cluster::topology::deletions`]).
//! 4. All members confirm that they have carried it out.

use crate::context::Joined;
use crate::journal::sync::{self, AGAIN_AFTER, left};
use crate::log::Log;
use crate::service::refusal::{catch_up, committed, of_member, refused, unread};
use crate::shards::{confirmed_ends, port_of};
use core::time::Duration;
use futures_util::future::join_all;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use tokio::time::{Instant, sleep};
use zepto_cluster::topology::deletions::{Deletion, Selector, in_words};
use zepto_cluster::topology::{Member, Refused};
use zepto_control::{Command, ControlLog, Outcome, Reason};
use zepto_core::partitions::Partitions;
use zepto_core::version::Version;
use zepto_core::{NodeId, PartitionId, Refusal};
use zepto_protocol::message::{
    CutRequest, DeleteRequest, Deleted, KnownDeletions, PartitionCut, Request, Response,
};
use zepto_protocol::{AskError, ask_living};
use zepto_rpc::{HandlerError, Peers};

use zepto_store::{Extent, ReadError};

/// Time for which a deletion waits for a partition to become ready, as after a failover.
const HINDERED_MAX: Duration = Duration::from_secs(3);
/// Time that a deletion waits for the repair of the next partition that is too damaged to count.
const REPAIRED_WITHIN: Duration = Duration::from_secs(20);

/// Counts the selected ticks, and deletes them unless the request is dry.
pub(crate) async fn delete(
    joined: &Joined,
    peers: &Peers,
    request: DeleteRequest,
    until: Instant,
) -> Result<Response, HandlerError> {
    let log = &joined.log;
    let state = joined.log.state();
    catch_up(log, left(until)).await?;
    if !state.version().can_delete() {
        return Ok(Response::Version { cluster: state.version(), program: Version::NEWEST });
    }
    let Some(selector) = selector(joined, &request)? else {
        return Ok(Response::Deleted(Deleted::default()));
    };
    let deleted = selected(joined, peers, &selector, |_| !request.is_dry, &plain_entry, until);
    Ok(Response::Deleted(deleted.await?))
}

/// Makes the entry of the log for a deletion.
type Entry<'a> = &'a (dyn Fn(Deletion) -> Command + Sync);

fn plain_entry(deletion: Deletion) -> Command {
    Command::Delete(Box::new(deletion))
}

/// Counts the selected ticks, and deletes them if `should_delete` accepts their number.
pub(crate) async fn selected(
    joined: &Joined,
    peers: &Peers,
    selector: &Selector,
    should_delete: impl Fn(u64) -> bool,
    entry: Entry<'_>,
    until: Instant,
) -> Result<Deleted, HandlerError> {
    loop {
        let seen = joined.log.state().index();
        let cuts = collect_cuts(joined, peers, seen, selector, until).await?;
        let ticks = cuts.iter().map(|cut| cut.selected.ticks).sum();
        let deleted = Deleted { ticks, symbols: cuts.iter().map(|cut| cut.selected.symbols).sum() };
        if !should_delete(ticks) {
            return Ok(deleted);
        }
        // Other copies, journals and snapshots may have ticks that the owner no longer has.
        let cut = cuts.iter().filter(|cut| cut.end > 1);
        let cut = cut.map(|cut| (cut.partition, cut.end)).collect();
        let deletion = Deletion { selector: selector.clone(), cut, seen, ticks };
        // If the cut no longer holds, a node has failed meanwhile: try again.
        if decide(joined, peers, deletion, entry, until).await?.is_ok() {
            return Ok(deleted);
        }
    }
}

/// Deletes the ticks below the cut of a client.
pub(crate) async fn below(
    joined: &Joined,
    peers: &Peers,
    deletion: Deletion,
    until: Instant,
) -> Result<Response, HandlerError> {
    let state = joined.log.state();
    let begun = Instant::now();
    catch_up(&joined.log, left(until)).await?;
    if !state.version().can_correct() {
        return Ok(Response::Version { cluster: state.version(), program: Version::NEWEST });
    }
    let hindrance = |partition| state.view().placement().hinders_deletion(partition);
    while begun.elapsed() < HINDERED_MAX && deletion.cut.iter().any(|it| hindrance(it.0).is_some())
    {
        sleep(AGAIN_AFTER).await;
    }
    let Err(partition) = decide(joined, peers, deletion, &plain_entry, until).await? else {
        return Ok(Response::Deleted(Deleted::default()));
    };
    let changed = || format!("partition {partition} has begun again meanwhile; try again");
    let why = hindrance(partition).unwrap_or_else(changed);
    Err(refused(Refusal::Offline, &format!("no ticks are deleted: {why}")))
}

/// Syncs the journals, proposes the deletion, and waits for all members. The inner error is a
/// partition whose cut no longer holds.
async fn decide(
    joined: &Joined,
    peers: &Peers,
    deletion: Deletion,
    entry: Entry<'_>,
    until: Instant,
) -> Result<Result<(), PartitionId>, HandlerError> {
    let ticks = in_words(deletion.ticks);
    sync::members(joined, peers, deletion.seen, until).await?;
    let index = match joined.log.propose(entry(deletion), left(until)).await {
        Outcome::Refused { why: Reason::Topology(Refused::Changed { partition, .. }), .. } => {
            return Ok(Err(partition));
        }
        outcome => committed(outcome)?,
    };
    match sync::members(joined, peers, index, until).await {
        Ok(()) => Ok(Ok(())),
        Err(HandlerError::Refused(_, why) | HandlerError::Unknown(why)) => {
            Err(HandlerError::Unknown(format!(
                "the deletion of {ticks} is decided, and not every node has confirmed it ({why}); \
                 each one carries it out as soon as it can"
            )))
        }
    }
}

/// The deletions after `index`, once this node has applied the log up to `applied`.
pub(crate) async fn after(
    log: &Log,
    index: u64,
    applied: u64,
    within: Duration,
) -> Result<Response, HandlerError> {
    let known = log.state().wait_for(applied, within).await;
    known.map_err(|error| refused(Refusal::NotReady, &error.to_string()))?;
    let view = log.state().view();
    Ok(Response::DeletionsAfter(view.placement().deletions.after(index).cloned().collect()))
}

/// The deletions that the log remembers.
pub(crate) async fn known(log: &Log, within: Duration) -> Result<Response, HandlerError> {
    catch_up(log, within).await?;
    let all = Arc::clone(&log.state().view().placement().deletions);
    let list = all.after(0).map(|(index, one)| (*index, one.selector.clone())).collect();
    Ok(Response::Deletions(KnownDeletions { list, forgotten: all.forgotten }))
}

/// What a request selects; `None` if that is nothing.
fn selector(joined: &Joined, request: &DeleteRequest) -> Result<Option<Selector>, HandlerError> {
    if request.all_symbols != request.symbols.is_empty() {
        return Err(refused(Refusal::Malformed, "name either symbols or all of them"));
    }
    if request.table >= zepto_core::limits::TABLES_MAX {
        let text = format!("a table is a number below {}", zepto_core::limits::TABLES_MAX);
        return Err(refused(Refusal::Malformed, &text));
    }
    let id = |name: &String| {
        let unknown = || refused(Refusal::UnknownSymbol, &format!("there is no symbol {name:?}"));
        joined.log.state().symbol_id(name).ok_or_else(unknown)
    };
    let ids: BTreeSet<u32> = request.symbols.iter().map(id).collect::<Result<_, _>>()?;
    let symbols = (!request.all_symbols).then(|| ids.into_iter().collect());
    let table = request.table;
    let first_ns = request.range.from_ns;
    Ok(request.range.last_ns().map(|last_ns| Selector::new(table, symbols, first_ns..=last_ns)))
}

/// Asks the owners until each partition that may have selected ticks has a cut.
async fn collect_cuts(
    joined: &Joined,
    peers: &Peers,
    index: u64,
    selector: &Selector,
    until: Instant,
) -> Result<Vec<PartitionCut>, HandlerError> {
    let state = joined.log.state();
    let begun = Instant::now();
    let view = state.view();
    let mut missing: Partitions = match &selector.symbols {
        Some(ids) => ids.iter().map(|symbol| view.partition(selector.table, *symbol)).collect(),
        None => Partitions::all(view.partitions() as u32),
    };
    let mut cuts = BTreeMap::new();
    let mut grown = begun;
    loop {
        let view = state.view();
        let placement = view.placement();
        let mut why = missing.iter().find_map(|partition| placement.hinders_deletion(partition));
        if let Some(why) = why.as_ref().filter(|_| begun.elapsed() >= HINDERED_MAX) {
            return Err(refused(Refusal::Offline, &format!("no ticks are deleted: {why}")));
        }
        let owners = missing.iter().filter_map(|partition| Some(view.owner(partition)?.id));
        let owners: BTreeSet<NodeId> = owners.filter(|_| why.is_none()).collect();
        let selector = selector.clone();
        let partitions = missing.clone();
        let request = Request::Cut(CutRequest { index, selector, partitions });
        let ask = async |owner: &Member| {
            let answer = ask_living(peers, &owner.address, &request, left(until)).await;
            answer.map_err(|error| (of_member(&owner.name, &error), error))
        };
        let owners = owners.iter().filter_map(|owner| placement.member(*owner));
        let patience = if placement.copies > 1 { REPAIRED_WITHIN } else { HINDERED_MAX };
        for answer in join_all(owners.map(ask)).await {
            match answer {
                Ok(Response::Cut(told)) if !told.is_empty() => {
                    cuts.extend(told.iter().map(|cut| (cut.partition, *cut)));
                    grown = Instant::now();
                }
                Ok(_) => {}
                Err((why, AskError::Refused { reason: Refusal::Offline, .. }))
                    if grown.elapsed() >= patience =>
                {
                    return Err(refused(Refusal::Offline, &format!("no ticks are deleted: {why}")));
                }
                Err((text, _)) => why = Some(text),
            }
        }
        missing = missing.iter().filter(|partition| !cuts.contains_key(partition)).collect();
        if missing.is_empty() {
            return Ok(cuts.into_values().collect());
        }
        if left(until) <= AGAIN_AFTER {
            let why = why.unwrap_or_else(|| "partitions are moving; try again".into());
            return Err(refused(Refusal::NotReady, &format!("no ticks are deleted: {why}")));
        }
        sleep(AGAIN_AFTER).await;
    }
}

/// An owner's part: the cuts of its partitions among those that are asked for. It reads all, so
/// that the damaged ones are repaired together, and fails only if it can count none.
pub(crate) async fn cut(
    joined: &Joined,
    CutRequest { index, selector, partitions }: CutRequest,
    until: Instant,
) -> Result<Response, HandlerError> {
    let state = joined.log.state();
    let shards = joined.shards.clone();
    let known = state.wait_for(index, left(until)).await;
    known.map_err(|error| refused(Refusal::NotReady, &error.to_string()))?;
    let view = state.view();
    let ends = confirmed_ends(&shards, &view, joined.node, &partitions).await?;
    let counted = tokio::task::spawn_blocking(move || {
        let mut named = BTreeMap::<_, Vec<_>>::new();
        for &symbol in selector.named() {
            named.entry(view.partition(selector.table, symbol)).or_default().push((symbol, symbol));
        }
        let cuts = ends.into_iter().filter_map(|(partition, end)| {
            // A partition that cannot be read up to `end` has moved away.
            let reader = port_of(&shards, partition).reader();
            let copy = reader
                .extent(partition, end)
                .filter(|_| reader.watermark(partition) >= Some(end))?;
            let symbols = if selector.symbols.is_some() {
                named.remove(&partition).unwrap_or_default()
            } else {
                vec![(0, u32::MAX)]
            };
            Some(count(&copy, &selector, &symbols).map(|selected| PartitionCut {
                partition,
                end,
                selected,
            }))
        });
        let mut damage = None;
        let cuts = cuts.filter_map(|cut| cut.map_err(|error| damage = Some(error)).ok());
        let cuts = Vec::from_iter(cuts);
        damage.filter(|_| cuts.is_empty()).map_or(Ok(cuts), Err)
    });
    let counted = counted.await.map_err(|error| HandlerError::Unknown(error.to_string()))?;
    Ok(Response::Cut(counted.map_err(unread)?))
}

/// Counts the selected ticks of a partition, in some ranges of symbols.
fn count(
    copy: &Extent,
    &Selector { table, first_ns, last_ns, .. }: &Selector,
    symbols: &[(u32, u32)],
) -> Result<Deleted, ReadError> {
    let mut selected = Deleted::default();
    for &(low, high) in symbols {
        let counts = copy.count(((table, low), (table, high)), (first_ns, last_ns), |key| key)?;
        selected.ticks += counts.values().sum::<u64>();
        selected.symbols += counts.len() as u64;
    }
    Ok(selected)
}

//! Deletes ticks: drives the [controller](zepto_cluster::controllers::deletion) on the member that
//! leads a deletion, and answers its question on the owners.

use crate::context::Joined;
use crate::journal::sync::{self, left};
use crate::log::Log;
use crate::service::refusal::{catch_up, committed, of_member, refused, unread};
use crate::shards::{confirmed_ends, port_of};
use core::time::Duration;
use futures_util::future::join_all;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use tokio::time::{Instant, sleep};
use zepto_cluster::controllers::deletion::{
    Answer, Count, Cut, Deleting, Effect, Event, Failure, Mode, PAUSE, Question,
};
use zepto_cluster::topology::deletions::{Deletion, Selector, in_words};
use zepto_cluster::topology::{Member, Refused};
use zepto_cluster::view::View;
use zepto_control::{Command, ControlLog, Outcome, Reason};
use zepto_core::Refusal;
use zepto_core::time::Nanos;
use zepto_protocol::message::{
    CutRequest, DeleteRequest, Deleted, KnownDeletions, PartitionCut, Request, Response,
};
use zepto_protocol::{AskError, ask_living};
use zepto_rpc::{HandlerError, Peers};
use zepto_store::{Extent, ReadError};

/// The time at which a deletion begins, by the clock of its controller.
const BEGIN: Nanos = Nanos(0);

/// Counts the selected ticks, and deletes them unless the request is dry.
pub(crate) async fn delete(
    joined: &Joined,
    peers: &Peers,
    request: DeleteRequest,
    until: Instant,
) -> Result<Response, HandlerError> {
    catch_up(&joined.log, left(until)).await?;
    let Some(selector) = selector(joined, &request)? else {
        return Ok(Response::Deleted(Deleted::default()));
    };
    let mode = if request.is_dry { Mode::Count } else { Mode::Delete };
    Ok(Response::Deleted(selected(joined, peers, selector, mode, &plain_entry, until).await?))
}

/// Makes the entry of the log for a deletion.
type Entry<'a> = &'a (dyn Fn(Deletion) -> Command + Sync);

fn plain_entry(deletion: Deletion) -> Command {
    Command::Delete(Box::new(deletion))
}

/// Counts the selected ticks, and deletes them if the mode says so.
pub(crate) async fn selected(
    joined: &Joined,
    peers: &Peers,
    selector: Selector,
    mode: Mode,
    entry: Entry<'_>,
    until: Instant,
) -> Result<Deleted, HandlerError> {
    let view = joined.log.state().view();
    let deleting = Deleting::selected(BEGIN, &view, selector, mode, BEGIN.after(left(until)));
    lead(joined, peers, deleting, entry, until).await
}

/// Deletes the ticks below the cut of a client.
pub(crate) async fn below(
    joined: &Joined,
    peers: &Peers,
    deletion: Deletion,
    until: Instant,
) -> Result<Response, HandlerError> {
    catch_up(&joined.log, left(until)).await?;
    let deleting = Deleting::below(BEGIN, deletion);
    Ok(Response::Deleted(lead(joined, peers, deleting, &plain_entry, until).await?))
}

/// Carries out the effects of a controller that was made at [`BEGIN`], until it ends.
async fn lead(
    joined: &Joined,
    peers: &Peers,
    mut deleting: Deleting,
    entry: Entry<'_>,
    until: Instant,
) -> Result<Deleted, HandlerError> {
    let begun = Instant::now();
    let mut event = Event::Look;
    loop {
        let view = joined.log.state().view();
        event = match deleting.step(BEGIN.after(begun.elapsed()), &view, event) {
            Effect::Pause => {
                sleep(PAUSE).await;
                Event::Look
            }
            Effect::Ask(question) => Event::Answered(ask(peers, &view, question, until).await),
            Effect::Sync(index) => {
                let synced = sync::members(joined, peers, index, until).await;
                synced.map_or_else(Event::Failed, |()| Event::Synced)
            }
            Effect::Propose(deletion) => {
                match joined.log.propose(entry(deletion), left(until)).await {
                    Outcome::Refused {
                        why: Reason::Topology(Refused::Changed { partition, .. }),
                        ..
                    } => Event::Changed(partition),
                    outcome => committed(outcome).map_or_else(Event::Failed, Event::Committed),
                }
            }
            Effect::End(Ok(Count { ticks, symbols })) => return Ok(Deleted { ticks, symbols }),
            Effect::End(Err(failure)) => return Err(error_of(failure)),
        };
    }
}

/// Asks owners for their cuts.
async fn ask(peers: &Peers, view: &View, question: Question, until: Instant) -> Vec<Answer> {
    let Question { owners, index, selector, partitions } = question;
    let request = Request::Cut(CutRequest { index, selector, partitions });
    let cut = |PartitionCut { partition, end, selected: Deleted { ticks, symbols } }| Cut {
        partition,
        end,
        selected: Count { ticks, symbols },
    };
    let ask = async |owner: &Member| match ask_living(peers, &owner.address, &request, left(until))
        .await
    {
        Ok(Response::Cut(told)) => Answer::Cuts(told.into_iter().map(cut).collect()),
        Ok(_) => Answer::Cuts(Vec::new()),
        Err(error @ AskError::Refused { reason: Refusal::Offline, .. }) => {
            Answer::Damaged(of_member(&owner.name, &error))
        }
        Err(error) => Answer::Failed(of_member(&owner.name, &error)),
    };
    join_all(owners.iter().filter_map(|owner| view.placement().member(*owner)).map(ask)).await
}

/// The error for the caller of a deletion that has failed.
fn error_of(failure: Failure<HandlerError>) -> HandlerError {
    let nothing = |reason, why| refused(reason, &format!("no ticks are deleted: {why}"));
    match failure {
        Failure::Hindered(why) => nothing(Refusal::Offline, why),
        Failure::Late(why) => nothing(Refusal::NotReady, why),
        Failure::Undecided(error) => error,
        Failure::Unconfirmed { ticks, cause } => {
            let (HandlerError::Refused(_, why) | HandlerError::Unknown(why)) = cause;
            HandlerError::Unknown(format!(
                "the deletion of {} is decided, and not every node has confirmed it ({why}); \
                 each one carries it out as soon as it can",
                in_words(ticks)
            ))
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

//! Keeps a restricted reader from counting the ticks of other symbols.
//!
//! The end of a partition is the number of its ticks, and a partition often has only one symbol. So
//! for such a reader, a partition without a series of its own is empty.

use crate::context::Joined;
use crate::query::Queries;
use crate::service::refusal::unread;
use crate::service::symbols::is_within;
use crate::shards::port_of;
use tokio::time::Instant;
use zepto_control::ControlLog;
use zepto_core::partitions::Partitions;
use zepto_protocol::message::{ReadAnswer, Restriction};
use zepto_rpc::HandlerError;
use zepto_store::reading::End;
use zepto_store::subscription::ShardRequest;

/// The end of an empty partition.
const EMPTY: u64 = 1;

/// The ends as the reader may know them. It has no tick between these and the true ones, because
/// the series are listed after the ends were taken.
pub(super) async fn hide(
    joined: &Joined,
    own: &Restriction,
    mut ends: Vec<End>,
) -> Result<Vec<End>, HandlerError> {
    let (joined, own) = (joined.clone(), own.clone());
    let hiding = tokio::task::spawn_blocking(move || {
        let is_hidden = |&(table, id): &(u16, u32)| {
            is_within(joined.log.state(), &own, table, id) == Some(false)
        };
        for end in ends.iter_mut().filter(|end| end.sequence > EMPTY) {
            let series = port_of(&joined.shards, end.partition).reader().series_in(end.partition);
            if series.map_err(unread)?.is_some_and(|all| all.iter().all(is_hidden)) {
                end.sequence = EMPTY;
            }
        }
        Ok(ends)
    });
    hiding.await.map_err(|error| HandlerError::Unknown(error.to_string()))?
}

/// Moves the cursors of a subscriber to the true ends of the partitions that none of its symbols
/// belongs to. Otherwise the shard would read all their ticks, and tell it of those that are gone.
pub(super) async fn pass(
    joined: &Joined,
    queries: &Queries,
    own: &Restriction,
    ShardRequest { interest, cursors }: &mut ShardRequest,
    deadline: Instant,
) -> Result<(), HandlerError> {
    let unread = cursors.iter().filter(|it| it.next == EMPTY && it.symbols.is_empty());
    let unread: Partitions = unread.map(|cursor| cursor.partition).collect();
    if unread.is_empty() || own.symbols.is_none() {
        return Ok(());
    }
    let ReadAnswer::Ends { ends, .. } = queries.ends(&unread, deadline).await? else {
        return Ok(());
    };
    let state = joined.log.state();
    let view = state.view();
    let with_own: Partitions = state.with_topology(|all| {
        let is_own = |id: &u32| all.symbols.name(*id).is_some_and(|name| own.has_symbol(name));
        (0..all.symbols.len()).filter(is_own).map(|id| view.partition(interest.table, id)).collect()
    });
    for end in ends.iter().filter(|end| !with_own.contains(end.partition)) {
        if let Ok(at) = cursors.binary_search_by_key(&end.partition, |cursor| cursor.partition)
            && cursors[at].base_epoch == end.life
        {
            cursors[at].next = end.sequence;
        }
    }
    Ok(())
}

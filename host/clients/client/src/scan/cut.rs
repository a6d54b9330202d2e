//! Cuts: how far partitions were when their owners were asked.

use super::owners::{Failed, Owners, running_owner};
use super::{Scan, Selection, Symbols};
use crate::connection::ask::impossible;
use crate::market::bookmark::Bookmark;
use crate::message::{Missing, ReadAnswer, ReadRequest};
use crate::query::mismatch;
use crate::subscriber::origin::Origin;
use crate::subscriber::position::{Position, UNREAD};
use crate::{Client, ClientError};
use futures_util::future::join_all;
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;
use std::sync::Arc;
use tokio::time::Instant;
use zepto_cluster::topology::Member;
use zepto_cluster::view::View;
use zepto_core::partitions::Partitions;
use zepto_core::{Epoch, NodeId, PartitionId};
use zepto_store::reading::End;

/// How far each partition was at one moment. All copies have the ticks below it, and every tick
/// that was acknowledged before it was taken is among them.
///
/// A cut reserves no resources in the cluster. It can be stored, or sent to another process.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Cut {
    /// The cluster.
    pub cluster: u128,
    /// The lowest index of the owners' views. A later deletion may have removed ticks of the cut.
    pub index: u64,
    /// The ends, in order of partition.
    pub ends: Vec<End>,
    /// The partitions that may have lost ticks. A scan asks their owners even if they are empty.
    #[serde(default)]
    pub lost: Partitions,
}

impl Cut {
    /// Whether the tick with this sequence in a partition is one of the cut.
    pub fn has(&self, partition: PartitionId, sequence: u64) -> bool {
        self.end_of(partition).is_some_and(|end| sequence < end.sequence)
    }

    pub(super) fn end_of(&self, partition: PartitionId) -> Option<End> {
        let place = self.ends.binary_search_by_key(&partition, |end| end.partition);
        place.ok().map(|place| self.ends[place])
    }

    /// Whether it has partitions of this cluster, in order and each once.
    pub(super) fn fits(&self, view: &View) -> bool {
        self.cluster == view.placement().cluster
            && self.ends.is_sorted_by(|a, b| a.partition < b.partition)
            && self.ends.last().is_none_or(|end| (end.partition.0 as usize) < view.partitions())
    }
}

pub(super) fn foreign() -> ClientError {
    impossible("the cut is not one of this cluster".into())
}

impl Client {
    /// Takes a cut of the whole cluster, for [`Client::scan_at`].
    ///
    /// # Errors
    /// An owner has failed; the error names it.
    pub async fn cut(&self) -> Result<Cut, ClientError> {
        let mut owners = Owners::of(&Self { is_partial: false, ..self.clone() }).await?;
        let all = Partitions::all(owners.view.partitions() as u32);
        Ok(owners.cut(all).await?.0)
    }
}

impl Scan {
    /// The position after the whole scan. [`Client::subscriber_from`] delivers exactly the ticks
    /// that it did not see: first those after its range of times, and then all that were stored
    /// later.
    pub fn position(&self) -> Position {
        let Selection { table, symbols, times, .. } = &self.selection;
        let cut = &*self.start.cut;
        let view = &self.start.owners.view;
        let mut ends = cut.ends.clone();
        // Later symbols of a prefix may belong to partitions that the scan does not read.
        if matches!(symbols, Symbols::Prefix(_)) || ends.is_empty() {
            let others =
                (0..view.partitions() as u32).map(PartitionId).filter(|id| !cut.has(*id, 0));
            ends.extend(others.map(|partition| End {
                partition,
                life: Epoch(0),
                sequence: UNREAD,
            }));
            ends.sort_unstable_by_key(|end| end.partition);
        }
        let deletions = if cut.ends.is_empty() { view.index() } else { cut.index };
        let origin = Origin::of_read(cut.cluster, *table, symbols, &self.start.ids);
        Position::new(origin, deletions, ends).with_bookmark(Bookmark::after_range(*times))
    }

    /// Restricts the cut `other`, or by default the scan's own cut, to the partitions that the scan
    /// reads. Also returns the scan's view.
    pub(crate) fn part_of(&self, other: Option<&Cut>) -> Result<(Cut, Arc<View>), ClientError> {
        let own = &*self.start.cut;
        let view = Arc::clone(&self.start.owners.view);
        let mut cut =
            Some(other.unwrap_or(own).clone()).filter(|it| it.fits(&view)).ok_or_else(foreign)?;
        cut.ends.retain(|end| own.has(end.partition, 0));
        Ok((cut, view))
    }
}

impl Owners {
    /// Takes a cut of the partitions in `left`. If the client accepts partial results, partitions
    /// of failed owners are omitted, and these owners are returned as missing.
    pub async fn cut(&mut self, mut left: Partitions) -> Result<(Cut, Vec<Missing>), ClientError> {
        let until = Instant::now() + self.client.timeout;
        let mut ends = BTreeMap::new();
        let mut index = u64::MAX;
        let mut lost = Partitions::default();
        let mut rounds = 0;
        let is_partial = self.client.is_partial;
        let allows_gaps = self.client.allows_gaps;
        let request = |partitions| ReadRequest::Ends { partitions, is_partial, allows_gaps };
        let failures = loop {
            let mut failures: BTreeMap<String, Failed> = BTreeMap::new();
            let mut running: BTreeMap<NodeId, &Member> = BTreeMap::new();
            for partition in left.iter() {
                match running_owner(&self.view, partition) {
                    Ok(owner) => drop(running.insert(owner.id, owner)),
                    Err(failed) => drop(failures.insert(failed.node.clone(), failed)),
                }
            }
            // The view may be a moment old, as that of a client that has just connected.
            let is_offline = !failures.is_empty() && rounds >= OFFLINE_ROUNDS;
            let ask = |owner| self.ask(owner, request(left.clone()));
            let asked: Vec<_> = running.into_values().map(ask).collect();
            for answer in join_all(asked).await {
                match answer {
                    Ok(ReadAnswer::Ends { index: theirs, ends: told, lost: doubted }) => {
                        lost = lost.iter().chain(doubted.iter()).collect();
                        index = index.min(theirs);
                        let asked = told.into_iter().filter(|end| left.contains(end.partition));
                        ends.extend(asked.map(|end| (end.partition, end)));
                    }
                    Ok(_) => return Err(mismatch()),
                    Err(failed) if !failed.may_pass() => return Err(failed.into_error()),
                    Err(failed) => drop(failures.insert(failed.node.clone(), failed)),
                }
            }
            left = left.iter().filter(|partition| !ends.contains_key(partition)).collect();
            let has_failed = |partition: PartitionId| {
                let owner = self.view.owner(partition);
                owner.is_none_or(|owner| failures.get(&owner.name).is_some_and(Failed::is_silent))
            };
            let is_final = if self.client.is_partial {
                left.iter().all(has_failed)
            } else {
                left.is_empty() || is_offline
            };
            if is_final || Instant::now() >= until {
                for owner in left.iter().filter_map(|partition| self.view.owner(partition)) {
                    let moving = || {
                        Failed::moving(owner, self.view.placement().why_unserved(owner.id).into())
                    };
                    failures.entry(owner.name.clone()).or_insert_with(moving);
                }
                break failures.into_values().filter(|_| !left.is_empty());
            }
            self.pause(rounds, until).await;
            rounds += 1;
        };
        let mut missing = Vec::new();
        for failed in failures {
            if !self.client.is_partial {
                return Err(failed.into_error());
            }
            missing.push(failed.missing());
        }
        let cluster = self.view.placement().cluster;
        Ok((Cut { cluster, index, ends: ends.into_values().collect(), lost }, missing))
    }
}

/// Rounds after which a partition without a running owner ends the attempt: about a second.
const OFFLINE_ROUNDS: u32 = 9;

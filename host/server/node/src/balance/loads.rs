//! Measures how busy partitions are. Nothing is counted for this on the path of a tick: a partition
//! numbers its ticks, so two readings of the number give the rate.

use super::Balancer;
use crate::journal::report::disk_use;
use crate::shards::{ShardPort, port_of};
use core::time::Duration;
use futures_util::future::join_all;
use std::collections::BTreeMap;
use std::sync::Arc;
use tokio::sync::Mutex;
use tokio::time::{Instant, sleep};
use zepto_cluster::space::PartitionBytes;
use zepto_cluster::topology::Member;
use zepto_control::ControlLog;
use zepto_core::{NodeId, PartitionId};
use zepto_protocol::ask;
use zepto_protocol::message::{NodeLoad, PartitionLoad, Request, Response, SymbolLoad};
use zepto_store::SAVED_TICK_BYTES;

/// Longest time to measure.
const WINDOW_MS_MAX: u32 = 60_000;
/// Most symbols to name for each partition.
const SYMBOLS_MAX: u16 = 64;
/// Time for a member to answer, after it has measured.
const ANSWER_WITHIN: Duration = Duration::from_secs(5);
/// Time for which a count of the ticks serves all members that ask.
const COUNTED_FOR: Duration = Duration::from_secs(5);

/// The last count of the ticks of this node's partitions, and when it ended.
#[derive(Debug, Default)]
pub(super) struct Counted(Mutex<Option<(Instant, NodeLoad)>>);

impl Balancer {
    /// The load of the partitions that this node owns. Without a time to measure, it may be some
    /// seconds old: to count all ticks takes long, and every member asks for it again and again.
    pub(crate) async fn load(&self, window_ms: u32, symbols: u16) -> NodeLoad {
        if window_ms > 0 || symbols > 0 {
            return self.measure(window_ms, symbols).await;
        }
        let mut counted = self.counted.0.lock().await;
        match &*counted {
            Some((at, load)) if at.elapsed() < COUNTED_FOR => load.clone(),
            _ => {
                let load = self.measure(0, 0).await;
                *counted = Some((Instant::now(), load.clone()));
                load
            }
        }
    }

    /// The load of the partitions that this node owns, measured from now on.
    async fn measure(&self, window_ms: u32, symbols: u16) -> NodeLoad {
        let view = self.log.state().view();
        let with_port = |partition| (partition, port_of(&self.shards, partition).clone());
        let owned: Vec<_> = view.placement().owned_by(self.node).map(with_port).collect();
        let before: Vec<Option<u64>> =
            owned.iter().map(|(partition, port)| port.reader().watermark(*partition)).collect();
        let begun = Instant::now();
        sleep(Duration::from_millis(window_ms.min(WINDOW_MS_MAX).into())).await;
        let symbols = usize::from(symbols.min(SYMBOLS_MAX));
        let state = Arc::clone(self.log.state());
        // With history, the disk limits what a node can hold.
        let disk = self
            .journal
            .get()
            .filter(|_| view.placement().journals.has_history)
            .map(|journal| disk_use(journal, view.placement(), self.node));
        let measured = tokio::task::spawn_blocking(move || {
            let seconds = begun.elapsed().as_secs_f64().max(0.001);
            let rate = |ticks: u64| (ticks as f64 / seconds).round() as u64;
            let load = |((partition, port), before): ((PartitionId, ShardPort), Option<u64>)| {
                let before = before?;
                let now = port.reader().watermark(partition)?;
                let load = port.reader().load(partition, before, symbols)?;
                let busiest = load.busiest.into_iter();
                Some(PartitionLoad {
                    partition,
                    ticks_per_s: rate(now.saturating_sub(before)),
                    ticks: load.ticks,
                    bytes: if disk.is_some() { load.disk_bytes } else { load.bytes },
                    symbols: busiest
                        .map(|(table, symbol, new)| SymbolLoad {
                            table,
                            symbol: state.symbol_name(symbol).unwrap_or_default(),
                            ticks_per_s: rate(new),
                        })
                        .collect(),
                })
            };
            owned.into_iter().zip(before).filter_map(load).collect()
        });
        NodeLoad {
            partitions: measured.await.unwrap_or_default(),
            used_bytes: disk.map_or_else(
                || self.shards.iter().map(|port| port.reader().counters().bytes).sum(),
                |disk| disk.live,
            ),
            // No capacity would mean that the node has not answered.
            capacity_bytes: disk.map_or(self.store_limit_bytes, |disk| disk.capacity.max(1)),
        }
    }

    /// The bytes on disk of the partitions whose owners answer.
    pub(super) async fn partition_bytes(&self) -> PartitionBytes {
        let has_history = self.log.state().view().placement().journals.has_history;
        let loads = self.all_loads(0, 0).await.into_values().flat_map(|load| load.partitions);
        let bytes = |load: PartitionLoad| {
            (load.partition, if has_history { load.bytes } else { load.ticks * SAVED_TICK_BYTES })
        };
        loads.map(bytes).collect()
    }

    /// The loads of all members that take part. Those that do not answer have no capacity.
    pub(crate) async fn all_loads(
        &self,
        window_ms: u32,
        symbols: u16,
    ) -> BTreeMap<NodeId, NodeLoad> {
        let view = self.log.state().view();
        let within = Duration::from_millis(window_ms.into()) + ANSWER_WITHIN;
        let request = &Request::Loads { window_ms, symbols };
        let members = view.placement().members.iter().filter(|member| member.takes_part());
        let answers = members.map(|member: &Member| async move {
            if member.id == self.node {
                return (member.id, self.load(window_ms, symbols).await);
            }
            let load = match ask(&self.peers, &member.address, request, within).await {
                Ok(Response::Loads(load)) => *load,
                Ok(_) => NodeLoad::default(),
                Err(error) => {
                    tracing::debug!(node = member.name, %error, "a node did not tell its load");
                    NodeLoad::default()
                }
            };
            (member.id, load)
        });
        join_all(answers).await.into_iter().collect()
    }
}

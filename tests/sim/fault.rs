//! The faults of a schedule, and which of them each focus draws.

use super::focus::Focus;
use super::journals::plan::JournalFault;
use super::plan::{MS, SECOND};
use super::rng::Rng;
use zepto_cluster::topology::Balancing;

/// A fault, or an action of an operator. Nodes are numbered from 1.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Fault {
    /// A node is paused. Writes of its peers still arrive in its memory.
    PauseNode {
        /// The node.
        node: u32,
        /// Length of the pause.
        for_ns: u64,
    },
    /// A shard of a node stands still, and so the node sends no heartbeats. Its other parts go on.
    PauseShard {
        /// The node.
        node: u32,
        /// The shard, modulo the number of shards.
        shard: u16,
        /// Length of the pause.
        for_ns: u64,
    },
    /// The disk of a node's snapshots is full.
    FullDisk {
        /// The node.
        node: u32,
        /// Time until there is room again.
        for_ns: u64,
        /// The control log is on the same disk.
        has_log: bool,
    },
    /// Many readers ask a node about all its partitions.
    Storm {
        /// The node.
        node: u32,
    },
    /// A node loses its memory, and returns as a new incarnation.
    CrashNode {
        /// The node.
        node: u32,
        /// Time until the node returns.
        down_ns: u64,
    },
    /// A producer is paused.
    PauseProducer {
        /// The producer.
        producer: usize,
        /// Length of the pause.
        for_ns: u64,
    },
    /// Writes of one party reach another party's memory only later.
    Stall {
        /// The party that writes.
        from: u32,
        /// The party that reads.
        to: u32,
        /// Length of the stall.
        for_ns: u64,
    },
    /// A stall, during which the reader gets no messages of the log either.
    Partition {
        /// The party that writes.
        from: u32,
        /// The node that is cut off.
        to: u32,
        /// Length of the partition.
        for_ns: u64,
    },
    /// The lanes of a producer break.
    Reconnect {
        /// The producer.
        producer: usize,
    },
    /// A node is declared dead although it runs.
    TimeOut {
        /// The node.
        node: u32,
    },
    /// An operator pins a partition to a node.
    Pin {
        /// The partition, modulo the number of partitions.
        partition: u32,
        /// The node.
        node: u32,
    },
    /// An operator changes the weight of a node.
    Weigh {
        /// The node.
        node: u32,
        /// The new weight.
        weight: u16,
    },
    /// The lanes from a node to its replicas break, or those of the next backfill.
    Sever {
        /// The node.
        node: u32,
    },
    /// An operator drains a node, which keeps running.
    Drain {
        /// The node.
        node: u32,
    },
    /// An operator returns a draining node to service.
    CancelDrain {
        /// The node.
        node: u32,
    },
    /// An operator pauses or continues the balancing.
    Balance {
        /// The new state.
        balancing: Balancing,
    },
    /// An operator moves half of the partitions to a node.
    Plan {
        /// The node.
        to: u32,
        /// They move together, or not at all.
        is_group: bool,
    },
    /// An operator cancels or undoes the newest job.
    EndJob {
        /// Undoes it.
        undoes: bool,
    },
    /// An operator limits how fast copies are sent to balance the nodes.
    Limit {
        /// Bytes per second; zero for no limit.
        bytes_per_s: u64,
    },
    /// An operator begins a snapshot.
    Snapshot {
        /// Time until it is given up.
        within_ns: u64,
    },
    /// An operator cancels the running snapshot.
    CancelSnapshot,
    /// An operator changes the number of copies.
    Copies {
        /// Whether there is one more than at the start.
        is_more: bool,
    },
    /// The program that sends a feed is killed, and starts again.
    Refeed {
        /// The producer.
        producer: usize,
    },
    /// An operator stops a node, and starts it again.
    Stop {
        /// The node.
        node: u32,
        /// Time until the node returns.
        down_ns: u64,
    },
    /// The first symbol gets its id.
    Intern,
    /// Something that needs journals.
    Journal(JournalFault),
}

impl Fault {
    pub(super) fn draw(focus: Focus, nodes: u32, producers: usize, rng: &mut Rng) -> Self {
        let node = 1 + rng.below(nodes.into()) as u32;
        let other = 1 + (node + rng.below(u64::from(nodes) - 1) as u32) % nodes;
        let producer = rng.below(producers as u64) as usize;
        let for_ns = match focus {
            Focus::Sleep => rng.log_within(10 * MS, 3_600 * SECOND),
            _ => rng.log_within(MS, 30 * MS),
        };
        let pause = Self::PauseNode { node, for_ns };
        // Some threads hang for good.
        let hang_ns = if for_ns.is_multiple_of(3) { u64::MAX } else { for_ns };
        let pause_shard = Self::PauseShard { node, shard: other as u16, for_ns: hang_ns };
        let full = |has_log| Self::FullDisk { node, for_ns, has_log };
        let storm = Self::Storm { node };
        let crash = Self::CrashNode { node, down_ns: rng.log_within(MS, 20 * MS) };
        let time_out = Self::TimeOut { node };
        let reconnect = Self::Reconnect { producer };
        let stall = Self::Stall { from: node, to: other, for_ns: for_ns.min(20 * MS) };
        // Producers are parties from 100 on.
        let near = 100 + producer as u32;
        let far = node;
        let (from, to) = if rng.chance(500_000) { (near, far) } else { (far, near) };
        let slow_lane = Self::Stall { from, to, for_ns: for_ns.min(20 * MS) };
        let partition = Self::Partition { from: node, to: other, for_ns: for_ns.min(20 * MS) };
        let pause_feed = Self::PauseProducer { producer, for_ns };
        let pin = Self::Pin { partition: rng.below(4) as u32, node };
        let weigh = Self::Weigh { node, weight: *rng.pick(&[50, 100, 100, 400]) };
        let sever = Self::Sever { node };
        let stop = Self::Stop { node, down_ns: for_ns };
        let refeed = Self::Refeed { producer };
        let drain = Self::Drain { node };
        let cancel = Self::CancelDrain { node };
        let hold = Self::Balance { balancing: Balancing::Paused };
        let go_on = Self::Balance { balancing: Balancing::Running };
        let plan = Self::Plan { to: node, is_group: other.is_multiple_of(2) };
        let cancel_job = Self::EndJob { undoes: false };
        let undo = Self::EndJob { undoes: true };
        let limit = Self::Limit { bytes_per_s: 1 << 20 };
        let no_limit = Self::Limit { bytes_per_s: 0 };
        let more = Self::Copies { is_more: true };
        let same = Self::Copies { is_more: false };
        let snapshot = Self::Snapshot { within_ns: 4 * for_ns };
        let cancel_snapshot = Self::CancelSnapshot;
        let faults: &[Self] = match focus {
            Focus::Failover => &[pause, pause, crash, crash, time_out, stall, sever],
            Focus::Replicas => &[pause, crash, time_out, stall, stall, sever, sever],
            Focus::Views => &[pause, time_out, partition, partition, pin, sever],
            Focus::Lanes => {
                &[reconnect, reconnect, reconnect, slow_lane, pause, stall, crash, pause_feed]
            }
            Focus::Refusals => &[time_out, pause, pause_feed, pin, sever],
            Focus::Overload => &[pause, reconnect, time_out, pause_feed, slow_lane],
            Focus::Moves => &[pin, pin, pin, weigh, pause, partition, reconnect, sever, time_out],
            Focus::OneCopy => &[crash, pause, reconnect, pin, time_out],
            Focus::Laggards => &[stall, stall, stall, time_out, pin],
            Focus::Sleep => &[pause, pause, pause_feed, crash],
            Focus::Mixed => &[
                pause, crash, time_out, stall, slow_lane, partition, reconnect, pause_feed, pin,
                weigh, sever,
            ],
            Focus::Stops => &[stop, stop, stop, pin, weigh, reconnect],
            Focus::Admissions => &[pin, pin, weigh, crash],
            Focus::Feeds => {
                &[refeed, refeed, refeed, refeed, pin, pin, crash, time_out, reconnect, sever]
            }
            Focus::Snapshots => &[
                snapshot,
                snapshot,
                snapshot,
                snapshot,
                stall,
                stall,
                crash,
                crash,
                pause,
                pause,
                time_out,
                partition,
                pin,
                pin,
                sever,
                cancel_snapshot,
            ],
            Focus::Threads => &[
                pause_shard,
                pause_shard,
                pause_shard,
                pause_shard,
                crash,
                pin,
                pin,
                weigh,
                stall,
                reconnect,
            ],
            Focus::Readers => {
                &[storm, storm, storm, storm, pause, pause, time_out, stall, sever, crash, pin]
            }
            Focus::Disks => &[full(false), full(false), full(true), full(true), pin, crash, stall],
            Focus::Retention => &[pin, pin, weigh, crash, stall, stall, sever, pause, time_out],
            Focus::Nights => &[pause, pause, stall, partition, sever, reconnect, pin, weigh],
            Focus::Journals | Focus::Rot | Focus::Fills => &[
                pin, pin, pin, weigh, stop, stop, refeed, storm, storm, pause, time_out, stall,
                stall, partition, sever, reconnect,
            ],
            Focus::Subscribers | Focus::History | Focus::Rewinds | Focus::Blank | Focus::Space => {
                unreachable!("it has the faults of other focuses")
            }
            Focus::Jobs => &[
                plan, plan, plan, cancel_job, undo, limit, no_limit, hold, go_on, weigh, sever,
                crash, pause, time_out, more, more, same, same,
            ],
            Focus::Drains => {
                &[drain, drain, drain, cancel, cancel, hold, hold, go_on, pin, weigh, sever, pause]
            }
        };
        *rng.pick(faults)
    }

    pub(super) fn length(self) -> u64 {
        match self {
            Self::PauseNode { for_ns, .. }
            | Self::PauseShard { for_ns, .. }
            | Self::PauseProducer { for_ns, .. }
            | Self::Stall { for_ns, .. }
            | Self::Partition { for_ns, .. } => for_ns,
            Self::CrashNode { down_ns, .. } | Self::Stop { down_ns, .. } => down_ns,
            _ => 0,
        }
    }
}

//! The plan of a schedule: cluster, load, and faults with their times, all drawn from the seed
//! before the schedule runs.

use super::fault::Fault;
use super::focus::Focus;
use super::journals::plan::JournalPlan;
use super::rng::Rng;
use super::transport::Latency;
use zepto_store::Retention;

pub(super) const US: u64 = 1_000;
pub(super) const MS: u64 = 1_000 * US;
pub(super) const SECOND: u64 = 1_000 * MS;

/// The load of one producer.
#[derive(Clone, Copy, Debug)]
pub struct ProducerPlan {
    /// Ticks are acknowledged once the owner has them.
    pub memory_only: bool,
    /// Ticks are acknowledged once they are on the disks of all copies.
    pub is_synced: bool,
    /// The ticks are the rows of a feed.
    pub is_feed: bool,
    /// The ticks are of several kinds.
    pub has_kinds: bool,
    /// Ticks to send before the faults are over.
    pub ticks: u64,
    /// Most ticks in one burst.
    pub burst_max: u64,
    /// Slots of each lane.
    pub lane_slots: u32,
    /// Mean time between two steps, in nanoseconds.
    pub step_ns: u64,
    /// Time of the first step.
    pub begin_ns: u64,
}

/// The plan of a schedule.
#[derive(Clone, Debug)]
pub struct Plan {
    /// 2^bits partitions.
    pub bits: u8,
    /// Declared copies of each partition.
    pub copies: usize,
    /// Number of nodes.
    pub nodes: u32,
    /// Shards of each node.
    pub shards: u16,
    /// Partitions that an owner gives away at a time.
    pub switches_max: usize,
    /// Nodes return with a later program, which knows one more cluster version.
    pub upgrades: bool,
    /// No symbol has an id before [`Fault::Intern`].
    pub is_blank: bool,
    /// Copies lose their lanes while they become in sync.
    pub breaks_admissions: bool,
    /// Snapshots are taken.
    pub has_snapshots: bool,
    /// Nodes save their ticks when they stop. The faults are drawn while the schedule runs.
    pub has_nights: bool,
    /// Programs scan and subscribe.
    pub has_programs: bool,
    /// How the nodes keep journals, if they do.
    pub journals: Option<JournalPlan>,
    /// All nodes write snapshots into the same directory.
    pub shares_folder: bool,
    /// The producers.
    pub producers: Vec<ProducerPlan>,
    /// Slots of replica lanes.
    pub replica_slots: u32,
    /// Mean time between two steps of a node, in nanoseconds.
    pub step_ns: u64,
    /// Latency of writes to the memory of a peer.
    pub latency: Latency,
    /// Longest delay of a message of the log.
    pub message_ns_max: u64,
    /// Messages of the log that are lost, per million.
    pub loss_ppm: u64,
    /// Time between two pulls of the log by one node.
    pub pull_ns: u64,
    /// Silence after which a node is declared dead.
    pub detect_ns: u64,
    /// Paused nodes are declared dead too.
    pub times_out_paused: bool,
    /// Bytes of a store; see [`Self::store_bytes_of`].
    pub store_bytes: u64,
    /// The ticks that the smallest stores keep.
    pub retention: Retention,
    /// Faults, ordered by time.
    pub faults: Vec<(u64, Fault)>,
    /// When the faults end.
    pub heal_ns: u64,
}

impl Plan {
    /// Draws a plan.
    pub fn draw(focus: Focus, rng: &mut Rng) -> Self {
        match focus {
            Focus::History => return Self::draw_history(rng),
            Focus::Rewinds => return Self::draw_rewinds(rng),
            Focus::Subscribers => return Self::draw_reading(rng),
            Focus::Blank => return Self::draw_blank(rng),
            Focus::Space => return Self::draw_space(rng),
            _ => {}
        }
        let copies = match focus {
            Focus::OneCopy => 1,
            Focus::Moves | Focus::Stops | Focus::Feeds | Focus::Drains | Focus::Jobs => {
                *rng.pick(&[1, 2, 2, 3])
            }
            Focus::Admissions => 2,
            Focus::Failover | Focus::Replicas => *rng.pick(&[2, 3, 3]),
            Focus::Laggards => 3,
            _ => *rng.pick(&[2, 2, 3]),
        };
        // At least one more node than copies, so that there is a node to backfill.
        let nodes = (copies as u32 + 1).max(*rng.pick(&[3, 3, 3, 4, 5, 7]));
        // With a single producer, the oracle of retention knows the order of all ticks.
        let producers = if focus == Focus::Retention { 1 } else { 1 + rng.below(3) };
        let producers = (0..producers).map(|_| ProducerPlan::draw(focus, rng)).collect();
        let max_ns = rng.log_within(2 * US, 400 * US);
        let latency = Latency { min_ns: 500, max_ns, slow_ppm: *rng.pick(&[0, 0, 20_000]) };
        let late = matches!(focus, Focus::Views | Focus::Mixed);
        let heal_ns = rng.within(20 * MS, 60 * MS);
        let shards = match focus {
            Focus::Stops | Focus::Snapshots => *rng.pick(&[1, 2]),
            Focus::Threads => 2,
            _ => 1,
        };
        let mut plan = Self {
            // With more partitions, an owner has some with a lagging copy and some without.
            bits: if focus == Focus::Laggards { 4 } else { 1 + rng.below(2) as u8 },
            copies,
            nodes,
            shards,
            switches_max: if focus == Focus::Drains { 1 } else { usize::MAX },
            upgrades: focus == Focus::Stops,
            is_blank: false,
            breaks_admissions: focus == Focus::Admissions,
            has_snapshots: matches!(focus, Focus::Snapshots | Focus::Disks),
            has_nights: focus == Focus::Nights,
            has_programs: false,
            journals: None,
            shares_folder: heal_ns.is_multiple_of(3),
            producers,
            replica_slots: match focus {
                Focus::Refusals => 4096,
                Focus::Laggards => 64,
                _ => *rng.pick(&[64, 128, 256]),
            },
            step_ns: rng.log_within(20 * US, 300 * US),
            latency,
            message_ns_max: rng.log_within(50 * US, if late { 20 * MS } else { 3 * MS }),
            loss_ppm: *rng.pick(if late { &[100_000, 500_000] } else { &[0, 50_000] }),
            pull_ns: rng.log_within(MS, if late { 20 * MS } else { 5 * MS }),
            detect_ns: rng.log_within(MS, 10 * MS),
            times_out_paused: rng.chance(700_000) || focus == Focus::Threads,
            store_bytes: if focus == Focus::Overload {
                rng.within(30_000, 120_000)
            } else {
                64 << 20
            },
            retention: draw_retention(focus, rng),
            faults: Vec::new(),
            heal_ns,
        };
        if plan.asks_for_room() {
            plan.producers.iter_mut().for_each(|producer| producer.ticks *= 4);
        }
        match focus {
            Focus::Nights => plan.draw_nights(rng),
            Focus::Journals => plan.draw_journals(rng),
            Focus::Rot => plan.draw_rot(rng),
            Focus::Fills => plan.draw_fills(rng),
            _ => plan.draw_faults(focus, rng),
        }
        plan
    }

    /// Bytes of each store of a node. Nodes of different sizes are full at different times.
    pub fn store_bytes_of(&self, node: zepto_core::NodeId) -> u64 {
        if self.asks_for_room() && !self.has_nights {
            (self.store_bytes / 3) << (node.0 % 3 * 2)
        } else {
            self.store_bytes
        }
    }

    /// Whether owners ask their replicas for room. Only small stores can be full.
    pub fn asks_for_room(&self) -> bool {
        self.store_bytes < 1 << 20
    }

    /// Draws the plan of another focus, in a new cluster.
    fn draw_blank(rng: &mut Rng) -> Self {
        use Focus::{Drains, Failover, Jobs, Journals, Mixed, Moves, OneCopy, Readers, Views};
        let focuses = [Drains, Failover, Jobs, Journals, Mixed, Moves, OneCopy, Readers, Views];
        let mut plan = Self::draw(*rng.pick(&focuses), rng);
        if rng.chance(600_000) {
            plan.add_journals(rng);
        }
        plan.is_blank = true;
        let intern_ns = rng.log_within(MS, plan.heal_ns - MS);
        plan.faults.push((intern_ns, Fault::Intern));
        plan.faults.sort_by_key(|(at, _)| *at);
        // Real producers need an id. Earlier ticks make up for the few views that are late enough.
        for producer in plan.producers.iter_mut().filter(|_| rng.chance(500_000)) {
            producer.begin_ns += intern_ns;
        }
        plan
    }

    /// Makes the cluster small: it may have no more nodes than copies.
    fn draw_nights(&mut self, rng: &mut Rng) {
        self.copies = *rng.pick(&[1, 1, 2, 2, 3]);
        self.nodes = rng.within(self.copies as u64, 5) as u32;
        self.shards = *rng.pick(&[1, 1, 2]);
        self.has_snapshots = rng.chance(300_000);
        self.message_ns_max = rng.log_within(50 * US, 2 * MS);
        for producer in &mut self.producers {
            (producer.memory_only, producer.is_feed) = (false, rng.chance(600_000));
            (producer.ticks, producer.burst_max) = (rng.log_within(20, 200), rng.within(1, 4));
            producer.step_ns = rng.log_within(200 * US, 2 * MS);
        }
    }

    fn draw_faults(&mut self, focus: Focus, rng: &mut Rng) {
        let has_many = matches!(focus, Focus::Mixed | Focus::Snapshots);
        let count = rng.within(1, if has_many { 9 } else { 5 });
        for _ in 0..count {
            // Producers send everything long before the end.
            let until = if focus == Focus::Laggards { 10 * MS } else { self.heal_ns };
            let at = rng.within(MS / 2, until);
            let fault = Fault::draw(focus, self.nodes, self.producers.len(), rng);
            self.faults.push((at, fault));
            if let (
                Focus::Laggards | Focus::Snapshots | Focus::Retention,
                Fault::Stall { from, .. },
            ) = (focus, fault)
            {
                self.follow_up(at, from, rng);
            }
            if let (Focus::Readers, Fault::PauseNode { node, for_ns }) = (focus, fault) {
                // It answers when it wakes up, and may not be the owner any more.
                self.faults.push((at + for_ns - 1, Fault::Storm { node }));
            }
            if let Fault::FullDisk { .. } = fault {
                // The disk becomes full at any step of a snapshot.
                let begun = at.saturating_sub(rng.log_within(MS, 30 * MS));
                self.faults.push((begun, Fault::Snapshot { within_ns: SECOND }));
            }
        }
        if focus == Focus::Snapshots && self.copies > 2 && self.heal_ns.is_multiple_of(2) {
            self.lose_two_owners();
        }
        self.faults.sort_by_key(|(at, _)| *at);
        if focus == Focus::Sleep {
            // The faults end after the longest pause.
            let until = self.faults.iter().map(|(at, fault)| at + fault.length());
            self.heal_ns = until.max().unwrap_or(0).max(self.heal_ns) + 50 * MS;
        }
    }

    /// Adds the loss of an owner and of the next one while a third copy lags and a snapshot begins.
    fn lose_two_owners(&mut self) {
        // Taken from what is drawn already, so that the other faults stay the same.
        let [first, next, last] = [0, 1, 2].map(|n| 1 + (self.heal_ns / 7 + n) as u32 % self.nodes);
        let at = MS + self.heal_ns % (self.heal_ns / 2);
        let part = |of: u64, up_to: u64| self.heal_ns / of % up_to;
        let begun = at + part(11, 2 * MS);
        let gone = at + part(13, 4 * MS);
        let next_gone = gone + self.detect_ns + part(17, 12 * MS);
        let stall = |from| Fault::Stall { from, to: last, for_ns: 30 * MS };
        let crash = |node| Fault::CrashNode { node, down_ns: 10 * MS };
        let faults = [
            (at, stall(first)),
            (at, stall(next)),
            (begun, Fault::Snapshot { within_ns: SECOND }),
            (gone, crash(first)),
            (next_gone, crash(next)),
        ];
        self.faults.extend(faults);
    }

    /// Adds faults after a replica began to lag: its lane may break, its owner crashes, and
    /// producers reconnect and send unacknowledged ticks again.
    fn follow_up(&mut self, at: u64, owner: u32, rng: &mut Rng) {
        let mut at = at + rng.log_within(100 * US, 5 * MS);
        if rng.chance(500_000) {
            self.faults.push((at, Fault::Sever { node: owner }));
            at += rng.log_within(100 * US, 5 * MS);
        }
        let down_ns = rng.log_within(MS, 20 * MS);
        self.faults.push((at, Fault::CrashNode { node: owner, down_ns }));
        // A surviving node that was paused gets many ticks at once.
        let node = 1 + rng.below(self.nodes.into()) as u32;
        let pause = Fault::PauseNode { node, for_ns: rng.log_within(100 * US, 5 * MS) };
        if node != owner && rng.chance(500_000) {
            self.faults.push((at.saturating_sub(rng.below(5 * MS)), pause));
        }
        for producer in 0..self.producers.len() {
            self.faults.push((at + rng.log_within(MS, 10 * MS), Fault::Reconnect { producer }));
        }
    }
}

fn draw_retention(focus: Focus, rng: &mut Rng) -> Retention {
    let all = Retention::default();
    match focus {
        Focus::Retention if rng.chance(700_000) => {
            // Each series takes about 1,000 bytes.
            Retention { bytes_max: Some(4_000 + rng.log_within(2_000, 40_000)), ..all }
        }
        Focus::Retention => Retention { rows_per_series_max: Some(rng.log_within(4, 200)), ..all },
        _ => all,
    }
}

impl ProducerPlan {
    fn draw(focus: Focus, rng: &mut Rng) -> Self {
        let (ticks, burst_max, lane_slots) = match focus {
            Focus::Refusals => (rng.within(1_500, 3_000), 2_000, 4096),
            Focus::Laggards => (rng.within(1_000, 3_000), 32, 256),
            Focus::Retention => (rng.within(2_000, 6_000), rng.log_within(8, 64), 256),
            // Ticks come in during the whole schedule.
            Focus::Snapshots | Focus::Disks => (rng.within(300, 1_500), rng.log_within(2, 8), 128),
            _ => (rng.log_within(30, 500), rng.log_within(2, 64), *rng.pick(&[16, 64, 128, 256])),
        };
        // Ticks that settle at once must overtake ticks that wait for a copy.
        let memory_only = match focus {
            Focus::Laggards | Focus::Snapshots => 500_000,
            Focus::Feeds | Focus::Retention => 0,
            _ => 200_000,
        };
        Self {
            memory_only: rng.chance(memory_only),
            is_synced: false,
            has_kinds: false,
            is_feed: focus == Focus::Feeds,
            ticks,
            burst_max,
            lane_slots,
            step_ns: rng.log_within(30 * US, 800 * US),
            begin_ns: if focus == Focus::Moves { rng.below(15 * MS) } else { rng.below(2 * MS) },
        }
    }
}

//! The failure detector on a bad network: heartbeats are lost, late, duplicated and out of order,
//! clocks run wrong by up to 1 %, and every process is paused now and then.
//!
//! A crashed node must time out within the time of the profile. A node that was paused for half a
//! second must not. An observer that was paused must not suspect other members.
//!
//! The simulation advances by heartbeat intervals, not by events, so thousands of node-hours take
//! seconds. As in a node, a member that has timed out counts as dead unless one of three witnesses
//! has heard it recently.

use super::machine::Clock;
use super::oracle::{Oracle, Verdict, ensure};
use super::rng::Rng;
use std::collections::VecDeque;
use zepto_cluster::controllers::membership::{WITNESSES, clears};
use zepto_cluster::detect::{Detector, Profile, Transition};
use zepto_cluster::topology::MemberState;
use zepto_core::{Incarnation, NodeId};

const MS: u64 = 1_000_000;
/// Packets that a socket keeps for a paused process. Later packets are dropped.
const SOCKET_PACKETS: usize = 256;

/// The conditions of a simulation.
#[derive(Clone, Copy, Debug)]
pub struct Conditions {
    /// Number of nodes.
    pub nodes: u32,
    /// The detectors' times.
    pub profile: Profile,
    /// Lost packets per million.
    pub loss_ppm: u64,
    /// Longest delay of a packet.
    pub delay_ms_max: u64,
    /// Mean time between two pauses of one node; zero for none.
    pub pause_every_ms: u64,
    /// Length of a pause.
    pub pause_ms: u64,
    /// Virtual time in hours.
    pub hours: u64,
}

/// The result of a simulation.
#[derive(Clone, Debug, Default)]
pub struct Report {
    /// Nodes times hours.
    pub node_hours: u64,
    /// By observer: timeouts of nodes that had not crashed.
    pub false_timeouts: Vec<u64>,
    /// False timeouts that no witness refuted.
    pub false_deaths: u64,
    /// Packets that the detectors ignored: duplicated or overtaken ones.
    pub ignored: u64,
    /// Times from a crash to the timeout at each observer.
    pub detected_ms: Vec<u64>,
}

struct Node {
    detector: Detector,
    clock: Clock,
    inbox: VecDeque<(u64, NodeId, u64)>,
    seq: u64,
    paused_until: u64,
    next_pause: u64,
}

struct Cluster {
    conditions: Conditions,
    rng: Rng,
    nodes: Vec<Node>,
    now: u64,
    crashed: Option<(usize, u64)>,
    report: Report,
}

/// Runs nodes that are paused but never crash, and counts false timeouts.
pub fn run_healthy(seed: u64, conditions: Conditions) -> Report {
    let mut cluster = Cluster::new(seed, conditions);
    let end = conditions.hours * 3_600_000 * MS;
    while cluster.now < end {
        cluster.step();
    }
    cluster.report.node_hours = u64::from(conditions.nodes) * conditions.hours;
    cluster.report
}

/// Crashes a node many times, and measures how long each observer takes to notice.
pub fn detection_times(seed: u64, conditions: Conditions, crashes: u64) -> Report {
    let mut all = Report::default();
    for crash in 0..crashes {
        let mut cluster = Cluster::new(seed ^ (crash << 32), conditions);
        let steps = 40 + cluster.rng.below(40);
        (0..steps).for_each(|_| cluster.step());
        cluster.crashed = Some((0, cluster.now));
        let end = cluster.now + conditions.profile.dead_after.as_nanos() as u64 * 3;
        while cluster.now < end {
            cluster.step();
        }
        all.detected_ms.append(&mut cluster.report.detected_ms);
        all.false_deaths += cluster.report.false_deaths;
    }
    all
}

/// Pauses one observer for half a second to an hour. No member may time out at this observer.
pub fn paused_observer(seed: u64, profile: Profile) -> Verdict {
    let conditions = Conditions {
        nodes: 3,
        profile,
        loss_ppm: 50_000,
        delay_ms_max: 50,
        pause_every_ms: 0,
        pause_ms: 0,
        hours: 0,
    };
    let mut cluster = Cluster::new(seed, conditions);
    let steps = 20 + cluster.rng.below(40);
    (0..steps).for_each(|_| cluster.step());
    let pause = cluster.rng.log_within(500 * MS, 3_600_000 * MS);
    cluster.nodes[0].paused_until = cluster.now + pause;
    while cluster.now < cluster.nodes[0].paused_until {
        // The other nodes continue. Most of a long pause is skipped.
        let left = cluster.nodes[0].paused_until - cluster.now;
        cluster.now += (left / 64).saturating_sub(conditions.profile.interval.as_nanos() as u64);
        cluster.exchange_heartbeats();
        cluster.step();
    }
    (0..40).for_each(|_| cluster.step());
    let timed_out = cluster.report.false_timeouts[0];
    ensure(Oracle::Detection, timed_out == 0, || {
        format!("an observer that was paused for {} ms has {timed_out} false timeouts", pause / MS)
    })
}

impl Cluster {
    fn new(seed: u64, conditions: Conditions) -> Self {
        let mut rng = Rng::new(seed);
        let state = MemberState::Active;
        let members = || (1..=conditions.nodes).map(|id| (NodeId(id), Incarnation(1), state));
        let nodes = members()
            .map(|(id, ..)| {
                let clock = Clock::draw(&mut rng);
                let mut detector = Detector::new(id, conditions.profile);
                detector.watch(members(), clock.read(0));
                let next_pause = rng.below(conditions.pause_every_ms.max(1) * MS * 2);
                let inbox = VecDeque::new();
                Node { detector, clock, inbox, seq: 0, paused_until: 0, next_pause }
            })
            .collect();
        let false_timeouts = vec![0; conditions.nodes as usize];
        let report = Report { false_timeouts, ..Report::default() };
        Self { conditions, rng, nodes, now: 0, crashed: None, report }
    }

    /// Simulates one interval: each running node sends heartbeats, reads its socket and polls.
    fn step(&mut self) {
        self.now += self.conditions.profile.interval.as_nanos() as u64;
        for node in 0..self.nodes.len() {
            if self.runs(node) {
                self.send_heartbeats(node);
            }
        }
        for node in 0..self.nodes.len() {
            if self.runs(node) {
                self.receive_heartbeats(node);
            }
        }
    }

    fn runs(&mut self, node: usize) -> bool {
        if self.crashed.is_some_and(|(crashed, _)| crashed == node) {
            return false;
        }
        let Conditions { pause_every_ms, pause_ms, .. } = self.conditions;
        let this = &mut self.nodes[node];
        if pause_every_ms > 0 && self.now >= this.next_pause {
            this.paused_until = self.now + pause_ms * MS;
            this.next_pause = this.paused_until + self.rng.below(pause_every_ms * MS * 2);
        }
        this.paused_until <= self.now
    }

    fn send_heartbeats(&mut self, from: usize) {
        self.nodes[from].seq += 1;
        let seq = self.nodes[from].seq;
        let id = NodeId(from as u32 + 1);
        for to in (0..self.nodes.len()).filter(|to| *to != from) {
            // One packet in a hundred is duplicated.
            for _ in 0..1 + u64::from(self.rng.chance(10_000)) {
                let lost = self.rng.chance(self.conditions.loss_ppm);
                let due = self.now + self.rng.below(self.conditions.delay_ms_max * MS + 1);
                let inbox = &mut self.nodes[to].inbox;
                if !lost && inbox.len() < SOCKET_PACKETS {
                    inbox.push_back((due, id, seq));
                }
            }
        }
    }

    fn receive_heartbeats(&mut self, node: usize) {
        let now = self.now;
        let polls_first = self.rng.chance(500_000);
        let this = &mut self.nodes[node];
        let clock = this.clock.read(now);
        // A process that wakes up may read its clock before its socket, or after it.
        let mut changes = if polls_first { this.detector.poll(clock) } else { Vec::new() };
        for _ in 0..this.inbox.len() {
            let Some((due, from, seq)) = this.inbox.pop_front() else { break };
            if due > now {
                this.inbox.push_back((due, from, seq));
            } else {
                // The detector ignores duplicated and overtaken packets.
                let heard = this.detector.heard(from, Some(Incarnation(1)), seq, clock);
                self.report.ignored += u64::from(heard.is_err());
            }
        }
        if !polls_first {
            changes = this.detector.poll(clock);
        }
        for change in changes {
            let Transition::TimedOut(timed_out, _) = change else { continue };
            match self.crashed {
                Some((crashed, at)) if timed_out.0 as usize == crashed + 1 => {
                    self.report.detected_ms.push((now - at) / MS);
                }
                _ => {
                    self.report.false_timeouts[node] += 1;
                    let refuted = self.is_refuted(node, timed_out);
                    self.report.false_deaths += u64::from(!refuted);
                }
            }
        }
    }

    /// Whether a running witness has heard the member recently.
    fn is_refuted(&self, observer: usize, timed_out: NodeId) -> bool {
        let others = self.nodes.iter().enumerate();
        let others = others.filter(|(n, _)| *n != observer && *n + 1 != timed_out.0 as usize);
        others.take(WITNESSES).any(|(_, witness)| {
            let silence = witness.detector.silence(timed_out, witness.clock.read(self.now));
            let clears = |silence| clears(silence, self.conditions.profile.suspect_after);
            witness.paused_until <= self.now && silence.is_some_and(clears)
        })
    }

    /// Delivers one heartbeat between all running nodes, in place of those in the skipped time.
    fn exchange_heartbeats(&mut self) {
        for node in 0..self.nodes.len() {
            if self.nodes[node].paused_until > self.now {
                continue;
            }
            for from in (0..self.nodes.len()).filter(|from| *from != node) {
                if self.nodes[from].paused_until <= self.now {
                    self.nodes[from].seq += 1;
                    let seq = self.nodes[from].seq;
                    let id = NodeId(from as u32 + 1);
                    let this = &mut self.nodes[node];
                    let clock = this.clock.read(self.now);
                    let heard = this.detector.heard(id, Some(Incarnation(1)), seq, clock);
                    self.report.ignored += u64::from(heard.is_err());
                }
            }
            let this = &mut self.nodes[node];
            let clock = this.clock.read(self.now);
            this.detector.poll(clock);
        }
    }
}

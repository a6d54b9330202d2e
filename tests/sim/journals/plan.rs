//! The plan of a schedule with journals.

use super::disk::Mishap;
use crate::fault::Fault;
use crate::focus::Focus;
use crate::plan::{MS, Plan, US};
use crate::rng::Rng;
use zepto_journal::Grain;
use zepto_store::Retention;

/// How the nodes keep their journals.
#[derive(Clone, Copy, Debug)]
pub struct JournalPlan {
    /// Whether the cluster has them from the start.
    pub is_on: bool,
    /// Bytes of a log after which a checkpoint is due.
    pub interval: u64,
    /// So small that a few ticks make many chunks, slices and files.
    pub grain: Grain,
    /// How many times too fast the clocks of nodes are, so that a schedule has whole seconds.
    pub speed: u64,
    /// For writers, syncers and checkpointers: the chance per million to run when they could.
    pub diligence_ppm: [u64; 3],
    /// The chance per million that all nodes end just after a copy was admitted.
    pub admission_ppm: u64,
    /// Whether machines lose power.
    pub cuts_power: bool,
    /// Whether the schedule has a [`JournalFault`], and so may lose or delete ticks.
    pub has_faults: bool,
    /// Whether nothing but one [`JournalFault::Rot`] may cost ticks.
    pub has_only_rot: bool,
    /// From this time on, nodes keep history.
    pub history_ns: Option<u64>,
    /// Whether the disks get sizes once the cluster is at rest.
    pub has_small_disks: bool,
}

/// A fault that only nodes with journals survive, or an action of an operator.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum JournalFault {
    /// A node is killed, also while it starts.
    End {
        /// The node.
        node: u32,
        /// Its machine loses power.
        cuts_power: bool,
        /// Time until it starts again.
        down_ns: u64,
    },
    /// A call to the disk of a node goes wrong.
    Mishap {
        /// The node.
        node: u32,
        /// The calls before it.
        calls: u64,
        /// What happens.
        mishap: Mishap,
    },
    /// The disk of a node is full, or has room again.
    Fill {
        /// The node.
        node: u32,
        /// The bytes that are left; `None` for enough.
        free: Option<u64>,
    },
    /// The disk of a node stands still.
    Stall {
        /// The node.
        node: u32,
        /// For how long.
        for_ns: u64,
    },
    /// A bit flips in a file of a node.
    Flip {
        /// The node.
        node: u32,
    },
    /// A node is killed, and returns with an empty disk.
    Wipe {
        /// The node.
        node: u32,
        /// Time until it starts again.
        down_ns: u64,
    },
    /// Reads of a node fail.
    BadReads {
        /// The node.
        node: u32,
        /// The good reads before.
        after: u64,
        /// How many fail.
        count: u64,
    },
    /// Another program removes, replaces or empties a file of a node.
    Meddle {
        /// The node.
        node: u32,
    },
    /// An operator copies the journal of a node.
    Backup {
        /// The node.
        node: u32,
    },
    /// A node is killed, and returns with that copy.
    PutBack {
        /// The node.
        node: u32,
        /// Time until it starts again.
        down_ns: u64,
        /// Whether the files do not show that they are a copy.
        is_unseen: bool,
    },
    /// All nodes end at once, and their checkpoints are damaged.
    Rot,
    /// An operator switches the journals on.
    SwitchOn,
    /// An operator deletes some ticks.
    Delete,
    /// An operator lets the offline partitions go on without their missing nodes.
    Recover,
}

impl Plan {
    /// Gives the nodes journals on good disks, unless the focus has decided about them.
    pub(crate) fn add_journals(&mut self, rng: &mut Rng) {
        if self.journals.is_some() || self.has_nights {
            return;
        }
        self.upgrades = false;
        let has_whole_seconds = self.heal_ns > 1_000 * MS;
        self.journals = Some(JournalPlan {
            is_on: true,
            interval: rng.log_within(4_000, 128_000),
            grain: Grain { chunk: 64, span: 1 << 12 },
            speed: if has_whole_seconds { 1 } else { *rng.pick(&[1, 10, 50]) },
            diligence_ppm: draw_diligence(rng),
            admission_ppm: 0,
            cuts_power: false,
            has_faults: false,
            has_only_rot: false,
            history_ns: None,
            has_small_disks: false,
        });
        for producer in &mut self.producers {
            producer.is_synced = !producer.memory_only && rng.chance(200_000);
        }
    }

    /// Whether journals may lose or delete ticks. Then only the oracle of levels knows which ticks
    /// must be there.
    pub(crate) fn has_journal_faults(&self) -> bool {
        self.journals.is_some_and(|journals| journals.has_faults)
    }

    /// Draws cluster, load and faults of the focus `journals`.
    pub(crate) fn draw_journals(&mut self, rng: &mut Rng) {
        self.copies = *rng.pick(&[1, 2, 2, 2, 3]);
        self.nodes = (self.copies as u32 + *rng.pick(&[0, 1, 1, 2])).max(2);
        self.shards = *rng.pick(&[1, 1, 2]);
        self.heal_ns += 30 * MS;
        self.message_ns_max = rng.log_within(50 * US, MS);
        self.step_ns = rng.log_within(40 * US, 300 * US);
        let has_retention = rng.chance(150_000);
        if has_retention {
            let bytes_max = Some(4_000 + rng.log_within(2_000, 20_000));
            self.retention = Retention { bytes_max, ..Retention::default() };
        }
        let journals = JournalPlan {
            is_on: rng.chance(800_000),
            interval: rng.log_within(300, 24_000) << (2 * u32::from(has_retention)),
            grain: Grain { chunk: *rng.pick(&[4, 16]), span: *rng.pick(&[8, 64, 64, 512]) },
            speed: {
                // Without these two draws, the seeds in `tests/corpus` would make other plans.
                rng.below(self.heal_ns);
                rng.chance(200_000);
                *rng.pick(&[10, 50, 100, 100])
            },
            diligence_ppm: draw_diligence(rng),
            admission_ppm: *rng.pick(&[0, 0, 200_000]),
            cuts_power: rng.chance(650_000),
            has_faults: true,
            has_only_rot: false,
            history_ns: None,
            has_small_disks: false,
        };
        self.journals = Some(journals);
        for producer in &mut self.producers {
            let level = rng.below(6);
            (producer.memory_only, producer.is_synced) = (level == 0, level > 3 && journals.is_on);
            producer.is_feed = !producer.memory_only && rng.chance(400_000);
            // Ticks come in during the whole schedule.
            producer.burst_max = rng.within(1, 5) << (3 * u32::from(has_retention));
            producer.step_ns = rng.log_within(200 * US, MS);
            producer.ticks = self.heal_ns / producer.step_ns * (producer.burst_max + 1) / 2;
        }
        if !journals.is_on {
            self.faults.push((rng.below(20 * MS), Fault::Journal(JournalFault::SwitchOn)));
        }
        let is_harsh = rng.chance(250_000);
        for _ in 0..rng.within(3, 12) {
            let at = rng.within(MS, self.heal_ns);
            self.draw_event(at, journals.cuts_power, is_harsh, rng);
        }
        self.faults.retain(|(at, _)| *at < self.heal_ns);
        self.faults.sort_by_key(|(at, _)| *at);
    }

    /// Draws the focus `fills`: moves whose fills are interrupted, or followed by a power cut.
    pub(crate) fn draw_fills(&mut self, rng: &mut Rng) {
        self.draw_journals(rng);
        let Some(journals) = &mut self.journals else { return };
        (journals.is_on, self.faults) = (true, Vec::new());
        let is_quiet = rng.chance(300_000);
        if is_quiet {
            // Only the fill itself syncs the new copy.
            (journals.speed, journals.interval, self.copies) = (1, 1 << 20, 1);
            (journals.cuts_power, journals.admission_ppm) = (true, 700_000);
            for one in &mut self.producers {
                (one.memory_only, one.is_synced, one.is_feed, one.ticks) = (false, true, false, 8);
            }
        }
        for _ in 0..4 {
            let at = rng.within(15 * MS, self.heal_ns - 16 * MS);
            let node = 1 + rng.below(self.nodes.into()) as u32;
            self.faults.push((at, Fault::Pin { partition: rng.below(4) as u32, node }));
            let severs = (1..=self.nodes).map(|node| Fault::Sever { node });
            for fault in severs.chain([Fault::Journal(JournalFault::Delete)]).filter(|_| !is_quiet)
            {
                self.faults.push((at + rng.below(16 * MS), fault));
            }
        }
        self.faults.sort_by_key(|(at, _)| *at);
    }

    /// Adds faults that belong together. Those that are `is_harsh` may cost synced ticks.
    fn draw_event(&mut self, at: u64, cuts_power: bool, is_harsh: bool, rng: &mut Rng) {
        let node = 1 + rng.below(self.nodes.into()) as u32;
        let for_ns = rng.log_within(MS, 20 * MS);
        let mishap = |mishap, rng: &mut Rng| JournalFault::Mishap {
            node,
            calls: rng.log_within(1, 64) - 1,
            mishap,
        };
        let faults = match rng.below(if is_harsh { 22 } else { 14 }) {
            0..3 => {
                if for_ns.is_multiple_of(8) {
                    self.faults.push((at.saturating_sub(for_ns), Fault::Drain { node }));
                }
                ends_of_all(self.nodes, cuts_power, rng)
            }
            3 => vec![(0, end(node, cuts_power && rng.chance(500_000), rng))],
            4 => vec![(0, mishap(Mishap::Kill, rng))],
            5 if for_ns.is_multiple_of(2) => {
                let after = rng.below(8);
                let count = rng.within(1, 8);
                vec![(0, end(node, false, rng)), (1, JournalFault::BadReads { node, after, count })]
            }
            // The node is killed again while it starts.
            5 => vec![(0, end(node, false, rng)), (1, mishap(Mishap::Kill, rng))],
            6 => vec![(0, JournalFault::Delete)],
            7 if rng.chance(500_000) => vec![(0, JournalFault::Stall { node, for_ns })],
            7 => {
                let free = Some(rng.log_within(1, super::RESERVE_BYTES));
                [(0, free), (for_ns, None)]
                    .map(|(at, free)| (at, JournalFault::Fill { node, free }))
                    .into()
            }
            15 if for_ns.is_multiple_of(2) => {
                vec![(0, JournalFault::Wipe { node, down_ns: for_ns })]
            }
            14 | 15 => vec![(0, JournalFault::Flip { node }), (for_ns / 4, end(node, false, rng))],
            16 => vec![(0, mishap(Mishap::Error, rng))],
            17 => {
                let mut faults = ends_of_all(self.nodes, cuts_power, rng);
                faults.push((for_ns, JournalFault::Recover));
                faults
            }
            18 | 19 => vec![(0, JournalFault::Meddle { node }); rng.within(1, 4) as usize],
            kind @ (20 | 21) => {
                let ends = ends_of_all(self.nodes, false, rng).into_iter();
                let put_back =
                    JournalFault::PutBack { node, down_ns: for_ns, is_unseen: kind == 21 };
                let own = [(0, JournalFault::Backup { node }), (for_ns, put_back)];
                ends.map(|(ns, end)| (for_ns + ns, end)).chain(own).collect()
            }
            _ => {
                let fault = Fault::draw(Focus::Journals, self.nodes, self.producers.len(), rng);
                return self.faults.push((at, fault));
            }
        };
        self.faults.extend(faults.into_iter().map(|(ns, fault)| (at + ns, Fault::Journal(fault))));
    }
}

fn draw_diligence(rng: &mut Rng) -> [u64; 3] {
    [300_000, 100_000, 20_000].map(|low| rng.log_within(low, 1_000_000))
}

fn end(node: u32, cuts_power: bool, rng: &mut Rng) -> JournalFault {
    JournalFault::End { node, cuts_power, down_ns: rng.log_within(MS, 20 * MS) }
}

/// All nodes end, at once or in turn, and none, some or all lose power. With the time until each.
pub(super) fn ends_of_all(nodes: u32, cuts_power: bool, rng: &mut Rng) -> Vec<(u64, JournalFault)> {
    let within_ns = *rng.pick(&[1, 1, MS, 12 * MS]);
    let cut_ppm = if cuts_power { *rng.pick(&[0, 500_000, 1_000_000, 1_000_000]) } else { 0 };
    (1..=nodes).map(|node| (rng.below(within_ns), end(node, rng.chance(cut_ppm), rng))).collect()
}

//! With journals, each tick survives what its level promises, and no loss is silent.
//!
//! | level | may be lost |
//! |---|---|
//! | memory | at any time |
//! | replicated | after a power cut, in a partition that the log reports |
//! | synced, or replicated before a sync | after damage, in a partition that the log reports |
//!
//! The log reports nothing without such a cause. All copies agree, and deleted ticks stay away.

use super::survival::Survival;
use super::{Content, Oracle, Verdict, ensure, name};
use std::collections::{BTreeMap, BTreeSet};
use zepto_cluster::topology::Assignment;
use zepto_cluster::topology::deletions::Selector;
use zepto_core::{NodeId, PartitionId, Tick};

/// How safe an acknowledged tick is.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Level {
    /// It survives all kills.
    Replicated,
    /// It survives all power cuts, too.
    Synced,
}

/// Why ticks may be lost. A later variant may cost more.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Cause {
    /// A machine has lost power.
    PowerCut,
    /// A disk has lost what was synced, an operator has given up a node, or a node has ended before
    /// the journals were complete.
    Damage,
}

struct Acknowledged {
    tick: Tick,
    partition: PartitionId,
    /// The index of the owner's view.
    index: u64,
    /// The index of the log at the start of the first sync after it that has ended.
    synced_at: Option<u64>,
}

/// What was promised, and what has happened since.
#[derive(Default)]
pub struct Levels {
    /// In order of time. A tick that was sent again may be here twice.
    acknowledged: Vec<Acknowledged>,
    /// The worst that has happened.
    worst: Option<Cause>,
    /// The losses that the log has reported: partition, index, and the worst until then.
    reported: Vec<(PartitionId, u64, Cause)>,
    /// By id: the index of the entry that has deleted a tick.
    deleted: BTreeMap<u64, u64>,
    selectors: Vec<Selector>,
    /// Whether a file of a checkpoint was lost. Its partitions still know the numbers of its ticks,
    /// so a feed does not bring them back.
    pub has_holes: bool,
    /// Copies that began to be filled, and have not been in sync since.
    unfinished: BTreeSet<(NodeId, PartitionId)>,
    /// Partitions that went on from such a copy, or of which a start has found one. It may have
    /// ticks without their numbers.
    pub forgetful: BTreeSet<PartitionId>,
    /// Whether a disk went back in time without a trace. Only another disk can show that.
    pub is_rolled_back: bool,
    /// What must survive even then.
    pub survival: Survival,
}

/// When a sync or a read began.
#[derive(Clone, Copy, Debug)]
pub struct Moment {
    /// The number of acknowledgements by then.
    pub count: usize,
    /// The index of the log.
    pub index: u64,
}

impl Levels {
    /// Records a tick that an owner has acknowledged under the view with this index.
    pub fn acknowledged(&mut self, tick: &Tick, partition: PartitionId, level: Level, index: u64) {
        let synced_at = (level == Level::Synced).then_some(index);
        self.acknowledged.push(Acknowledged { tick: *tick, partition, index, synced_at });
    }

    /// The number of acknowledgements so far.
    pub fn count(&self) -> usize {
        self.acknowledged.len()
    }

    /// The ids of the acknowledged ticks.
    pub fn acknowledged_ids(&self) -> impl Iterator<Item = u64> {
        self.acknowledged.iter().map(|one| one.tick.user[0])
    }

    /// The ids of the deleted ticks.
    pub fn deleted_ids(&self) -> impl Iterator<Item = u64> {
        self.deleted.keys().copied()
    }

    /// Whether a deletion has selected the symbol and the time of a tick.
    pub fn is_selected(&self, tick: &Tick) -> bool {
        self.selectors.iter().any(|it| it.covers(tick))
    }

    /// Whether a fault may have cost ticks.
    pub fn has_cause(&self) -> bool {
        self.worst.is_some()
    }

    /// Whether the log has a deletion.
    pub fn has_deletions(&self) -> bool {
        !self.selectors.is_empty()
    }

    /// Records that a sync has ended which began after `count` acknowledgements, at this index.
    pub fn synced(&mut self, Moment { count, index }: Moment) {
        for one in &mut self.acknowledged[..count] {
            one.synced_at.get_or_insert(index);
        }
    }

    /// Records a fault that may cost ticks.
    pub fn expect(&mut self, cause: Cause) {
        self.survival = Survival::default();
        self.allow(cause);
    }

    /// Records a reason for the log to report a loss.
    pub fn allow(&mut self, cause: Cause) {
        self.worst = self.worst.max(Some(cause));
    }

    /// Records a loss that the log reports. Returns whether it has a cause as bad as `cause`.
    pub fn reported(&mut self, partition: PartitionId, index: u64, cause: Cause) -> bool {
        self.reported.extend(self.worst.map(|worst| (partition, index, worst)));
        self.worst >= Some(cause)
    }

    /// Records the copies of a partition after an entry.
    pub fn placed(&mut self, partition: PartitionId, assignment: &Assignment, index: u64) {
        for node in assignment.in_sync() {
            if self.unfinished.remove(&(node, partition)) && assignment.base_epoch.0 == index {
                self.forgetful.insert(partition);
            }
        }
        self.unfinished.extend(assignment.filling().map(|node| (node, partition)));
    }

    /// Whether a feed may store ticks of a partition twice: for lack of any better one, a copy has
    /// led whose fill had not ended.
    pub fn may_repeat(&self, partition: PartitionId) -> bool {
        self.forgetful.contains(&partition) && self.is_damaged(partition)
    }

    /// Records that the entry with this index has deleted ticks.
    pub fn deleted(&mut self, index: u64, selector: &Selector, ids: &BTreeSet<u64>) {
        self.deleted.extend(ids.iter().map(|id| (*id, index)));
        self.selectors.push(selector.clone());
    }

    /// Checks the damage that a starting node has found.
    ///
    /// # Panics
    /// If it has taken the traces of a kill or a power cut for damage.
    pub fn check_damage(&mut self, damage: &[String]) {
        self.has_holes |=
            damage.iter().any(|text| text.contains(".parquet") || text.contains(".ticks"));
        assert!(damage.is_empty() || self.worst == Some(Cause::Damage), "no damage: {damage:?}");
    }

    /// Whether a partition may have lost ticks that were synced.
    pub fn is_damaged(&self, partition: PartitionId) -> bool {
        self.is_rolled_back
            || self
                .reported
                .iter()
                .any(|(of, _, cause)| (*of, *cause) == (partition, Cause::Damage))
    }

    /// Whether the log has reported a loss that may have cost a tick.
    fn may_be_lost(&self, one: &Acknowledged) -> bool {
        self.is_rolled_back
            || self.reported.iter().any(|&(partition, index, cause)| {
                let is_safe = cause < Cause::Damage && one.synced_at.is_some_and(|at| at < index);
                partition == one.partition && (one.index < index || self.has_holes) && !is_safe
            })
    }

    /// Checks what an owner shows a reader who has asked after `count` acknowledgements, and after
    /// the entry with this index.
    pub fn check(
        &self,
        content: &Content,
        Moment { count, index }: Moment,
        drops: bool,
    ) -> Verdict {
        let partition = content.partition;
        let stored: BTreeSet<u64> = content.ticks.iter().map(|tick| tick.user[0]).collect();
        for id in &stored {
            // A feed sends the rows again that a damaged partition does not remember.
            let is_over = |at: &&u64| **at <= index && !self.is_damaged(partition);
            ensure(Oracle::Deletion, self.deleted.get(id).filter(is_over).is_none(), || {
                format!("{} of partition {partition} was deleted, and is there", name(*id))
            })?;
        }
        for one in self.acknowledged[..count].iter().filter(|one| one.partition == partition) {
            let Acknowledged { tick, index, synced_at, .. } = one;
            let is_kept = stored.contains(&tick.user[0])
                || self.deleted.contains_key(&tick.user[0])
                || self.may_be_lost(one)
                || drops && self.is_dropped(tick, content);
            ensure(Oracle::Durability, is_kept, || {
                let tick = name(tick.user[0]);
                let reported = &self.reported;
                format!(
                    "partition {partition} lacks {tick}, acknowledged at {index} and synced at \
                     {synced_at:?}; reported: {reported:?}"
                )
            })?;
        }
        Ok(())
    }

    /// Whether retention may have dropped a tick: its producer has no earlier one in the series.
    fn is_dropped(&self, tick: &Tick, content: &Content) -> bool {
        let mut series = content.ticks.iter().filter(|other| other.symbol == tick.symbol);
        let earlier = tick.user[0] >> 32 << 32..tick.user[0];
        !series.any(|other| earlier.contains(&other.user[0])) || self.is_selected(tick)
    }

    /// Checks that the owners have all rows of a feed that were not deleted.
    pub fn check_feed(&self, mut rows: impl Iterator<Item = u64>, contents: &[Content]) -> Verdict {
        let ticks = contents.iter().flat_map(|content| &content.ticks);
        let stored: BTreeSet<u64> = ticks.map(|tick| tick.user[0]).collect();
        let missing = rows.find(|id| !stored.contains(id) && !self.deleted.contains_key(id));
        ensure(
            Oracle::Conservation,
            missing.is_none() || self.is_rolled_back || self.has_holes && !self.reported.is_empty(),
            || {
                let row = missing.map(name).unwrap_or_default();
                format!("{row} of a feed is missing; reported: {:?}", self.reported)
            },
        )
    }
}

/// Checks that each sequence has one tick, and that the ticks of each producer keep their order.
/// Deletions leave gaps.
pub fn check_order(content: &Content) -> Verdict {
    let mut last = BTreeMap::new();
    let mut sequence = 0;
    content.ticks.iter().try_for_each(|tick| {
        let id = tick.user[0];
        let before = (last.insert(id >> 32, id).unwrap_or(0), sequence);
        sequence = tick.sequence;
        ensure(Oracle::Order, before.0 < id && before.1 < sequence, || {
            let partition = content.partition;
            format!("{} has sequence {sequence} in {partition}, after {}", name(id), name(before.0))
        })
    })
}

/// Checks that a replica has the ticks of its owner. With retention, either may lack the oldest.
pub fn agree(owner: &Content, node: NodeId, copy: Option<Content>, drops: bool) -> Verdict {
    let partition = owner.partition;
    let copy = copy.filter(|copy| copy.watermark == owner.watermark);
    ensure(Oracle::Durability, copy.is_some(), || {
        format!("node {node} does not show partition {partition} up to {}", owner.watermark)
    })?;
    let copy = copy.map(|copy| copy.ticks).unwrap_or_default();
    let symbols: BTreeSet<u32> = owner.ticks.iter().chain(&copy).map(|tick| tick.symbol).collect();
    symbols.into_iter().try_for_each(|symbol| {
        let [own, other] = [&owner.ticks, &copy]
            .map(|ticks| ticks.iter().filter(|tick| tick.symbol == symbol).collect::<Vec<_>>());
        let is_same = own == other || drops && (own.ends_with(&other) || other.ends_with(&own));
        ensure(Oracle::Durability, is_same, || {
            let only = |one: &[&Tick], other: &[&Tick]| {
                let tick = one.iter().find(|tick| !other.contains(tick));
                tick.map(|tick| (tick.sequence, name(tick.user[0])))
            };
            let (own, other) = (only(&own, &other), only(&other, &own));
            format!("in {partition}, only the owner has {own:?}, and only node {node} {other:?}")
        })
    })
}

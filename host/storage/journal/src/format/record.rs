//! The records of a log: one slot of 64 bytes for each change of a store.
//!
//! A new tick is its slot on a lane: the first word has the shard's index of its producer and the
//! low half of its number, and it gets the next sequence of its partition. A *row* is a tick that
//! fills a copy: its first word is its sequence, with the highest bit set. All other records have
//! kind 255 and their type as flags, and their fields in order in the words 0 to 2 and 4 to 7.
//! Unused words are zero, so there is room for more, such as the identity of a producer.

use zepto_core::kinds::KindSet;
use zepto_core::slot::{self, Expired, Slot};
use zepto_core::{Epoch, Kind, PartitionId, ProducerId};

/// Marks the first word of a row.
pub(crate) const ROW: u64 = 1 << 63;

/// A change other than a tick.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Record {
    /// Assigns an index to a producer, which starts without tick numbers in any partition.
    Producer {
        /// The shard's index.
        index: u32,
        /// The producer.
        producer: ProducerId,
    },
    /// A copy begins, empty.
    Open {
        /// The partition.
        partition: PartitionId,
        /// Its base epoch.
        base_epoch: Epoch,
        /// The epoch at which it last began empty.
        began: Epoch,
    },
    /// A copy is dropped.
    Close {
        /// The partition.
        partition: PartitionId,
    },
    /// A copy is cut back and forgets its producers. Rows follow, which count once it is filled.
    Fill {
        /// The partition.
        partition: PartitionId,
        /// The first sequence that is cut off.
        from: u64,
    },
    /// A copy has all its rows.
    Filled {
        /// The partition.
        partition: PartitionId,
        /// Its next sequence.
        end: u64,
    },
    /// The last number of a producer in a copy that was filled.
    Accepted {
        /// The shard's index of the producer.
        index: u32,
        /// The partition.
        partition: PartitionId,
        /// The number.
        last: u64,
    },
    /// The owner had dropped ticks of a series, so the copy drops the earlier ones.
    Expired(Expired),
    /// The ticks below a sequence are on all copies.
    Settled {
        /// The partition.
        partition: PartitionId,
        /// The sequence.
        end: u64,
    },
    /// Retention has dropped ticks. Earlier releases read this as a `Settled` that changes nothing.
    Dropped {
        /// The partition.
        partition: PartitionId,
        /// How far it is settled already.
        settled: u64,
        /// The ticks.
        ticks: Expired,
    },
    /// A copy becomes the owner's or begins to catch up, and adopts the partition's base epoch.
    Rebase {
        /// The partition.
        partition: PartitionId,
        /// Its base epoch.
        base_epoch: Epoch,
    },
    /// The next deletion is about this series.
    Selected {
        /// The table.
        table: u16,
        /// The symbol.
        symbol: u32,
    },
    /// Ticks of the selected series are deleted.
    Delete {
        /// The partition.
        partition: PartitionId,
        /// Their first event time.
        first_ns: u64,
        /// Their last event time.
        last_ns: u64,
        /// No deleted tick that the copy had in memory has a lower sequence.
        from: u64,
        /// All deleted ticks have a lower sequence.
        below: u64,
        /// A table of which all series are selected. Earlier programs do not read this.
        whole_table: Option<u16>,
    },
    /// The next deletion spares some ticks of its series and times. Since cluster version 16.
    Narrowed {
        /// The partition.
        partition: PartitionId,
        /// The first sequence that is deleted.
        first: u64,
        /// The kinds of ticks that are deleted.
        kinds: KindSet,
    },
    /// A copy has carried out the deletions of the control log up to an index.
    Deleted {
        /// The partition.
        partition: PartitionId,
        /// The index.
        index: u64,
    },
}

/// The slot of a record of this type.
fn pack(kind: u64, fields: &[u64]) -> Slot {
    let [a, b, c, d, e, f, g] = core::array::from_fn(|at| fields.get(at).copied().unwrap_or(0));
    [a, b, c, kind << 56 | u64::from(Kind::CONTROL) << 48, d, e, f, g]
}

impl Record {
    /// The record as a slot.
    pub fn slot(self) -> Slot {
        let id = |partition: PartitionId| u64::from(partition.0);
        match self {
            Self::Producer { index, producer } => pack(1, &[index.into(), producer.0]),
            Self::Open { partition, base_epoch, began } => {
                pack(2, &[id(partition), base_epoch.0, began.0])
            }
            Self::Close { partition } => pack(3, &[id(partition)]),
            Self::Fill { partition, from } => pack(4, &[id(partition), from]),
            Self::Filled { partition, end } => pack(5, &[id(partition), end]),
            Self::Accepted { index, partition, last } => {
                pack(6, &[index.into(), id(partition), last])
            }
            Self::Expired(Expired { table, symbol, below }) => {
                pack(7, &[table.into(), symbol.into(), below])
            }
            Self::Settled { partition, end } => pack(8, &[id(partition), end]),
            Self::Dropped { partition, settled, ticks: Expired { table, symbol, below } } => {
                pack(8, &[id(partition), settled, below, table.into(), symbol.into()])
            }
            Self::Rebase { partition, base_epoch } => pack(9, &[id(partition), base_epoch.0]),
            Self::Selected { table, symbol } => pack(10, &[table.into(), symbol.into()]),
            Self::Delete { partition, first_ns, last_ns, from, below, whole_table } => {
                let table = whole_table.map_or(0, |table| u64::from(table) + 1);
                pack(11, &[id(partition), first_ns, last_ns, from, below, table])
            }
            Self::Deleted { partition, index } => pack(12, &[id(partition), index]),
            Self::Narrowed { partition, first, kinds } => {
                let [a, b, c, d] = kinds.words();
                pack(13, &[id(partition), first, a, b, c, d])
            }
        }
    }

    /// The record in a slot; `None` for a tick, a row, or a type that this format does not have.
    pub fn of(slot: &Slot) -> Option<Self> {
        let [a, b, c, head, d, e, f, _] = *slot;
        let partition = PartitionId(a as u32);
        Some(match head >> 56 {
            _ if !slot::is_control(slot) => return None,
            1 => Self::Producer { index: a as u32, producer: ProducerId(b) },
            2 => Self::Open { partition, base_epoch: Epoch(b), began: Epoch(c) },
            3 => Self::Close { partition },
            4 => Self::Fill { partition, from: b },
            5 => Self::Filled { partition, end: b },
            6 => Self::Accepted { index: a as u32, partition: PartitionId(b as u32), last: c },
            7 => Self::Expired(Expired { table: a as u16, symbol: b as u32, below: c }),
            8 if c > 0 => {
                let ticks = Expired { table: d as u16, symbol: e as u32, below: c };
                Self::Dropped { partition, settled: b, ticks }
            }
            8 => Self::Settled { partition, end: b },
            9 => Self::Rebase { partition, base_epoch: Epoch(b) },
            10 => Self::Selected { table: a as u16, symbol: b as u32 },
            11 => Self::Delete {
                partition,
                first_ns: b,
                last_ns: c,
                from: d,
                below: e,
                whole_table: f.checked_sub(1).map(|table| table as u16),
            },
            12 => Self::Deleted { partition, index: b },
            13 => Self::Narrowed { partition, first: b, kinds: KindSet::of_words([c, d, e, f]) },
            _ => return None,
        })
    }

    /// The partition that the record names, if any.
    pub(crate) fn partition(self) -> Option<PartitionId> {
        match self {
            Self::Producer { .. } | Self::Expired(_) | Self::Selected { .. } => None,
            Self::Open { partition, .. }
            | Self::Close { partition }
            | Self::Fill { partition, .. }
            | Self::Filled { partition, .. }
            | Self::Accepted { partition, .. }
            | Self::Settled { partition, .. }
            | Self::Dropped { partition, .. }
            | Self::Rebase { partition, .. }
            | Self::Delete { partition, .. }
            | Self::Narrowed { partition, .. }
            | Self::Deleted { partition, .. } => Some(partition),
        }
    }
}

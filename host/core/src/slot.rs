//! The content of a lane's 64-byte slots: ticks, and control records between them.
//!
//! A control record applies to the ticks after it. Its `kind` is 255, and `flags` is its type:
//!
//! | record | flags | words |
//! |---|---|---|
//! | bind producer | 1 | 0: producer index, 1: producer id |
//! | bind partition | 2 | 0: partition, 1: epoch, 2: next sequence |
//! | begin fill | 3 | 0: partition, 1: epoch, 2: next sequence, 4: unsettled, 5: keep and from |
//! | | | 6: one if earlier ticks are fetched, 7: then the last deletion |
//! | accepted | 4 | 0: producer index, 1: partition, 2: its last sequence there |
//! | rows | 5 | 0: partition, 1: number of rows, 2: digest |
//! | filled | 6 | 0: partition, 1: total number of rows |
//! | unsettled | 7 | 0: partition, 1: first unsettled sequence |
//! | continue | 8 | 0: producer index, 1: partition, 2: last sequence there, 4: since |
//! | room | 9 | 0: bytes, 1: refused ticks |
//! | sync | 10 | |
//! | token | 11 | 0: the fencing token |
//! | fetch | 12 | 0: partition, 1: end of the fetched ticks, 2: attempt |
//! | is synced | 13 | 0: one if it repeats the last question |
//! | close producer | 14 | 0: producer index |
//! | expired | 15 | 0: partition, 1: table and symbol, 2: first sequence that is kept |
//!
//! The first word of a tick is {producer index u32, low half of the producer's sequence u32}. In
//! the ticks that follow a rows record, it is the sequence in the partition. Slots come from a
//! peer: decoding never panics, and an unknown record is an error.

use serde::{Deserialize, Serialize};
use zepto_abi::{Epoch, Kind, PartitionId, ProducerId, Tick};

/// One slot as eight words, as the transport carries it.
pub type Slot = [u64; 8];
/// Bytes that a tick takes on its way to another node.
pub const SLOT_BYTES: u64 = size_of::<Slot>() as u64;

/// Index of the word with the symbol, table, kind and flags.
const HEAD: usize = 3;
const KIND_SHIFT: u32 = 48;
const FLAGS_SHIFT: u32 = 56;
const BIND_PRODUCER: u8 = 1;
const BIND_PARTITION: u8 = 2;
const BEGIN_FILL: u8 = 3;
const ACCEPTED: u8 = 4;
const ROWS: u8 = 5;
const FILLED: u8 = 6;
const UNSETTLED: u8 = 7;
const CONTINUE: u8 = 8;
const ROOM: u8 = 9;
const SYNC: u8 = 10;
const TOKEN: u8 = 11;
const FETCH: u8 = 12;
const IS_SYNCED: u8 = 13;
const CLOSE_PRODUCER: u8 = 14;
const EXPIRED: u8 = 15;

/// A control record.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Control {
    /// The following ticks with this index come from this producer. To a replica, the id zero says
    /// that the index is free.
    BindProducer {
        /// The producer's index in this lane.
        index: u32,
        /// The producer.
        producer: ProducerId,
    },
    /// The producer with this index has an answer for each of its ticks, and will send none of them
    /// again. So the receiver may forget its sequences at once, and the index is free.
    CloseProducer {
        /// The producer's index in this lane.
        index: u32,
    },
    /// The following ticks of this partition have this epoch and are numbered from `next`.
    BindPartition {
        /// The partition.
        partition: PartitionId,
        /// Its epoch, checked by the fence.
        epoch: Epoch,
        /// The sequence of the partition's next tick in this lane.
        next: u64,
    },
    /// A backfill or a repair of the partition begins. New ticks are numbered from `next`. Earlier
    /// ticks follow in rows, those that may not be settled first.
    BeginFill(BeginFill),
    /// The last tick of a producer that the partition had stored when the backfill began.
    Accepted {
        /// The producer's index in this lane.
        index: u32,
        /// The partition.
        partition: PartitionId,
        /// The producer's last sequence in this partition.
        last: u64,
    },
    /// The next slots are earlier ticks of a partition: one series after another, each in order.
    Rows {
        /// The partition.
        partition: PartitionId,
        /// Number of slots.
        count: u32,
        /// The sum of their digests; see [`digest`].
        digest: u64,
    },
    /// Retention has dropped ticks that were not sent yet.
    Expired {
        /// The partition.
        partition: PartitionId,
        /// The ticks.
        ticks: Expired,
    },
    /// All earlier ticks were sent.
    Filled {
        /// The partition.
        partition: PartitionId,
        /// Number of earlier ticks.
        rows: u64,
    },
    /// The commit watermark: ticks from here on may not be settled, however old they are, because
    /// copies were lost before they had them. It applies until the partition is bound again.
    Unsettled {
        /// The partition.
        partition: PartitionId,
        /// The first sequence that may not be settled.
        from: u64,
    },
    /// The producer of a feed continues in a partition. All of its earlier ticks there were
    /// acknowledged, possibly by another owner or to an earlier producer of the feed.
    Continue {
        /// The producer's index in this lane.
        index: u32,
        /// The partition.
        partition: PartitionId,
        /// The sequence of its last acknowledged tick there.
        last: u64,
        /// The record is void if the partition began empty after this index: then it has lost the
        /// producer's ticks.
        since: Epoch,
    },
    /// An owner asks a replica for room. The replica refuses the record as `Overloaded` if it is
    /// full, and as `LimitReached` if the bytes would fill it. It refuses no tick of an in-sync
    /// copy for lack of memory.
    Room {
        /// The size of a copy that waits for room, or zero.
        bytes: u64,
        /// Ticks that the owner has refused since it last asked, because the replica had no room.
        refused: u32,
    },
    /// The replica acknowledges this record like a tick, so that later ones do not wait for the
    /// disk. It raises the lane's `synced` above it once all earlier ones are there. Only with
    /// journals.
    Sync,
    /// The ticks of this lane count only while the view has this
    /// fencing token. It comes before the first producer.
    Token(Epoch),
    /// The receiver of a fill fetches the ticks below a sequence, and drops those that wait.
    Fetch {
        /// The partition.
        partition: PartitionId,
        /// The sequence. It never falls during a fill.
        below: u64,
        /// Tells the fill from all others of its partition and owner.
        attempt: u64,
    },
    /// The replica syncs all earlier records, and refuses this one as `NotReady` if they are not on
    /// its disk yet.
    IsSynced {
        /// Whether this repeats the last `IsSynced`, and so covers only the records before that
        /// one.
        again: bool,
    },
}

/// The record with which an owner begins to fill or repair a copy.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct BeginFill {
    /// The partition.
    pub partition: PartitionId,
    /// Its epoch, checked by the fence.
    pub epoch: Epoch,
    /// The sequence of the partition's next tick in this lane.
    pub next: u64,
    /// Ticks from this sequence on may not be settled yet.
    pub unsettled: u64,
    /// If true, the receiver keeps its ticks, and only unsettled ones follow. Otherwise it
    /// discards its ticks, and all of them follow.
    pub keep: bool,
    /// Unless it is zero, the receiver catches up: it discards only the ticks from this
    /// sequence on. Only with journals.
    pub from: u64,
    /// If the ticks below `unsettled` are [fetched](Control::Fetch): the last deletion that the
    /// owner has carried out. The receiver keeps the settled ticks that it has fetched before.
    pub fetches: Option<u64>,
}

/// The oldest ticks of a series, which retention has dropped. A copy must drop those that it has,
/// or its series would have a hole.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Expired {
    /// The table.
    pub table: u16,
    /// The symbol.
    pub symbol: u32,
    /// The ticks below this sequence are gone. Not zero.
    pub below: u64,
}

/// A control record that this version does not know.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error("unknown control record {0}")]
pub struct UnknownControl(pub u8);

/// Whether a slot is a control record.
#[inline(always)]
pub const fn is_control(slot: &Slot) -> bool {
    (slot[HEAD] >> KIND_SHIFT) as u8 == Kind::CONTROL
}

/// The table and the symbol of a tick.
#[inline(always)]
pub const fn series_of(slot: &Slot) -> (u16, u32) {
    ((slot[HEAD] >> 32) as u16, slot[HEAD] as u32)
}

/// The same tick with another symbol.
#[must_use]
pub const fn with_symbol(slot: &Slot, symbol: u32) -> Slot {
    let mut changed = *slot;
    changed[HEAD] = (slot[HEAD] & !(u32::MAX as u64)) | symbol as u64;
    changed
}

/// The producer's index and the low half of its sequence, from the first word of a tick.
#[inline(always)]
pub const fn producer_of(slot: &Slot) -> (u32, u32) {
    ((slot[0] >> 32) as u32, slot[0] as u32)
}

/// The first word of a tick.
#[inline(always)]
pub const fn producer_word(index: u32, sequence_low: u32) -> u64 {
    ((index as u64) << 32) | sequence_low as u64
}

/// Decodes a control record.
///
/// # Errors
/// The type of the record, if this version does not know it.
pub fn control_of(slot: &Slot) -> Result<Control, UnknownControl> {
    match (slot[HEAD] >> FLAGS_SHIFT) as u8 {
        CLOSE_PRODUCER => Ok(Control::CloseProducer { index: slot[0] as u32 }),
        BIND_PRODUCER => {
            Ok(Control::BindProducer { index: slot[0] as u32, producer: ProducerId(slot[1]) })
        }
        BIND_PARTITION => Ok(Control::BindPartition {
            partition: PartitionId(slot[0] as u32),
            epoch: Epoch(slot[1]),
            next: slot[2],
        }),
        BEGIN_FILL => Ok(Control::BeginFill(BeginFill {
            partition: PartitionId(slot[0] as u32),
            epoch: Epoch(slot[1]),
            next: slot[2],
            unsettled: slot[4],
            keep: slot[5] & 1 == 1,
            from: slot[5] >> 1,
            fetches: (slot[6] == 1).then_some(slot[7]),
        })),
        ACCEPTED => Ok(Control::Accepted {
            index: slot[0] as u32,
            partition: PartitionId(slot[1] as u32),
            last: slot[2],
        }),
        EXPIRED => Ok(Control::Expired {
            partition: PartitionId(slot[0] as u32),
            ticks: Expired {
                table: (slot[1] >> 32) as u16,
                symbol: slot[1] as u32,
                below: slot[2],
            },
        }),
        ROWS => Ok(Control::Rows {
            partition: PartitionId(slot[0] as u32),
            count: slot[1] as u32,
            digest: slot[2],
        }),
        FILLED => Ok(Control::Filled { partition: PartitionId(slot[0] as u32), rows: slot[1] }),
        UNSETTLED => {
            Ok(Control::Unsettled { partition: PartitionId(slot[0] as u32), from: slot[1] })
        }
        CONTINUE => Ok(Control::Continue {
            index: slot[0] as u32,
            partition: PartitionId(slot[1] as u32),
            last: slot[2],
            since: Epoch(slot[4]),
        }),
        ROOM => Ok(Control::Room { bytes: slot[0], refused: slot[1] as u32 }),
        SYNC => Ok(Control::Sync),
        IS_SYNCED => Ok(Control::IsSynced { again: slot[0] == 1 }),
        FETCH => Ok(Control::Fetch {
            partition: PartitionId(slot[0] as u32),
            below: slot[1],
            attempt: slot[2],
        }),
        TOKEN => Ok(Control::Token(Epoch(slot[0]))),
        unknown => Err(UnknownControl(unknown)),
    }
}

impl Control {
    /// The record as a slot.
    pub const fn slot(self) -> Slot {
        let (record, words) = match self {
            Self::BindProducer { index, producer } => {
                (BIND_PRODUCER, [index as u64, producer.0, 0, 0, 0])
            }
            Self::CloseProducer { index } => (CLOSE_PRODUCER, [index as u64, 0, 0, 0, 0]),
            Self::BindPartition { partition, epoch, next } => {
                (BIND_PARTITION, [partition.0 as u64, epoch.0, next, 0, 0])
            }
            Self::BeginFill(BeginFill {
                partition, epoch, next, unsettled, keep, from, ..
            }) => (
                BEGIN_FILL,
                [partition.0 as u64, epoch.0, next, unsettled, from << 1 | keep as u64],
            ),
            Self::Accepted { index, partition, last } => {
                (ACCEPTED, [index as u64, partition.0 as u64, last, 0, 0])
            }
            Self::Rows { partition, count, digest } => {
                (ROWS, [partition.0 as u64, count as u64, digest, 0, 0])
            }
            Self::Expired { partition, ticks: Expired { table, symbol, below } } => {
                (EXPIRED, [partition.0 as u64, (table as u64) << 32 | symbol as u64, below, 0, 0])
            }
            Self::Filled { partition, rows } => (FILLED, [partition.0 as u64, rows, 0, 0, 0]),
            Self::Unsettled { partition, from } => (UNSETTLED, [partition.0 as u64, from, 0, 0, 0]),
            Self::Continue { index, partition, last, since } => {
                (CONTINUE, [index as u64, partition.0 as u64, last, since.0, 0])
            }
            Self::Room { bytes, refused } => (ROOM, [bytes, refused as u64, 0, 0, 0]),
            Self::Sync => (SYNC, [0; 5]),
            Self::IsSynced { again } => (IS_SYNCED, [again as u64, 0, 0, 0, 0]),
            Self::Fetch { partition, below, attempt } => {
                (FETCH, [partition.0 as u64, below, attempt, 0, 0])
            }
            Self::Token(token) => (TOKEN, [token.0, 0, 0, 0, 0]),
        };
        let last = match self {
            Self::BeginFill(BeginFill { fetches: Some(deleted), .. }) => [1, deleted],
            _ => [0, 0],
        };
        [words[0], words[1], words[2], head(record), words[3], words[4], last[0], last[1]]
    }

    /// The partition that the record is about, if any.
    pub const fn partition(&self) -> Option<PartitionId> {
        match *self {
            Self::BindProducer { .. }
            | Self::CloseProducer { .. }
            | Self::Room { .. }
            | Self::Sync
            | Self::IsSynced { .. }
            | Self::Token(_) => None,
            Self::BindPartition { partition, .. }
            | Self::BeginFill(BeginFill { partition, .. })
            | Self::Accepted { partition, .. }
            | Self::Rows { partition, .. }
            | Self::Expired { partition, .. }
            | Self::Filled { partition, .. }
            | Self::Fetch { partition, .. }
            | Self::Unsettled { partition, .. }
            | Self::Continue { partition, .. } => Some(partition),
        }
    }
}

/// A digest of a slot's content. The sum of the digests reveals rows that were changed or lost by
/// accident. It does not protect against an attacker.
#[inline]
pub fn digest(slot: &Slot) -> u64 {
    // Odd constants, one for each word: the first digits of the golden ratio, rotated.
    const K: u64 = 0x9E37_79B9_7F4A_7C15;
    let mut sum = 0u64;
    for (word, place) in slot.iter().zip(0u32..) {
        sum = (sum ^ word.wrapping_mul(K.rotate_left(8 * place) | 1)).rotate_left(23);
    }
    sum.wrapping_mul(K)
}

const fn head(record: u8) -> u64 {
    ((Kind::CONTROL as u64) << KIND_SHIFT) | ((record as u64) << FLAGS_SHIFT)
}

/// What a producer accepts: a tick, or a slot, as C programs have it.
pub trait AsSlot {
    /// The slot. Its first word has no meaning.
    fn as_slot(&self) -> Slot;

    /// The table and the symbol.
    fn series(&self) -> (u16, u32);

    /// The kind of the tick.
    fn kind(&self) -> u8;
}

impl AsSlot for Tick {
    #[inline(always)]
    fn as_slot(&self) -> Slot {
        slot_of(self)
    }

    #[inline(always)]
    fn series(&self) -> (u16, u32) {
        (self.table, self.symbol)
    }

    #[inline(always)]
    fn kind(&self) -> u8 {
        self.kind
    }
}

impl AsSlot for Slot {
    #[inline(always)]
    fn as_slot(&self) -> Slot {
        *self
    }

    #[inline(always)]
    fn series(&self) -> (u16, u32) {
        series_of(self)
    }

    #[inline(always)]
    fn kind(&self) -> u8 {
        (self[HEAD] >> KIND_SHIFT) as u8
    }
}

/// A tick as a slot. The first word is the tick's `sequence`.
#[inline(always)]
pub const fn slot_of(tick: &Tick) -> Slot {
    [
        tick.sequence,
        tick.event_time_ns,
        tick.receive_time_ns,
        (tick.symbol as u64)
            | ((tick.table as u64) << 32)
            | ((tick.kind as u64) << KIND_SHIFT)
            | ((tick.flags as u64) << FLAGS_SHIFT),
        tick.price as u64,
        tick.size,
        tick.user[0],
        tick.user[1],
    ]
}

/// A slot as a tick.
#[inline(always)]
pub const fn tick_of(slot: &Slot) -> Tick {
    let head = slot[HEAD];
    Tick {
        sequence: slot[0],
        event_time_ns: slot[1],
        receive_time_ns: slot[2],
        symbol: head as u32,
        table: (head >> 32) as u16,
        kind: (head >> KIND_SHIFT) as u8,
        flags: (head >> FLAGS_SHIFT) as u8,
        price: slot[4] as i64,
        size: slot[5],
        user: [slot[6], slot[7]],
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;

    #[test]
    fn control_records_survive_round_trip() {
        for record in [
            Control::BindProducer { index: 7, producer: ProducerId(u64::MAX) },
            Control::CloseProducer { index: 7 },
            Control::BindPartition {
                partition: PartitionId(65_535),
                epoch: Epoch(3),
                next: u64::MAX,
            },
            Control::BeginFill(BeginFill {
                partition: PartitionId(9),
                epoch: Epoch(8),
                next: 7,
                unsettled: 6,
                keep: true,
                from: 5,
                fetches: Some(4),
            }),
            Control::Fetch { partition: PartitionId(9), below: 6, attempt: 2 },
            Control::Sync,
            Control::Token(Epoch(7)),
            Control::IsSynced { again: true },
            Control::Accepted { index: 3, partition: PartitionId(9), last: u64::MAX },
            Control::Rows { partition: PartitionId(9), count: u32::MAX, digest: 5 },
            Control::Expired {
                partition: PartitionId(9),
                ticks: Expired { table: 3, symbol: u32::MAX, below: 1 },
            },
            Control::Filled { partition: PartitionId(9), rows: 11 },
            Control::Unsettled { partition: PartitionId(9), from: 12 },
            Control::Continue {
                index: 3,
                partition: PartitionId(9),
                last: u64::MAX,
                since: Epoch(8),
            },
            Control::Room { bytes: u64::MAX, refused: 7 },
        ] {
            assert!(is_control(&record.slot()));
            assert_eq!(control_of(&record.slot()), Ok(record));
        }
    }

    #[test]
    fn digest_detects_changed_word() {
        let slot = [1, 2, 3, 4, 5, 6, 7, 8];
        for word in 0..8 {
            let mut other = slot;
            other[word] ^= 1 << 17;
            assert_ne!(digest(&slot), digest(&other), "word {word}");
        }
        assert_ne!(digest(&slot), digest(&[2, 1, 3, 4, 5, 6, 7, 8]));
    }

    proptest! {
        #[test]
        fn arbitrary_slot_decodes_or_fails(slot: [u64; 8]) {
            if is_control(&slot) {
                if let Ok(record) = control_of(&slot) {
                    prop_assert_eq!(control_of(&record.slot()), Ok(record));
                }
            } else {
                prop_assert_eq!(slot_of(&tick_of(&slot)), slot);
            }
        }

        #[test]
        fn tick_layout_matches_memory(head: u64, price: i64) {
            // C sees the same words on a little-endian machine: one layout, no conversion.
            let tick = tick_of(&[1, 2, 3, head, price as u64, 6, 7, 8]);
            prop_assert_eq!(tick.symbol, head as u32);
            prop_assert_eq!(tick.table, (head >> 32) as u16);
            prop_assert_eq!(tick.kind, head.to_le_bytes()[6]);
            prop_assert_eq!(tick.flags, head.to_le_bytes()[7]);
            prop_assert_eq!(producer_of(&[producer_word(9, 5), 0, 0, 0, 0, 0, 0, 0]), (9, 5));
        }
    }
}

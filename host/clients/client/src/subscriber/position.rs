//! How far a subscriber or a read is, as a text that a program saves.
//!
//! The text is `zepto1` or `zepto2` and hexadecimal numbers, each after a dot:
//!
//! 1. The cluster, the digest of the selection, and the index of the deletions.
//! 2. Only in format 2, three lists, each after its count of numbers: the listed symbols, as
//!    differences of their ids; a symbol and a sequence for each floor; the fields of a bookmark.
//! 3. Three numbers for each cursor, and a checksum.
//!
//! A position whose three lists are empty has format 1.

use super::origin::{Origin, digest};
use crate::ClientError;
use crate::connection::ask::impossible;
use crate::market::bookmark::Bookmark;
use core::fmt::{self, Write as _};
use core::str::FromStr;
use std::collections::BTreeMap;
use zepto_core::{Epoch, PartitionId};
use zepto_store::reading::End;

const FORMAT_1: &str = "zepto1";
const FORMAT_2: &str = "zepto2";

/// As the sequence of a cursor: nothing of the partition was read, so any base epoch fits.
pub(crate) const UNREAD: u64 = 0;

/// By the cluster's id of a symbol: its first undelivered sequence, where that is ahead of the
/// cursor of its partition. This happens when a symbol joins others that began elsewhere.
pub(crate) type Floors = BTreeMap<u32, u64>;

/// What a subscriber or a read has delivered. Save its text, which is one word of ASCII, and parse
/// that for [`Client::subscriber_from`](crate::Client::subscriber_from). It holds nothing in the
/// cluster.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Position {
    pub(crate) origin: Origin,
    /// The deletions up to this index of the log are told.
    pub(crate) deletions: u64,
    /// In order, and at least one. Each also stands for the partitions before the next one.
    cursors: Vec<End>,
    pub(super) floors: Floors,
    /// If set, the ticks before the cursors are delivered only up to here.
    pub(crate) bookmark: Option<Bookmark>,
}

impl Position {
    pub(crate) fn new(origin: Origin, deletions: u64, mut cursors: Vec<End>) -> Self {
        cursors.dedup_by_key(|cursor| (cursor.life, cursor.sequence));
        Self { origin, deletions, cursors, floors: Floors::new(), bookmark: None }
    }

    pub(crate) fn with_bookmark(self, bookmark: Option<Bookmark>) -> Self {
        Self { bookmark, ..self }
    }

    /// The base epoch of a partition, and its first sequence that is not delivered.
    pub(super) fn cursor(&self, partition: PartitionId) -> End {
        let after = self.cursors.partition_point(|cursor| cursor.partition <= partition);
        End { partition, ..self.cursors[after.saturating_sub(1)] }
    }

    /// The three lists of format 2.
    fn lists(&self) -> [Vec<u64>; 3] {
        let mut before = 0;
        let difference = |id: &u32| u64::from(id - core::mem::replace(&mut before, *id));
        [
            self.origin.listed.iter().map(difference).collect(),
            self.floors.iter().flat_map(|(id, next)| [u64::from(*id), *next]).collect(),
            self.bookmark.into_iter().flat_map(Bookmark::numbers).collect(),
        ]
    }

    /// Reads what follows the format, and ignores the checksum.
    fn read(numbers: &str, has_lists: bool) -> Option<Self> {
        let mut words = numbers.split('.');
        let cluster = u128::from_str_radix(words.next()?, 16).ok()?;
        let numbers: Vec<u64> =
            words.map(|word| u64::from_str_radix(word, 16).ok()).collect::<Option<_>>()?;
        let [selection, deletions, ref rest @ .., _] = numbers[..] else { return None };
        let mut rest = rest;
        let mut next_list = || {
            let count = if has_lists { *rest.split_off_first()? } else { 0 };
            rest.split_off(..usize::try_from(count).ok()?)
        };
        let mut id = 0u32;
        let next_id = |difference: &u64| {
            id = id.checked_add((*difference).try_into().ok()?)?;
            Some(id)
        };
        let listed = next_list()?.iter().map(next_id).collect::<Option<_>>()?;
        let floor = |&[id, next]: &[u64; 2]| Some((u32::try_from(id).ok()?, next));
        let floors = next_list()?.as_chunks().0.iter().map(floor).collect::<Option<_>>()?;
        let bookmark = Bookmark::of_numbers(next_list()?);
        let cursor = |&[partition, base_epoch, sequence]: &[u64; 3]| {
            let partition = PartitionId(partition.try_into().ok()?);
            Some(End { partition, life: Epoch(base_epoch), sequence })
        };
        let cursors: Vec<End> = rest.as_chunks().0.iter().map(cursor).collect::<Option<_>>()?;
        let origin = Origin { cluster, selection, listed };
        (!cursors.is_empty() && cursors.is_sorted_by(|a, b| a.partition < b.partition))
            .then(|| Self { floors, bookmark, ..Self::new(origin, deletions, cursors) })
    }
}

impl fmt::Display for Position {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { origin: Origin { cluster, selection, .. }, deletions, cursors, .. } = self;
        let lists = Some(self.lists()).filter(|all| !all.iter().all(Vec::is_empty));
        let format = if lists.is_some() { FORMAT_2 } else { FORMAT_1 };
        let mut text = format!("{format}.{cluster:x}.{selection:x}.{deletions:x}");
        for list in lists.iter().flatten() {
            write!(text, ".{:x}", list.len())?;
            list.iter().try_for_each(|number| write!(text, ".{number:x}"))?;
        }
        for End { partition, life: base_epoch, sequence } in cursors {
            write!(text, ".{:x}.{:x}.{sequence:x}", partition.0, base_epoch.0)?;
        }
        write!(f, "{text}.{:016x}", digest(&text))
    }
}

/// White space around the text is ignored.
impl FromStr for Position {
    type Err = ClientError;

    fn from_str(text: &str) -> Result<Self, ClientError> {
        let text = text.trim();
        let Some((format @ (FORMAT_1 | FORMAT_2), numbers)) = text.split_once('.') else {
            let text = "this is no position of a subscriber, or one of a later release of zepto";
            return Err(impossible(text.into()));
        };
        Self::read(numbers, format == FORMAT_2).filter(|it| it.to_string() == text).ok_or_else(
            || {
                let text =
                    "the position is damaged or cut off; use an earlier one, or begin without";
                impossible(text.into())
            },
        )
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::SubscriberOptions;
    use crate::query::KindSet;

    /// Programs have saved such texts, so they never change.
    const SAVED: [&str; 2] = [
        "zepto1.7.9cbd437453088a25.c.2.3.1.5.3.ff.9efa05767f7d280c",
        "zepto2.7.9cbd437453088a25.c.2.4.2.2.6.9.5.a.5.3.8.1.2.3.1.5.3.ff.64216fe90d0cf594",
    ];

    fn trades<const N: usize>(names: [&str; N]) -> SubscriberOptions {
        SubscriberOptions { kinds: KindSet::TRADES, ..SubscriberOptions::of(names) }
    }

    #[test]
    fn saved_position_is_read_and_a_damaged_one_is_refused() {
        for saved in SAVED {
            let position: Position = format!("{saved}\n").parse().unwrap();
            let origin = &position.origin;
            assert!(origin.fits(&trades(["NQ", "ES", "NQ"]), &[4, 6, 4]));
            assert!(!origin.fits(&SubscriberOptions::of(["NQ", "ES"]), &[4, 6]));
            assert_eq!([7, 8].map(|cluster| origin.check_cluster(cluster).is_ok()), [true, false]);
            assert_eq!([2, 4, 5].map(|id| position.cursor(PartitionId(id)).sequence), [1, 1, 255]);
            for at in 0..saved.len() {
                let mut bytes = saved.as_bytes().to_vec();
                bytes[at] ^= 1;
                assert!(str::from_utf8(&bytes).unwrap().parse::<Position>().is_err(), "{at}");
                assert!(saved[..at].parse::<Position>().is_err(), "{at}");
            }
        }
    }

    #[test]
    fn position_fits_more_names_but_not_fewer() {
        let Position { origin, .. } = SAVED[1].parse().unwrap();
        assert!(origin.fits(&trades(["NQ", "CL", "ES"]), &[4, 5, 6]));
        assert!(!origin.fits(&trades(["NQ", "CL"]), &[4, 5]));
        assert!(!origin.fits(&trades(["NQ", "CL"]), &[4, 6]), "the id has another name by now");
    }
}

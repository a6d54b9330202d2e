//! How far a subscriber is, as a text that a program saves.
//!
//! The text is `zepto1` and hexadecimal numbers, each after a dot: the cluster, the digest of the
//! selection, the index of the deletions, three numbers for each cursor, and a checksum.

use super::SubscriberOptions;
use crate::ClientError;
use crate::connection::ask::impossible;
use crate::scan::Symbols;
use core::fmt::{self, Write as _};
use core::str::FromStr;
use sha2::{Digest, Sha256};
use std::collections::BTreeSet;
use zepto_core::{Epoch, PartitionId};
use zepto_store::reading::End;

const FORMAT: &str = "zepto1";

/// What a subscriber has delivered. Save its text, which is one word of ASCII, and parse that for
/// [`Client::subscriber_from`](crate::Client::subscriber_from). It holds nothing in the cluster.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Position {
    pub(super) origin: Origin,
    /// The deletions up to this index of the log are told.
    pub(super) deletions: u64,
    /// In order, and at least one. Each also stands for the partitions before the next one.
    cursors: Vec<End>,
}

/// What a position belongs to.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Origin {
    pub cluster: u128,
    pub selection: u64,
}

impl Origin {
    pub fn of(cluster: u128, options: &SubscriberOptions) -> Self {
        let mut text = format!("{} {} ", options.table, options.from_ns.unwrap_or(0));
        text.extend((0..=u8::MAX).map(|kind| if options.kinds.contains(kind) { '1' } else { '0' }));
        match &options.symbols {
            Symbols::All => text.push('*'),
            Symbols::Prefix(prefix) => text.extend(["*", prefix]),
            Symbols::Named(names) => {
                text.extend(BTreeSet::from_iter(names).into_iter().flat_map(|name| [",", name]));
            }
        }
        Self { cluster, selection: digest(&text) }
    }

    /// Checks that a position belongs here.
    pub fn check(self, position: &Position) -> Result<(), ClientError> {
        let ours = self.cluster;
        let theirs = position.origin.cluster;
        if ours != theirs {
            return Err(impossible(format!(
                "the position is of cluster {theirs:032x}, not of {ours:032x}; connect to that \
                 cluster, or begin without the position"
            )));
        }
        if self == position.origin { Ok(()) } else { Err(other_selection()) }
    }
}

pub(super) fn other_selection() -> ClientError {
    let text = "the position is of another selection; select the same symbols, table, kinds and \
                start time, or begin without the position";
    impossible(text.into())
}

fn digest(text: &str) -> u64 {
    Sha256::digest(text).iter().take(8).fold(0, |word, byte| word << 8 | u64::from(*byte))
}

impl Position {
    pub(super) fn new(origin: Origin, deletions: u64, mut cursors: Vec<End>) -> Self {
        cursors.dedup_by_key(|cursor| (cursor.life, cursor.sequence));
        Self { origin, deletions, cursors }
    }

    /// The base epoch of a partition, and its first sequence that is not delivered.
    pub(super) fn cursor(&self, partition: PartitionId) -> (Epoch, u64) {
        let after = self.cursors.partition_point(|cursor| cursor.partition <= partition);
        let End { life: base_epoch, sequence, .. } = self.cursors[after.saturating_sub(1)];
        (base_epoch, sequence)
    }

    /// Reads what follows the format, and ignores the checksum.
    fn read(numbers: &str) -> Option<Self> {
        let mut words = numbers.split('.');
        let cluster = u128::from_str_radix(words.next()?, 16).ok()?;
        let numbers: Vec<u64> =
            words.map(|word| u64::from_str_radix(word, 16).ok()).collect::<Option<_>>()?;
        let [selection, deletions, ref cursors @ .., _] = numbers[..] else { return None };
        let cursor = |&[partition, base_epoch, sequence]: &[u64; 3]| {
            let partition = PartitionId(partition.try_into().ok()?);
            Some(End { partition, life: Epoch(base_epoch), sequence })
        };
        let cursors: Vec<End> = cursors.as_chunks().0.iter().map(cursor).collect::<Option<_>>()?;
        (!cursors.is_empty() && cursors.is_sorted_by(|a, b| a.partition < b.partition))
            .then(|| Self::new(Origin { cluster, selection }, deletions, cursors))
    }
}

impl fmt::Display for Position {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { origin: Origin { cluster, selection }, deletions, cursors } = self;
        let mut text = format!("{FORMAT}.{cluster:x}.{selection:x}.{deletions:x}");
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
        let Some((FORMAT, numbers)) = text.split_once('.') else {
            let text = "this is no position of a subscriber, or one of a later release of zepto";
            return Err(impossible(text.into()));
        };
        Self::read(numbers).filter(|position| position.to_string() == text).ok_or_else(|| {
            let text = "the position is damaged or cut off; use an earlier one, or begin without";
            impossible(text.into())
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::query::KindSet;

    /// Programs have saved such texts, so it never changes.
    const SAVED: &str = "zepto1.7.9cbd437453088a25.c.2.3.1.5.3.ff.9efa05767f7d280c";

    #[test]
    fn saved_position_is_read_and_a_damaged_one_is_refused() {
        let position: Position = format!("{SAVED}\n").parse().unwrap();
        let options = SubscriberOptions::of(["NQ", "ES", "NQ"]);
        let trades = SubscriberOptions { kinds: KindSet::TRADES, ..options.clone() };
        let origins = [Origin::of(7, &trades), Origin::of(8, &trades), Origin::of(7, &options)];
        assert_eq!(origins.map(|it| it.check(&position).is_ok()), [true, false, false]);
        assert_eq!([2, 4, 5].map(|id| position.cursor(PartitionId(id)).1), [1, 1, 255]);
        for at in 0..SAVED.len() {
            let mut bytes = SAVED.as_bytes().to_vec();
            bytes[at] ^= 1;
            assert!(str::from_utf8(&bytes).unwrap().parse::<Position>().is_err(), "{at}");
            assert!(SAVED[..at].parse::<Position>().is_err(), "{at}");
        }
    }
}

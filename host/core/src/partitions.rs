//! Sets of partitions, which are mostly long ranges.

use core::fmt;
use core::str::FromStr;
use serde::{Deserialize, Deserializer, Serialize, Serializer, de};
use zepto_abi::PartitionId;

/// A set of partitions. As text, and so in JSON, it is `0-12,40,51-53`.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Partitions(Vec<(u32, u32)>);

impl Partitions {
    /// All partitions of a cluster that has this many.
    pub fn all(count: u32) -> Self {
        (0..count).map(PartitionId).collect()
    }

    /// Whether a partition is in the set.
    pub fn contains(&self, partition: PartitionId) -> bool {
        let place = self.0.partition_point(|(_, last)| *last < partition.0);
        self.0.get(place).is_some_and(|(first, _)| *first <= partition.0)
    }

    /// The partitions, in order.
    pub fn iter(&self) -> impl Iterator<Item = PartitionId> + '_ {
        self.0.iter().flat_map(|(first, last)| (*first..=*last).map(PartitionId))
    }

    /// The partitions that are not in another set.
    #[must_use]
    pub fn without(&self, other: &Self) -> Self {
        self.iter().filter(|partition| !other.contains(*partition)).collect()
    }

    /// Takes a partition out. Returns whether it was in the set.
    pub fn remove(&mut self, PartitionId(id): PartitionId) -> bool {
        let place = self.0.partition_point(|(_, last)| *last < id);
        let Some(&(first, last)) = self.0.get(place).filter(|(first, _)| *first <= id) else {
            return false;
        };
        let rest = [(first < id).then(|| (first, id - 1)), (id < last).then(|| (id + 1, last))];
        self.0.splice(place..=place, rest.into_iter().flatten());
        true
    }

    /// Number of partitions.
    pub fn len(&self) -> usize {
        self.0.iter().map(|(first, last)| (last - first) as usize + 1).sum()
    }

    /// Whether the set is empty.
    pub fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// The set as text for people, cut after `most` ranges.
    pub fn in_words(&self, most: usize) -> String {
        let mut words: Vec<String> = self.0.iter().take(most).map(word).collect();
        if self.0.len() > most {
            words.push(format!("and {} more ranges", self.0.len() - most));
        }
        words.join(", ")
    }

    /// The set of some ranges, unless they are out of order.
    fn of_ranges(ranges: Vec<(u32, u32)>) -> Option<Self> {
        let is_ordered = ranges.windows(2).all(|pair| pair[0].1 < pair[1].0);
        let is_valid = is_ordered && ranges.iter().all(|(first, last)| first <= last);
        is_valid.then_some(Self(ranges))
    }
}

fn word((first, last): &(u32, u32)) -> String {
    if first == last { first.to_string() } else { format!("{first}-{last}") }
}

impl FromIterator<PartitionId> for Partitions {
    fn from_iter<I: IntoIterator<Item = PartitionId>>(partitions: I) -> Self {
        let mut sorted: Vec<u32> = partitions.into_iter().map(|partition| partition.0).collect();
        sorted.sort_unstable();
        let mut ranges: Vec<(u32, u32)> = Vec::new();
        for partition in sorted {
            match ranges.last_mut() {
                Some((_, last)) if *last + 1 >= partition => *last = partition,
                _ => ranges.push((partition, partition)),
            }
        }
        Self(ranges)
    }
}

impl fmt::Display for Partitions {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.0.iter().map(word).collect::<Vec<_>>().join(","))
    }
}

/// A text that is not a list of [`Partitions`].
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{text:?} are no partitions, such as 0-12,40")]
pub struct ParsePartitionsError {
    text: String,
}

impl FromStr for Partitions {
    type Err = ParsePartitionsError;

    fn from_str(text: &str) -> Result<Self, Self::Err> {
        let range = |text: &str| {
            let (first, last) = text.split_once('-').unwrap_or((text, text));
            Some((first.parse().ok()?, last.parse().ok()?))
        };
        let ranges = text.split(',').filter(|part| !part.is_empty()).map(range);
        let ranges = ranges.collect::<Option<Vec<_>>>().and_then(Self::of_ranges);
        ranges.ok_or_else(|| ParsePartitionsError { text: text.into() })
    }
}

impl Serialize for Partitions {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        if serializer.is_human_readable() {
            serializer.collect_str(self)
        } else {
            self.0.serialize(serializer)
        }
    }
}

impl<'de> Deserialize<'de> for Partitions {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        if deserializer.is_human_readable() {
            return String::deserialize(deserializer)?.parse().map_err(de::Error::custom);
        }
        let ranges = Vec::deserialize(deserializer)?;
        Self::of_ranges(ranges).ok_or_else(|| de::Error::custom("partitions out of order"))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn removal_takes_out_exactly_one_partition() {
        let set: Partitions = "0-2,7,9-10".parse().unwrap();
        for partition in (0..12).map(PartitionId) {
            let mut rest = set.clone();
            assert_eq!(rest.remove(partition), set.contains(partition));
            assert_eq!(rest, set.without(&Partitions::from_iter([partition])));
        }
    }

    #[test]
    fn partitions_are_written_as_ranges() {
        let set: Partitions = [10, 0, 1, 2, 7, 9, 2].map(PartitionId).into_iter().collect();
        assert_eq!((set.to_string().as_str(), set.len()), ("0-2,7,9-10", 6));
        assert_eq!(set.to_string().parse(), Ok(set.clone()));
        assert_eq!(set.in_words(9), "0-2, 7, 9-10");
        assert_eq!(set.in_words(1), "0-2, and 2 more ranges");
        let held: Vec<u32> = (0..12).filter(|p| set.contains(PartitionId(*p))).collect();
        assert_eq!(held, [0, 1, 2, 7, 9, 10]);
        assert!(set.iter().map(|partition| partition.0).eq(held));
        assert_eq!("".parse(), Ok(Partitions::default()));
        for wrong in ["2-1", "5,3", "1-4,4", "a", "-"] {
            assert!(wrong.parse::<Partitions>().is_err(), "{wrong}");
        }
        let bytes = postcard::to_vec(&set).unwrap();
        assert_eq!(crate::decoding::first(&bytes), Ok(set));
        assert!(postcard::from_bytes::<Partitions>(&[1, 3, 2]).is_err());
    }
}

//! Counts how often ticks were refused for each reason.
//!
//! The counts are plain numbers, so only one thread may change them. In JSON and in messages they
//! are a map without the reasons that never occurred. A reason of a later version counts as
//! `Other`.

use serde::de::{MapAccess, Visitor};
use serde::ser::SerializeMap;
use serde::{Deserialize, Deserializer, Serialize, Serializer};
use zepto_abi::Refusal;

/// The reasons that have a counter of their own; all others share one.
const COUNTED: &[Refusal] = Refusal::ALL.split_at(15).0;
const PLACES: usize = COUNTED.len() + 1;
/// The name of the last place.
const OTHER: &str = "Other";

/// Consecutive slots of a lane that the receiver refused: their ticks are not stored.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct RefusedRange {
    /// Index of the first slot.
    pub first: u64,
    /// Number of slots, at least one.
    pub count: u32,
    /// The code of a [`Refusal`], possibly one of a later version.
    pub reason: u16,
}

impl RefusedRange {
    /// Index of the slot after the last one.
    #[inline]
    pub fn end(&self) -> u64 {
        self.first + u64::from(self.count)
    }
}

/// The number of refusals for each reason.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Refusals([u64; PLACES]);

/// The place of a reason, by its code. Unknown reasons share the last place.
pub fn place_of(code: u16) -> usize {
    let known = COUNTED.iter().position(|reason| reason.code() == code);
    known.unwrap_or(PLACES - 1)
}

/// The name of a place in the status and in metrics.
fn name_of(place: usize) -> String {
    COUNTED.get(place).map_or_else(|| OTHER.to_owned(), |reason| format!("{reason:?}"))
}

impl Refusals {
    /// Number of places.
    pub const PLACES: usize = PLACES;

    /// Creates the counts from those of all places, in order.
    pub const fn from_places(counts: [u64; PLACES]) -> Self {
        Self(counts)
    }

    /// Adds to the count of a reason, given by its code.
    pub fn add(&mut self, code: u16, count: u64) {
        if let Some(place) = self.0.get_mut(place_of(code)) {
            *place += count;
        }
    }

    /// Adds other counts.
    pub fn merge(&mut self, other: &Self) {
        self.0.iter_mut().zip(other.0).for_each(|(count, more)| *count += more);
    }

    /// The count of one reason.
    pub fn of(&self, reason: Refusal) -> u64 {
        self.0.get(place_of(reason.code())).copied().unwrap_or_default()
    }

    /// The sum over all reasons.
    pub fn total(&self) -> u64 {
        self.0.iter().sum()
    }

    /// Every reason with its count, including those that never occurred.
    pub fn iter(&self) -> impl Iterator<Item = (String, u64)> + '_ {
        self.0.iter().enumerate().map(|(place, count)| (name_of(place), *count))
    }
}

impl Serialize for Refusals {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        let mut map = serializer.serialize_map(None)?;
        for (name, count) in self.iter().filter(|(_, count)| *count > 0) {
            map.serialize_entry(&name, &count)?;
        }
        map.end()
    }
}

impl<'de> Deserialize<'de> for Refusals {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        deserializer.deserialize_map(Counts)
    }
}

struct Counts;

impl<'de> Visitor<'de> for Counts {
    type Value = Refusals;

    fn expecting(&self, f: &mut core::fmt::Formatter<'_>) -> core::fmt::Result {
        f.write_str("counts by reason of refusal")
    }

    fn visit_map<A: MapAccess<'de>>(self, mut map: A) -> Result<Refusals, A::Error> {
        let mut refusals = Refusals::default();
        while let Some((name, count)) = map.next_entry::<String, u64>()? {
            let place = (0..PLACES).find(|place| name_of(*place) == name);
            let sum = &mut refusals.0[place.unwrap_or(PLACES - 1)];
            *sum = sum.saturating_add(count);
        }
        Ok(refusals)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn unknown_reason_counts_as_other() {
        let mut refusals = Refusals::default();
        refusals.add(Refusal::NotOwner.code(), 2);
        refusals.add(Refusal::LimitReached.code(), 1);
        refusals.add(999, 4);
        assert_eq!((refusals.of(Refusal::NotOwner), refusals.of(Refusal::Offline)), (2, 0));
        assert_eq!(refusals.total(), 7);
        assert_eq!(refusals.iter().last(), Some(("Other".to_owned(), 4)));
        assert_eq!(refusals.iter().map(|(_, count)| count).sum::<u64>(), refusals.total());
    }
}

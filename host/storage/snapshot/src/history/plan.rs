//! Decides which earlier files a day reuses, and which of its partitions are written.
//!
//! Earlier files of a day are reused if no partition of the writer has changed in them. They may
//! also have *leftovers*: the ticks of partitions that have moved away. A reader passes over these,
//! because the totals of the part do not list their series.
//!
//! Invariant: of each partition and day, at most one set of files in a directory has ticks.

use super::count::Counted;
use super::day::{Day, Share};
use crate::SnapshotError;
use core::cmp::Reverse;
use zepto_core::partitions::Partitions;

/// Files are written again once less than 1/N of their ticks are no leftovers.
const NEEDED_PART: u64 = 3;
/// The most sets of files that a day reuses as a part of it. Each move may add one.
const SETS_MAX: usize = 7;

/// The ticks in reused files whose partitions their writer did not have.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Leftovers(Vec<Day>);

/// What a writer does about one day.
pub(super) struct Plan {
    /// All ticks of the day, reused or not.
    pub ticks: u64,
    pub is_hot: bool,
    /// The contents of the earlier files to link.
    pub reused: Vec<Day>,
    /// What has to be written.
    pub rest: Day,
}

/// What holds for all days of a writer.
#[derive(Clone, Copy)]
pub(super) struct Rules<'a> {
    /// Its partitions, also those without ticks.
    pub own: &'a Partitions,
    pub allows_leftovers: bool,
    /// Whether earlier files have exactly these ticks.
    pub has_files: &'a dyn Fn(&Day) -> bool,
}

impl Plan {
    /// Chooses among the contents of earlier files of the same day.
    pub fn new(Counted { day, is_hot }: Counted, earlier: Vec<Day>, rules: Rules<'_>) -> Self {
        let usable = earlier.into_iter().filter_map(|it| Some((rules.needed(&it, &day)?, it)));
        let mut usable = Vec::from_iter(usable);
        usable.sort_by_key(|(needed, content)| (Reverse(*needed), content.ticks()));
        let mut plan = Self { ticks: day.ticks(), is_hot, reused: Vec::new(), rest: day };
        for (_, content) in usable {
            let is_taken = |share: &Share| plan.reused.iter().any(|it| it.has(share.partition));
            if plan.reused.len() < SETS_MAX && !content.shares().iter().any(is_taken) {
                plan.rest.remove_all(&content);
                plan.reused.push(content);
            }
        }
        if !plan.rest.is_empty() && (rules.has_files)(&plan.rest) {
            let nothing = Day::new(plan.rest.number);
            plan.reused.push(core::mem::replace(&mut plan.rest, nothing));
        }
        plan
    }

    /// The contents of all its files.
    pub fn contents(&self) -> impl Iterator<Item = &Day> {
        self.reused.iter().chain([&self.rest]).filter(|day| !day.is_empty())
    }
}

impl Rules<'_> {
    /// How many ticks of `day` earlier files have; `None` if they are not to be reused.
    fn needed(&self, content: &Day, day: &Day) -> Option<u64> {
        let mut needed = 0;
        for share in content.shares().iter().filter(|share| self.own.contains(share.partition)) {
            needed += day.share_of(share.partition).filter(|now| now == share)?.ticks;
        }
        let all = content.ticks();
        let least = if self.allows_leftovers { all.div_ceil(NEEDED_PART) } else { all };
        (needed >= least && (self.has_files)(content)).then_some(needed)
    }
}

impl Leftovers {
    pub(super) fn of(plans: &[Plan], own: &Partitions) -> Self {
        let of_day = |plan: &Plan| {
            let mut day = Day::new(plan.rest.number);
            let shares = plan.reused.iter().flat_map(Day::shares);
            shares.filter(|share| !own.contains(share.partition)).for_each(|it| day.add(*it));
            day
        };
        Self(plans.iter().map(of_day).filter(|day| !day.is_empty()).collect())
    }

    /// Their partitions.
    pub fn partitions(&self) -> Partitions {
        self.0.iter().flat_map(Day::shares).map(|share| share.partition).collect()
    }

    /// Takes out of `days` what the leftovers have already, because a partition has come back
    /// during the snapshot. Returns the number of these ticks.
    pub(super) fn take_from(
        &self,
        days: &mut [Counted],
        own: &Partitions,
    ) -> Result<u64, SnapshotError> {
        let mut ticks = 0;
        for left in &self.0 {
            let place = days.binary_search_by_key(&left.number, |it| it.day.number).ok();
            for share in left.shares().iter().filter(|share| own.contains(share.partition)) {
                if place.and_then(|place| days[place].day.share_of(share.partition)) != Some(*share)
                {
                    return Err(SnapshotError::CameBack(share.partition));
                }
                ticks += share.ticks;
            }
            if let Some(place) = place {
                days[place].day.remove_all(left);
            }
        }
        Ok(ticks)
    }
}

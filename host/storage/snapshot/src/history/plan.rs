//! Decides which earlier files a day reuses, and which of its partitions are written.
//!
//! Earlier files of a day are reused if no partition of the writer has changed in them. They may
//! also have *leftovers*: the ticks of partitions that have moved away. A reader passes over these,
//! because the totals of the part do not list their series. In a shared directory they may have
//! the partitions of other writers instead, who then reuse them, too (`joint`).
//!
//! Invariant: of each partition and day, at most one set of files in a directory has ticks.

use super::count::Counted;
use super::day::{Day, Share};
use super::joint::Verdict;
use crate::SnapshotError;
use core::cmp::Reverse;
use zepto_core::PartitionId;
use zepto_core::partitions::Partitions;

/// Files are written again once less than 1/N of their ticks are no leftovers.
const NEEDED_PART: u64 = 3;
/// The most sets of files that a day reuses as a part of it. Each move may add one.
const SETS_MAX: usize = 7;

/// The ticks in reused files whose partitions their writer did not have.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Leftovers(Vec<Day>);

/// Which earlier files a writer may reuse, besides those that have only its own partitions.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Reuse {
    /// None.
    OnlyOwn,
    /// Those with [`Leftovers`]. Only the first write of a part may do that, and only in a
    /// directory that no other node writes to.
    WithLeftovers,
    /// Those that the other writers in the directory reuse, too.
    Jointly,
}

/// Earlier files that were written together for one day.
#[derive(Clone, Debug)]
pub(super) struct FileSet {
    pub content: Day,
    /// See [`Day::digest`].
    pub digest: String,
}

/// What a writer does about one day.
pub(super) struct Plan {
    /// All ticks of the day, reused or not.
    pub ticks: u64,
    pub is_hot: bool,
    /// The earlier files to link.
    pub reused: Vec<FileSet>,
    /// What has to be written.
    pub rest: Day,
}

/// What holds for all days of a writer.
#[derive(Clone, Copy)]
pub(super) struct Rules<'a> {
    /// Its partitions, also those without ticks.
    pub own: &'a Partitions,
    pub reuse: Reuse,
    /// The digest of the earlier files that have exactly these ticks, if the writer can use any.
    pub find_files: &'a dyn Fn(&Day) -> Option<String>,
}

impl FileSet {
    pub fn partitions(&self) -> impl Iterator<Item = PartitionId> {
        self.content.shares().iter().map(|share| share.partition)
    }

    /// Whether it has partitions of a writer, and others.
    pub fn is_shared_by(&self, own: &Partitions) -> bool {
        self.partitions().any(|id| own.contains(id))
            && !self.partitions().all(|id| own.contains(id))
    }
}

impl Plan {
    /// Chooses among the earlier sets of the same day.
    pub fn new(
        Counted { day, is_hot }: Counted,
        earlier: Vec<FileSet>,
        verdict: &Verdict,
        rules: Rules<'_>,
    ) -> Self {
        let with_need = |set: FileSet| {
            let needed = rules.unchanged_ticks(&set.content, Some(&day))?;
            let is_agreed = verdict.contains(&set.digest);
            let all = set.content.ticks();
            let least = match rules.reuse {
                _ if is_agreed => 1,
                Reuse::WithLeftovers => all.div_ceil(NEEDED_PART),
                Reuse::OnlyOwn | Reuse::Jointly => all,
            };
            (needed >= least).then_some(Usable { set, needed, is_agreed })
        };
        let mut usable = Vec::from_iter(earlier.into_iter().filter_map(with_need));
        usable.sort_by_key(|it| (Reverse((it.is_agreed, it.needed)), it.set.content.ticks()));
        let mut plan = Self { ticks: day.ticks(), is_hot, reused: Vec::new(), rest: day };
        for Usable { set, is_agreed, .. } in usable {
            let is_taken = |partition| plan.reused.iter().any(|it| it.content.has(partition));
            if (is_agreed || plan.reused.len() < SETS_MAX) && !set.partitions().any(is_taken) {
                plan.rest.remove_all(&set.content);
                plan.reused.push(set);
            }
        }
        if let Some(digest) =
            Some(&plan.rest).filter(|it| !it.is_empty()).and_then(rules.find_files)
        {
            let nothing = Day::new(plan.rest.number);
            let content = core::mem::replace(&mut plan.rest, nothing);
            plan.reused.push(FileSet { content, digest });
        }
        plan
    }

    /// The contents of its files, for the index. Of the writers who share a set, only the one with
    /// its first partition lists it.
    pub fn contents(&self, rules: Rules<'_>) -> impl Iterator<Item = &Day> {
        let is_listed = move |set: &&FileSet| {
            rules.reuse != Reuse::Jointly
                || set.partitions().take(1).all(|it| rules.own.contains(it))
        };
        let reused = self.reused.iter().filter(is_listed).map(|set| &set.content);
        reused.chain([&self.rest]).filter(|day| !day.is_empty())
    }
}

/// A set that a plan may reuse.
struct Usable {
    set: FileSet,
    /// The ticks that the writer needs of it.
    needed: u64,
    /// Whether other writers count on that.
    is_agreed: bool,
}

impl Rules<'_> {
    /// The ticks that earlier files have of the writer's partitions; `None` if some of these have
    /// other ticks on that `day` now.
    pub fn unchanged_ticks(&self, content: &Day, day: Option<&Day>) -> Option<u64> {
        let own = content.shares().iter().filter(|share| self.own.contains(share.partition));
        let ticks =
            |share: &Share| Some(day?.share_of(share.partition).filter(|it| it == share)?.ticks);
        own.map(ticks).sum()
    }
}

impl Leftovers {
    pub(super) fn of(plans: &[Plan], own: &Partitions) -> Self {
        let of_day = |plan: &Plan| {
            let mut day = Day::new(plan.rest.number);
            let shares = plan.reused.iter().flat_map(|set| set.content.shares());
            shares.filter(|share| !own.contains(share.partition)).for_each(|it| day.add(*it));
            day
        };
        Self(plans.iter().map(of_day).filter(|day| !day.is_empty()).collect())
    }

    /// Adds those of a later write.
    pub fn extend(&mut self, later: Self) {
        self.0.extend(later.0);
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

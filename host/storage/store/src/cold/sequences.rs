//! Cold ticks in order of sequence. The chunks of a series may overlap in their sequences.

use std::collections::BTreeMap;

use zepto_abi::Tick;
use zepto_core::fetch::SeriesKey;

use super::walk::{ALL_TIMES, AS_STORED, BY_SEQUENCE, ColdView, Node};
use super::{Bounds, ColdRows, TimeBounds};
use crate::ReadError;
use crate::query::NewTicks;

/// Opened nodes after which a search returns what it has, so that other reads get their turn.
const OPENED_MAX: usize = 256;

impl ColdView {
    /// The first wanted ticks, up to a limit. There may be fewer, or none, although more follow.
    pub(crate) fn first_ticks(
        &self,
        limit: usize,
        may_have: impl Fn(&Node<'_>) -> bool,
        is_wanted: impl Fn(&Tick) -> bool,
    ) -> Result<NewTicks, ReadError> {
        let mut walk = self.walk(ALL_TIMES, BY_SEQUENCE);
        let mut opened = 0;
        let mut new = NewTicks { ticks: Vec::new(), next: self.sequences.end };
        let trim = |new: &mut NewTicks| {
            new.ticks.sort_by_key(|tick| tick.sequence);
            new.next = new.ticks.get(limit).map_or(new.next, |it| it.sequence.min(new.next));
            new.ticks.truncate(new.ticks.partition_point(|tick| tick.sequence < new.next));
        };
        while let Some(node) = walk.pop()
            && let first = node.bounds().sequences.0
            && first < new.next
        {
            let is_far = first - first.min(self.sequences.start) > limit as u64;
            if is_far && (new.ticks.len() >= limit || opened >= OPENED_MAX) {
                new.next = first;
            } else if may_have(&node) {
                let all = walk.open(&node)?;
                let next = new.next;
                let ticks = all.iter().flat_map(ColdRows::ticks);
                new.ticks.extend(ticks.filter(|tick| tick.sequence < next && is_wanted(tick)));
                opened += 1;
            }
            if new.ticks.len() > 2 * limit {
                trim(&mut new);
            }
        }
        trim(&mut new);
        Ok(new)
    }

    /// The ticks of the intact chunks with some times, by series. Damaged chunks are added to
    /// `holes`.
    pub(crate) fn load(
        &self,
        times: TimeBounds,
        holes: &mut Vec<Bounds>,
    ) -> Result<BTreeMap<SeriesKey, Vec<ColdRows>>, ReadError> {
        let mut walk = self.walk(times, AS_STORED);
        let mut all = BTreeMap::<_, Vec<_>>::new();
        while let Some(node) = walk.pop() {
            match walk.open(&node) {
                Err(ReadError::Damaged(hole)) => holes.push(hole),
                opened => {
                    opened?.into_iter().for_each(|it| all.entry(it.key).or_default().push(it))
                }
            }
        }
        all.values_mut().for_each(ColdRows::sort);
        Ok(all)
    }
}

impl ColdRows {
    /// Puts the rows of one series in order of sequence, each once.
    pub(crate) fn sort(all: &mut Vec<Self>) {
        if !all.is_sorted_by(|a, b| a.sequences().1 < b.sequences().0) {
            let mut ticks = Vec::from_iter(all.iter().flat_map(Self::ticks));
            all.clear();
            ticks.sort_by_key(|tick| tick.sequence);
            ticks.dedup_by_key(|tick| tick.sequence);
            all.extend(Self::all_of(&ticks));
        }
    }
}

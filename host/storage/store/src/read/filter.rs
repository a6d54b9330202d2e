//! Which ticks a read counts, and when it may ignore their venues and sale conditions.

use zepto_abi::Tick;
use zepto_core::counting::{Counting, TradeRule};
use zepto_core::extras::has_conditions;
use zepto_core::sale::flag::LIMITS;

use crate::cold::walk::Node;
use crate::query::{Aggregate, Edge, KindSet};
use crate::series::rows::Rows;

/// The ticks that a read counts. Some kinds convert to the filter that queries have by default.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Filter {
    /// Their kinds.
    pub kinds: KindSet,
    /// Their venue, and what trades count for.
    pub counting: Counting,
}

impl From<&KindSet> for Filter {
    fn from(kinds: &KindSet) -> Self {
        Self { kinds: *kinds, counting: Counting::default() }
    }
}

impl Filter {
    /// Whether a tick counts at all.
    #[inline]
    pub(crate) fn has(&self, tick: &Tick) -> bool {
        self.kinds.contains(tick.kind) && self.counting.has_venue_of(tick.user)
    }

    /// Adds a tick that [counts](Self::has).
    #[inline]
    pub(crate) fn add(&self, aggregate: &mut Aggregate, tick: &Tick) {
        let eligibility = self.counting.trades.eligibility(tick.kind, tick.flags, tick.user);
        aggregate.add_eligible(Edge::of(tick), tick.size, eligibility);
    }

    /// Whether the summary in the outline of a node counts as this filter does, kinds apart.
    pub(crate) fn agrees_with_outline(&self, node: &Node<'_>) -> bool {
        self.agrees_with_summary(|| node.may(|outline| outline.flags & LIMITS != 0))
    }

    /// The same for the summary that a segment keeps of these rows.
    pub(crate) fn agrees_with_segment(&self, rows: Rows<'_>) -> bool {
        self.agrees_with_summary(|| may_have_limits(rows))
    }

    /// Summaries have all venues, and follow the tapes.
    fn agrees_with_summary(&self, may_have_limits: impl FnOnce() -> bool) -> bool {
        let Counting { venue, trades } = self.counting;
        venue.is_none() && (trades == TradeRule::Eligible || !may_have_limits())
    }

    /// Whether each of these rows counts fully if it has one of the kinds.
    #[inline]
    pub(crate) fn needs_only_kinds(&self, rows: Rows<'_>) -> bool {
        let Counting { venue, trades } = self.counting;
        venue.is_none() && (trades == TradeRule::All || !may_have_limits(rows))
    }

    /// The aggregate of rows whose flags and user words matter.
    #[inline(never)]
    pub(crate) fn aggregate(&self, rows: Rows<'_>) -> Aggregate {
        let columns = rows.columns();
        let mut whole = Aggregate::default();
        for (row, &kind) in rows.kinds.iter().enumerate() {
            let user = || columns.user.map(|words| words.map_or(0, |words| words[row]));
            if self.kinds.contains(kind) && self.counting.has_venue_of(user()) {
                let flags = columns.flags.map_or(0, |flags| flags[row]);
                let eligibility = self.counting.trades.eligibility(kind, flags, user());
                whole.add_eligible(rows.edge(row), rows.sizes[row], eligibility);
            }
        }
        whole
    }
}

/// Whether sale conditions may keep one of the rows from counting. Most rows have no such flags, so
/// their words are not read.
#[inline]
fn may_have_limits(rows: Rows<'_>) -> bool {
    let columns = rows.columns();
    let (Some(flags), [Some(first), Some(second)]) = (columns.flags, columns.user) else {
        return false;
    };
    flags.iter().fold(0, |all, flags| all | flags) & LIMITS != 0
        && first.iter().zip(second).any(|(first, second)| has_conditions([*first, *second]))
}

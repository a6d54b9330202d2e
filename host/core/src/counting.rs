//! Which ticks a query counts, and for what.

use serde::{Deserialize, Serialize};
use zepto_abi::{Kind, Tick};

use crate::extras::Venue;
use crate::sale::{flag, limits_of};

/// What the [sale conditions](crate::sale) of trades mean for a query. Trades without conditions
/// always count for everything.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub enum TradeRule {
    /// A trade counts for what its tape says.
    #[default]
    Eligible,
    /// The same, but trades before and after the regular hours set prices, too.
    ExtendedHours,
    /// Every trade counts for everything.
    All,
}

/// What a query selects beside symbol, times and kinds.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Counting {
    /// Only ticks of this venue count; `None` is all.
    pub venue: Option<Venue>,
    /// What trades count for.
    pub trades: TradeRule,
}

/// What a tick counts for, provided that it has a size.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Eligibility {
    /// The open, the close and the last price.
    pub last: bool,
    /// The high and the low.
    pub range: bool,
    /// The volume and the volume-weighted price.
    pub volume: bool,
}

impl Eligibility {
    /// That of a tick without conditions.
    pub const FULL: Self = Self { last: true, range: true, volume: true };

    /// That of a tick by the rules of its tape.
    #[inline]
    pub fn of(tick: &Tick) -> Self {
        TradeRule::Eligible.eligibility(tick.kind, tick.flags, tick.user)
    }
}

impl TradeRule {
    /// What the tick with these fields counts for.
    #[inline(always)]
    pub fn eligibility(self, kind: u8, flags: u8, user: [u64; 2]) -> Eligibility {
        let limits = match (self, limits_of(kind, flags, user)) {
            (Self::All, _) => 0,
            (Self::ExtendedHours, limits) if limits & flag::EXTENDED_HOURS != 0 => 0,
            (_, limits) => limits,
        };
        Eligibility {
            last: limits & flag::NO_LAST == 0,
            range: limits & flag::NO_RANGE == 0,
            volume: limits & flag::NO_VOLUME == 0,
        }
    }
}

impl Counting {
    /// Whether the tick with these user words is of the chosen venue, if there is one.
    #[inline(always)]
    pub fn has_venue_of(self, user: [u64; 2]) -> bool {
        Venue::admits(self.venue, user)
    }

    /// Whether a tick can be the last one. A trade of size 0 is no trade.
    #[inline]
    pub fn may_be_last(self, tick: &Tick) -> bool {
        let Tick { kind, flags, size, user, .. } = *tick;
        self.has_venue_of(user)
            && (kind != Kind::TRADE || size > 0 && self.trades.eligibility(kind, flags, user).last)
    }
}

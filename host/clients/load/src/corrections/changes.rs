//! Decides what the cancellations and corrections of one symbol do to its stored trades.
//!
//! Invariant: the same reports change nothing in their own result, and complete a result that was
//! stored only in part. So they may be applied again after any interruption.

use std::collections::BTreeMap;

use zepto_client::query::price_of;
use zepto_core::{Kind, Tick};
use zepto_market::word::{self, ID_MASK, mark};
use zepto_market::{Extras, Venue};

/// How long before its report a trade may be. Tapes correct trades only on their own day, and use
/// their ids again on the next one.
const BEFORE_NS: u64 = 20 * 3_600_000_000_000;
/// How long after it, because the clocks of both may differ.
const AFTER_NS: u64 = 60_000_000_000;

/// A source's report that one of its trades was wrong.
#[derive(Clone, Copy, Debug)]
pub(super) struct Report {
    /// The tick that names the trade.
    pub cancellation: Tick,
    /// The tick with the right values, unless the trade has not happened.
    pub corrected: Option<Tick>,
}

/// What a report has found.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Finding {
    Cancelled,
    Corrected,
    /// The right values are stored already.
    Done,
    NoTrade,
    /// Trades of several times fit, so none is changed.
    Ambiguous,
}

impl Report {
    /// The earliest and the latest time of its trade.
    pub fn times(&self) -> (u64, u64) {
        let time_ns = self.cancellation.event_time_ns;
        (time_ns.saturating_sub(BEFORE_NS), time_ns.saturating_add(AFTER_NS))
    }

    /// The ids of the trades that it concerns.
    pub fn ids(&self) -> impl Iterator<Item = u64> {
        [Some(&self.cancellation), self.corrected.as_ref()]
            .into_iter()
            .filter_map(|it| word::id_of(it?))
    }

    /// Whether a trade with the id of `named` is the one that it describes.
    fn fits(&self, named: &Tick, trade: &Tick) -> bool {
        let (first_ns, last_ns) = self.times();
        // A trade that a released feed has stored has no venue.
        let venues = Venue::of(named).zip(Venue::of(trade));
        (first_ns..=last_ns).contains(&trade.event_time_ns)
            && venues.is_none_or(|(named, stored)| named == stored)
            && price_of(named).is_none_or(|price| price == trade.price)
            && (named.size == 0 || named.size == trade.size)
    }
}

/// The trades to store, and then the stored ones to delete.
#[derive(Debug, Default, PartialEq, Eq)]
pub(super) struct Changes {
    pub added: Vec<Tick>,
    pub deleted: Vec<Tick>,
}

/// The trades that reports concern, as the reports so far leave them.
#[derive(Default)]
pub(super) struct Trades {
    /// By id. A trade that is not stored yet has the sequence 0.
    present: BTreeMap<Option<u64>, Vec<Tick>>,
    /// By id, the stored trades that have to go.
    removed: BTreeMap<Option<u64>, Vec<Tick>>,
}

impl Trades {
    pub fn add(&mut self, trade: Tick) {
        self.present.entry(word::id_of(&trade)).or_default().push(trade);
    }

    pub fn apply(&mut self, report: &Report) -> Finding {
        let Report { cancellation, corrected } = report;
        let Some(id) = word::id_of(cancellation) else { return Finding::NoTrade };
        let same_id = self.present.entry(Some(id)).or_default();
        let fits = |trade: &Tick| report.fits(cancellation, trade);
        let Some(original) = same_id.iter().copied().find(fits) else {
            let is_stored = |right: &Tick| {
                let same_id = self.present.get(&word::id_of(right));
                same_id.is_some_and(|all| all.iter().any(|trade| report.fits(right, trade)))
            };
            let is_done = corrected.as_ref().is_some_and(is_stored);
            return if is_done { Finding::Done } else { Finding::NoTrade };
        };
        let place = |trade: &Tick| (trade.event_time_ns, Venue::of(trade));
        if same_id.iter().any(|trade| fits(trade) && place(trade) != place(&original)) {
            return Finding::Ambiguous;
        }
        let gone = same_id.extract_if(.., |trade| fits(trade));
        self.removed.entry(Some(id)).or_default().extend(gone.filter(|it| it.sequence != 0));
        let Some(right) = corrected else { return Finding::Cancelled };
        self.keep(corrected_trade(&original, right));
        Finding::Corrected
    }

    /// Makes sure that there is such a trade, if possible one that is stored.
    fn keep(&mut self, trade: Tick) {
        let values = |it: &Tick| (it.event_time_ns, it.price, it.size, it.flags, Extras::of(it));
        let is_equal = |other: &Tick| values(other) == values(&trade);
        let id = word::id_of(&trade);
        let present = self.present.entry(id).or_default();
        if !present.iter().any(is_equal) {
            let removed = self.removed.entry(id).or_default();
            present.push(removed.iter().position(is_equal).map_or(trade, |at| removed.remove(at)));
        }
    }

    pub fn changes(self) -> Changes {
        Changes {
            added: self.present.into_values().flatten().filter(|it| it.sequence == 0).collect(),
            deleted: self.removed.into_values().flatten().collect(),
        }
    }
}

/// A trade with its right values. It keeps its times and its side, and its id if it gets no other.
fn corrected_trade(original: &Tick, right: &Tick) -> Tick {
    let (_, side, own_id) = word::parts(original.user[1]);
    let id = Some(word::parts(right.user[1]).2).filter(|id| *id != ID_MASK).unwrap_or(own_id);
    Tick {
        sequence: 0,
        kind: Kind::TRADE,
        flags: right.flags,
        price: right.price,
        size: right.size,
        user: [right.user[0], word::of(mark::TRADE_WITH_ID, side, id)],
        ..*original
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use zepto_core::hash::mix;
    use zepto_market::word::side;

    fn tick(kind: u8, mark: u8, time_ns: u64, id: u64, price: i64) -> Tick {
        let user = [0, word::of(mark, side::UNKNOWN, id)];
        Tick { kind, event_time_ns: time_ns, price, size: 1, user, ..Tick::default() }
    }

    fn report(id: u64, price: i64, corrected: Option<(u64, i64)>) -> Report {
        let other = |mark, (id, price)| tick(Kind::OTHER, mark, 100, id, price);
        Report {
            cancellation: other(mark::TRADE_CANCELLED, (id, price)),
            corrected: corrected.map(|right| other(mark::TRADE_CORRECTED, right)),
        }
    }

    fn changes(stored: &[Tick], reports: &[Report]) -> Changes {
        let mut trades = Trades::default();
        (1..).zip(stored).for_each(|(sequence, it)| trades.add(Tick { sequence, ..*it }));
        for report in reports {
            trades.apply(report);
        }
        trades.changes()
    }

    /// The stored trades after the first `steps` of some changes.
    fn after(stored: &[Tick], Changes { added, deleted }: &Changes, steps: usize) -> Vec<Tick> {
        let deleted = &deleted[..steps.saturating_sub(added.len()).min(deleted.len())];
        let stays = |sequence: u64| deleted.iter().all(|it| it.sequence != sequence);
        let kept = (1..).zip(stored).filter(|(sequence, _)| stays(*sequence)).map(|(_, it)| it);
        let mut all = Vec::from_iter(kept.chain(added.iter().take(steps)).copied());
        all.sort_unstable_by_key(|trade| trade.event_time_ns);
        all
    }

    #[test]
    fn repeated_reports_complete_any_interrupted_result() {
        for seed in 0..2000 {
            let trade = |id: u64| tick(Kind::TRADE, mark::TRADE_WITH_ID, id, id, 10);
            let stored = Vec::from_iter((1..5).map(trade));
            let mut expected = stored.clone();
            let mut reports = Vec::new();
            for step in 0..seed % 7 {
                let bits = mix(seed * 10 + step);
                let Some(at) = (bits as usize).checked_rem(expected.len()) else { break };
                let old = expected.remove(at);
                let id = word::id_of(&old).unwrap();
                let new_id = if bits >> 8 & 1 == 0 { id } else { 10 + step };
                let right =
                    Some((new_id, 10 + (bits >> 16 & 1) as i64)).filter(|_| bits >> 24 & 3 > 0);
                reports.push(report(id, old.price, right));
                let new =
                    |(id, price)| tick(old.kind, mark::TRADE_WITH_ID, old.event_time_ns, id, price);
                expected.extend(right.map(new));
            }
            expected.sort_unstable_by_key(|trade| trade.event_time_ns);
            let all = changes(&stored, &reports);
            for steps in 0..=all.added.len() + all.deleted.len() {
                let partial = after(&stored, &all, steps);
                let rest = changes(&partial, &reports);
                assert_eq!(after(&partial, &rest, usize::MAX), expected, "seed {seed}, {steps}");
            }
            assert_eq!(changes(&expected, &reports), Changes::default(), "seed {seed}");
        }
    }

    #[test]
    fn report_that_fits_two_trades_changes_neither() {
        let mut trades = Trades::default();
        for time_ns in [1, 2] {
            trades.add(Tick {
                sequence: time_ns,
                ..tick(Kind::TRADE, mark::TRADE_WITH_ID, time_ns, 7, 10)
            });
        }
        assert_eq!(trades.apply(&report(7, 11, None)), Finding::NoTrade);
        assert_eq!(trades.apply(&report(7, 10, None)), Finding::Ambiguous);
        assert_eq!(trades.changes(), Changes::default());
    }
}

//! Decides what the cancellations and corrections of one symbol do to its stored trades.
//!
//! Invariant: the same reports change nothing in their own result, and complete a result that was
//! stored only in part, or twice. So they may be applied again after any interruption.

use std::collections::{BTreeMap, VecDeque};

use zepto_core::{Kind, Tick};
use zepto_market::word::{self, ID_MASK, mark};
use zepto_market::{Extras, Venue};

/// How long before its report a trade may be. Tapes correct trades only on their own day, and use
/// their ids again on the next one.
pub(super) const REACH_NS: u64 = 20 * HOUR_NS;
/// The same for a report without a price. An id alone must not reach across the night.
const REACH_OF_ID_NS: u64 = 8 * HOUR_NS;
const HOUR_NS: u64 = 3_600_000_000_000;

/// A source's report that one of its trades was wrong.
#[derive(Clone, Copy, Debug)]
pub(super) struct Report {
    /// The tick that names the trade.
    pub cancellation: Tick,
    /// The tick with the right values, unless the trade has not happened.
    pub corrected: Option<Tick>,
}

/// Tells a report from the others of its symbol.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct ReportKey {
    time_ns: u64,
    id: Option<u64>,
}

impl ReportKey {
    pub fn of(cancellation: &Tick) -> Self {
        Self { time_ns: cancellation.event_time_ns, id: word::id_of(cancellation) }
    }
}

/// What a report has found. Of its several attempts, the greatest finding counts.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Finding {
    NoTrade,
    /// Trades of several times fit, so none is changed.
    Ambiguous,
    /// The right values are stored already.
    Done,
    Cancelled,
    Corrected,
}

impl Report {
    /// The reports in the ticks of their marks, which are in the order of a scan.
    pub fn all(ticks: &[Tick]) -> Vec<Self> {
        let mut all = Vec::new();
        for same_time in ticks.chunk_by(|a, b| a.event_time_ns == b.event_time_ns) {
            let mut corrected = VecDeque::new();
            for tick in same_time {
                if word::parts(tick.user[1]).0 == mark::TRADE_CORRECTED {
                    corrected.push_back(*tick);
                } else {
                    all.push(Self { cancellation: *tick, corrected: corrected.pop_front() });
                }
            }
        }
        all
    }
}

/// Whether a trade with the id of a report's tick is the one that it describes. A price or size
/// of 0 says nothing.
fn describes(named: &Tick, trade: &Tick) -> bool {
    let Some(age_ns) = named.event_time_ns.checked_sub(trade.event_time_ns) else { return false };
    let fits = match named.price {
        // The trade that takes its place may follow with the same id and time.
        0 => age_ns <= REACH_OF_ID_NS && (age_ns > 0 || trade.sequence < named.sequence),
        price => price == trade.price && age_ns <= REACH_NS,
    };
    // A trade that a released feed has stored has no venue.
    let venues = Venue::of(named).zip(Venue::of(trade));
    fits && venues.is_none_or(|(named, stored)| named == stored)
        && (named.size == 0 || named.size == trade.size)
}

/// The trades to store, and then the stored ones to delete. None is stored without a deletion.
#[derive(Debug)]
pub(super) struct Changes {
    pub added: Vec<Tick>,
    pub deleted: Vec<Tick>,
    /// One for each report.
    pub findings: Vec<(ReportKey, Finding)>,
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

    /// What some reports change, in their order.
    pub fn follow(mut self, reports: &[Report]) -> Changes {
        let apply = |report: &Report| (ReportKey::of(&report.cancellation), self.apply(report));
        let mut findings = Vec::from_iter(reports.iter().map(apply));
        let deleted = Vec::from_iter(self.removed.into_values().flatten());
        if deleted.is_empty() {
            findings.iter_mut().for_each(|(_, finding)| *finding = Finding::Done.min(*finding));
        }
        let added = self.present.into_values().flatten().filter(|it| it.sequence == 0).collect();
        Changes { added, deleted, findings }
    }

    fn apply(&mut self, Report { cancellation, corrected }: &Report) -> Finding {
        let Some(id) = word::id_of(cancellation) else { return Finding::NoTrade };
        let same_id = self.present.entry(Some(id)).or_default();
        let fits = |trade: &Tick| describes(cancellation, trade);
        let Some(original) = same_id.iter().copied().find(fits) else {
            return corrected.map_or(Finding::NoTrade, |right| self.confirm(&right));
        };
        let place = |trade: &Tick| (trade.event_time_ns, Venue::of(trade));
        // Only an interrupted correction leaves one trade with two sets of values.
        let values = |trade: &Tick| corrected.is_none().then_some((trade.price, trade.size));
        let is_other =
            |trade: &Tick| place(trade) != place(&original) || values(trade) != values(&original);
        if same_id.iter().any(|trade| fits(trade) && is_other(trade)) {
            return Finding::Ambiguous;
        }
        let gone = same_id.extract_if(.., |trade| fits(trade));
        self.removed.entry(Some(id)).or_default().extend(gone.filter(|it| it.sequence != 0));
        let Some(right) = corrected else { return Finding::Cancelled };
        self.keep(corrected_trade(&original, right));
        Finding::Corrected
    }

    /// Looks for a corrected trade, and removes its copies.
    fn confirm(&mut self, right: &Tick) -> Finding {
        let id = word::id_of(right);
        let same_id = self.present.entry(id).or_default();
        let Some(first) = same_id.iter().copied().find(|trade| describes(right, trade)) else {
            return Finding::NoTrade;
        };
        let is_copy = |it: &mut Tick| it.sequence > first.sequence && are_equal(it, &first);
        self.removed.entry(id).or_default().extend(same_id.extract_if(.., is_copy));
        Finding::Done
    }

    /// Makes sure that there is such a trade once, if possible one that is stored.
    fn keep(&mut self, trade: Tick) {
        let is_equal = |other: &Tick| are_equal(other, &trade);
        let id = word::id_of(&trade);
        let present = self.present.entry(id).or_default();
        let removed = self.removed.entry(id).or_default();
        removed.extend(present.extract_if(.., |it| is_equal(it)).filter(|it| it.sequence != 0));
        // All feeds keep the same one of several.
        let stored = (0..removed.len()).filter(|at| is_equal(&removed[*at]));
        let first = stored.min_by_key(|at| removed[*at].sequence);
        present.push(first.map_or(trade, |at| removed.remove(at)));
    }
}

fn are_equal(a: &Tick, b: &Tick) -> bool {
    let values = |it: &Tick| (it.event_time_ns, it.price, it.size, it.flags, Extras::of(it));
    values(a) == values(b)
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
        trades.follow(reports)
    }

    /// The stored trades after the first `steps` of some changes.
    fn after(stored: &[Tick], Changes { added, deleted, .. }: &Changes, steps: usize) -> Vec<Tick> {
        let deleted = &deleted[..steps.saturating_sub(added.len()).min(deleted.len())];
        let stays = |sequence: u64| deleted.iter().all(|it| it.sequence != sequence);
        let kept = (1..).zip(stored).filter(|(sequence, _)| stays(*sequence)).map(|(_, it)| it);
        let mut all = Vec::from_iter(kept.chain(added.iter().take(steps)).copied());
        all.sort_unstable_by_key(|trade| trade.event_time_ns);
        all
    }

    #[test]
    fn cancellation_that_fits_different_trades_of_one_time_deletes_none() {
        let mut trades = Trades::default();
        for (sequence, price) in [(1, 10), (2, 11)] {
            trades.add(Tick { sequence, ..tick(Kind::TRADE, mark::TRADE_WITH_ID, 50, 7, price) });
        }
        let Changes { deleted, findings, .. } = trades.follow(&[report(7, 0, None)]);
        assert_eq!((deleted.len(), findings[0].1), (0, Finding::Ambiguous));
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
                let right = (bits >> 24 & 3 > 0).then_some((new_id, 10 + (bits >> 16 & 1) as i64));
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
            let doubled = [&expected[..], &all.added].concat();
            let rest = changes(&doubled, &reports);
            assert_eq!(after(&doubled, &rest, usize::MAX), expected, "seed {seed}, doubled");
            let rest = changes(&expected, &reports);
            assert!(rest.added.is_empty() && rest.deleted.is_empty(), "seed {seed}");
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
        assert_eq!(trades.follow(&[]).deleted, []);
    }

    #[test]
    fn id_alone_names_no_trade_of_the_day_before_and_no_later_one() {
        let now_ns = 30 * HOUR_NS;
        let named = tick(Kind::OTHER, mark::TRADE_CANCELLED, now_ns, 7, 0);
        let named = Tick { sequence: 5, ..named };
        let is_named = |time_ns, sequence| {
            let trade = tick(Kind::TRADE, mark::TRADE_WITH_ID, time_ns, 7, 10);
            describes(&named, &Tick { sequence, ..trade })
        };
        assert!(is_named(now_ns - 7 * HOUR_NS, 9) && is_named(now_ns, 4));
        assert!(!is_named(now_ns - 9 * HOUR_NS, 1));
        assert!(!is_named(now_ns, 6) && !is_named(now_ns + 1, 6));
    }
}

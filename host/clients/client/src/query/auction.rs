//! The closing auction of a session, whose trades are reported at the close or after it.
//!
//! They count for the last bar of the session. Owners know no sessions, so the client reads the few
//! trades after each close, if there are any.

use super::{Aggregate, Bar, Calendar, Edge, KindSet, Selection, Series, SessionFilter};
use crate::scan::{self, TimeRange};
use crate::{Client, ClientError, Tick};
use std::collections::BTreeSet;
use zepto_core::Kind;
use zepto_market::word::conditions_of;

const MINUTE_NS: u64 = 60_000_000_000;
const HOUR_NS: u64 = 60 * MINUTE_NS;
/// The time after the close in which a tape reports a closing print.
const REPORTED_WITHIN_NS: u64 = 30 * MINUTE_NS;
/// A market without a trade for so long after the close has ended there.
const QUIET_NS: u64 = MINUTE_NS;

impl Selection {
    /// Adds to a page of the owner's bars the auctions among its times, as bars just before their
    /// closes. The owner's next bar begins at `next_ns`.
    pub(super) async fn add_auctions(
        &self,
        calendar: &Calendar,
        bars: &mut Vec<Bar>,
        next_ns: Option<u64>,
    ) -> Result<(), ClientError> {
        let mut session = SessionFilter::default();
        let mut closes = BTreeSet::new();
        // The first bar after each close, and the time until which no other has to be looked at.
        let mut open_ns = 0;
        for start_ns in bars.iter().map(|bar| bar.start_ns).chain(next_ns) {
            if start_ns >= open_ns && !session.passes(calendar, start_ns) {
                open_ns = calendar.first_counted(start_ns).unwrap_or(u64::MAX);
                let close_ns = calendar.last_close(start_ns);
                closes.extend(close_ns.filter(|it| start_ns - it < REPORTED_WITHIN_NS));
            }
        }
        for close_ns in closes.into_iter().filter(|close_ns| *close_ns > self.range.from_ns) {
            let after = TimeRange { from_ns: close_ns, ..self.range };
            let aggregate = self.client.closing_auction(&self.series, calendar, after).await?;
            let place = bars.partition_point(|bar| bar.start_ns < close_ns);
            bars.insert(place, Bar { start_ns: close_ns - 1, aggregate });
        }
        Ok(())
    }
}

impl Client {
    /// The trades of the auction at the close with which `after` begins, as far as it has them.
    ///
    /// On the US tapes, these are the closing prints. A trade without sale conditions is of the
    /// auction if it has the very time of the close, and trading ends with it.
    pub(crate) async fn closing_auction(
        &self,
        series: &Series,
        calendar: &Calendar,
        after: TimeRange,
    ) -> Result<Aggregate, ClientError> {
        let close_ns = after.from_ns;
        let mut prints = Aggregate::default();
        if series.kinds.is_some_and(|kinds| !kinds.contains(Kind::TRADE)) {
            return Ok(prints);
        }
        let opens_ns = calendar.first_counted(close_ns).unwrap_or(u64::MAX);
        let to_ns = close_ns.saturating_add(REPORTED_WITHIN_NS).min(opens_ns).min(after.to_ns);
        let times = TimeRange { from_ns: close_ns, to_ns };
        let all = scan::Selection::of(&*series.symbol);
        let trades = scan::Selection { table: series.table, kinds: KindSet::TRADES, times, ..all };
        let mut scan = self.prompt_scan(trades).await?;
        // The US markets close on the hour, so a print after the next one is of a later close.
        let next_hour_ns = (close_ns - close_ns % HOUR_NS).saturating_add(HOUR_NS);
        let mut at_close = Aggregate::default();
        let add = |sums: &mut Aggregate, trade: &Tick| {
            let Tick { event_time_ns: time_ns, sequence, price, .. } = *trade;
            let counts = self.counting.trades.eligibility(trade.kind, trade.flags, trade.user);
            sums.add_eligible(Edge { time_ns, sequence, price }, trade.size, counts);
        };
        while let Some(block) = scan.next_block().await? {
            for (_, trade) in block.ticks().filter(|(_, it)| self.counting.has_venue_of(it.user)) {
                match (conditions_of(&trade), trade.event_time_ns - close_ns) {
                    (Some(_), _) if trade.event_time_ns >= next_hour_ns => {}
                    (Some(conditions), _) if conditions.is_closing_print() => {
                        add(&mut prints, &trade);
                    }
                    (Some(_), _) => {}
                    (None, 0) => add(&mut at_close, &trade),
                    (None, ..QUIET_NS) => return Ok(prints),
                    (None, _) => {}
                }
            }
        }
        prints.merge(&at_close);
        Ok(prints)
    }
}

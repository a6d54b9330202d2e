//! Places hourly rows in the hour that occurs twice when clocks are put back.
//!
//! Such a file has one local time twice, and no step back that shows the change of the clocks.

/// The steps between the rows of each symbol.
#[derive(Default)]
pub(super) struct HourlyRows(Vec<Steps>);

#[derive(Clone, Copy)]
struct Steps {
    last_ns: u64,
    shortest_ns: u64,
}

impl HourlyRows {
    /// The time of a symbol's next row. That is the `other` instant of its local time if it would
    /// repeat the last row's, although no two rows so far were closer than these instants.
    #[inline]
    pub(super) fn place(&mut self, symbol: u32, time_ns: u64, other_ns: Option<u64>) -> u64 {
        let symbol = symbol as usize;
        if self.0.len() <= symbol {
            self.0.resize(symbol + 1, Steps { last_ns: 0, shortest_ns: u64::MAX });
        }
        let Steps { last_ns, shortest_ns } = &mut self.0[symbol];
        let is_next = |other: &u64| time_ns == *last_ns && other.abs_diff(time_ns) <= *shortest_ns;
        let time_ns = other_ns.filter(is_next).unwrap_or(time_ns);
        *shortest_ns = time_ns.abs_diff(core::mem::replace(last_ns, time_ns)).min(*shortest_ns);
        time_ns
    }
}

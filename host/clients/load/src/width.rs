//! Turns counts of ticks into counts of rows with fields, of which a wide one has several ticks.

/// The average width of some rows. A count that it converts is exact if the rows have one width,
/// and the counted ticks are whole rows. Without parts, it changes no count.
#[derive(Clone, Copy, Debug)]
pub struct Width {
    /// All ticks of the rows.
    pub ticks: u64,
    /// Those that are [parts](zepto_rows::is_part).
    pub parts: u64,
}

impl Width {
    /// The number of the rows.
    pub fn rows(self) -> u64 {
        self.ticks.saturating_sub(self.parts)
    }

    /// The rows that so many of the ticks belong to, rounded up.
    pub fn rows_of(self, ticks: u64) -> u64 {
        if self.parts == 0 {
            return ticks;
        }
        let scaled = u128::from(ticks) * u128::from(self.rows().max(1));
        scaled.div_ceil(self.ticks.max(1).into()) as u64
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::pump::Pumped;
    use zepto_client::Refusal;
    use zepto_client::producer::Account;

    #[test]
    fn refused_ticks_become_the_rows_that_they_belong_to() {
        // 90,000 rows of 64 ticks, of which a full node has stored 69,480 and a few ticks.
        let sent = Width { ticks: 5_760_000, parts: 5_670_000 };
        let refused = [(Refusal::Overloaded, 1_313_271)].into();
        let account =
            Account { accepted: sent.ticks, settled: 4_446_729, refused, ..Account::default() };
        let mut pumped = Pumped { account, ..Pumped::nothing(0, Ok(())) };
        pumped.count_in_rows(sent);
        assert_eq!((pumped.account.settled, pumped.account.refused_total()), (69_480, 20_520));
        assert!(pumped.account.is_conserved());
    }
}

//! Turns counts of ticks into counts of rows with fields, of which a wide one has several ticks.

/// The average width of some rows. A count that it converts is exact if the rows have one width,
/// and the counted ticks are whole rows. Without parts, it changes no count.
#[derive(Clone, Copy, Debug, Default)]
pub struct Width {
    /// All ticks of the rows.
    pub ticks: u64,
    /// Those that are [parts](crate::is_part).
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

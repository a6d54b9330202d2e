//! Percentiles of latencies, and the table that compares their medians over several rounds.

use crate::compare::{Settings, median};
use crate::failure::{Result, check_interrupted};
use serde_json::json;
use std::time::{Duration, Instant};

/// The median, the 99th and the 99.9th percentile, in microseconds.
#[derive(Clone, Copy, Debug, PartialEq)]
pub struct Percentiles(pub [f64; 3]);

impl Percentiles {
    /// The percentiles of latencies in nanoseconds; zeros if there are none.
    pub fn of(mut nanoseconds: Vec<u64>) -> Self {
        nanoseconds.sort_unstable();
        let at = |permille: usize| nanoseconds.get(nanoseconds.len() * permille / 1000);
        Self([500, 990, 999].map(|permille| at(permille).map_or(0.0, |ns| *ns as f64 / 1e3)))
    }

    /// Times one call after another for a while. Each call gets its number.
    pub fn of_calls(lasts: Duration, mut call: impl FnMut(u64) -> Result<()>) -> Result<Self> {
        let until = Instant::now() + lasts;
        let mut nanoseconds = Vec::new();
        loop {
            check_interrupted()?;
            let begun = Instant::now();
            call(nanoseconds.len() as u64)?;
            nanoseconds.push(begun.elapsed().as_nanos() as u64);
            if begun > until {
                return Ok(Self::of(nanoseconds));
            }
        }
    }
}

/// The latencies of systems in one or more cases.
#[derive(Default)]
pub struct Table {
    rows: Vec<Row>,
}

struct Row {
    case: String,
    system: String,
    rounds: Vec<Percentiles>,
}

impl Row {
    fn medians(&self) -> [f64; 3] {
        let all = |which: usize| self.rounds.iter().map(|round| round.0[which]).collect::<Vec<_>>();
        [0, 1, 2].map(|which| median(&all(which)))
    }
}

impl Table {
    /// Adds the figures of one round.
    pub fn add(&mut self, case: &str, system: &str, figures: Percentiles) {
        if let Some(row) = self.rows.iter_mut().find(|row| row.case == case && row.system == system)
        {
            return row.rounds.push(figures);
        }
        let last_of_case = self.rows.iter().rposition(|row| row.case == case);
        let row = Row { case: case.into(), system: system.into(), rounds: vec![figures] };
        self.rows.insert(last_of_case.map_or(self.rows.len(), |last| last + 1), row);
    }

    /// The medians of a row, divided by those of the first system in the same case whose name
    /// begins with `peer`. `None` for that system itself, and without one.
    fn ratios(&self, row: &Row, peer: &str) -> Option<[f64; 3]> {
        let is_peer = |other: &&Row| other.case == row.case && other.system.starts_with(peer);
        let theirs = self.rows.iter().find(is_peer).filter(|other| other.system != row.system)?;
        Some([0, 1, 2].map(|which| row.medians()[which] / theirs.medians()[which]))
    }

    /// Prints the medians, and their ratios to those of a peer.
    pub fn print(&self, settings: Settings, peer: &str) {
        if settings.json {
            for row @ Row { case, system, rounds } in &self.rows {
                let rounds: Vec<_> = rounds.iter().map(|round| round.0).collect();
                let line = json!({
                    "case": case, "system": system, "p50_p99_p999_us": row.medians(),
                    "of_peer": self.ratios(row, peer), "rounds": rounds,
                });
                println!("{line}");
            }
            return;
        }
        let width = self.rows.iter().map(|row| row.system.len()).max().unwrap_or(0);
        let title = format!("us, medians of {} rounds", settings.rounds);
        println!("  {title:<width$}{:>10}{:>10}{:>10}   divided by {peer}", "p50", "p99", "p99.9");
        for rows in self.rows.chunk_by(|one, next| one.case == next.case) {
            println!("{}", rows[0].case);
            for row in rows {
                let [p50, p99, p999] = row.medians();
                let ratios = self.ratios(row, peer).into_iter().flatten();
                let ratios: String = ratios.map(|ratio| format!(" {ratio:>6.2}")).collect();
                println!("  {:<width$}{p50:>10.1}{p99:>10.1}{p999:>10.1}{ratios}", row.system);
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn percentiles_sort_the_values() {
        let shuffled: Vec<u64> = (0..1000).map(|i| (i * 7 % 1000) * 1000).collect();
        assert_eq!(Percentiles::of(shuffled).0, [500.0, 990.0, 999.0]);
        assert_eq!(Percentiles::of(Vec::new()).0, [0.0; 3]);
    }

    #[test]
    fn ratios_are_of_medians_in_the_same_case() {
        let mut table = Table::default();
        for us in [1.0, 90.0, 2.0] {
            table.add("slow", "ours", Percentiles([us; 3]));
            table.add("fast", "ours", Percentiles([us; 3]));
            table.add("slow", "peer", Percentiles([8.0; 3]));
        }
        let ratios: Vec<_> = table.rows.iter().map(|row| table.ratios(row, "peer")).collect();
        assert_eq!(ratios, [Some([0.25; 3]), None, None]);
    }
}

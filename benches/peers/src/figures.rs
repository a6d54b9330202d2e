//! A table of figures that are measured once in each round.

use crate::compare::{Settings, median};
use serde_json::json;

/// The figures of systems in one or more cases.
#[derive(Default)]
pub struct Figures {
    rows: Vec<Row>,
}

struct Row {
    case: String,
    system: String,
    rounds: Vec<f64>,
}

impl Figures {
    /// Adds the figure of one round. The case names the unit.
    pub fn add(&mut self, case: &str, system: &str, figure: f64) {
        if let Some(row) = self.rows.iter_mut().find(|row| row.case == case && row.system == system)
        {
            return row.rounds.push(figure);
        }
        let last_of_case = self.rows.iter().rposition(|row| row.case == case);
        let row = Row { case: case.into(), system: system.into(), rounds: vec![figure] };
        self.rows.insert(last_of_case.map_or(self.rows.len(), |last| last + 1), row);
    }

    /// Prints the medians, with the lowest and the highest figure.
    pub fn print(&self, settings: Settings) {
        let width = self.rows.iter().map(|row| row.system.len()).max().unwrap_or(0);
        for rows in self.rows.chunk_by(|one, next| one.case == next.case) {
            if !settings.json {
                println!("{}", rows[0].case);
            }
            for Row { case, system, rounds } in rows {
                let median = median(rounds);
                if settings.json {
                    let line = json!({
                        "case": case, "system": system, "median": median, "rounds": rounds,
                    });
                    println!("{line}");
                } else {
                    let [least, most] = [f64::min, f64::max]
                        .map(|extreme| rounds.iter().copied().fold(median, extreme));
                    println!("  {system:<width$}{median:>10.2}  ({least:.2} to {most:.2})");
                }
            }
        }
    }
}

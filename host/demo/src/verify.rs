//! Verifies the cluster: every node gives the same exact answers, and every row is stored once.
//!
//! There are two independent checks. The answers of each node are compared with the tally, value by
//! value. Then every symbol is read back page by page, from alternating nodes, and the row numbers
//! in the ticks show what was lost or duplicated. No counter of the nodes is trusted.

use core::time::Duration;
use std::collections::BTreeMap;
use std::sync::{Arc, Mutex};

use tokio::task::JoinSet;
use zepto_client::query::{Position, Series, Summary};
use zepto_client::{Client, ClientError, Tick};
use zepto_core::lock::Lock;

use super::cluster::Member;
use super::display::Display;
use crate::rows::{RowSet, Seen};
use crate::tally::Tally;
use zepto_console::failure::Failure;
use zepto_console::format;

/// Time for one answer.
const ANSWER_WITHIN: Duration = Duration::from_secs(60);
/// Number of symbols that are read at the same time.
const READERS: usize = 4;
/// Number of differences that are shown; all are counted.
const SHOWN_MAX: usize = 10;
/// Table of the demo's symbols.
pub(super) const TABLE: u16 = 0;

/// The result of the checks.
#[derive(Debug, Default)]
pub(super) struct Findings {
    /// Values in answers that differ from the tally, and ticks that are out of order, were never
    /// sent, or have the wrong symbol.
    pub(super) mismatches: u64,
    /// Rows that are missing.
    pub(super) lost: u64,
    /// Ticks with a row number that was already read.
    pub(super) duplicates: u64,
    /// Ticks that were read back.
    pub(super) stored: u64,
    /// The first few differences, as text.
    pub(super) shown: Vec<String>,
}

impl Findings {
    fn mismatch(&mut self, text: String) {
        self.mismatches += 1;
        if self.shown.len() < SHOWN_MAX {
            self.shown.push(text);
        }
    }
}

/// Compares the answers of every node with the tally, and reads every row back.
pub(super) async fn verify(
    client: &Client,
    members: &[Member],
    tally: &Tally,
    symbols: &[Symbol],
    display: &Display,
) -> Result<Findings, Failure> {
    let mut findings = Findings::default();
    for Member { name, address } in members {
        display.show_step(&format!("asking {name} for every symbol's summary"));
        let answers = summaries(client, address).await;
        let answers =
            answers.map_err(|error| Failure::of_client(&format!("{name} at {address}"), &error))?;
        for mismatch in tally.compare(&answers) {
            findings.mismatch(format!("{name} answers {mismatch}"));
        }
    }
    display.show_step(&format!(
        "reading back {}, row by row",
        format::counted(symbols.len() as u64, "symbol")
    ));
    read_back(client, members, tally.rows(), symbols, findings).await
}

/// Asks a node for the summary of every symbol.
async fn summaries(
    client: &Client,
    address: &str,
) -> Result<BTreeMap<String, Summary>, ClientError> {
    let rows = client.at(address).within(ANSWER_WITHIN).summaries().await?.rows.into_iter();
    Ok(rows.filter(|row| row.0 == TABLE).map(|(_, name, summary)| (name, summary)).collect())
}

/// A symbol that was sent.
#[derive(Clone, Debug)]
pub(super) struct Symbol {
    pub(super) name: String,
    pub(super) id: u32,
}

/// The state that the readers share.
struct ReadState {
    rows: RowSet,
    findings: Findings,
}

async fn read_back(
    client: &Client,
    members: &[Member],
    rows: u64,
    symbols: &[Symbol],
    findings: Findings,
) -> Result<Findings, Failure> {
    let rows = RowSet::new(rows).map_err(|error| Failure::failed("demo", error))?;
    let state = Arc::new(Mutex::new(ReadState { rows, findings }));
    let mut readers = JoinSet::new();
    let mut symbols = symbols.iter().zip(members.iter().cycle());
    loop {
        while readers.len() < READERS
            && let Some((symbol, Member { address, .. })) = symbols.next()
        {
            let client = client.clone();
            let state = Arc::clone(&state);
            let symbol = symbol.clone();
            let address = address.clone();
            readers.spawn(async move { read_symbol(&client, &address, &symbol, &state).await });
        }
        match readers.join_next().await {
            None => break,
            Some(Ok(read)) => read?,
            Some(Err(error)) => return Err(Failure::failed("reading back", error)),
        }
    }
    let mut state = state.locked();
    let mut findings = core::mem::take(&mut state.findings);
    findings.lost = state.rows.lost_count();
    findings.duplicates = state.rows.duplicates();
    let lost: Vec<String> = state.rows.lost().take(SHOWN_MAX).map(|row| row.to_string()).collect();
    if !lost.is_empty() {
        findings.shown.push(format!("lost rows: {}", lost.join(", ")));
    }
    Ok(findings)
}

/// Reads one symbol from one node, page by page.
async fn read_symbol(
    client: &Client,
    address: &str,
    symbol: &Symbol,
    state: &Mutex<ReadState>,
) -> Result<(), Failure> {
    let failed =
        |error| Failure::of_client(&format!("reading {} at {address}", symbol.name), &error);
    let series = Series { table: TABLE, ..symbol.name.as_str().into() };
    let mut ticks = client.at(address).within(ANSWER_WITHIN).ticks(series, ..);
    let mut last = None;
    while let Some(page) = ticks.next_page().await.map_err(failed)? {
        let mut state = state.locked();
        check_page(&mut state, symbol, &page, &mut last);
    }
    Ok(())
}

/// The tick of a symbol that was read last, which the next one must follow.
#[derive(Clone, Copy)]
struct LastTick {
    position: Position,
    row: u64,
}

/// Marks the rows of a page, and checks that ticks are in order.
fn check_page(state: &mut ReadState, symbol: &Symbol, ticks: &[Tick], last: &mut Option<LastTick>) {
    let ReadState { rows, findings } = state;
    let name = &symbol.name;
    findings.stored += ticks.len() as u64;
    for tick in ticks {
        let position = Position::of(tick);
        let row = tick.user[0];
        if tick.symbol != symbol.id {
            findings.mismatch(format!("{name}: row {row} has symbol id {}", tick.symbol));
        }
        if rows.mark(row) == Seen::Beyond {
            findings.mismatch(format!("{name}: row {row} was never sent"));
        }
        if let Some(LastTick { position: before, row: row_before }) = *last {
            // The only producer sent the rows of a symbol in order.
            let is_later = position.time_ns > before.time_ns || row > row_before;
            if position <= before || !is_later {
                findings.mismatch(format!("{name}: row {row} comes after row {row_before}"));
            }
        }
        *last = Some(LastTick { position, row });
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn state(rows: u64) -> ReadState {
        ReadState { rows: RowSet::new(rows).unwrap(), findings: Findings::default() }
    }

    fn tick(time_ns: u64, sequence: u64, row: u64) -> Tick {
        let user = [row, 0];
        Tick { event_time_ns: time_ns, sequence, user, ..Tick::default() }
    }

    fn symbol() -> Symbol {
        Symbol { name: "A".into(), id: 0 }
    }

    #[test]
    fn pages_in_order_have_no_mismatch() {
        let mut state = state(4);
        let mut last = None;
        check_page(&mut state, &symbol(), &[tick(1, 1, 0), tick(1, 2, 1)], &mut last);
        check_page(&mut state, &symbol(), &[tick(1, 3, 2), tick(2, 1, 3)], &mut last);
        assert_eq!((state.findings.stored, state.findings.mismatches), (4, 0));
        assert_eq!(state.rows.lost_count(), 0);
    }

    #[test]
    fn every_kind_of_error_is_found() {
        let mut state = state(4);
        let mut last = None;
        check_page(
            &mut state,
            &symbol(),
            &[tick(5, 1, 0), tick(4, 2, 0), tick(6, 3, 77)],
            &mut last,
        );
        assert_eq!(state.findings.mismatches, 2, "{:?}", state.findings.shown);
        assert_eq!((state.rows.duplicates(), state.rows.lost_count()), (1, 3));
    }
}

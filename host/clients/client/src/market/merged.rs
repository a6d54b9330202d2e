//! A replay of two tables, such as trades and the rows of signals.

use super::bookmark::Bookmark;
use super::pace::{Pace, Speed};
use super::replay::{Replay, event_of};
use crate::scan::Selection;
use crate::subscriber::{Event, TickSource};
use crate::{Client, ClientError, Tick};
use std::collections::BTreeMap;

/// The ticks of two selections from one cut, by event time. At equal times, those of the first
/// selection come first. Each tick has its table, and a [`RowJoiner`](crate::rows::RowJoiner)
/// makes the rows of a table with fields.
#[derive(Debug)]
pub struct MergedReplay {
    sides: [Side; 2],
    names: BTreeMap<u32, String>,
    pace: Option<Pace>,
    ticks: Vec<Tick>,
}

/// A replay, and how many of its last ticks were merged.
#[derive(Debug)]
struct Side {
    replay: Replay,
    merged: usize,
}

impl Side {
    fn left(&self) -> &[Tick] {
        self.replay.ticks().get(self.merged..).unwrap_or_default()
    }

    /// The time of the next tick; `None` at the end.
    async fn next_ns(&mut self) -> Result<Option<u64>, ClientError> {
        if self.left().is_empty() {
            // The replay drops its last ticks before it waits.
            self.merged = 0;
            self.replay.next_ticks().await?;
        }
        Ok(self.left().first().map(|tick| tick.event_time_ns))
    }
}

impl Client {
    /// Takes a cut, and begins to replay two selections of it together.
    ///
    /// # Errors
    /// Those of [`Client::replay`].
    pub async fn replay_merged(
        &self,
        first: Selection,
        second: Selection,
    ) -> Result<MergedReplay, ClientError> {
        let cut = self.cut().await?;
        let first = Replay::begin(self, Some(&cut), first, Bookmark::at(0)).await?;
        let second = Replay::begin(self, Some(&cut), second, Bookmark::at(0)).await?;
        let mut names = first.names().clone();
        names.extend(second.names().clone());
        let sides = [first, second].map(|replay| Side { replay, merged: 0 });
        Ok(MergedReplay { sides, names, pace: None, ticks: Vec::new() })
    }
}

impl MergedReplay {
    /// Gives no tick before its time, counted from the first one.
    #[must_use]
    pub fn at_speed(self, speed: Speed) -> Self {
        Self { pace: Some(Pace::new(speed)), ..self }
    }

    /// The names of the symbols, by their ids.
    pub fn names(&self) -> &BTreeMap<u32, String> {
        &self.names
    }

    /// The next ticks, at least one and all of one selection; `None` after the last ones. Dropping
    /// the future loses none.
    ///
    /// # Errors
    /// Those of [`Replay::next_ticks`].
    pub async fn next_ticks(&mut self) -> Result<Option<&[Tick]>, ClientError> {
        self.ticks.clear();
        let [first, second] = &mut self.sides;
        let (side, next_ns, mut last_ns) = match (first.next_ns().await?, second.next_ns().await?) {
            (None, None) => return Ok(None),
            (Some(own), Some(other)) if own <= other => (first, own, other),
            (Some(other), Some(own)) => (second, own, other - 1),
            (Some(own), None) => (first, own, u64::MAX),
            (None, Some(own)) => (second, own, u64::MAX),
        };
        if let Some(pace) = &mut self.pace {
            last_ns = last_ns.min(pace.wait_for(next_ns).await);
        }
        self.ticks.extend(side.left().iter().take_while(|tick| tick.event_time_ns <= last_ns));
        side.merged += self.ticks.len();
        Ok(Some(&self.ticks))
    }
}

impl TickSource for MergedReplay {
    async fn next(&mut self) -> Event {
        event_of(self.next_ticks().await.map(|ticks| ticks.is_some()))
    }

    fn ticks(&self) -> &[Tick] {
        &self.ticks
    }
}

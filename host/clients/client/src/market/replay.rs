//! Replays: the stored ticks of many symbols, in the order of their times.

use super::sorted::Sorted;
use super::windows::{self, Window};
use crate::scan::{ColumnSet, Extent, Selection};
use crate::subscriber::{Event, TickSource};
use crate::task::{Task, spawn};
use crate::{Client, ClientError, Tick};
use core::str::FromStr;
use core::time::Duration;
use std::collections::BTreeMap;
use tokio::sync::mpsc;
use tokio::time::{Instant, sleep};
use zepto_core::symbols::for_programs;

/// How many times as fast as its event times a replay runs. It parses from a number such as `0.5`.
#[derive(Clone, Copy, Debug, PartialEq)]
pub struct Speed(f64);

impl Speed {
    /// `None` unless the factor is a finite number above zero.
    pub fn new(factor: f64) -> Option<Self> {
        (factor.is_finite() && factor > 0.0).then_some(Self(factor))
    }
}

impl FromStr for Speed {
    type Err = &'static str;

    fn from_str(text: &str) -> Result<Self, Self::Err> {
        text.parse().ok().and_then(Self::new).ok_or("write a number above zero, such as 10 or 0.5")
    }
}

/// The ticks of one cut, by event time. Equal times are in the order of the symbols' names, and
/// then of the sequences, so each replay of the same ticks is the same.
///
/// It reads ahead on the runtime of its client, and its memory does not depend on its length. As a
/// [`TickSource`], it ends with [`Event::Ended`] or [`Event::Failed`].
#[derive(Debug)]
pub struct Replay {
    names: BTreeMap<u32, String>,
    windows: mpsc::Receiver<Window>,
    _task: Task,
    window: Sorted,
    ticks: Vec<Tick>,
    speed: Option<Speed>,
    /// When the first tick was given, and its event time.
    began: Option<(Instant, u64)>,
    end: Option<Result<(), ClientError>>,
}

impl Client {
    /// Takes a cut, and begins to replay it as fast as its ticks are taken.
    ///
    /// ```no_run
    /// use zepto_client::scan::Selection;
    /// use zepto_client::subscriber::{Event, TickSource};
    ///
    /// /// Runs on a replay as it does on a subscriber.
    /// async fn trade(source: &mut impl TickSource) -> Result<(), String> {
    ///     loop {
    ///         match source.next().await {
    ///             Event::Ticks => source.ticks().iter().for_each(|it| println!("{}", it.price)),
    ///             Event::Ended => return Ok(()),
    ///             Event::Failed(why) => return Err(why),
    ///             other => eprintln!("{other:?}"),
    ///         }
    ///     }
    /// }
    /// # async fn example(client: zepto_client::Client) -> Result<(), Box<dyn std::error::Error>> {
    /// trade(&mut client.replay(Selection::of(["ES", "NQ"])).await?).await?;
    /// # Ok(()) }
    /// ```
    ///
    /// # Errors
    /// Those of [`Client::scan`].
    pub async fn replay(&self, selection: Selection) -> Result<Replay, ClientError> {
        let columns = selection.columns | ColumnSet::TIME;
        let extent = Extent::of(self, Selection { columns, ..selection }).await?;
        let names = extent.spans.iter().map(|it| (for_programs(it.id), it.name.clone())).collect();
        let (sender, windows) = mpsc::channel(1);
        Ok(Replay {
            names,
            windows,
            _task: Task(spawn(&self.inner.runtime, windows::read(extent, sender))),
            window: Sorted::default(),
            ticks: Vec::new(),
            speed: None,
            began: None,
            end: None,
        })
    }
}

impl Replay {
    /// Gives no tick before its time, counted from the first one.
    #[must_use]
    pub fn at_speed(self, speed: Speed) -> Self {
        Self { speed: Some(speed), ..self }
    }

    /// The names of the symbols, by their ids.
    pub fn names(&self) -> &BTreeMap<u32, String> {
        &self.names
    }

    /// The next ticks, at least one; `None` after the last ones. Dropping the future loses none.
    ///
    /// # Errors
    /// Those of [`Scan::next_block`](crate::scan::Scan::next_block), and [`ClientError::Failed`] if
    /// retention has dropped ticks before they were read. Later calls give the same error.
    pub async fn next_ticks(&mut self) -> Result<Option<&[Tick]>, ClientError> {
        self.ticks.clear();
        let Some(due_ns) = self.due_ns().await? else { return Ok(None) };
        self.window.take(due_ns, &mut self.ticks);
        Ok(Some(&self.ticks))
    }

    /// Waits until [`Self::next_ticks`] would return at once, and returns whether it has ticks.
    ///
    /// # Errors
    /// As for [`Self::next_ticks`].
    pub async fn wait(&mut self) -> Result<bool, ClientError> {
        Ok(self.due_ns().await?.is_some())
    }

    /// Waits for a tick, and returns the latest event time that is due.
    async fn due_ns(&mut self) -> Result<Option<u64>, ClientError> {
        loop {
            if let Some(next_ns) = self.window.next_ns() {
                return Ok(Some(self.wait_for(next_ns).await));
            }
            if let Some(end) = &self.end {
                return end.clone().map(|()| None);
            }
            let failed = || Err(ClientError::Failed("the replay has failed; read again".into()));
            match self.windows.recv().await.unwrap_or_else(failed) {
                Ok(Some(blocks)) => self.window.fill(blocks),
                end => self.end = Some(end.map(drop)),
            }
        }
    }

    async fn wait_for(&mut self, time_ns: u64) -> u64 {
        let Some(Speed(factor)) = self.speed else { return u64::MAX };
        let (began, first_ns) = *self.began.get_or_insert_with(|| (Instant::now(), time_ns));
        let due = Duration::from_nanos(((time_ns - first_ns) as f64 / factor) as u64);
        if let Some(left) = due.checked_sub(began.elapsed()) {
            sleep(left).await;
        }
        time_ns.max(first_ns.saturating_add((began.elapsed().as_nanos() as f64 * factor) as u64))
    }
}

impl TickSource for Replay {
    async fn next(&mut self) -> Event {
        match self.next_ticks().await {
            Ok(Some(_)) => Event::Ticks,
            Ok(None) => Event::Ended,
            Err(error) => Event::Failed(error.to_string()),
        }
    }

    fn ticks(&self) -> &[Tick] {
        &self.ticks
    }
}

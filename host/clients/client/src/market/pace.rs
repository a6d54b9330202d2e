//! Keeps the pauses between the ticks of a replay.

use core::pin::Pin;
use core::str::FromStr;
use core::time::Duration;
use tokio::time::{Instant, Sleep, sleep};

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

/// The clock of a replay with a speed.
#[derive(Debug)]
pub(super) struct Pace {
    speed: Speed,
    /// When the first tick was given, and its event time.
    began: Option<(Instant, u64)>,
    /// Outlives a dropped wait, so that it still wakes the descriptor of a polled replay.
    timer: Option<Pin<Box<Sleep>>>,
}

impl Pace {
    pub fn new(speed: Speed) -> Self {
        Self { speed, began: None, timer: None }
    }

    /// Waits until an event time is due, and returns the latest one that is.
    pub async fn wait_for(&mut self, time_ns: u64) -> u64 {
        let Speed(factor) = self.speed;
        let (began, first_ns) = *self.began.get_or_insert_with(|| (Instant::now(), time_ns));
        let due = Duration::from_nanos(((time_ns - first_ns) as f64 / factor) as u64);
        if let Some(left) = due.checked_sub(began.elapsed()) {
            self.timer.get_or_insert_with(|| Box::pin(sleep(left))).await;
        }
        self.timer = None;
        time_ns.max(first_ns.saturating_add((began.elapsed().as_nanos() as f64 * factor) as u64))
    }
}

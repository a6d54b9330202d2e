//! A live subscriber or a replay, behind the same calls.

use crate::client::Shared;
use crate::error::Failure;
use crate::text::zepto_text;
use ::zepto_client::market::{LiveBook, Replay};
use ::zepto_client::subscriber::{Event, TickSource as _};
use ::zepto_client::{Subscriber, Tick};
use core::time::Duration;
use std::os::fd::AsRawFd;
use tokio::sync::Notify;

pub(crate) enum Source {
    Live(Box<Subscriber>),
    Replay(Box<Replay>),
}

impl Source {
    pub fn ticks(&self) -> &[Tick] {
        match self {
            Self::Live(subscriber) => subscriber.ticks(),
            Self::Replay(replay) => replay.ticks(),
        }
    }

    pub fn position_after(&self, handled: usize) -> Result<zepto_text, Failure> {
        let position = match self {
            Self::Live(subscriber) => subscriber.position_after(handled),
            Self::Replay(replay) => replay.position_after(handled)?,
        };
        Ok(zepto_text(position.to_string()))
    }

    pub fn descriptor(&mut self) -> Result<i32, Failure> {
        Ok(match self {
            Self::Live(subscriber) => subscriber.descriptor().as_raw_fd(),
            Self::Replay(replay) => replay.descriptor()?.as_raw_fd(),
        })
    }

    pub fn book(&self, symbol: u32) -> Option<&LiveBook> {
        match self {
            Self::Live(subscriber) => subscriber.book(symbol),
            Self::Replay(_) => None,
        }
    }
}

/// The next event; `None` after the time, or once `woken` is notified.
pub(crate) fn wait_for_replay(
    shared: &Shared,
    replay: &mut Replay,
    within: Duration,
    woken: &Notify,
) -> Result<Option<Event>, Failure> {
    shared.block_on(async {
        tokio::select! {
            biased;
            event = replay.next() => Some(event),
            _ = tokio::time::timeout(within, woken.notified()) => None,
        }
    })
}

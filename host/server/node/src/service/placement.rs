//! Tells clients the placement. All clients ask for it at the same moment, after each change.

use core::time::Duration;
use std::sync::Mutex;
use tokio::time::Instant;
use zepto_control::State;
use zepto_core::lock::Lock;
use zepto_protocol::message::{Forks, PlacementRequest, Response};

/// What an encoded placement depends on.
#[derive(PartialEq)]
struct Key {
    view_index: u64,
    symbols: u32,
}

#[derive(Default)]
struct Cached {
    key: Option<Key>,
    encoded: Vec<u8>,
}

/// The last encoded answer.
#[derive(Default)]
pub(crate) struct PlacementAnswers(Mutex<Cached>);

impl PlacementAnswers {
    /// The encoded placement.
    fn complete(&self, state: &State) -> Vec<u8> {
        let view = state.view();
        let symbols = state.symbols_len();
        let key = Some(Key { view_index: view.index(), symbols });
        let mut last = self.0.locked();
        if last.key != key {
            let placement = Box::new(view.placement().clone());
            *last = Cached { key, encoded: Response::Placement { placement, symbols }.encode() };
        }
        last.encoded.clone()
    }

    /// The encoded placement if its index is above `after`, else a few bytes.
    fn news(&self, state: &State, after: u64) -> Vec<u8> {
        let view = state.view();
        if view.index() > after {
            return self.complete(state);
        }
        let cluster = view.placement().cluster;
        let symbols = state.symbols_len();
        Response::SamePlacement { cluster, symbols }.encode()
    }

    /// Waits for news. A client gets no placement from behind a fork that it does not know.
    pub async fn answer(
        &self,
        state: &State,
        request: PlacementRequest,
        deadline: Instant,
    ) -> Vec<u8> {
        let unknown_forks = || {
            let view = state.view();
            let all = view.placement().recovery.forks.clone();
            let cluster = view.placement().cluster;
            (all.len() > request.forks as usize)
                .then(|| Response::Forks(Forks { cluster, all }).encode())
        };
        if unknown_forks().is_none() {
            wait(state, request.after, request.wait_ms, deadline).await;
        }
        let news = self.news(state, request.after);
        unknown_forks().unwrap_or(news)
    }
}

/// Waits until the index of the placement is above `after`, or `wait_ms` has passed.
async fn wait(state: &State, after: u64, wait_ms: u32, deadline: Instant) {
    let left = deadline.saturating_duration_since(Instant::now());
    let until = Instant::now() + Duration::from_millis(u64::from(wait_ms)).min(left * 3 / 4);
    // Symbols change the index without a new view, so wait until the placement itself is newer.
    // Read the index before the view, so that no view is missed.
    let mut index = state.index();
    while state.view().index() <= after && Instant::now() < until {
        let left = until.saturating_duration_since(Instant::now());
        if state.wait_for(index + 1, left).await.is_err() {
            // A log that has ended must not make clients ask in a loop.
            return tokio::time::sleep_until(until).await;
        }
        index = state.index();
    }
}

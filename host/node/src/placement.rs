//! Tells clients the placement. All clients ask for it at the same moment, after each change.

use core::time::Duration;
use std::sync::{Mutex, PoisonError};
use tokio::time::Instant;
use zepto_control::State;
use zepto_protocol::message::Response;

/// The index of a view, and the number of symbols.
type Key = (u64, u32);

/// The last encoded answer.
#[derive(Default)]
pub(crate) struct PlacementAnswers(Mutex<(Option<Key>, Vec<u8>)>);

impl PlacementAnswers {
    /// The encoded placement, once its index is above `after` or `wait_ms` has passed.
    pub async fn answer(
        &self,
        state: &State,
        after: u64,
        wait_ms: u32,
        deadline: Instant,
    ) -> Vec<u8> {
        let left = deadline.saturating_duration_since(Instant::now());
        let wait = Duration::from_millis(u64::from(wait_ms)).min(left * 3 / 4);
        let until = Instant::now() + wait;
        // Symbols change the index without a new view, so wait until the placement itself is newer.
        // Read the index before the view, so that no view is missed.
        let (mut index, mut view) = (state.index(), state.view());
        while view.index() <= after && Instant::now() < until {
            let left = until.saturating_duration_since(Instant::now());
            if state.wait_for(index + 1, left).await.is_err() {
                break;
            }
            (index, view) = (state.index(), state.view());
        }
        let symbols = state.symbols_len();
        let key = Some((view.index(), symbols));
        let mut last = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        if last.0 != key {
            let placement = Box::new(view.placement().clone());
            *last = (key, Response::Placement { placement, symbols }.encode());
        }
        last.1.clone()
    }
}

//! Waits for changes of the topology.

use core::time::Duration;
use zepto_control::State;
use zepto_control::state::WaitError;

/// Waits until an entry after `index` is applied, or the time is up. If the log has ended, waits
/// the whole time, so that a loop does not spin.
pub(crate) async fn for_change(state: &State, index: u64, within: Duration) {
    if let Err(WaitError::Ended { .. }) = state.wait_for(index + 1, within).await {
        tokio::time::sleep(within).await;
    }
}

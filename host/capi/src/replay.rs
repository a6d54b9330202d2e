//! A replay behind the calls of a subscriber.

use crate::client::Shared;
use crate::error::Failure;
use ::zepto_client::market::Replay;
use ::zepto_client::subscriber::{Event, TickSource as _};
use core::pin::pin;
use core::task::{Context, Poll, Waker};
use core::time::Duration;
use tokio::sync::Notify;

/// The next event, if there is one without a wait.
pub(crate) fn poll(shared: &Shared, replay: &mut Replay) -> Option<Event> {
    let _entered = shared.handle.enter();
    match pin!(replay.next()).poll(&mut Context::from_waker(Waker::noop())) {
        Poll::Ready(event) => Some(event),
        Poll::Pending => None,
    }
}

/// The next event; `None` after the time, or once `woken` is notified.
pub(crate) fn wait(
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

//! Ends the wait of a subscriber from another thread.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use tokio::sync::Notify;
use zepto_transport::waiting::Poller;

/// Ends the current or the next `wait` of a subscriber or a subscription. For any thread.
#[derive(Clone, Debug)]
pub struct Waker(Arc<Signal>);

#[derive(Debug)]
struct Signal {
    is_set: AtomicBool,
    /// What a subscriber sleeps on.
    poller: Option<Arc<Poller>>,
    /// What a subscription that polls sleeps on.
    notify: Notify,
}

impl Waker {
    pub(crate) fn new(poller: Option<Arc<Poller>>) -> Self {
        Self(Arc::new(Signal { is_set: AtomicBool::new(false), poller, notify: Notify::new() }))
    }

    /// Ends the wait.
    pub fn wake(&self) {
        self.0.is_set.store(true, Ordering::Release);
        self.0.poller.iter().for_each(|poller| poller.wake());
        self.0.notify.notify_one();
    }

    /// Whether it was called since this was last asked.
    pub(crate) fn take(&self) -> bool {
        self.0.is_set.load(Ordering::Relaxed) && self.0.is_set.swap(false, Ordering::Acquire)
    }

    /// Waits until it is called.
    pub(crate) async fn woken(&self) {
        while !self.take() {
            self.0.notify.notified().await;
        }
    }
}

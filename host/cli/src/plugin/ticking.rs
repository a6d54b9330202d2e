//! The ticker that interrupts Wasm plugins, for a command that runs them outside a node.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use zepto_plugin::loader::Loader;

/// Runs the ticker of a loader until it is dropped.
pub(super) struct Ticking {
    pub loader: Arc<Loader>,
    stop: Arc<AtomicBool>,
}

impl Ticking {
    /// Starts the ticker on a thread of the current runtime.
    pub fn start(loader: Arc<Loader>) -> Self {
        let stop = Arc::new(AtomicBool::new(false));
        let ticker = Arc::clone(loader.engines().ticker());
        let stopped = Arc::clone(&stop);
        drop(tokio::task::spawn_blocking(move || ticker.run(&stopped)));
        Self { loader, stop }
    }
}

impl Drop for Ticking {
    fn drop(&mut self) {
        self.stop.store(true, Ordering::Release);
        self.loader.engines().ticker().wake();
    }
}

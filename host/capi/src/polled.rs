//! The shards of a node that the program polls.
//!
//! The thread that polls a node may call a function that waits for that node. Whether it does
//! depends on owners and copies, so such a call is not refused: the library polls meanwhile.

use crate::error::Failure;
use crate::handle::HandleState;
use crate::signals;
use crate::status::*;
use ::zepto_node::Round;
use core::cell::RefCell;
use core::sync::atomic::{AtomicUsize, Ordering};
use core::time::Duration;
use std::sync::mpsc::{RecvTimeoutError, SyncSender, TryRecvError, sync_channel};
use std::sync::{Arc, Mutex, Weak};
use tokio::runtime::Handle;

/// Pause between two polls of an idle node by the library.
pub(crate) const IDLE_PAUSE: Duration = Duration::from_millis(1);

thread_local! {
    /// The nodes that this thread has opened or polled. The address identifies the thread.
    static NODES: RefCell<Vec<Weak<Polled>>> = const { RefCell::new(Vec::new()) };
}

/// The shards of a polled node, and the thread that is responsible for them.
pub(crate) struct Polled {
    rounds: Mutex<Vec<Round>>,
    /// Held during a poll by the program, so that a concurrent one fails instead of waiting.
    program_poll: Mutex<()>,
    /// The thread that has polled last, or else has opened the node.
    thread: AtomicUsize,
    state: Arc<HandleState>,
    runtime: Handle,
}

impl Polled {
    pub fn new(rounds: Vec<Round>, state: Arc<HandleState>, runtime: Handle) -> Arc<Self> {
        let polled = Arc::new(Self {
            rounds: Mutex::new(rounds),
            program_poll: Mutex::new(()),
            thread: AtomicUsize::new(0),
            state,
            runtime,
        });
        polled.claim();
        polled
    }

    /// Does a round of each shard for the program, and returns the work.
    pub fn poll(self: &Arc<Self>) -> Result<usize, Failure> {
        let taken = |_| Failure::new(ZEPTO_E_BAD_STATE, "another thread is polling the node");
        let _polling = self.program_poll.try_lock().map_err(taken)?;
        self.claim();
        self.work(|| true)
    }

    /// Does a round of each shard, if `is_wanted` still holds once the shards are locked.
    fn work(&self, is_wanted: impl FnOnce() -> bool) -> Result<usize, Failure> {
        let broken = |_| Failure::new(ZEPTO_E_PANIC, "an earlier poll panicked");
        let mut rounds = self.rounds.lock().map_err(broken)?;
        Ok(if is_wanted() { rounds.iter_mut().map(|round| round()).sum() } else { 0 })
    }

    /// Makes the calling thread the one that polls this node.
    fn claim(self: &Arc<Self>) {
        with_nodes(|thread, nodes| {
            if !self.belongs_to(thread) {
                self.thread.store(thread, Ordering::Relaxed);
            }
            if !nodes.iter().any(|node| node.as_ptr() == Arc::as_ptr(self)) {
                nodes.retain(|node| node.strong_count() > 0);
                nodes.push(Arc::downgrade(self));
            }
        });
    }

    fn belongs_to(&self, thread: usize) -> bool {
        self.state.is_open() && self.thread.load(Ordering::Relaxed) == thread
    }

    /// Polls the node in the background, in place of `thread`, until the result is dropped or
    /// another thread claims the node.
    fn poll_for(self: Arc<Self>, thread: usize) -> SyncSender<()> {
        let (waiting, ended) = sync_channel(0);
        let runtime = self.runtime.clone();
        let poll = move || {
            let mut pause = IDLE_PAUSE;
            while ended.recv_timeout(pause) == Err(RecvTimeoutError::Timeout)
                && self.belongs_to(thread)
                && let Ok(work) = self.work(|| ended.try_recv() == Err(TryRecvError::Empty))
            {
                pause = if work == 0 { IDLE_PAUSE } else { Duration::ZERO };
            }
        };
        signals::blocked(|| drop(runtime.spawn_blocking(poll)));
        waiting
    }
}

/// Calls `body` with the identity of this thread and its nodes. A thread whose thread-locals are
/// destroyed already gets the default result.
fn with_nodes<R: Default>(body: impl FnOnce(usize, &mut Vec<Weak<Polled>>) -> R) -> R {
    NODES.try_with(|nodes| body(nodes.as_ptr().addr(), &mut nodes.borrow_mut())).unwrap_or_default()
}

/// Runs a call that may wait. The nodes that this thread polls are polled meanwhile.
pub(crate) fn meanwhile<R>(wait: impl FnOnce() -> R) -> R {
    let waiting: Vec<_> = with_nodes(|thread, nodes| {
        let own = nodes.iter().filter_map(Weak::upgrade).filter(|node| node.belongs_to(thread));
        own.map(|node| (Arc::clone(&node).poll_for(thread), node)).collect()
    });
    let result = wait();
    for (polling, node) in waiting {
        drop(polling);
        // No round of the library may outlast the call.
        drop(node.rounds.lock());
    }
    result
}

/// Like [`meanwhile`], for the wait of a producer. The library does not poll during a wait of under
/// a second, which is assumed to be part of a loop that polls by itself.
pub(crate) fn if_long<R>(within: Duration, wait: impl FnOnce(Duration) -> R) -> R {
    if within < Duration::from_secs(1) { wait(within) } else { meanwhile(|| wait(within)) }
}

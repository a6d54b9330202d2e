//! Notices the end of a peer, for programs that connect over shared memory by themselves.

use core::time::Duration;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

/// Time between two checks whether a lane is still in use.
const CHECK_EVERY: Duration = Duration::from_millis(500);

/// A flag that is set when the process at the other end of the socket is gone; the socket carries
/// nothing else. It is closed, which the other process notices, soon after the last copy of the
/// flag is dropped.
///
/// # Errors
/// When the runtime cannot watch the socket.
pub fn watch_peer(socket: std::os::fd::OwnedFd) -> std::io::Result<Arc<AtomicBool>> {
    // It is a packet socket; only its readiness is asked for.
    let socket = std::os::unix::net::UnixStream::from(socket);
    socket.set_nonblocking(true)?;
    let socket = tokio::net::UnixStream::from_std(socket)?;
    let flag = Arc::new(AtomicBool::new(false));
    let held = Arc::downgrade(&flag);
    tokio::spawn(async move {
        let readable = loop {
            match tokio::time::timeout(CHECK_EVERY, socket.readable()).await {
                Ok(readable) => break readable,
                Err(_) if held.strong_count() == 0 => return,
                Err(_) => {}
            }
        };
        // Readable means that the peer closed it, or broke the protocol; both end the lane.
        if let Err(error) = readable {
            tracing::debug!(%error, "cannot watch the socket of a lane");
        }
        if let Some(flag) = held.upgrade() {
            flag.store(true, Ordering::Release);
        }
    });
    Ok(flag)
}

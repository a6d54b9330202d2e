//! Closes a socket so that its peer gets the last bytes.
//!
//! Closing a socket with unread bytes resets the connection. A peer that is still sending then gets
//! an error instead of the answer that tells it why (RFC 9112, section 9.6).

use core::future::poll_fn;
use core::mem::MaybeUninit;
use core::pin::Pin;
use core::time::Duration;
use std::io;

use tokio::io::{AsyncRead as _, AsyncWriteExt as _, ReadBuf};
use tokio::net::TcpStream;
use tokio::time::timeout;

/// Bytes that are discarded at a time.
const READ_BYTES: usize = 16 << 10;

/// Closes the sending direction, and discards what arrives until the peer closes the other one, or
/// is silent for `silence`. The caller limits the whole time. An error means that the peer is gone.
pub async fn linger(socket: &mut TcpStream, silence: Duration) {
    if socket.shutdown().await.is_err() {
        return;
    }
    while let Ok(Ok(1..)) = timeout(silence, discard(socket)).await {}
}

/// Reads some bytes, and returns their number. A socket that waits holds no buffer.
async fn discard(socket: &mut TcpStream) -> io::Result<usize> {
    poll_fn(|cx| {
        let mut bytes = [MaybeUninit::uninit(); READ_BYTES];
        let mut read = ReadBuf::uninit(&mut bytes);
        Pin::new(&mut *socket).poll_read(cx, &mut read).map_ok(|()| read.filled().len())
    })
    .await
}

//! The link of a lane in shared memory: the socket of its handshake.
//!
//! A sender wakes its receiver by the receiver's wakeup. A receiver wakes its sender by a message
//! of one byte, and only if that sender has parked. The kernel closes the socket when either
//! process ends. A signal is such a byte from the sender.

use crate::mailbox::{LaneReceiver, LaneSender, Link};
use crate::waiting::{Carries, Poller, Wakeup, Watched};
use rustix::io::Errno;
use rustix::net::{RecvFlags, SendFlags};
use std::io;
use std::os::fd::OwnedFd;
use std::sync::Arc;
use std::task::Waker;

use super::{Accepted, Connected, Shm};

struct ShmLink {
    socket: Watched<OwnedFd>,
    /// The receiver's wakeup, if this is a sender that trusts its receiver.
    wakeup: Option<Wakeup>,
    is_left: bool,
}

impl ShmLink {
    fn new(socket: OwnedFd, wakeup: Option<Wakeup>) -> Self {
        Self { socket: Watched::new(socket, Carries::Signals), wakeup, is_left: false }
    }
}

impl Link for ShmLink {
    fn published(&mut self, is_asleep: bool) {
        if !is_asleep {
            return;
        }
        // Waking fails if earlier signals are unread, or if the other end is gone, which `receive`
        // notices. Neither needs another signal.
        match &self.wakeup {
            Some(wakeup) => drop(wakeup.wake()),
            None => self.signal(),
        }
    }

    fn signal(&mut self) {
        rustix::net::send(&*self.socket, &[0], SendFlags::DONTWAIT | SendFlags::NOSIGNAL).ok();
    }

    fn rest(&mut self, waker: Waker) -> bool {
        self.socket.rest(waker)
    }

    fn receive(&mut self) {
        if self.is_left || !self.socket.take_ready() {
            return;
        }
        match rustix::net::recv(&*self.socket, &mut [0; 1], RecvFlags::DONTWAIT) {
            Ok((1.., _)) | Err(Errno::AGAIN | Errno::INTR) => {}
            Ok(_) | Err(_) => {
                self.is_left = true;
                self.socket.unwatch();
            }
        }
    }

    fn is_left(&self) -> bool {
        self.is_left
    }

    fn watch(&mut self, poller: &Arc<Poller>) -> io::Result<()> {
        self.socket.watch(poller)
    }
}

impl Connected {
    /// The end of a lane to a receiver that is not trusted. It wakes the receiver through the
    /// socket, because the receiver could make a write to its wakeup wait for ever.
    pub fn into_sender_to_untrusted(self) -> LaneSender<Shm> {
        LaneSender::new(self.sender, ShmLink::new(self.peer, None))
    }
}

impl From<Connected> for LaneSender<Shm> {
    fn from(connected: Connected) -> Self {
        Self::new(connected.sender, ShmLink::new(connected.peer, Some(connected.wakeup)))
    }
}

impl From<Accepted> for LaneReceiver<Shm> {
    fn from(accepted: Accepted) -> Self {
        Self::new(accepted.receiver, ShmLink::new(accepted.peer, None))
    }
}

//! A wakeup: an eventfd that wakes a sleeping receiver.
//!
//! [`Wakeup::wake`] never waits, and its signal stays set until [`Wakeup::clear`], so no signal is
//! lost. [`mailbox`](crate::mailbox) describes when a sender has to wake its receiver.
//!
//! Duplicates of a descriptor share its flags and its counter. So a process that has one can make
//! the calls of all others wait, and a node never reads or writes a wakeup that a client has.

use std::io;
use std::os::fd::{AsFd, BorrowedFd, OwnedFd};

use rustix::event::EventfdFlags;
use rustix::fs::OFlags;
use rustix::io::Errno;

use crate::transport::TransportError;

/// An eventfd. `Send` and `Sync`; every method may be called from any thread.
#[derive(Debug)]
pub struct Wakeup {
    fd: OwnedFd,
}

impl Wakeup {
    /// Creates a wakeup without a signal.
    ///
    /// # Errors
    /// [`TransportError::Os`] when the process has no descriptor left.
    pub fn new() -> Result<Self, TransportError> {
        let fd = rustix::event::eventfd(0, EventfdFlags::CLOEXEC | EventfdFlags::NONBLOCK)
            .map_err(TransportError::os("eventfd"))?;
        Ok(Self { fd })
    }

    /// Takes over a peer's wakeup. Checks that the descriptor is an eventfd and makes it
    /// non-blocking, so that [`wake`](Wakeup::wake) cannot wait for the peer.
    ///
    /// # Errors
    /// [`TransportError::NotAnEventFd`]; the descriptor is closed.
    pub fn from_fd(fd: OwnedFd) -> Result<Self, TransportError> {
        use std::os::fd::AsRawFd;
        let link = std::fs::read_link(format!("/proc/self/fd/{}", fd.as_raw_fd()))
            .map_err(|source| TransportError::Os { call: "readlink", source })?;
        if link.as_os_str() != "anon_inode:[eventfd]" {
            return Err(TransportError::NotAnEventFd);
        }
        let flags = rustix::fs::fcntl_getfl(&fd).map_err(TransportError::os("fcntl(F_GETFL)"))?;
        rustix::fs::fcntl_setfl(&fd, flags | OFlags::NONBLOCK)
            .map_err(TransportError::os("fcntl(F_SETFL)"))?;
        Ok(Self { fd })
    }

    /// Returns a second handle of the same wakeup.
    ///
    /// # Errors
    /// [`TransportError::Os`] when the process has no descriptor left.
    pub fn try_clone(&self) -> Result<Self, TransportError> {
        let fd = self.fd.try_clone();
        Ok(Self { fd: fd.map_err(|source| TransportError::Os { call: "dup", source })? })
    }

    /// Wakes the thread that waits, now or at its next wait. Never blocks.
    ///
    /// # Errors
    /// A working peer cannot cause any. After an error the receiver wakes at its time-out.
    pub fn wake(&self) -> io::Result<()> {
        match rustix::io::write(&self.fd, &1u64.to_ne_bytes()) {
            // The counter is saturated, so the signal is already set.
            Ok(_) | Err(Errno::AGAIN) => Ok(()),
            Err(errno) => Err(errno.into()),
        }
    }

    /// Clears the signal; true if it was set. Clear first and then poll the lanes: in the opposite
    /// order a signal in between would be lost.
    ///
    /// # Errors
    /// The error of the system when the descriptor cannot be read.
    pub fn clear(&self) -> io::Result<bool> {
        match rustix::io::read(&self.fd, &mut [0u8; 8]) {
            Ok(_) => Ok(true),
            Err(Errno::AGAIN) => Ok(false),
            Err(errno) => Err(errno.into()),
        }
    }
}

impl AsFd for Wakeup {
    fn as_fd(&self) -> BorrowedFd<'_> {
        self.fd.as_fd()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn signal_stays_until_cleared() {
        let wakeup = Wakeup::new().unwrap();
        assert!(!wakeup.clear().unwrap());
        wakeup.wake().unwrap();
        wakeup.try_clone().unwrap().wake().unwrap();
        assert!(wakeup.clear().unwrap());
        assert!(!wakeup.clear().unwrap(), "one clear resets all signals");
    }

    #[test]
    fn saturated_counter_blocks_no_sender() {
        let wakeup = Wakeup::new().unwrap();
        rustix::io::write(&wakeup, &(u64::MAX - 1).to_ne_bytes()).unwrap();
        wakeup.wake().unwrap();
        assert!(wakeup.clear().unwrap());
    }

    #[test]
    fn pipe_is_refused() {
        let (_reader, writer) = std::io::pipe().unwrap();
        assert!(matches!(Wakeup::from_fd(writer.into()), Err(TransportError::NotAnEventFd)));
    }

    #[test]
    fn peer_eventfd_becomes_non_blocking() {
        let fd = rustix::event::eventfd(0, EventfdFlags::CLOEXEC).unwrap();
        let wakeup = Wakeup::from_fd(fd).unwrap();
        assert!(!wakeup.clear().unwrap(), "reading does not wait for a signal");
    }
}

//! A non-blocking TCP connection with a buffer for each direction.

use crate::failure::{Context as _, Result, check_interrupted, fail};
use rustix::event::{PollFd, PollFlags, Timespec, poll};
use std::io::{ErrorKind, Read as _, Write as _};
use std::net::TcpStream;
use std::os::fd::AsFd;
use std::time::{Duration, Instant};

/// Bytes read at a time.
const READ_BYTES: usize = 256 << 10;

/// One connection.
pub struct Link {
    stream: TcpStream,
    out: Vec<u8>,
    written: usize,
    input: Vec<u8>,
    taken: usize,
    filled: usize,
}

impl Link {
    /// Connects to a port of this machine.
    pub fn connect(port: u16) -> Result<Self> {
        let doing = format!("port {port}");
        let stream = TcpStream::connect(("127.0.0.1", port)).doing(&doing)?;
        stream.set_nodelay(true).doing(&doing)?;
        stream.set_nonblocking(true).doing(&doing)?;
        let input = vec![0; READ_BYTES];
        Ok(Self { stream, out: Vec::new(), written: 0, input, taken: 0, filled: 0 })
    }

    /// The buffer of bytes to write.
    #[inline]
    pub fn out(&mut self) -> &mut Vec<u8> {
        &mut self.out
    }

    /// The bytes that were read and not taken yet.
    #[inline]
    pub fn unread(&self) -> &[u8] {
        &self.input[self.taken..self.filled]
    }

    /// Takes bytes from the start of [`unread`](Link::unread).
    #[inline]
    pub fn take(&mut self, bytes: usize) {
        self.taken = (self.taken + bytes).min(self.filled);
    }

    /// Writes and reads as much as possible without waiting. True if anything was written or read.
    pub fn pump(&mut self) -> Result<bool> {
        let wrote = self.write()?;
        Ok(self.read()? || wrote)
    }

    fn write(&mut self) -> Result<bool> {
        let before = self.written;
        while self.written < self.out.len() {
            match self.stream.write(&self.out[self.written..]) {
                Ok(0) => return fail("the server accepts no more bytes"),
                Ok(bytes) => self.written += bytes,
                Err(error) if error.kind() == ErrorKind::WouldBlock => break,
                Err(error) if error.kind() == ErrorKind::Interrupted => {}
                Err(error) => return fail(format!("writing to the server: {error}")),
            }
        }
        let moved = self.written > before;
        if self.written == self.out.len() {
            self.out.clear();
            self.written = 0;
        } else if self.written > READ_BYTES {
            self.out.drain(..self.written);
            self.written = 0;
        }
        Ok(moved)
    }

    fn read(&mut self) -> Result<bool> {
        if self.taken > 0 {
            self.input.copy_within(self.taken..self.filled, 0);
            self.filled -= self.taken;
            self.taken = 0;
        }
        if self.filled == self.input.len() {
            return fail("an answer of the server is too long");
        }
        match self.stream.read(&mut self.input[self.filled..]) {
            Ok(0) => fail("the server closed the connection"),
            Ok(bytes) => {
                self.filled += bytes;
                Ok(true)
            }
            Err(error)
                if matches!(error.kind(), ErrorKind::WouldBlock | ErrorKind::Interrupted) =>
            {
                Ok(false)
            }
            Err(error) => fail(format!("reading from the server: {error}")),
        }
    }

    /// Sleeps until something can be read, or written if there is something to write.
    pub fn wait(&self, within: Duration) -> Result<()> {
        let mut flags = PollFlags::IN;
        if self.written < self.out.len() {
            flags |= PollFlags::OUT;
        }
        wait_for(&self.stream, flags, within)
    }

    /// Waits for an answer: calls `parse` after each read until it returns one.
    pub fn answer<T>(
        &mut self,
        within: Duration,
        mut parse: impl FnMut(&mut Self) -> Result<Option<T>>,
    ) -> Result<T> {
        let until = Instant::now() + within;
        loop {
            check_interrupted()?;
            let moved = self.pump()?;
            if let Some(answer) = parse(self)? {
                return Ok(answer);
            }
            if Instant::now() > until {
                return fail("the server does not answer");
            }
            if !moved {
                self.wait(Duration::from_millis(20))?;
            }
        }
    }
}

/// Sleeps until a descriptor is ready, at most for this time.
pub fn wait_for(descriptor: impl AsFd, flags: PollFlags, within: Duration) -> Result<()> {
    let within = Timespec::try_from(within).doing("a time to wait")?;
    match poll(&mut [PollFd::new(&descriptor, flags)], Some(&within)) {
        Ok(_) | Err(rustix::io::Errno::INTR) => Ok(()),
        Err(error) => fail(format!("waiting for the server: {error}")),
    }
}

/// The first complete line without its end, and its length with the end.
pub fn line(bytes: &[u8]) -> Option<(&[u8], usize)> {
    let end = bytes.iter().position(|byte| *byte == b'\n')?;
    Some((bytes[..end].strip_suffix(b"\r")?, end + 1))
}

/// Decimal digits as a number.
pub fn number(digits: &[u8]) -> Option<u64> {
    std::str::from_utf8(digits).ok()?.parse().ok()
}

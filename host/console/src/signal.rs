//! Signals that end a command, and the end of its standard input.
//!
//! A supervisor can hold the other end of a command's standard input. The input then ends with the
//! supervisor, even if the supervisor is killed.

use std::io::Read;

use tokio::signal::unix::{Signal, SignalKind, signal};

use crate::failure::Failure;
use crate::remark;

/// SIGINT and SIGTERM. Once this exists, they no longer end the process, even after its drop.
#[derive(Debug)]
pub struct Signals {
    interrupt: Signal,
    terminate: Signal,
}

impl Signals {
    /// Starts to listen. Needs a tokio runtime.
    ///
    /// # Errors
    /// The system refuses the signal handler.
    pub fn listen() -> Result<Self, Failure> {
        let listen =
            |kind| signal(kind).map_err(|e| Failure::failed("cannot listen to signals", e));
        let interrupt = listen(SignalKind::interrupt())?;
        Ok(Self { interrupt, terminate: listen(SignalKind::terminate())? })
    }

    /// Waits for the next signal. Dropping the future loses no signal.
    pub async fn next(&mut self) {
        tokio::select! {
            _ = self.interrupt.recv() => {}
            _ = self.terminate.recv() => {}
        }
    }

    /// Waits for a future.
    ///
    /// # Errors
    /// [`Failure::Interrupted`] if a signal comes first.
    pub async fn unless_interrupted<T>(
        &mut self,
        future: impl Future<Output = T>,
    ) -> Result<T, Failure> {
        tokio::select! {
            done = future => Ok(done),
            () = self.next() => Err(Failure::Interrupted),
        }
    }
}

/// SIGHUP, the request to read files again.
#[derive(Debug)]
pub struct Hangups(Signal);

impl Hangups {
    /// Starts to listen. Needs a tokio runtime.
    ///
    /// # Errors
    /// The system refuses the signal handler.
    pub fn listen() -> Result<Self, Failure> {
        let listened = signal(SignalKind::hangup());
        listened.map(Self).map_err(|e| Failure::failed("cannot listen to signals", e))
    }

    /// Waits for the next signal. Dropping the future loses no signal.
    pub async fn next(&mut self) {
        self.0.recv().await;
    }
}

/// Ends when the terminal is closed. Under `nohup`, it never ends, and SIGHUP stays ignored.
///
/// # Errors
/// The system refuses the signal handler.
pub fn terminal_end() -> Result<impl Future<Output = ()>, Failure> {
    let hangups = (is_hangup_ignored() == Some(false)).then(Hangups::listen).transpose()?;
    Ok(async {
        match hangups {
            Some(mut hangups) => hangups.next().await,
            None => core::future::pending().await,
        }
    })
}

fn is_hangup_ignored() -> Option<bool> {
    let status = std::fs::read_to_string("/proc/self/status").ok()?;
    let mask = status.lines().find_map(|line| line.strip_prefix("SigIgn:"))?;
    // The lowest bit of the mask is that of SIGHUP, signal 1.
    Some(u64::from_str_radix(mask.trim(), 16).ok()? & 1 == 1)
}

/// Waits for the end of standard input, or forever if `wanted` is false. The input is ignored; a
/// read error counts as the end.
pub async fn stdin_end(wanted: bool) {
    if !wanted {
        return core::future::pending().await;
    }
    let ended = tokio::task::spawn_blocking(|| {
        let mut bytes = [0; 256];
        let mut input = std::io::stdin().lock();
        while input.read(&mut bytes).is_ok_and(|read| read > 0) {}
    });
    if let Err(error) = ended.await {
        remark!("zepto-host: cannot watch the standard input: {error}");
    }
}

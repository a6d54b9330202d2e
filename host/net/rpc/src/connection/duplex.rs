//! The task of a connection: reading, writing, pings and timeouts, for clients and servers.
//!
//! Only this task uses the socket. In each iteration it reads what has arrived, passes complete
//! frames to the [`Role`], lets the tasks that these frames woke run once, and writes everything
//! they queued with one vectored write. So under load, many frames share two system calls. A secure
//! session sends the same bytes in encrypted records. This module does not interpret requests.

use std::future::poll_fn;
use std::io::{self, ErrorKind, Read as _};
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll};
use std::time::Duration;

use socket2::SockRef;
use tokio::io::{AsyncRead, ReadBuf};
use tokio::time::{Instant, Sleep};

use crate::config::Config;
use crate::connection::batch::{Batch, Charged};
use crate::connection::close::CloseReason;
use crate::connection::outbox::{OutFrame, Outbox};
use crate::connection::wire::Wire;
use crate::counters::Traffic;
use crate::frame::{
    Frame, FrameReader, Kind, PayloadBudget, Progress, encode_frame, encode_reason,
};
use crate::secure::SecureError;

/// First size of the read buffer; it grows when a read fills it.
const READ_BYTES_MIN: usize = 16 << 10;
/// Largest size of the read buffer.
const READ_BYTES_MAX: usize = 256 << 10;
/// Longest time between two pings, so that the round trip of a busy connection is measured, too.
const MEASURE_EVERY: Duration = Duration::from_secs(10);
/// Most reads before a commit, to detect that the peer has closed the connection.
const READS_BEFORE_COMMIT_MAX: usize = 4;

/// How one side of a connection handles frames.
pub(crate) trait Role: PayloadBudget + Send {
    /// Read from an idle connection again before a frame is committed.
    const READS_BEFORE_COMMIT: bool;
    /// Stop reading while the outbox is congested. If both sides did this, both could wait forever.
    const MAY_PAUSE: bool;
    /// The silence before a ping, in percent of the configured one. The sides differ, so that
    /// one ping and its answer serve both.
    const PING_AFTER_PERCENT: u32;

    /// Handles a complete frame; an error closes the connection. Not called for pings.
    fn frame(&mut self, frame: Frame, now: Instant) -> Result<(), CloseReason>;

    /// Called before a queued frame is written. False withdraws the frame.
    fn commit(&mut self, frame: &mut OutFrame, now: Instant) -> bool;

    /// Called in every iteration, for changes by other tasks. A returned reason closes the
    /// connection once everything queued is written.
    fn step(&mut self) -> Option<CloseReason>;

    /// True when no response is outstanding.
    fn is_idle(&self) -> bool;

    /// The id of the last accepted request, for a GOAWAY.
    fn last_accepted(&self) -> u64;

    /// The counters for the connection's bytes and round trips.
    fn traffic(&self) -> &Traffic;

    /// Replaces a reason by a more precise one that this side knows.
    fn explain(&self, reason: CloseReason) -> CloseReason;

    /// Called before other tasks can see that the connection ended.
    fn closing(&mut self, _: &CloseReason) {}

    /// The connection ended. `first_unsent` and all later calls did not reach the kernel in full;
    /// the frames in `queued` were never committed. Called once.
    fn ended(&mut self, reason: &CloseReason, first_unsent: Option<u64>, queued: Vec<OutFrame>);
}

pub(crate) struct Duplex<R> {
    wire: Wire,
    outbox: Arc<Outbox>,
    role: R,
    config: Arc<Config>,
    reader: FrameReader,
    buffer: Vec<u8>,
    /// The decrypted content of the last record.
    plain: Vec<u8>,
    batch: Batch,
    taken: Vec<OutFrame>,
    now: Instant,
    last_received: Instant,
    last_sent: Instant,
    last_ping: Instant,
    /// When the kernel last accepted bytes of the batch, or when the batch was made.
    writing_since: Instant,
    /// Progress of the frame that is being received, and since when.
    incoming: Progress,
    incoming_since: Instant,
    ping_due: bool,
    /// Number of pings sent, and the last one while its answer is outstanding.
    pings: u64,
    ping: Option<SentPing>,
    pong_due: Option<u64>,
    paused: bool,
    ending: Option<CloseReason>,
    timer: Pin<Box<Sleep>>,
}

#[derive(Clone, Copy)]
struct SentPing {
    id: u64,
    sent_at: Instant,
}

/// Why the task woke up.
#[derive(Default)]
struct Ready {
    read: Option<io::Result<usize>>,
    wrote: Option<io::Result<usize>>,
    work: bool,
    timer: bool,
}

impl<R: Role> Duplex<R> {
    /// A connection after its handshake. `reader` may have begun a frame.
    pub(crate) fn new(
        wire: Wire,
        reader: FrameReader,
        outbox: Arc<Outbox>,
        role: R,
        config: Arc<Config>,
    ) -> Duplex<R> {
        let now = Instant::now();
        Duplex {
            wire,
            outbox,
            role,
            reader,
            buffer: vec![0; READ_BYTES_MIN],
            plain: Vec::new(),
            batch: Batch::default(),
            taken: Vec::new(),
            now,
            last_received: now,
            last_sent: now,
            last_ping: now,
            writing_since: now,
            incoming: Progress::Between,
            incoming_since: now,
            ping_due: false,
            pings: 0,
            ping: None,
            pong_due: None,
            paused: false,
            ending: None,
            timer: Box::pin(tokio::time::sleep_until(now + config.ping_after)),
            config,
        }
    }

    /// Runs until the connection ends.
    pub(crate) async fn run(mut self) {
        let early = self.wire.take_unread();
        let reason = match self.handle_raw(&early) {
            Ok(()) => loop {
                if let Err(reason) = self.step().await {
                    break reason;
                }
            },
            Err(reason) => reason,
        };
        let reason = self.role.explain(reason);
        let is_between_frames = self.batch.is_empty();
        self.role.closing(&reason);
        let queued = self.outbox.close(reason.clone());
        self.role.ended(&reason, self.batch.first_unsent_call(), queued);
        self.batch.clear();
        tracing::debug!(%reason, "connection ended");
        self.close_gracefully(&reason, is_between_frames).await;
    }

    async fn step(&mut self) -> Result<(), CloseReason> {
        self.pause_or_resume();
        let ready = poll_fn(|cx| self.poll_ready(cx)).await;
        self.now = Instant::now();
        if let Some(result) = ready.wrote {
            self.wrote(result)?;
        }
        let active = ready.work || ready.read.is_some();
        if let Some(result) = ready.read {
            self.read(result)?;
        }
        if ready.timer {
            self.check_time()?;
        }
        if let Some(reason) = self.role.step() {
            self.outbox.finish();
            self.ending = Some(reason);
        }
        if self.batch.is_empty() {
            if active {
                // Let the tasks that were woken run first, so that one write takes what they queue.
                tokio::task::yield_now().await;
            }
            self.fill_batch()?;
            if self.batch.is_empty() && self.outbox.is_finishing() && self.outbox.is_empty() {
                return Err(self.ending.take().unwrap_or(CloseReason::Finished));
            }
        }
        self.arm_timer();
        Ok(())
    }

    fn pause_or_resume(&mut self) {
        let paused = R::MAY_PAUSE && self.outbox.is_congested();
        if self.paused && !paused {
            // This side did not read, so the peer's timeouts start now.
            self.last_received = self.now;
            self.incoming_since = self.now;
        }
        self.paused = paused;
    }

    fn poll_ready(&mut self, cx: &mut Context<'_>) -> Poll<Ready> {
        let mut ready = Ready::default();
        if self.batch.is_empty() {
            let own = self.ping_due || self.pong_due.is_some();
            ready.work = own || self.outbox.poll_work(cx).is_ready();
        } else {
            if let Poll::Ready(result) = self.wire.poll_write(cx, &self.batch) {
                ready.wrote = Some(result);
            }
        }
        if !self.paused {
            let mut buffer = ReadBuf::new(&mut self.buffer);
            let stream = Pin::new(&mut self.wire.stream);
            if let Poll::Ready(result) = stream.poll_read(cx, &mut buffer) {
                ready.read = Some(result.map(|()| buffer.filled().len()));
            }
        }
        ready.timer = self.timer.as_mut().poll(cx).is_ready();
        let idle = ready.read.is_none() && ready.wrote.is_none() && !ready.work && !ready.timer;
        if idle { Poll::Pending } else { Poll::Ready(ready) }
    }

    fn wrote(&mut self, result: io::Result<usize>) -> Result<(), CloseReason> {
        let bytes = result.map_err(|error| CloseReason::io(&error))?;
        self.role.traffic().sent(bytes);
        self.last_sent = self.now;
        self.writing_since = self.now;
        if self.batch.advance(self.wire.wrote(bytes)) {
            let Charged { bytes, frames } = self.batch.charged();
            self.batch.clear();
            self.outbox.release(bytes, frames);
        }
        Ok(())
    }

    fn read(&mut self, result: io::Result<usize>) -> Result<(), CloseReason> {
        let bytes = result.map_err(|error| CloseReason::io(&error))?;
        if bytes == 0 {
            return Err(match self.progress() {
                Progress::Between => CloseReason::PeerClosed,
                Progress::Header | Progress::Payload => CloseReason::Truncated,
            });
        }
        self.role.traffic().received(bytes);
        let buffer = std::mem::take(&mut self.buffer);
        let result = self.handle_raw(&buffer[..bytes]);
        self.buffer = buffer;
        if bytes == self.buffer.len() && bytes < READ_BYTES_MAX {
            self.buffer.resize(bytes * 4, 0);
        }
        result
    }

    /// Handles bytes from the socket.
    fn handle_raw(&mut self, mut raw: &[u8]) -> Result<(), CloseReason> {
        self.last_received = self.now;
        if !self.wire.is_secure() {
            return self.handle_plain(raw);
        }
        let mut plain = std::mem::take(&mut self.plain);
        let mut result = Ok(());
        while result.is_ok() {
            result = match self.wire.open(&mut raw, &mut plain) {
                Ok(true) => self.handle_plain(&plain),
                Ok(false) => break,
                Err(error) => Err(self.invalid_record(error)),
            };
        }
        self.plain = plain;
        self.note_progress(false);
        result
    }

    fn invalid_record(&self, error: SecureError) -> CloseReason {
        if let Some(secret) = &self.config.secret {
            secret.counters().refused_record.one();
        }
        CloseReason::Secure(error)
    }

    fn handle_plain(&mut self, mut input: &[u8]) -> Result<(), CloseReason> {
        let mut has_completed_frame = false;
        while let Some(frame) = self.reader.read(&mut input, &mut self.role)? {
            has_completed_frame = true;
            match frame.header.kind {
                Kind::Ping => self.pong_due = Some(frame.header.id),
                Kind::Pong => self.pong(frame.header.id),
                _ => self.role.frame(frame, self.now)?,
            }
        }
        self.note_progress(has_completed_frame);
        Ok(())
    }

    fn note_progress(&mut self, has_completed_frame: bool) {
        let progress = self.progress();
        if has_completed_frame || progress != self.incoming {
            self.incoming = progress;
            self.incoming_since = self.now;
        }
    }

    /// Progress of the frame that is being received. A partial record counts as a partial payload.
    fn progress(&self) -> Progress {
        if self.wire.has_partial() { Progress::Payload } else { self.reader.progress() }
    }

    /// Measures the round trip. Late answers to earlier pings are ignored.
    fn pong(&mut self, id: u64) {
        if let Some(ping) = self.ping
            && ping.id == id
        {
            self.ping = None;
            self.role.traffic().round_trip(self.now.saturating_duration_since(ping.sent_at));
        }
    }

    fn fill_batch(&mut self) -> Result<(), CloseReason> {
        self.writing_since = self.now;
        // Asked once: a first frame that is queued after this must wait for its own read.
        let has_frames = !self.outbox.is_empty();
        if R::READS_BEFORE_COMMIT && has_frames && self.role.is_idle() {
            self.read_before_commit()?;
        }
        if let Some(id) = self.pong_due.take() {
            self.batch.add_own(OutFrame::new(Kind::Pong, id, Vec::new()));
        }
        if std::mem::take(&mut self.ping_due) {
            self.pings += 1;
            self.ping = Some(SentPing { id: self.pings, sent_at: self.now });
            self.batch.add_own(OutFrame::new(Kind::Ping, self.pings, Vec::new()));
        }
        if has_frames {
            self.outbox.take(&mut self.taken);
        }
        for mut frame in self.taken.drain(..) {
            if self.role.commit(&mut frame, self.now) {
                self.batch.add(frame);
            } else {
                self.outbox.release(frame.cost_bytes(), 1);
            }
        }
        Ok(())
    }

    /// Detects that the peer has closed the idle connection, even if the runtime has not reported
    /// it yet. The frame is then sent over another connection instead of being lost.
    fn read_before_commit(&mut self) -> Result<(), CloseReason> {
        for _ in 0..READS_BEFORE_COMMIT_MAX {
            let result = (&*SockRef::from(&self.wire.stream)).read(&mut self.buffer);
            match result {
                Err(error) if error.kind() == ErrorKind::WouldBlock => return Ok(()),
                Err(error) if error.kind() == ErrorKind::Interrupted => {}
                result => self.read(result)?,
            }
        }
        Ok(())
    }

    fn check_time(&mut self) -> Result<(), CloseReason> {
        let config = &self.config;
        let since = |then: Instant| self.now.saturating_duration_since(then);
        let silent = since(self.last_received);
        if !self.paused && silent >= config.ping_dead {
            return Err(CloseReason::Silent(silent));
        }
        if let Some(limit) = self.incoming_limit()
            && since(self.incoming_since) >= limit
        {
            return Err(CloseReason::SlowFrame(limit));
        }
        if !self.batch.is_empty() && since(self.writing_since) >= config.body_timeout {
            return Err(CloseReason::Stalled(config.body_timeout));
        }
        // Also sent when only one direction is idle, so that both sides receive something.
        if self.now >= self.next_ping() {
            self.last_ping = self.now;
            self.ping_due = true;
        }
        Ok(())
    }

    /// Time limit for the frame that is being received; none while this side does not read.
    fn incoming_limit(&self) -> Option<Duration> {
        match self.incoming {
            _ if self.paused => None,
            Progress::Between => None,
            Progress::Header => Some(self.config.header_timeout),
            Progress::Payload => Some(self.config.body_timeout),
        }
    }

    /// A ping is due after a silence, and at intervals to measure the round trip.
    fn next_ping(&self) -> Instant {
        let silent = self.last_received.min(self.last_sent).max(self.last_ping);
        let after = self.config.ping_after * R::PING_AFTER_PERCENT / 100;
        (silent + after).min(self.last_ping + MEASURE_EVERY)
    }

    /// Sets the timer for the next deadline. A timer that fires early enough is left alone, so that
    /// a busy connection does not touch it.
    fn arm_timer(&mut self) {
        let mut due = self.next_ping();
        if !self.paused {
            due = due.min(self.last_received + self.config.ping_dead);
        }
        if let Some(limit) = self.incoming_limit() {
            due = due.min(self.incoming_since + limit);
        }
        if !self.batch.is_empty() {
            due = due.min(self.writing_since + self.config.body_timeout);
        }
        let armed = self.timer.deadline();
        if armed <= self.now || due < armed {
            let soonest = self.now + Duration::from_millis(1);
            self.timer.as_mut().reset(due.max(soonest));
        }
    }

    /// Sends the reason to the peer if possible, and waits until the peer has closed, too. Closing
    /// a socket with unread bytes would discard the last frame.
    async fn close_gracefully(mut self, reason: &CloseReason, is_between_frames: bool) {
        let last_frame = match reason {
            CloseReason::Finished | CloseReason::GoAway(_) | CloseReason::Stopped => None,
            CloseReason::Frame(_)
            | CloseReason::Protocol(_)
            | CloseReason::Secure(_)
            | CloseReason::SlowFrame(_) => is_between_frames.then(|| {
                let text = encode_reason(0, &reason.to_string());
                encode_frame(Kind::GoAway, self.role.last_accepted(), 0, &text)
            }),
            _ => return,
        };
        let linger = self.config.linger;
        let closing = self.wire.close(last_frame.as_deref().unwrap_or_default(), linger);
        if tokio::time::timeout(linger, closing).await.is_err() {
            tracing::debug!(?linger, "the peer did not close in time");
        }
    }
}

//! Ends a lane over UCX whose peer is gone, or whose path delivers nothing. A task does that, since
//! the lane's own thread may sleep or be away.

use super::handshake::{ARRIVE_WITHIN, drive, unexpected};
use super::{Failure, Listed, Note, Notes};
use core::time::Duration;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, OnceLock};
use tokio::sync::Notify;
use tokio::time::{MissedTickBehavior, interval, timeout};
use zepto_transport::Ucx;
use zepto_transport::mailbox::Supervisor;
use zepto_transport::ucx::{Path, Way};

/// Time between two heartbeats, and between two checks of those of the peer.
const BEAT_EVERY: Duration = Duration::from_millis(250);
/// After this many checks without a heartbeat, the peer is pinged over TCP.
const QUIET_CHECKS: u32 = 2;
/// The path has failed if the peer answers this many pings, and still no heartbeat arrives. All
/// this takes less than the two seconds of the fastest failover.
const ANSWERED_CHECKS: u32 = 4;

type Report = Box<dyn Fn(Failure) + Send + Sync>;

/// What the task and the lane's thread share.
struct Shared {
    path: Path,
    report: OnceLock<Report>,
    has_ended: AtomicBool,
    dropped: Notify,
}

impl Shared {
    fn check(&self) -> Result<(), Failure> {
        if self.path.has_failed() {
            Err(Failure::Path("the connection broke".into()))
        } else {
            Ok(())
        }
    }

    fn end(&self, failure: Option<Failure>) {
        if let (Some(report), Some(failure)) = (self.report.get(), failure) {
            report(failure);
        }
        self.has_ended.store(true, Ordering::Release);
    }
}

/// The task closes the lane when this is dropped.
pub(super) struct Guard {
    shared: Arc<Shared>,
    listed: Option<Listed>,
}

impl Supervisor for Guard {
    fn has_ended(&self) -> bool {
        self.shared.has_ended.load(Ordering::Acquire)
    }
}

impl Drop for Guard {
    fn drop(&mut self) {
        if !self.has_ended() {
            self.shared.end(self.shared.check().err());
        }
        self.shared.dropped.notify_one();
    }
}

impl Guard {
    pub fn start(ucx: Ucx, path: Path, notes: Notes) -> Self {
        let shared = Arc::new(Shared {
            path,
            report: OnceLock::new(),
            has_ended: AtomicBool::new(false),
            dropped: Notify::new(),
        });
        tokio::spawn(supervise(ucx, notes, Arc::clone(&shared)));
        Self { shared, listed: None }
    }

    pub fn path(&self) -> &Path {
        &self.shared.path
    }

    /// Calls `report` if the path fails, before the lane's thread can ask for another lane.
    pub fn on_failure(&self, report: Report) {
        self.shared.report.get_or_init(|| report);
    }

    pub fn listed(mut self, listed: Listed, way: Way) -> Box<dyn Supervisor> {
        self.listed.insert(listed).set(way);
        Box::new(self)
    }
}

async fn supervise(ucx: Ucx, mut notes: Notes, shared: Arc<Shared>) {
    let path = &shared.path;
    let failure = watch(&ucx, &mut notes, &shared).await.err();
    let failure = failure.filter(|failure| !matches!(failure, Failure::Gone(_)));
    // The peer's last slots or credit may still wait in the worker.
    ucx.help();
    shared.end(failure.clone());
    if let Some(failure) = failure {
        notes.send(&Note::Failed(failure));
        path.abort();
    }
    drop(notes);
    path.close();
    ucx.wake();
    let closed = drive(&ucx, || path.is_closed() || path.has_failed());
    if timeout(ARRIVE_WITHIN, closed).await.is_err() {
        path.abort();
        ucx.wake();
    }
}

/// Returns when the lane has to end.
async fn watch(ucx: &Ucx, notes: &mut Notes, shared: &Shared) -> Result<(), Failure> {
    let path = &shared.path;
    let mut checks = interval(BEAT_EVERY);
    let mut pulse = Pulse::default();
    checks.set_missed_tick_behavior(MissedTickBehavior::Delay);
    for beat in 1.. {
        let note = tokio::select! {
            biased;
            note = notes.receive() => Some(note?),
            () = shared.dropped.notified() => break,
            _ = checks.tick() => None,
        };
        path.beat(beat);
        ucx.help();
        shared.check()?;
        match note {
            Some(Note::Ping) => notes.send(&Note::Pong),
            Some(Note::Pong) => pulse.awaits_pong = false,
            Some(_) => return Err(unexpected()),
            None if pulse.check(path.beats())? => notes.send(&Note::Ping),
            None => {}
        }
    }
    shared.check()
}

/// Tells a failed path from a paused process. It counts checks instead of time, so a pause of this
/// process is harmless.
#[derive(Default)]
struct Pulse {
    beats: u64,
    quiet: u32,
    awaits_pong: bool,
}

impl Pulse {
    /// Takes the peer's last heartbeat, and returns whether to ping the peer.
    fn check(&mut self, beats: u64) -> Result<bool, Failure> {
        if core::mem::replace(&mut self.beats, beats) != beats {
            self.quiet = 0;
        } else if !self.awaits_pong {
            self.quiet += 1;
            if self.quiet == QUIET_CHECKS + ANSWERED_CHECKS {
                return Err(Failure::Path("nothing arrives any more".into()));
            }
            self.awaits_pong = self.quiet >= QUIET_CHECKS;
            return Ok(self.awaits_pong);
        }
        Ok(false)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The check at which the path fails, and the questions until then.
    fn run(beats: impl Fn(u32) -> u32, answers: bool) -> (Option<u32>, u32) {
        let mut pulse = Pulse::default();
        let mut questions = 0;
        let failed = (1..100).find(|check| {
            pulse.awaits_pong &= !answers;
            pulse.check(beats(*check).into()).map(|asks| questions += u32::from(asks)).is_err()
        });
        (failed, questions)
    }

    #[test]
    fn only_silence_of_a_running_peer_fails_the_path() {
        assert_eq!(run(|check| check / 2, true), (None, 0), "heartbeats with jitter");
        assert_eq!(run(|_| 0, false), (None, 1), "a paused peer");
        let failed = run(|_| 0, true).0.expect("a cut");
        assert!(BEAT_EVERY * (failed + 1) < Duration::from_secs(2));
    }
}

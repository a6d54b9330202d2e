//! What a thread sleeps on: its wakeup, its sockets and its UCX worker, behind one descriptor.
//!
//! A socket is reported for as long as it is ready, so no event is lost. Its owner reads it only
//! after such a report: a round costs one system call, however many sockets there are.

use super::Wakeup;
use crate::transport::TransportError;
use crate::ucx::Ucx;
use core::mem::MaybeUninit;
use core::ops::{Deref, DerefMut};
use core::time::Duration;
use rustix::event::epoll::{self, CreateFlags, Event, EventData, EventFlags};
use rustix::event::{PollFd, PollFlags, Timespec};
use rustix::io::Errno;
use rustix::time::{Itimerspec, TimerfdClockId, TimerfdFlags, TimerfdTimerFlags};
use std::collections::BTreeMap;
use std::io;
use std::os::fd::{AsFd, AsRawFd, BorrowedFd, OwnedFd};
use std::sync::atomic::Ordering::SeqCst;
use std::sync::atomic::fence;
use std::sync::atomic::{AtomicBool, AtomicU64, AtomicUsize, Ordering::Relaxed};
use std::sync::{Arc, Mutex, OnceLock};
use std::task::Waker;
use zepto_core::lock::Lock;
use zepto_core::time::Nanos;

/// How often a thread that never sleeps polls the sockets that carry only signals.
const SIGNALS_EVERY: Duration = Duration::from_millis(10);
/// Most events of one `epoll_wait`. The next call reports the other sockets.
const EVENTS_MAX: usize = 64;
/// The key of the wakeup and of the alarm. The key of a socket is its descriptor.
const OWN: u64 = u64::MAX;

/// What a socket carries.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Carries {
    /// Slots or their credit: every round looks at it.
    Data,
    /// Wakeups and the end of a lane, which a thread that is awake does not need at once.
    Signals,
}

/// An epoll descriptor. One thread waits; any thread may wake it, and add sockets.
#[derive(Debug)]
pub struct Poller {
    epoll: OwnedFd,
    wakeup: Wakeup,
    /// By key: whether the socket was reported since its owner last asked.
    reported: Mutex<BTreeMap<u64, Arc<AtomicBool>>>,
    /// By key: the wakers of resting lanes, which do not check `reported` by themselves.
    resting: Mutex<BTreeMap<u64, Waker>>,
    /// `Some` if the wakeup is edge-triggered. True if [`Poller::check`] has consumed an edge,
    /// which epoll does not report again: the next wait must then return at once.
    edge: Option<AtomicBool>,
    /// Number of sockets that carry data, plus those of resting lanes. While there are any, every
    /// round polls.
    urgent_sockets: AtomicUsize,
    /// See [`Poller::set_awake`].
    is_awake: AtomicBool,
    /// When [`Poller::check`] last polled the sockets, in nanoseconds.
    checked: AtomicU64,
    alarm: Mutex<Option<OwnedFd>>,
    ucx: OnceLock<Ucx>,
}

/// The result of one `epoll_wait`.
struct Polled {
    events: usize,
    /// Whether a wakeup or the alarm is among the events.
    is_woken: bool,
}

impl Poller {
    /// A poller without sockets.
    ///
    /// # Errors
    /// [`TransportError::Os`] when the process has no descriptor left.
    pub fn new() -> Result<Arc<Self>, TransportError> {
        Self::with(None)
    }

    /// A poller for a thread that sleeps only in [`Poller::wait`], never in an event loop of its
    /// own. Its wakeup need not be read, which saves a system call.
    ///
    /// # Errors
    /// As for [`Poller::new`].
    pub fn edge_triggered() -> Result<Arc<Self>, TransportError> {
        Self::with(Some(AtomicBool::new(false)))
    }

    fn with(edge: Option<AtomicBool>) -> Result<Arc<Self>, TransportError> {
        let flags = if edge.is_some() { EventFlags::IN | EventFlags::ET } else { EventFlags::IN };
        let epoll = epoll::create(CreateFlags::CLOEXEC).map_err(TransportError::os("epoll"))?;
        let wakeup = Wakeup::new()?;
        epoll::add(&epoll, &wakeup, EventData::new_u64(OWN), flags)
            .map_err(TransportError::os("epoll_ctl"))?;
        Ok(Arc::new(Self {
            epoll,
            wakeup,
            reported: Mutex::default(),
            resting: Mutex::default(),
            edge,
            urgent_sockets: AtomicUsize::new(0),
            is_awake: AtomicBool::new(false),
            checked: AtomicU64::new(0),
            alarm: Mutex::new(None),
            ucx: OnceLock::new(),
        }))
    }

    /// Drives this worker from now on, and wakes for its events.
    ///
    /// # Errors
    /// The system watches no more descriptors, or the poller has a worker.
    pub fn drive(&self, ucx: Ucx) -> io::Result<()> {
        let key = EventData::new_u64(ucx.as_fd().as_raw_fd() as u64);
        epoll::add(&self.epoll, &ucx, key, EventFlags::IN)?;
        self.ucx.set(ucx).map_err(|_| io::ErrorKind::AlreadyExists)?;
        self.wake();
        Ok(())
    }

    /// The worker of [`Poller::drive`].
    pub fn ucx(&self) -> Option<&Ucx> {
        self.ucx.get()
    }

    /// Arms the UCX worker; if that allows no unlimited sleep, wakes the poller. Call it last
    /// before the thread sleeps in an event loop of its own.
    pub fn arm(&self) {
        if self.ucx().is_some_and(|ucx| ucx.arm() != Duration::MAX) {
            self.wake();
        }
    }

    /// A wakeup for one process that is not trusted. The poller never reads or writes it, so the
    /// process can neither block this thread nor take the signals of others. It works for as long
    /// as any process has a descriptor of it, so the caller may close its own.
    ///
    /// # Errors
    /// [`TransportError::Os`] when the process has no descriptor left.
    ///
    /// # Panics
    /// If the poller is not [edge-triggered](Poller::edge_triggered).
    pub fn separate_wakeup(&self) -> Result<Wakeup, TransportError> {
        assert!(self.edge.is_some(), "only an edge-triggered poller leaves its wakeups unread");
        let wakeup = Wakeup::new()?;
        epoll::add(&self.epoll, &wakeup, EventData::new_u64(OWN), EventFlags::IN | EventFlags::ET)
            .map_err(TransportError::os("epoll_ctl"))?;
        Ok(wakeup)
    }

    /// The poller's own wakeup, for processes that this one trusts.
    pub fn wakeup(&self) -> &Wakeup {
        &self.wakeup
    }

    /// Ends the current or the next [`Poller::wait`].
    pub fn wake(&self) {
        // Writing to an eventfd fails only if it is full, and then it wakes anyway.
        self.wakeup.wake().ok();
    }

    /// While this is `true`, [`Poller::ask_for_round`] saves its system call. So after setting
    /// `false`, the thread must do one complete round before it sleeps.
    pub fn set_awake(&self, is_awake: bool) {
        self.is_awake.store(is_awake, Relaxed);
        fence(SeqCst);
    }

    /// Makes sure that a round sees what was handed over before this call.
    pub fn ask_for_round(&self) {
        fence(SeqCst);
        if !self.is_awake.load(Relaxed) {
            self.wake();
        }
    }

    /// Notes which sockets are ready, if a round at this time needs to know. Never waits, and
    /// leaves the wakeup as it is.
    ///
    /// # Errors
    /// The error of the system.
    #[inline]
    pub fn check(&self, now: Nanos) -> io::Result<()> {
        self.ucx().map(Ucx::progress);
        let is_due = now.since(Nanos(self.checked.load(Relaxed))) >= SIGNALS_EVERY;
        if is_due || self.urgent_sockets.load(Relaxed) > 0 {
            self.checked.store(now.0, Relaxed);
            if self.poll(Duration::ZERO)?.is_woken
                && let Some(edge) = &self.edge
            {
                edge.store(true, Relaxed);
            }
        }
        Ok(())
    }

    /// Sleeps until the wakeup is set or a socket is ready, and clears the wakeup. Returns false if
    /// neither happened: after the timeout, up to a millisecond before, or after a Unix signal.
    ///
    /// # Errors
    /// The error of the system when it cannot wait at all.
    pub fn wait(&self, timeout: Duration) -> io::Result<bool> {
        let Some(ucx) = self.ucx() else { return self.sleep(timeout) };
        let allowed = if timeout.is_zero() { timeout } else { ucx.arm().min(timeout) };
        let is_woken = self.sleep(allowed)?;
        ucx.resume();
        Ok(is_woken || allowed < timeout)
    }

    fn sleep(&self, timeout: Duration) -> io::Result<bool> {
        if self.edge.as_ref().is_some_and(|edge| edge.swap(false, Relaxed)) {
            return Ok(true);
        }
        // The timeout of epoll is in whole milliseconds.
        let whole = Duration::from_millis(timeout.as_millis().min(i32::MAX as u128) as u64);
        if whole.is_zero() && !timeout.is_zero() {
            let mut fds = [PollFd::new(&self.epoll, PollFlags::IN)];
            match rustix::event::poll(&mut fds, Some(&timespec(timeout))) {
                Ok(0) | Err(Errno::INTR) => return Ok(false),
                polled => polled?,
            };
        }
        let Polled { events, is_woken } = self.poll(whole)?;
        if is_woken && self.edge.is_none() {
            self.wakeup.clear()?;
        }
        Ok(events > 0)
    }

    /// Makes the descriptor readable after this time, or never, for a thread that sleeps in an
    /// event loop of its own. Replaces the earlier alarm.
    ///
    /// # Errors
    /// The process has no descriptor left.
    pub fn set_alarm(&self, after: Option<Duration>) -> io::Result<()> {
        let mut alarm = self.alarm.locked();
        if alarm.is_none() && after.is_some() {
            let timer =
                rustix::time::timerfd_create(TimerfdClockId::Monotonic, TimerfdFlags::CLOEXEC)?;
            epoll::add(&self.epoll, &timer, EventData::new_u64(OWN), EventFlags::IN)?;
            *alarm = Some(timer);
        }
        let Some(timer) = &*alarm else { return Ok(()) };
        // Zero means never.
        let after = after.map_or(Duration::ZERO, |after| after.max(Duration::from_nanos(1)));
        let once = Itimerspec { it_interval: timespec(Duration::ZERO), it_value: timespec(after) };
        rustix::time::timerfd_settime(timer, TimerfdTimerFlags::empty(), &once)?;
        Ok(())
    }

    /// Calls `epoll_wait` once, marks the sockets that are ready, and wakes their resting lanes.
    fn poll(&self, timeout: Duration) -> io::Result<Polled> {
        let mut events = [MaybeUninit::<Event>::uninit(); EVENTS_MAX];
        let events = match epoll::wait(&self.epoll, &mut events, Some(&timespec(timeout))) {
            Ok((events, _)) => &*events,
            Err(Errno::INTR) => &[],
            Err(errno) => return Err(errno.into()),
        };
        let mut is_woken = false;
        for key in events.iter().map(|event| event.data.u64()) {
            if key == OWN {
                is_woken = true;
            } else if let Some(reported) = self.reported.locked().get(&key) {
                reported.store(true, Relaxed);
                self.end_rest(key).into_iter().for_each(Waker::wake);
            }
        }
        Ok(Polled { events: events.len(), is_woken })
    }

    fn end_rest(&self, key: u64) -> Option<Waker> {
        let waker = self.resting.locked().remove(&key)?;
        self.urgent_sockets.fetch_sub(1, Relaxed);
        Some(waker)
    }
}

impl AsFd for Poller {
    /// Readable while [`Poller::wait`] would return at once.
    fn as_fd(&self) -> BorrowedFd<'_> {
        self.epoll.as_fd()
    }
}

fn timespec(time: Duration) -> Timespec {
    let tv_sec = time.as_secs().try_into().unwrap_or(i64::MAX);
    Timespec { tv_sec, tv_nsec: time.subsec_nanos().into() }
}

/// A socket that a poller may watch. Without a poller, it always counts as ready.
#[derive(Debug)]
pub struct Watched<S: AsFd> {
    socket: S,
    carries: Carries,
    poller: Option<Arc<Poller>>,
    reported: Arc<AtomicBool>,
    wants_room: bool,
}

impl<S: AsFd> Watched<S> {
    /// A socket that no poller watches yet.
    pub fn new(socket: S, carries: Carries) -> Self {
        // Begin as ready: the socket's owner may have buffered bytes, which epoll cannot report.
        let reported = Arc::new(AtomicBool::new(true));
        Self { socket, carries, poller: None, reported, wants_room: false }
    }

    /// Lets this poller watch the socket.
    ///
    /// # Errors
    /// The system watches no more descriptors.
    pub fn watch(&mut self, poller: &Arc<Poller>) -> io::Result<()> {
        self.unwatch();
        epoll::add(&poller.epoll, &self.socket, EventData::new_u64(self.key()), self.interest())?;
        poller.reported.locked().insert(self.key(), Arc::clone(&self.reported));
        poller.urgent_sockets.fetch_add(usize::from(self.carries == Carries::Data), Relaxed);
        self.poller = Some(Arc::clone(poller));
        Ok(())
    }

    /// Whether a poller watches the socket.
    pub fn is_watched(&self) -> bool {
        self.poller.is_some()
    }

    /// Stops watching. A socket that has ended is always ready, and would keep its thread awake.
    pub fn unwatch(&mut self) {
        let Some(poller) = self.poller.take() else { return };
        // It cannot fail: the socket is open, and was added.
        epoll::delete(&poller.epoll, &self.socket).ok();
        poller.reported.locked().remove(&self.key());
        poller.end_rest(self.key());
        poller.urgent_sockets.fetch_sub(usize::from(self.carries == Carries::Data), Relaxed);
    }

    /// Whether the socket may be ready. Each report counts once.
    #[inline]
    pub fn take_ready(&mut self) -> bool {
        self.poller.is_none() || self.reported.load(Relaxed) && self.reported.swap(false, Relaxed)
    }

    /// Has the poller fire the waker once, when the socket is ready; false if it has no poller.
    pub fn rest(&mut self, waker: Waker) -> bool {
        let Some(poller) = &self.poller else { return false };
        let earlier = poller.resting.locked().insert(self.key(), waker);
        poller.urgent_sockets.fetch_add(earlier.is_none().into(), Relaxed);
        true
    }

    /// Sets whether the socket is also ready when it has room for more bytes.
    ///
    /// # Errors
    /// The error of the system.
    pub fn want_room(&mut self, wants_room: bool) -> io::Result<()> {
        if core::mem::replace(&mut self.wants_room, wants_room) != wants_room
            && let Some(poller) = &self.poller
        {
            let key = EventData::new_u64(self.key());
            epoll::modify(&poller.epoll, &self.socket, key, self.interest())?;
        }
        Ok(())
    }

    fn interest(&self) -> EventFlags {
        if self.wants_room { EventFlags::IN | EventFlags::OUT } else { EventFlags::IN }
    }

    fn key(&self) -> u64 {
        self.socket.as_fd().as_raw_fd() as u64
    }
}

impl<S: AsFd> Deref for Watched<S> {
    type Target = S;

    fn deref(&self) -> &S {
        &self.socket
    }
}

impl<S: AsFd> DerefMut for Watched<S> {
    fn deref_mut(&mut self) -> &mut S {
        &mut self.socket
    }
}

impl<S: AsFd> Drop for Watched<S> {
    /// Closing the socket is not enough: a forked child may keep it open.
    fn drop(&mut self) {
        self.unwatch();
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::io::Write;
    use std::os::unix::net::UnixStream;

    const LONG: Duration = Duration::from_secs(60);

    fn is_readable(poller: &Poller, within: Duration) -> bool {
        let mut fds = [PollFd::new(poller, PollFlags::IN)];
        rustix::event::poll(&mut fds, Some(&timespec(within))).unwrap() > 0
    }

    #[test]
    fn wakeup_ends_one_wait() {
        let poller = Poller::new().unwrap();
        poller.wake();
        poller.check(Nanos(u64::MAX)).unwrap();
        assert!(poller.wait(LONG).unwrap(), "a check leaves the wakeup");
        assert!(!poller.wait(Duration::from_micros(100)).unwrap());
    }

    #[test]
    fn jammed_wakeup_of_one_peer_hinders_nobody_else() {
        let poller = Poller::edge_triggered().unwrap();
        // Only the duplicates stay open, as after a handshake.
        let [jammed, other] =
            [(); 2].map(|()| poller.separate_wakeup().unwrap().try_clone().unwrap());
        rustix::fs::fcntl_setfl(&jammed, rustix::fs::OFlags::empty()).unwrap();
        rustix::io::write(&jammed, &(u64::MAX - 1).to_ne_bytes()).unwrap();
        assert!(poller.wait(LONG).unwrap());
        for _ in 0..10_000 {
            assert!(!poller.wait(Duration::ZERO).unwrap());
            other.wake().unwrap();
            assert!(poller.wait(LONG).unwrap());
            poller.wake();
            assert!(poller.wait(LONG).unwrap());
        }
    }

    #[test]
    fn only_sockets_with_bytes_are_ready() {
        let poller = Poller::new().unwrap();
        let mut pairs = [(); 2].map(|()| {
            let (near, far) = UnixStream::pair().unwrap();
            let mut near = Watched::new(near, Carries::Data);
            near.watch(&poller).unwrap();
            assert!(near.take_ready() && !near.take_ready());
            (near, far)
        });
        pairs[1].1.write_all(b"x").unwrap();
        poller.check(Nanos(0)).unwrap();
        assert_eq!(pairs.each_mut().map(|(near, _)| near.take_ready()), [false, true]);
        pairs[1].0.unwatch();
        assert!(!poller.wait(Duration::ZERO).unwrap());
        pairs[0].0.want_room(true).unwrap();
        assert!(poller.wait(LONG).unwrap() && pairs[0].0.take_ready());
    }

    #[test]
    fn alarm_makes_descriptor_readable_until_replaced() {
        let poller = Poller::new().unwrap();
        poller.set_alarm(Some(Duration::ZERO)).unwrap();
        assert!(is_readable(&poller, LONG));
        poller.set_alarm(None).unwrap();
        assert!(!is_readable(&poller, Duration::ZERO));
    }
}

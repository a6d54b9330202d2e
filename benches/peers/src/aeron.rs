//! Peer: Aeron between two processes that spin, each on its own core.
//!
//! No core is left for a driver, so a side runs it in its own loop. Over UDP each side has a
//! driver, as on two machines, and runs it in every turn. Over IPC no message passes through the
//! driver: the measuring side has the only one, and runs it rarely.

use crate::failure::Result;
use crate::machine::{OtherSide, time};
use crate::percentiles::Percentiles;
use rusteron_media_driver::bindings::aeron_threading_mode_t;
use rusteron_media_driver::{
    Aeron, AeronCError, AeronContext, AeronDriver, AeronDriverContext, AeronExclusivePublication,
    AeronSubscription, Handlers, IntoCString as _,
};
use std::hint::{black_box, spin_loop};
use std::net::UdpSocket;
use std::time::{Duration, Instant};
use tempfile::TempDir;

/// Turns of a waiting side between two looks at the clock, and at a driver for IPC.
const RARELY: u32 = 4096;
/// Time after which the other side counts as gone.
const WITHIN: Duration = Duration::from_secs(120);
/// Round trips before a measurement.
const WARM_UP: usize = 1000;
/// Messages that one poll takes at most.
const BATCH: usize = 256;
/// The first byte of a message that the other side sends back.
const ANSWER: u8 = 1;

/// How messages travel.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Medium {
    /// Shared memory.
    Ipc,
    /// Datagrams over loopback.
    Udp,
}

/// The measuring side, connected to the other one.
pub struct Pair {
    /// Ended first, or it would report the end of the driver.
    _other: OtherSide,
    side: Side,
    /// The files of the drivers; removed last.
    _dir: TempDir,
}

impl Pair {
    /// Starts the other side, and waits until it answers.
    pub fn start(medium: Medium) -> Self {
        let dir = tempfile::Builder::new().prefix("zepto-peers-").tempdir_in("/dev/shm");
        let dir = dir.expect("a directory in shared memory");
        let sockets = [(); 2].map(|()| UdpSocket::bind("127.0.0.1:0").expect("a free port"));
        let [there, back] = sockets.map(|socket| match medium {
            Medium::Ipc => "aeron:ipc".to_owned(),
            Medium::Udp => format!("aeron:udp?endpoint={}", socket.local_addr().expect("a port")),
        });
        let name = format!("{} {there} {back}", dir.path().display());
        let mut side = Side::open(&name, true).expect("a client of Aeron");
        let other = OtherSide::start("aeron", &name);
        (0..WARM_UP).for_each(|_| side.round_trip());
        Self { _other: other, side, _dir: dir }
    }

    /// The times from sending 64 bytes until they are back.
    pub fn round_trips(mut self, lasts: Duration) -> Result<Percentiles> {
        Percentiles::of_calls(lasts, |_| {
            self.side.round_trip();
            Ok(())
        })
    }

    /// Nanoseconds for half of a round trip.
    pub fn one_way(mut self, trips: usize) -> f64 {
        time(trips * 2, || (0..trips).for_each(|_| self.side.round_trip()))
    }

    /// Nanoseconds for each of many messages, until the last one is taken.
    pub fn stream(mut self, messages: usize) -> f64 {
        time(messages, || {
            (1..messages).for_each(|_| self.side.send(&black_box([0; 64])));
            self.side.round_trip();
        })
    }
}

/// Runs the other side, until it is ended.
pub fn serve(name: &str) {
    let mut side = Side::open(name, false).expect("a client of Aeron");
    loop {
        let message = side.receive();
        side.send(&message);
    }
}

struct Side {
    publication: AeronExclusivePublication,
    subscription: AeronSubscription,
    _client: Aeron,
    driver: Option<(AeronDriver, AeronDriverContext)>,
    is_udp: bool,
    turns: u32,
    begun: Instant,
}

impl Side {
    /// `name` has the directory, and the channels to the other side and back.
    fn open(name: &str, is_near: bool) -> std::result::Result<Self, AeronCError> {
        let parts: Vec<&str> = name.split(' ').collect();
        let is_udp = parts[1].starts_with("aeron:udp");
        let (out, back) = if is_near { (1, 2) } else { (2, 1) };
        let dir = format!("{}/{}", parts[0], if is_udp { out } else { 0 }).into_c_string();
        let mut driver = None;
        if is_near || is_udp {
            let context = AeronDriverContext::new()?;
            context.set_dir(&dir)?;
            context.set_threading_mode(aeron_threading_mode_t::AERON_THREADING_MODE_INVOKER)?;
            // No page faults in a measurement, and buffers about as small as a lane's.
            context.set_term_buffer_sparse_file(false)?;
            context.set_term_buffer_length(1 << 20)?;
            context.set_ipc_term_buffer_length(1 << 20)?;
            let started = AeronDriver::new(&context)?;
            started.start(true)?;
            started.main_do_work()?;
            driver = Some((started, context));
        }
        let context = AeronContext::new()?;
        context.set_dir(&dir)?;
        context.set_pre_touch_mapped_memory(true)?;
        let client = Aeron::new(&context)?;
        client.start()?;
        let channel = |which: usize| parts[which].into_c_string();
        let publishing = client.async_add_exclusive_publication(&channel(out), out as i32)?;
        let none = Handlers::NONE;
        let subscribing = client.async_add_subscription(&channel(back), back as i32, none, none)?;
        let driving = driver.as_ref().map(|(driver, _)| driver);
        let publication = added(driving, || publishing.poll())?;
        let subscription = added(driving, || subscribing.poll())?;
        let begun = Instant::now();
        Ok(Self { publication, subscription, _client: client, driver, is_udp, turns: 0, begun })
    }

    fn round_trip(&mut self) {
        self.send(&black_box([ANSWER; 64]));
        black_box(self.receive());
    }

    fn send(&mut self, message: &[u8; 64]) {
        while let Err(error) = self.publication.offer(message) {
            assert!(error.is_retryable(), "Aeron takes no message: {error:?}");
            // Only the driver makes room.
            self.turn(true);
        }
    }

    /// Takes messages until one of them begins with [`ANSWER`].
    fn receive(&mut self) -> [u8; 64] {
        let mut found = None;
        loop {
            let take = |bytes: &[u8], _| {
                if bytes[0] == ANSWER {
                    found = bytes.try_into().ok();
                }
            };
            let taken = self.subscription.poll_fn(take, BATCH).expect("a subscription in order");
            match found {
                Some(message) => return message,
                None if taken == 0 => self.turn(self.is_udp),
                None => {}
            }
        }
    }

    /// One turn of waiting.
    fn turn(&mut self, needs_driver: bool) {
        self.turns = self.turns.wrapping_add(1);
        let is_rare = self.turns.is_multiple_of(RARELY);
        assert!(!is_rare || self.begun.elapsed() < WITHIN, "the other side does not answer");
        match &self.driver {
            Some((driver, _)) if needs_driver || is_rare => {
                driver.main_do_work().expect("a driver in order");
            }
            _ => spin_loop(),
        }
    }
}

/// Waits for a publication or a subscription. The client gives up if its driver does not answer.
fn added<T>(
    driver: Option<&AeronDriver>,
    poll: impl Fn() -> std::result::Result<Option<T>, AeronCError>,
) -> std::result::Result<T, AeronCError> {
    loop {
        driver.map(AeronDriver::main_do_work).transpose()?;
        match poll()? {
            Some(added) => return Ok(added),
            None => std::thread::yield_now(),
        }
    }
}

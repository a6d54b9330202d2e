//! TCP, RDMA or shared memory between processes, through UCX.
//!
//! A region consists of local lines, the *staging*, and a *channel* to its reader. The reader
//! allocates memory that mirrors the region, and tells the writer where it is. Until then, written
//! lines wait in the staging. There are three [`Way`]s into that memory.
//!
//! The two ends of a [`Paired`] lane have an authenticated connection beside UCX. It carries that
//! address with its remote key, the *grant*, and each end has a [`Path`], which wakes the other one
//! and shows that UCX still delivers.
//!
//! # Failures
//! * *UCX is not installed*: the error of [`Ucx::open`] names the package. No binary links to UCX.
//! * *The peer is killed*: its endpoint fails, and [`Remote::is_left`] returns true. With shared
//!   memory alone (`UCX_TLS=shm`) this is not detected. Mapped memory still accepts lines, but no
//!   process reads them. Only data that the peer writes back counts; a failure detector decides.
//! * *The peer's process is stopped*: over TCP, some megabytes are still sent. Later messages wait
//!   here, with their slots merged, until a failure detector decides. If a message of a closed lane
//!   has waited for [`UcxOptions::close_timeout`], the endpoint is closed and drops all messages.
//! * *A peer resets a connection of UCX's own TCP during its handshake*: before UCX 1.24, the
//!   process may abort. So these versions use their TCP only if they are told to (see `context`).
//! * *This process exits*: see `gate`.
//! * *One end is dropped*: it notifies the other end, whose [`Region::is_left`] or
//!   [`Remote::is_left`] then returns true. An end that has no grant yet cannot send that
//!   notice, so a caller that waits for a lane to open watches the other connection, too.
//!   Messages for a region that is gone are dropped.
//!
//! Only [`Ucx::progress`] makes progress: without it, no end receives anything over TCP.
//!
//! [`Region::is_left`]: crate::Region::is_left
//! [`Remote::is_left`]: crate::Remote::is_left

mod arrivals;
mod channel;
mod context;
mod gate;
mod inbox;
mod library;
mod link;
mod locked;
mod memory;
mod paired;
mod peers;
mod printed;
mod queue;
mod region;
mod region_address;
mod remote;
mod segment;
mod sys;
mod worker;

pub use channel::Sent;
pub use context::UcxOptions;
pub use library::{LIBRARY, UcxError};
pub use link::Path;
pub use paired::Paired;
pub use region::UcxRegion;
pub use remote::UcxRemote;

/// Decoders of data from peers, for fuzz targets.
pub mod decoders {
    pub use super::arrivals::{Head, Word};
    pub use super::inbox::Inbox;
    pub use super::memory::Key;
    pub use super::paired::Grant;
    pub use super::region_address::RegionAddress;
}

use crate::transport::TransportError;
use context::Context;
use core::fmt;
use core::time::Duration;
use locked::Locked;
use std::os::fd::{AsFd, BorrowedFd};
use std::sync::Arc;
use worker::Worker;

/// The reader's memory has one more line than the region, the *status line*. This word of it is set
/// once everything that was written before the channel opened has arrived: to one more than the
/// writer's [`Way`].
const READY: usize = 0;
/// Word of the status line: set when the writer has closed the region.
const CLOSED: usize = 1;
/// Word of the status line: the region's number, by which a writer recognizes mapped memory.
const REGION_NUMBER: usize = 2;
/// Word of the status line: counts the writer's heartbeats.
const BEATS: usize = 3;
/// Word of the status line: counts the wakeups that the writer has asked for.
const ASKED: usize = 4;
/// Word of the status line: the reader's last request that the writer has answered with a wakeup.
const WOKEN: usize = 5;

/// How lines get into the memory of their reader.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Way {
    /// The reader's worker checks each message, and copies its lines.
    Messages,
    /// The devices write them: one-sided RDMA.
    Puts,
    /// The writer is on the same machine, and copies them as in [`crate::shm`].
    Mapped,
}

impl Way {
    /// All of them, in order.
    pub const ALL: [Self; 3] = [Self::Messages, Self::Puts, Self::Mapped];
}

/// The transport over UCX: one worker. Clones share it; each sending thread should have its own.
/// Any thread may use it.
#[derive(Clone)]
pub struct Ucx {
    worker: Arc<Worker>,
}

impl Ucx {
    /// Creates a worker. The first call opens UCX for the whole process, with its `UCX_*`
    /// variables.
    ///
    /// # Errors
    /// UCX is missing or unusable, or it is open with other options. The error describes what to
    /// do.
    pub fn open(options: &UcxOptions) -> Result<Self, UcxError> {
        Self::check(options, 1)?;
        let context = Context::get(options)?;
        // Determined now, because opening a lane should not take that time.
        context.place();
        let locked = Locked::reserve(context.rdma_devices.len() as u64 * locked::DEVICE_BYTES)?;
        let worker = Worker::open(context, locked).map_err(|error| match error {
            TransportError::Ucx { call, reason } => UcxError::Call { call, reason },
            other => UcxError::Call { call: "ucp_worker_create", reason: other.to_string() },
        })?;
        Ok(Self { worker: Arc::new(worker) })
    }

    /// Opens UCX, and checks that the process may lock the memory of so many more workers.
    ///
    /// # Errors
    /// As for [`Self::open`].
    pub fn check(options: &UcxOptions, workers: u16) -> Result<(), UcxError> {
        let each = match Context::get(options)?.rdma_devices.len() as u64 {
            0 => 0,
            devices => devices * locked::DEVICE_BYTES + locked::RINGS_BYTES,
        };
        Locked::reserve(each * u64::from(workers)).map(drop)
    }

    /// Drives outstanding work and returns how much was done; zero if nothing was outstanding.
    pub fn progress(&self) -> usize {
        self.worker.progress()
    }

    /// As [`Self::progress`], for a thread other than the one that sleeps on the worker.
    pub fn help(&self) {
        self.worker.help();
    }

    /// Wakes the thread that sleeps on the worker.
    pub fn wake(&self) {
        self.worker.wake();
    }

    /// Prepares a sleep on the worker's descriptor, and returns how long it may be.
    pub(crate) fn arm(&self) -> Duration {
        self.worker.arm()
    }

    /// Takes in what has arrived during a sleep.
    pub(crate) fn resume(&self) {
        self.worker.resume();
    }

    /// Transports of all endpoints, such as `sysv`, `tcp` or `rc_mlx5`, as they were when each
    /// endpoint was created. Endpoints with the same transport repeat its name.
    pub fn lanes(&self) -> Vec<String> {
        self.worker.lanes()
    }

    /// Number of peers' regions that this worker writes in this way.
    pub fn regions(&self, way: Way) -> usize {
        self.worker.regions(way)
    }
}

impl AsFd for Ucx {
    fn as_fd(&self) -> BorrowedFd<'_> {
        // SAFETY: the descriptor is open as long as the worker.
        unsafe { BorrowedFd::borrow_raw(self.worker.descriptor) }
    }
}

impl fmt::Debug for Ucx {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Ucx").finish_non_exhaustive()
    }
}

/// The state of UCX in this process.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct UcxReport {
    /// Version of the library.
    pub version: String,
    /// Whether UCX has patched `mmap` and similar functions to notice when memory is unmapped. It
    /// does so when it is loaded, unless `UCX_MEM_EVENTS=n` is set.
    pub is_hooked: bool,
    /// Network devices that UCX may use; `None` means all.
    pub devices: Option<String>,
    /// The RDMA devices among them.
    pub rdma_devices: Vec<String>,
    /// Whether UCX is kept off its own TCP.
    pub avoids_tcp: bool,
    /// Bytes of locked memory that workers and lanes have reserved.
    pub locked_bytes: u64,
    /// `ulimit -l` in bytes, if there is a limit.
    pub locked_bytes_max: Option<u64>,
    /// The environment variables for UCX, as `UCX_NAME=value`.
    pub variables: Vec<String>,
}

/// Returns the state of UCX in this process; `None` before [`Ucx::open`].
pub fn report() -> Option<UcxReport> {
    let context = Context::opened()?;
    let name = |(name, value): (std::ffi::OsString, std::ffi::OsString)| {
        let name = name.to_string_lossy().into_owned();
        name.starts_with("UCX_").then(|| format!("{name}={}", value.to_string_lossy()))
    };
    let mut variables: Vec<String> = std::env::vars_os().filter_map(name).collect();
    variables.sort();
    let version = context.ucp.version.clone();
    let variable = std::env::var("UCX_NET_DEVICES").ok();
    let devices = variable.or_else(|| context.options.devices.clone());
    Some(UcxReport {
        version,
        is_hooked: context.ucp.is_hooked(),
        devices,
        rdma_devices: context.rdma_devices.iter().cloned().collect(),
        avoids_tcp: context.avoids_tcp,
        locked_bytes: locked::reserved(),
        locked_bytes_max: locked::limit(),
        variables,
    })
}

/// The address that the reader of a region needs: some hundred bytes, to be passed on unchanged.
#[derive(Clone, Debug)]
pub struct UcxAddress(pub Vec<u8>);

#[cfg(test)]
mod tests {
    use super::*;
    use crate::transport::{Region, Transport};
    use arrivals::Lines;

    #[test]
    fn writer_notices_failed_attach() {
        let options = UcxOptions { allows_tcp: true, ..UcxOptions::default() };
        let workers = [(); 2].map(|()| Ucx::open(&options).expect("UCX, for these tests"));
        let [here, there] = workers.clone().map(Paired::new);
        let (mut region, region_address) = here.register(1).expect("a region");
        let remote = there.connect(region_address, 1).expect("its reader");
        assert!(matches!(*remote.mirror.lines, Lines::Mapped(_)), "memory may be shared here");
        // As if another region had taken over the segment's number before the grant arrived.
        remote.mirror.status().store(REGION_NUMBER, !remote.mirror.number);
        here.give_grant(&there.take_grant().expect("a grant")).expect("it is intact");
        region.advance();
        assert!(region.is_left());
        assert!(Path::new(&region, &remote).is_none(), "so the handshake tells the reader");
        assert_eq!(Way::ALL.map(|way| workers[0].regions(way)), [0; 3]);
    }
}

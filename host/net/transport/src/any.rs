//! The transport of a lane, chosen when it opens: one enum, so that the code above it is compiled
//! once and every call is still dispatched statically. Slots are in local memory whatever the
//! transport, so writing and reading them takes no branch.
//!
//! A new transport is one more variant in each enum here.

use crate::lines::SharedLine;
use crate::shm::{Shm, ShmRegion, ShmRemote};
use crate::transport::{Line, Region, Remote, Transport, TransportError};
use crate::ucx::{Ucx, UcxRegion, UcxRemote};
use core::ops::Range;
use core::ptr::NonNull;
use std::os::fd::OwnedFd;

/// Any transport between processes.
#[derive(Clone)]
pub enum AnyTransport {
    /// Shared memory.
    Shm(Shm),
    /// Whatever UCX finds.
    Ucx(Ucx),
}

impl AnyTransport {
    /// The name of [`Self::Shm`] in the configuration of a node.
    pub const SHM: &'static str = "shm";
    /// The name of [`Self::Ucx`] in the configuration of a node.
    pub const UCX: &'static str = "ucx";
    /// The names of all transports.
    pub const NAMES: &'static [&'static str] = &[Self::SHM, Self::UCX];

    /// The name of this transport.
    pub fn name(&self) -> &'static str {
        match self {
            Self::Shm(_) => Self::SHM,
            Self::Ucx(_) => Self::UCX,
        }
    }
}

/// A region of [`AnyTransport`].
pub struct AnyRegion(Local, Either<ShmRegion, UcxRegion>);

/// The reading side of an [`AnyRegion`].
pub struct AnyRemote(Local, Either<ShmRemote, UcxRemote>);

enum Either<S, U> {
    Shm(S),
    Ucx(Box<U>),
}

/// The lines of the region beside it.
struct Local(NonNull<[SharedLine]>);

// SAFETY: lines are made of atomics, and move to another thread with their owner.
unsafe impl Send for Local {}

impl Local {
    #[inline(always)]
    fn lines(&self) -> &[SharedLine] {
        // SAFETY: their owner lives as long as this, and never moves them.
        unsafe { self.0.as_ref() }
    }
}

/// Calls the same method on whichever variant it is.
macro_rules! each {
    ($kind:ident, $value:expr, $inner:ident => $call:expr) => {
        match $value {
            $kind::Shm($inner) => $call,
            $kind::Ucx($inner) => $call,
        }
    };
}

/// New regions are in shared memory. A lane over UCX opens as one of [`crate::ucx::Paired`], and is
/// converted.
impl Transport for AnyTransport {
    type Region = AnyRegion;
    type Remote = AnyRemote;
    type Address = OwnedFd;

    fn register(&self, lines: usize) -> Result<(AnyRegion, OwnedFd), TransportError> {
        Shm.register(lines).map(|(region, address)| (region.into(), address))
    }

    fn connect(&self, address: OwnedFd, lines: usize) -> Result<AnyRemote, TransportError> {
        Shm.connect(address, lines).map(AnyRemote::from)
    }

    fn progress(&self) -> usize {
        each!(Self, self, transport => transport.progress())
    }
}

impl Region for AnyRegion {
    #[inline(always)]
    fn lines(&self) -> usize {
        self.0.lines().len()
    }

    #[inline(always)]
    fn write(&mut self, line: usize, value: &Line) {
        let line = &self.0.lines()[line];
        // SAFETY: in this process, only `self` and UCX know these lines. UCX reads those that were
        // put, which a sender writes again only after they have arrived.
        unsafe { line.write_alone(value) };
    }

    #[inline(always)]
    fn write_with(&mut self, line: usize, first: u64, value: &Line) {
        let line = &self.0.lines()[line];
        // SAFETY: as above.
        unsafe { line.write_alone(value) };
        line.write_word(0, first);
    }

    #[inline]
    fn read(&self, line: usize) -> Line {
        self.0.lines()[line].read()
    }

    #[inline]
    fn put(&mut self, lines: Range<usize>) {
        each!(Either, &mut self.1, region => region.put(lines));
    }

    #[inline]
    fn fence(&mut self) {
        each!(Either, &mut self.1, region => region.fence());
    }

    #[inline]
    fn store(&mut self, line: usize, word: usize, value: u64) {
        each!(Either, &mut self.1, region => region.store(line, word, value));
    }

    #[inline]
    fn advance(&mut self) {
        each!(Either, &mut self.1, region => region.advance());
    }

    #[inline]
    fn is_left(&self) -> bool {
        each!(Either, &self.1, region => region.is_left())
    }

    fn needs_proof(&self) -> bool {
        each!(Either, &self.1, region => region.needs_proof())
    }

    #[inline]
    fn wakes(&self) -> bool {
        each!(Either, &self.1, region => region.wakes())
    }
}

impl Remote for AnyRemote {
    #[inline(always)]
    fn lines(&self) -> usize {
        self.0.lines().len()
    }

    #[inline]
    fn get(&self, line: usize) -> Line {
        self.0.lines()[line].read()
    }

    #[inline]
    fn load(&self, line: usize, word: usize) -> u64 {
        each!(Either, &self.1, remote => remote.load(line, word))
    }

    #[inline]
    fn is_left(&self) -> bool {
        each!(Either, &self.1, remote => remote.is_left())
    }

    fn needs_proof(&self) -> bool {
        each!(Either, &self.1, remote => remote.needs_proof())
    }
}

impl From<ShmRegion> for AnyRegion {
    fn from(region: ShmRegion) -> Self {
        Self(Local(region.memory().into()), Either::Shm(region))
    }
}

impl From<ShmRemote> for AnyRemote {
    fn from(remote: ShmRemote) -> Self {
        Self(Local(remote.memory().into()), Either::Shm(remote))
    }
}

impl From<UcxRegion> for AnyRegion {
    fn from(region: UcxRegion) -> Self {
        Self(Local(region.memory().into()), Either::Ucx(Box::new(region)))
    }
}

impl From<UcxRemote> for AnyRemote {
    fn from(remote: UcxRemote) -> Self {
        Self(Local(remote.memory().into()), Either::Ucx(Box::new(remote)))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    crate::conformance!(shm, || {
        let transport = || AnyTransport::Shm(Shm);
        crate::conformance::Pair::new(transport(), transport(), || ())
    });
}

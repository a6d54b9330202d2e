//! Memory that one peer writes directly: by mapping it, or with a remote key.

use super::context::Context;
use super::locked::Locked;
use super::sys::{self, MAP_ALLOCATE, OK};
use super::{gate, segment};
use crate::lines::SharedLine;
use crate::transport::TransportError;
use core::ffi::c_void;
use core::ptr::{NonNull, null_mut};
use memmap2::{Advice, MmapMut, MmapRaw};
use std::io;

/// Lets a peer put into the memory of one region.
#[derive(Clone, PartialEq, Eq)]
pub struct Key {
    /// Where the memory begins.
    pub address: u64,
    /// The remote key, as UCX has packed it.
    pub packed: Vec<u8>,
}

/// Lines that UCX knows.
pub struct Memory {
    context: &'static Context,
    handle: sys::MemoryHandle,
    lines: NonNull<SharedLine>,
    count: usize,
    /// Number of the System V segment, by which a peer attaches it; `None` if it is other memory.
    pub segment: Option<i32>,
    /// The pages of [`Self::register`]. They go back to the system after the key is void.
    pages: Option<(MmapRaw, Locked)>,
}

// SAFETY: any thread may use the context of the handle, and the lines are made of atomics.
unsafe impl Send for Memory {}
// SAFETY: as above; only the lines change.
unsafe impl Sync for Memory {}

impl Memory {
    /// Lets UCX allocate lines, so that a peer on this machine can map them. They are zeroed only
    /// if they are a segment.
    pub fn allocate(context: &'static Context, count: usize) -> Result<Self, TransportError> {
        let mut memory = Self::map(context, null_mut(), count)?;
        memory.segment = segment::number_at(memory.lines.addr().get());
        Ok(memory)
    }

    /// Zeroed lines for a peer's puts. They have pages of their own, between two unused ones: UCX
    /// may round a registration to pages, and merge it with its neighbours.
    pub fn register(
        context: &'static Context,
        count: usize,
    ) -> Result<(Self, Key), TransportError> {
        let page = rustix::param::page_size();
        let bytes = (count * size_of::<SharedLine>()).next_multiple_of(page);
        let failed = |source| TransportError::NoMemory { bytes: bytes as u64, source };
        let locked = Locked::reserve(bytes as u64).map_err(io::Error::other).map_err(failed)?;
        let pages = MmapRaw::from(MmapMut::map_anon(bytes + 2 * page).map_err(failed)?);
        // After a fork, the device might write to the child's copy.
        pages.advise(Advice::DontFork).map_err(failed)?;
        let mut memory = Self::map(context, pages.as_mut_ptr().wrapping_add(page).cast(), count)?;
        memory.pages = Some((pages, locked));
        memory.key().map(|key| (memory, key))
    }

    fn key(&self) -> Result<Key, TransportError> {
        let _pass = gate::enter().ok_or_else(|| gate::too_late("ucp_rkey_pack"))?;
        let context = self.context;
        let mut start = null_mut();
        let mut bytes = 0;
        let pack = context.ucp.functions.ucp_rkey_pack;
        // SAFETY: the handle belongs to this context.
        let status = unsafe { pack(context.handle, self.handle, &raw mut start, &raw mut bytes) };
        context.check("ucp_rkey_pack", status)?;
        // SAFETY: the call has written `bytes` bytes there.
        let packed = unsafe { core::slice::from_raw_parts(start.cast::<u8>(), bytes) }.to_vec();
        // SAFETY: the buffer comes from the call above, and was copied.
        unsafe { (context.ucp.functions.ucp_rkey_buffer_release)(start) };
        Ok(Key { address: self.lines.addr().get() as u64, packed })
    }

    /// Registers the lines at an address, or allocates them for a null.
    fn map(
        context: &'static Context,
        address: *mut c_void,
        count: usize,
    ) -> Result<Self, TransportError> {
        let _pass = gate::enter().ok_or_else(|| gate::too_late("ucp_mem_map"))?;
        let functions = &context.ucp.functions;
        let length = count * size_of::<SharedLine>();
        let params = sys::MapParams {
            field_mask: sys::MAP_PARAM_ADDRESS | sys::MAP_PARAM_LENGTH | sys::MAP_PARAM_FLAGS,
            address,
            length,
            flags: if address.is_null() { MAP_ALLOCATE } else { 0 },
            room: Default::default(),
        };
        let mut handle = null_mut();
        // SAFETY: the context is open, and the parameters are as `sys` declares them.
        let status =
            unsafe { (functions.ucp_mem_map)(context.handle, &raw const params, &raw mut handle) };
        if status != OK {
            let source = io::Error::other(context.ucp.text(status));
            return Err(TransportError::NoMemory { bytes: length as u64, source });
        }
        // From here on, dropping `memory` unmaps it.
        let mut memory = Self {
            context,
            handle,
            lines: NonNull::dangling(),
            count: 0,
            segment: None,
            pages: None,
        };
        match NonNull::new(address) {
            Some(address) => memory.lines = address.cast(),
            None => memory.locate(length)?,
        }
        memory.count = count;
        Ok(memory)
    }

    fn locate(&mut self, length: usize) -> Result<(), TransportError> {
        let mut found = sys::MemoryAttributes {
            field_mask: sys::MEMORY_ADDRESS | sys::MEMORY_LENGTH,
            address: null_mut(),
            length: 0,
            room: Default::default(),
        };
        // SAFETY: the handle is valid, and `found` has room for the attributes.
        let status =
            unsafe { (self.context.ucp.functions.ucp_mem_query)(self.handle, &raw mut found) };
        let lines = NonNull::new(found.address.cast::<SharedLine>());
        match lines {
            Some(lines) if status == OK && found.length >= length && lines.is_aligned() => {
                self.lines = lines;
                Ok(())
            }
            _ if status == OK => {
                let reason = "UCX allocated other memory than requested".into();
                Err(TransportError::Ucx { call: "ucp_mem_map", reason })
            }
            _ => Err(self.context.failed("ucp_mem_query", status)),
        }
    }

    #[inline(always)]
    pub fn lines(&self) -> &[SharedLine] {
        // SAFETY: `count` aligned lines exist as long as `self`. A line is made of atomics, valid
        // for any bytes, so a peer may write it meanwhile.
        unsafe { core::slice::from_raw_parts(self.lines.as_ptr(), self.count) }
    }
}

impl Drop for Memory {
    fn drop(&mut self) {
        let Some(_pass) = gate::enter() else { return };
        // SAFETY: the handle belongs to this context, and nothing refers to the memory any more.
        let status =
            unsafe { (self.context.ucp.functions.ucp_mem_unmap)(self.context.handle, self.handle) };
        debug_assert_eq!(status, OK, "memory that was mapped is unmapped");
    }
}

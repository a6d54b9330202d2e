//! The UCX context, one per process, and memory that peers write.

use super::library::{LIBRARY, Ucp, UcxError};
use super::sys::{self, FEATURE_MESSAGES, MAP_ALLOCATE, OK};
use super::{gate, segment};
use crate::lines::SharedLine;
use crate::transport::TransportError;
use core::fmt;
use core::ptr::{NonNull, null, null_mut};
use core::time::Duration;
use std::ffi::CString;
use std::io;
use std::sync::{Mutex, OnceLock};
use zepto_core::hash::digest;
use zepto_core::limits::UCX_LAST_WORD_TIMEOUT_MS;
use zepto_core::lock::Lock;

/// libucp with its context. It lives as long as the process, because addresses that other processes
/// have received cannot be revoked.
pub struct Context {
    pub ucp: Ucp,
    pub handle: sys::ContextHandle,
    /// The options with which it was opened.
    pub options: UcxOptions,
    process: u32,
    place: OnceLock<Place>,
}

// SAFETY: several threads may use the context (`workers_shared`).
unsafe impl Send for Context {}
// SAFETY: as above.
unsafe impl Sync for Context {}

/// Identifies processes that can share memory. The first hash is of the kernel's boot id, the
/// second of the user and of its IPC and user namespaces.
pub type Place = [u64; 2];
const NOWHERE: Place = [0; 2];

/// Settings for UCX in addition to its environment variables.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct UcxOptions {
    /// The library: a name that the loader finds, or a path. The default is [`super::LIBRARY`].
    pub library: String,
    /// Network devices that UCX may use; `None` means all. `UCX_NET_DEVICES` takes precedence.
    pub devices: Option<String>,
    /// Time for a peer to take a message of a closed lane. After that, the endpoint to the peer is
    /// closed, and with it every lane to this peer. The default is 30 s: a peer that was stopped
    /// for less time keeps its other lanes.
    pub close_timeout: Duration,
}

impl Default for UcxOptions {
    fn default() -> Self {
        let close_timeout = Duration::from_millis(UCX_LAST_WORD_TIMEOUT_MS);
        Self { library: LIBRARY.into(), devices: None, close_timeout }
    }
}

impl fmt::Display for UcxOptions {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let devices = self.devices.as_deref().unwrap_or("all");
        let (library, timeout) = (&self.library, self.close_timeout);
        write!(f, "library {library}, network devices {devices}, close timeout {timeout:?}")
    }
}

static OPENED: Mutex<Option<&'static Context>> = Mutex::new(None);

impl Context {
    /// Returns the process's context; the first call opens it.
    ///
    /// # Errors
    /// See [`UcxError`]. A retry may succeed; it may use other options only if no context is open.
    pub fn get(options: &UcxOptions) -> Result<&'static Self, UcxError> {
        let mut opened = OPENED.locked();
        match *opened {
            Some(context) if context.process != std::process::id() => Err(UcxError::Forked),
            Some(context) if context.options == *options => Ok(context),
            Some(context) => Err(UcxError::Other { before: context.options.to_string() }),
            None => {
                let context: &'static Self = Box::leak(Box::new(Self::open(options)?));
                *opened = Some(context);
                // Determined now, because opening a lane should not take that time.
                context.place();
                Ok(context)
            }
        }
    }

    /// The process's context, if it is open.
    pub fn opened() -> Option<&'static Self> {
        *OPENED.locked()
    }

    fn open(options: &UcxOptions) -> Result<Self, UcxError> {
        let ucp = Ucp::load(&options.library)?;
        let failed = |call, status| UcxError::Call { call, reason: ucp.text(status) };
        let late = || UcxError::Call { call: "ucp_init", reason: gate::TOO_LATE.into() };
        let _pass = gate::enter().ok_or_else(late)?;
        let config = configure(&ucp, options)?;
        let params = sys::ContextParams {
            field_mask: sys::PARAM_FEATURES | sys::PARAM_WORKERS_SHARED,
            features: FEATURE_MESSAGES,
            workers_shared: 1,
            ..Default::default()
        };
        let mut handle = null_mut();
        let init = ucp.functions.ucp_init_version;
        // SAFETY: `sys` declares the parameters of version 1.12, and UCX created the configuration.
        let status = unsafe { init(1, 12, &raw const params, config, &raw mut handle) };
        // SAFETY: the configuration is not used after this.
        unsafe { (ucp.functions.ucp_config_release)(config) };
        if status != OK {
            return Err(failed("ucp_init_version", status));
        }
        let (options, process) = (options.clone(), std::process::id());
        Ok(Self { ucp, handle, options, process, place: OnceLock::new() })
    }

    /// Equal for two processes that can share memory. `NOWHERE`, which matches none, if UCX may
    /// not.
    pub fn place(&'static self) -> Place {
        let can_share = || Memory::map(self, 1).is_ok_and(|memory| memory.segment.is_some());
        *self.place.get_or_init(|| if can_share() { place() } else { NOWHERE })
    }

    /// Whether a process at this place can share memory with this process.
    pub fn can_share_with(&'static self, place: Place) -> bool {
        place == self.place() && place != NOWHERE
    }

    pub fn failed(&self, call: &'static str, status: sys::Status) -> TransportError {
        TransportError::Ucx { call, reason: self.ucp.text(status) }
    }
}

/// Reads the configuration from the environment and applies the options.
fn configure(ucp: &Ucp, options: &UcxOptions) -> Result<sys::Config, UcxError> {
    let failed = |call, status| UcxError::Call { call, reason: ucp.text(status) };
    let mut config = null_mut();
    // SAFETY: NULL selects the `UCX_*` variables of the environment and the usual files.
    let status = unsafe { (ucp.functions.ucp_config_read)(null(), null(), &raw mut config) };
    if status != OK {
        return Err(failed("ucp_config_read", status));
    }
    let is_set = std::env::var_os("UCX_NET_DEVICES").is_some();
    let Some(devices) = options.devices.as_deref().filter(|_| !is_set) else { return Ok(config) };
    let devices = CString::new(devices).unwrap_or_default();
    let modify = ucp.functions.ucp_config_modify;
    // SAFETY: the configuration was created above, and both strings end with a zero.
    let status = unsafe { modify(config, c"NET_DEVICES".as_ptr(), devices.as_ptr()) };
    if status != OK {
        // SAFETY: the configuration is not used after this.
        unsafe { (ucp.functions.ucp_config_release)(config) };
        return Err(failed("ucp_config_modify", status));
    }
    Ok(config)
}

/// The place of this process; `NOWHERE` if it cannot be determined.
fn place() -> Place {
    let boot = std::fs::read("/proc/sys/kernel/random/boot_id").unwrap_or_default();
    let namespaces = ["/proc/self/ns/ipc", "/proc/self/ns/user"].map(std::fs::read_link);
    let [Ok(memory), Ok(users)] = namespaces else { return NOWHERE };
    if boot.is_empty() {
        return NOWHERE;
    }
    let user = rustix::process::geteuid().as_raw();
    let identity = format!("{} {} {user}", memory.display(), users.display());
    [digest(&boot), digest(identity.as_bytes())]
}

/// Memory that one peer writes. UCX allocates it, so that a peer on this machine can map it.
pub struct Memory {
    context: &'static Context,
    handle: sys::MemoryHandle,
    lines: NonNull<SharedLine>,
    count: usize,
    /// Number of the System V segment, by which a peer attaches it; `None` if it is other memory.
    pub segment: Option<i32>,
}

// SAFETY: any thread may use the context of the handle, and the lines are made of atomics.
unsafe impl Send for Memory {}
// SAFETY: as above; only the lines change.
unsafe impl Sync for Memory {}

impl Memory {
    /// Allocates `count` lines. They are zeroed only if they are a segment.
    pub fn map(context: &'static Context, count: usize) -> Result<Self, TransportError> {
        let _pass = gate::enter().ok_or_else(|| gate::too_late("ucp_mem_map"))?;
        let functions = &context.ucp.functions;
        let length = count * size_of::<SharedLine>();
        let params = sys::MapParams {
            field_mask: sys::MAP_PARAM_LENGTH | sys::MAP_PARAM_FLAGS,
            address: null_mut(),
            length,
            flags: MAP_ALLOCATE,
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
        let mut memory =
            Self { context, handle, lines: NonNull::dangling(), count: 0, segment: None };
        memory.locate(length)?;
        memory.count = count;
        memory.segment = segment::number_at(memory.lines.addr().get());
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

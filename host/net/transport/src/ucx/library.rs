//! Loads libucp at run time, once per process, and keeps the program's signal handlers.
//!
//! Some effects of loading UCX cannot be undone, so it is loaded only when it is asked for. Its
//! constructors install crash handlers, which are removed here. Unless `UCX_MEM_EVENTS=n` is set,
//! they also write jumps over the first bytes of `mmap` and similar functions, which
//! [`Ucp::is_hooked`] reports. The library is never closed.

use super::gate;
use super::sys::{Functions, GetVersion};
use core::error::Error;
use core::ffi::{CStr, c_int, c_uint};
use core::mem::{ManuallyDrop, MaybeUninit};
use libloading::os::unix::{Library, RTLD_LOCAL, RTLD_NOW};

/// File name of the library in every installation.
pub const LIBRARY: &str = "libucp.so.0";
/// Oldest version with all functions that are used here.
const VERSION_MIN: (c_uint, c_uint) = (1, 12);

/// Why UCX cannot be used. If the library was already loaded, it stays loaded.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum UcxError {
    /// The library is not installed, or the system's loader does not find it.
    #[error(
        "cannot load UCX ({reason}): install it (Debian and Ubuntu: apt-get install libucx0), or \
         use the transport shm"
    )]
    Missing {
        /// The loader's error.
        reason: String,
    },
    /// The library is too old, or has a later major version.
    #[error("{library} is UCX {found}; zepto needs 1.12 or a later 1.x")]
    Version {
        /// The library.
        library: String,
        /// Its version.
        found: String,
    },
    /// The library lacks a function.
    #[error("{library} (UCX {found}) has no {function}: zepto cannot use this version")]
    Function {
        /// The library.
        library: String,
        /// Its version.
        found: String,
        /// The function.
        function: &'static str,
    },
    /// This process has already opened UCX with other options.
    #[error(
        "this process uses UCX already, with other options ({before}): use the same for every node"
    )]
    Other {
        /// The options with which it was opened.
        before: String,
    },
    /// This process was forked from the process that opened UCX.
    #[error(
        "this process was forked from one that uses UCX, and cannot use UCX itself: start another \
         program with exec, or use the transport shm"
    )]
    Forked,
    /// RDMA needs more locked memory than the process may have.
    #[error(
        "UCX needs {needed_mib} MiB of locked memory for RDMA, and `ulimit -l` allows \
         {allowed_kib} KiB: raise that limit (systemd: LimitMEMLOCK=infinity; a container: \
         --ulimit memlock=-1), or use the transport shm"
    )]
    LockedMemory {
        /// What all workers of the process need.
        needed_mib: u64,
        /// The limit.
        allowed_kib: u64,
    },
    /// A UCX call failed during initialization.
    #[error("UCX call {call} failed: {reason}; check UCX_TLS and UCX_NET_DEVICES")]
    Call {
        /// The function.
        call: &'static str,
        /// UCX's error text.
        reason: String,
    },
}

pub struct Ucp {
    pub functions: Functions,
    /// Version of the library.
    pub version: String,
    /// Its major and minor number.
    pub release: (u32, u32),
    /// First bytes of `mmap` before the library was loaded.
    mmap: [u8; START_BYTES],
}

/// Bytes that are compared at the start of `mmap`; a jump is shorter.
const START_BYTES: usize = 16;

impl Ucp {
    /// Loads the library. It is never closed.
    pub fn load(name: &str) -> Result<Self, UcxError> {
        let signals = Signals::save();
        let mmap = mmap_start();
        // SAFETY: the constructors do only what the top of this file describes, and nothing else
        // unloads the library.
        let opened = unsafe { Library::open(Some(name), RTLD_NOW | RTLD_LOCAL) };
        signals.restore();
        let opened = opened.map_err(|error| UcxError::Missing {
            reason: error.source().unwrap_or(&error).to_string(),
        })?;
        gate::close_at_exit();
        // Its patches and threads would not survive closing it, so it stays open even if unusable.
        let library = ManuallyDrop::new(opened);
        let (major, minor, version) = version_of(&library, name)?;
        if (major, minor) < VERSION_MIN || major > VERSION_MIN.0 {
            return Err(UcxError::Version { library: name.to_owned(), found: version });
        }
        // SAFETY: this version has all functions with these types, and the library is never closed.
        match unsafe { Functions::load(&library) } {
            Ok(functions) => Ok(Self { functions, version, release: (major, minor), mmap }),
            Err(function) => {
                Err(UcxError::Function { library: name.to_owned(), found: version, function })
            }
        }
    }

    /// Whether UCX has patched this process's `mmap` to notice when memory is unmapped, or was
    /// configured to redirect calls of `mmap` to itself.
    pub fn is_hooked(&self) -> bool {
        let is = |name, value| std::env::var_os(name).is_some_and(|found| found == value);
        let is_detoured = is("UCX_MEM_MMAP_HOOK_MODE", "reloc") && !is("UCX_MEM_EVENTS", "n");
        let start = mmap_start();
        // If another part of the program has loaded UCX before, `mmap` already starts with a jump.
        let jumps = cfg!(target_arch = "x86_64") && start[0] == 0xe9;
        self.mmap != start || jumps || is_detoured
    }

    pub fn text(&self, status: i8) -> String {
        // SAFETY: the function accepts any status.
        let text = unsafe { (self.functions.ucs_status_string)(status) };
        if text.is_null() {
            return format!("status {status}");
        }
        // SAFETY: the string lives as long as the library.
        let text = unsafe { CStr::from_ptr(text) };
        text.to_string_lossy().into_owned()
    }
}

fn version_of(library: &Library, name: &str) -> Result<(c_uint, c_uint, String), UcxError> {
    // SAFETY: every version of UCX has this function with this type.
    let found = unsafe { library.get::<GetVersion>(b"ucp_get_version\0") };
    let get = found.map_err(|_| UcxError::Function {
        library: name.to_owned(),
        found: "of unknown version".into(),
        function: "ucp_get_version",
    })?;
    let mut major = 0;
    let mut minor = 0;
    let mut release = 0;
    // SAFETY: all three variables are writable.
    unsafe { get(&raw mut major, &raw mut minor, &raw mut release) };
    Ok((major, minor, format!("{major}.{minor}.{release}")))
}

fn mmap_start() -> [u8; START_BYTES] {
    let code = (libc::mmap as *const u8).cast::<[u8; START_BYTES]>();
    // SAFETY: the code of a function is readable, and every `mmap` is longer than that.
    unsafe { code.read_volatile() }
}

/// What each signal did before the library was loaded.
struct Signals(Vec<(c_int, libc::sigaction)>);

impl Signals {
    fn save() -> Self {
        Self(
            (1..=libc::SIGRTMAX())
                .filter_map(|signal| Some((signal, disposition(signal)?)))
                .collect(),
        )
    }

    fn restore(&self) {
        for (signal, before) in &self.0 {
            let is_same = disposition(*signal).is_some_and(|now| {
                (now.sa_sigaction, now.sa_flags) == (before.sa_sigaction, before.sa_flags)
            });
            if !is_same {
                // SAFETY: this was the signal's disposition before.
                let restored = unsafe { libc::sigaction(*signal, before, core::ptr::null_mut()) };
                debug_assert_eq!(restored, 0, "what was valid is valid again");
            }
        }
    }
}

/// What a signal does now; `None` for signals that cannot be handled.
fn disposition(signal: c_int) -> Option<libc::sigaction> {
    let mut now = MaybeUninit::<libc::sigaction>::zeroed();
    // SAFETY: the call only writes to `now`, which is large enough.
    let found = unsafe { libc::sigaction(signal, core::ptr::null(), now.as_mut_ptr()) };
    // SAFETY: zeroes are a valid value, and the call has filled it in if it succeeded.
    (found == 0).then(|| unsafe { now.assume_init() })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn missing_library_error_is_helpful() {
        let error = Ucp::load("libucp-of-nowhere.so.0").err().expect("missing");
        let text = error.to_string();
        assert!(text.contains("libucx0") && text.contains("shm"), "{text}");
        assert!(text.contains("libucp-of-nowhere.so.0: "), "{text}");
        assert!(!text.contains('\n'), "{text}");
    }
}

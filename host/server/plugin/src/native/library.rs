//! Shared libraries. Each is opened from a copy with its hash in the name, and is never closed:
//! its code may have left threads and pointers behind.

use super::table::{HOST_API, HostApi};
use crate::error::{LoadError, with_cause};
use crate::file::{PluginFile, Sha256};
use crate::kv::replace;
use core::ffi::c_void;
use core::mem::ManuallyDrop;
use core::sync::atomic::{AtomicU64, Ordering};
use libloading::os::unix::{Library as Open, RTLD_LOCAL, RTLD_NOW};
use std::collections::BTreeMap;
use std::fs;
use std::io;
use std::path::Path;
use std::sync::{Arc, Mutex};
use zepto_abi::plugin::PluginStatus;
use zepto_core::lock::Lock;

pub(super) type OpenFn = unsafe extern "C" fn(u64, *const c_void, u32) -> i64;
pub(super) type EventFn = unsafe extern "C" fn(i64, *const c_void, u32) -> i32;
pub(super) type CloseFn = unsafe extern "C" fn(i64) -> i32;
type BindFn = unsafe extern "C" fn(*const HostApi) -> i32;

/// An open library. It is never closed.
#[derive(Clone)]
pub struct Library {
    pub(super) open: OpenFn,
    pub(super) event: EventFn,
    pub(super) close: CloseFn,
    copy: Arc<Path>,
    sha256: Sha256,
}

impl Library {
    /// Opens a library whose descriptor was checked. Its constructors run: from here on it is
    /// trusted. It is opened from a copy in `directory` with a new name. With the same name, the
    /// dynamic linker would return the same library, and two instances would share variables.
    ///
    /// # Errors
    /// When it cannot be opened, or lacks a function.
    pub fn open(file: &PluginFile, directory: &Path) -> Result<Self, LoadError> {
        Self::of(&file.bytes, file.sha256, directory)
    }

    /// Opens the library again, with new variables.
    ///
    /// # Errors
    /// As for [`Self::open`].
    pub fn reopen(&self, directory: &Path) -> Result<Self, LoadError> {
        let bytes = fs::read(&self.copy);
        let bytes = bytes.map_err(|error| system(&self.copy, &error))?;
        if Sha256::of(&bytes) != self.sha256 {
            let text = format!("{}: changed since it was written", self.copy.display());
            return Err(LoadError::System(text));
        }
        Self::of(&bytes, self.sha256, directory)
    }

    fn of(bytes: &[u8], sha256: Sha256, directory: &Path) -> Result<Self, LoadError> {
        static OPENED: AtomicU64 = AtomicU64::new(0);
        let number = OPENED.fetch_add(1, Ordering::Relaxed);
        let path = directory.join(format!("{sha256}-{number}.so"));
        let made = zepto_private::folder(directory);
        let copied = made.and_then(|()| replace(&path, bytes));
        copied.map_err(|error| system(&path, &error))?;
        // SAFETY: opening runs the library's constructors. The operator allowed native plugins and
        // named this file, and it has the descriptor of a plugin.
        let library = unsafe { Open::open(Some(&path), RTLD_NOW | RTLD_LOCAL) };
        let library = library.map_err(|error| LoadError::Link(with_cause(&error)))?;
        let library = ManuallyDrop::new(library);
        // SAFETY: the functions have the types in the header of the descriptor's version, and the
        // library is never closed, so the symbols stay valid.
        let bind: BindFn = *unsafe { library.get(b"zp_plugin_bind_v1\0") }.map_err(missing)?;
        // SAFETY: as above.
        let open: OpenFn = *unsafe { library.get(b"zp_plugin_open_v1\0") }.map_err(missing)?;
        // SAFETY: as above.
        let event: EventFn = *unsafe { library.get(b"zp_plugin_event_v1\0") }.map_err(missing)?;
        // SAFETY: as above.
        let close: CloseFn = *unsafe { library.get(b"zp_plugin_close_v1\0") }.map_err(missing)?;
        // SAFETY: the table is static, and so outlives the library.
        let status = unsafe { bind(&raw const HOST_API) };
        if status != PluginStatus::Ok.code() {
            let text = format!("zp_plugin_bind_v1 returned {status}");
            return Err(LoadError::Version(text));
        }
        Ok(Self { open, event, close, copy: path.into(), sha256 })
    }
}

fn system(path: &Path, error: &io::Error) -> LoadError {
    LoadError::System(format!("{}: {error}", path.display()))
}

fn missing(error: libloading::Error) -> LoadError {
    LoadError::NotAPlugin(error.to_string())
}

type Waker = Arc<dyn Fn() + Send + Sync>;

/// The waker of each instance, by its handle. Any thread may call `zp_wake`.
static WAKERS: Mutex<BTreeMap<u64, Waker>> = Mutex::new(BTreeMap::new());

pub(super) fn register(handle: u64, waker: Waker) {
    WAKERS.locked().insert(handle, waker);
}

pub(super) fn unregister(handle: u64) {
    WAKERS.locked().remove(&handle);
}

pub(super) fn wake(handle: u64) -> i32 {
    let wakers = WAKERS.locked();
    let Some(waker) = wakers.get(&handle).cloned() else {
        return PluginStatus::BadHandle.code();
    };
    drop(wakers);
    waker();
    PluginStatus::Ok.code()
}

//! The host functions of a native plugin: a table that the host passes to `zp_plugin_bind_v1`.

use core::ffi::c_void;
use core::mem::{MaybeUninit, offset_of};
use std::sync::OnceLock;
use zepto_abi::plugin::{ABI_MAJOR, PluginStatus};

macro_rules! table {
    ($($name:ident($($arg:ident: $type:ty),*);)*) => {
        /// `zp_host_api`.
        #[repr(C)]
        pub(super) struct Table {
            struct_size: u32,
            major: u16,
            minor: u16,
            $(pub(super) $name: Option<unsafe extern "C" fn(u64 $(, $type)*) -> i32>,)*
        }
    };
}

host_functions!(table);

/// The fields with which every version of the table begins.
#[repr(C)]
struct Head {
    struct_size: u32,
    major: u16,
    _minor: u16,
}

/// A copy of the host's table. There is none until the host calls [`bind`], such as in unit tests.
static TABLE: OnceLock<Table> = OnceLock::new();

/// `zp_plugin_bind_v1`.
///
/// # Safety
/// `table` is null, or the host's table, which is never freed.
pub unsafe fn bind(table: *const c_void) -> i32 {
    let table = table.cast::<Table>();
    if table.is_null() {
        return PluginStatus::Version.code();
    }
    // SAFETY: every version of the table begins with these 8 bytes, and they never change.
    let head = unsafe { table.cast::<Head>().read() };
    let size = size_of::<Table>().min(head.struct_size as usize & !7);
    if head.major != ABI_MAJOR || size < offset_of!(Table, resolve) {
        return PluginStatus::Version.code();
    }
    // The functions that an older host lacks stay `None`.
    let mut copy = MaybeUninit::<Table>::zeroed();
    // SAFETY: both tables have at least `size` bytes, and the copy is a new variable.
    unsafe { core::ptr::copy_nonoverlapping(table.cast::<u8>(), copy.as_mut_ptr().cast(), size) };
    // SAFETY: each field is the host's, or zero, which is valid for all of them.
    TABLE.get_or_init(|| unsafe { copy.assume_init() });
    PluginStatus::Ok.code()
}

pub(super) fn table() -> Option<&'static Table> {
    TABLE.get()
}

/// Calls a host function.
macro_rules! host {
    ($name:ident($($arg:expr),*)) => {
        match $crate::glue::imports::table().and_then(|table| table.$name) {
            // SAFETY: every pointer comes from a slice or reference that outlives the call, and has
            // its length. The host keeps no pointer.
            Some(function) => unsafe { function($($arg),*) },
            None => zepto_abi::plugin::PluginStatus::Unsupported.code(),
        }
    };
}

/// Does nothing: `serve` catches panics and reports them as errors.
pub fn log_panics(_ctx: u64) {}

//! Versions of the interface and of zepto.

/// Major version of the interface: incompatible, with another file name of the library.
pub const ZEPTO_ABI_MAJOR: u32 = 1;
/// Minor version of the interface: adds functions and fields.
pub const ZEPTO_ABI_MINOR: u32 = 18;

const TEXT: &str = concat!(env!("CARGO_PKG_VERSION"), "\0");

/// Returns the interface version of the loaded library: major << 16 | minor.
/// [any thread] [callback-safe]
#[unsafe(no_mangle)]
pub extern "C" fn zepto_abi_version() -> u32 {
    ZEPTO_ABI_MAJOR << 16 | ZEPTO_ABI_MINOR
}

/// Returns the version of zepto as a static, NUL-terminated text. [any thread] [callback-safe]
#[unsafe(no_mangle)]
pub extern "C" fn zepto_version_string() -> *const core::ffi::c_char {
    TEXT.as_ptr().cast()
}

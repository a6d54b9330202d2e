//! Structs that later versions may extend. Their first field is the size that the caller was
//! compiled with. Fields that the caller does not know read as 0; fields that the library does not
//! know must be 0.

use crate::error::Failure;
use crate::status::ZEPTO_E_UNSUPPORTED;
use core::mem::MaybeUninit;

/// A struct that crosses the C boundary.
///
/// # Safety
/// The type must be `#[repr(C)]` without padding, begin with its size as a `u32`, and accept any
/// bits in every field.
pub(crate) unsafe trait Extensible: Copy {
    /// Its name, for error messages.
    const NAME: &'static str;
    /// Its size in version 1.0, the minimum that a caller may pass.
    const FIRST_SIZE: usize;
}

/// Reads a struct of the caller.
///
/// # Safety
/// `from` must be NULL or readable for the size in its first four bytes.
pub(crate) unsafe fn read<T: Extensible>(from: *const T) -> Result<T, Failure> {
    // SAFETY: guaranteed by the caller.
    let size = unsafe { size_of(from) }?;
    let bytes = from.cast::<u8>();
    let known = size.min(core::mem::size_of::<T>());
    for at in known..size {
        // SAFETY: `at` is below the caller's size.
        let byte = unsafe { bytes.add(at) };
        // SAFETY: as above.
        if unsafe { byte.read() } != 0 {
            let text = format!(
                "{}: this version of the library does not know the field at byte {at}",
                T::NAME
            );
            return Err(Failure::new(ZEPTO_E_UNSUPPORTED, text));
        }
    }
    let mut value = MaybeUninit::<T>::zeroed();
    // SAFETY: both sides have `known` bytes, and the new memory does not overlap.
    unsafe { core::ptr::copy_nonoverlapping(bytes, value.as_mut_ptr().cast::<u8>(), known) };
    // SAFETY: any bits are a valid value.
    Ok(unsafe { value.assume_init() })
}

/// Like [`read`], but NULL stands for a struct of zeros.
///
/// # Safety
/// Same as [`read`].
pub(crate) unsafe fn read_or_zero<T: Extensible>(from: *const T) -> Result<T, Failure> {
    if from.is_null() {
        // SAFETY: any bits are a valid value.
        return Ok(unsafe { core::mem::zeroed() });
    }
    // SAFETY: guaranteed by the caller.
    unsafe { read(from) }
}

/// Fills a struct of the caller as far as it has room, and sets its size to the part that was
/// filled.
///
/// # Safety
/// `to` must be NULL, or readable and writable for the size in its first four bytes.
pub(crate) unsafe fn write<T: Extensible>(to: *mut T, value: &T) -> Result<(), Failure> {
    // SAFETY: guaranteed by the caller.
    let size = unsafe { size_of(to.cast_const()) }?;
    let known = size.min(core::mem::size_of::<T>());
    let from = core::ptr::from_ref(value).cast::<u8>();
    // SAFETY: both sides have `known` bytes, and the library's value does not overlap the caller's.
    unsafe { core::ptr::copy_nonoverlapping(from, to.cast::<u8>(), known) };
    for at in known..size {
        // SAFETY: `at` is below the caller's size.
        let byte = unsafe { to.cast::<u8>().add(at) };
        // SAFETY: as above.
        unsafe { byte.write(0) };
    }
    // SAFETY: as above; the struct begins with its size.
    unsafe { to.cast::<u32>().write_unaligned(known as u32) };
    Ok(())
}

unsafe fn size_of<T: Extensible>(at: *const T) -> Result<usize, Failure> {
    if at.is_null() {
        return Err(Failure::null(T::NAME));
    }
    // SAFETY: the caller guarantees that the struct begins with its size.
    let size = unsafe { at.cast::<u32>().read_unaligned() } as usize;
    if (T::FIRST_SIZE..=4096).contains(&size) {
        return Ok(size);
    }
    let least = T::FIRST_SIZE;
    Err(Failure::invalid(format!("{}: struct_size is {size}, must be at least {least}", T::NAME)))
}

/// Declares an extensible struct and its size in version 1.0.
macro_rules! extensible {
    ($name:ident = $size:literal) => {
        extensible!($name = $size, at first $size);
    };
    ($name:ident = $size:literal, at first $first:literal) => {
        const _: () = assert!(core::mem::size_of::<$name>() == $size);
        // SAFETY: it has only numbers, pointers and texts, no padding, and its size comes first.
        unsafe impl $crate::sized::Extensible for $name {
            const NAME: &'static str = stringify!($name);
            const FIRST_SIZE: usize = $first;
        }
    };
}
pub(crate) use extensible;

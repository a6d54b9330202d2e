//! Hints that let the processor wait for several cache lines at once.

#[cfg(target_arch = "x86_64")]
use std::arch::x86_64::{_MM_HINT_ET0, _MM_HINT_T0, _mm_prefetch};

const LINE_BYTES: usize = 64;

/// Prefetches a value that is about to be written.
#[inline(always)]
pub(crate) fn to_write<T>(value: *const T) {
    lines::<true>(value.cast(), size_of::<T>());
}

/// Prefetches a value that is about to be read.
#[inline(always)]
pub(crate) fn to_read<T: ?Sized>(value: &T) {
    lines::<false>(core::ptr::from_ref(value).cast(), size_of_val(value));
}

#[inline(always)]
fn lines<const WRITES: bool>(start: *const i8, bytes: usize) {
    for line in 0..bytes.div_ceil(LINE_BYTES) {
        let address = start.wrapping_add(line * LINE_BYTES);
        #[cfg(target_arch = "x86_64")]
        if WRITES {
            // SAFETY: this is a hint, valid for any address.
            unsafe { _mm_prefetch::<_MM_HINT_ET0>(address) };
        } else {
            // SAFETY: as above.
            unsafe { _mm_prefetch::<_MM_HINT_T0>(address) };
        }
        #[cfg(not(target_arch = "x86_64"))]
        let _ = address;
    }
}

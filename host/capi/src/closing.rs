//! The end of a producer.

use crate::client::release;
use crate::handle::{catch_panic, not_in_callback};
use crate::polled;
use crate::producer::{failure_of, with_producer, zepto_producer};
use crate::status::*;
use ::zepto_client::TickProducer;

/// Flushes a producer for at most 15 seconds, and closes it. It must still be freed. The status is
/// that of `zepto_flush`, and an error is also logged with its counts. In a callback it does not
/// wait, and leaves the flush to `zepto_producer_free`. [owner's thread] [callback-safe]
///
/// # Safety
/// `producer` must be a valid handle.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn zepto_producer_close(producer: *mut zepto_producer) -> zepto_status {
    let flush = |producer: &mut TickProducer| match not_in_callback() {
        Ok(()) => flush_last(producer),
        Err(_) => ZEPTO_OK,
    };
    // SAFETY: guaranteed by the caller.
    unsafe { end(producer, flush) }
}

/// Closes a producer at once, so that ticks without an acknowledgement may be lost. It must still
/// be freed. Since 1.18. [owner's thread] [callback-safe]
///
/// # Safety
/// `producer` must be a valid handle.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn zepto_producer_abandon(producer: *mut zepto_producer) -> zepto_status {
    let waive = |producer: &mut TickProducer| {
        producer.waive_last_flush();
        ZEPTO_OK
    };
    // SAFETY: guaranteed by the caller.
    unsafe { end(producer, waive) }
}

/// Frees a producer that no thread is using. Unless it is closed, it is flushed first, with the
/// statuses of `zepto_producer_close`; it is freed also after these. [any thread]
/// [not callback-safe]
///
/// # Safety
/// `producer` must be NULL or a valid handle, and must not be used afterwards.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn zepto_producer_free(producer: *mut zepto_producer) -> zepto_status {
    if producer.is_null() {
        return ZEPTO_OK;
    }
    if let Err(failure) = not_in_callback() {
        return failure.status;
    }
    // SAFETY: guaranteed by the caller; the pointer comes from `Box::into_raw`.
    let opened = *unsafe { Box::from_raw(producer) };
    let freed = catch_panic(None, || {
        let zepto_producer { state, producer, shared, .. } = opened;
        let mut producer = producer.into_inner();
        let mut status = ZEPTO_OK;
        if !state.is_same_process() {
            core::mem::forget(producer);
        } else if state.status() == ZEPTO_E_PANIC {
            producer.abandon();
        } else {
            status = flush_last(&mut producer);
            drop(producer);
        }
        release(&state, shared);
        status
    });
    freed.unwrap_or(ZEPTO_E_PANIC)
}

fn flush_last(producer: &mut TickProducer) -> zepto_status {
    let flushed = polled::meanwhile(|| producer.flush_last());
    flushed.map_or_else(|unstored| failure_of(unstored).status, |()| ZEPTO_OK)
}

/// Closes a producer after a last use, and returns the status of that.
///
/// # Safety
/// `producer` must be NULL or a valid handle.
unsafe fn end(
    producer: *mut zepto_producer,
    last_use: impl FnOnce(&mut TickProducer) -> zepto_status,
) -> zepto_status {
    let mut ended = ZEPTO_OK;
    let body = |producer: &mut TickProducer| {
        ended = last_use(producer);
        Ok(())
    };
    // SAFETY: guaranteed by the caller.
    let status = unsafe { with_producer(producer, core::ptr::null_mut(), body) };
    if status != ZEPTO_OK {
        return status;
    }
    // SAFETY: the handle is valid, because it was just used.
    unsafe { &*producer }.state.close();
    ended
}

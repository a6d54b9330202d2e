//! The outcome of a producer's ticks: totals, and the outcome of each tick.

use crate::error::Failure;
use crate::producer::{with_producer, zepto_producer};
use crate::sized::{self, extensible};
use crate::status::*;
use crate::text::zepto_str;
use crate::tick::zepto_tick;
use ::zepto_client::TickProducer;
use ::zepto_client::producer::{Account, Outcome};
use zepto_abi::Refusal;

/// Length of `refused_by`. Reasons of later versions are counted in the last element.
pub const ZEPTO_REFUSALS: usize = 24;

/// Outcome of all ticks: accepted = acknowledged + refused + in_flight + parked.
#[derive(Clone, Copy)]
#[repr(C)]
pub struct zepto_account {
    /// `sizeof` of this struct.
    pub struct_size: u32,
    /// Why ticks are parked, for `zepto_refusal_text`; 0 if none are.
    pub parked_for: u32,
    /// Ticks that the ingest functions took.
    pub accepted: u64,
    /// Stored with the durability that the producer was opened with.
    pub acknowledged: u64,
    /// Refused for good: not stored.
    pub refused: u64,
    /// Sent, but neither acknowledged nor refused: they may be stored or not.
    pub in_flight: u64,
    /// Kept in this process until their partition has an owner; an earlier owner may have them.
    pub parked: u64,
    /// Refused ticks by reason.
    pub refused_by: [u64; ZEPTO_REFUSALS],
    /// Those of the refused ticks that no earlier `zepto_flush` has reported. Since 1.18.
    pub newly_refused: u64,
}
extensible!(zepto_account = 248, at first 240);

/// Returns the outcome of all ticks so far. [owner's thread] [callback-safe]
///
/// # Safety
/// `producer` must be a valid handle, `account` writable with `struct_size` set.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn zepto_account_get(
    producer: *mut zepto_producer,
    account: *mut zepto_account,
) -> zepto_status {
    let body = |producer: &mut TickProducer| {
        let newly_refused = producer.refused_since_flush();
        // SAFETY: guaranteed by the caller.
        unsafe { sized::write(account, &account_of(&producer.account(), newly_refused)) }
    };
    // SAFETY: guaranteed by the caller.
    unsafe { with_producer(producer, core::ptr::null_mut(), body) }
}

pub(crate) fn account_of(account: &Account, newly_refused: u64) -> zepto_account {
    let mut refused_by = [0; ZEPTO_REFUSALS];
    for (reason, count) in &account.refused {
        refused_by[usize::from(reason.code()).min(ZEPTO_REFUSALS - 1)] += count;
    }
    zepto_account {
        struct_size: size_of::<zepto_account>() as u32,
        parked_for: match account.parked_for {
            Some(reason) if account.parked > 0 => reason.code().into(),
            _ => 0,
        },
        accepted: account.accepted,
        acknowledged: account.settled,
        refused: account.refused_total(),
        in_flight: account.in_flight,
        parked: account.parked,
        refused_by,
        newly_refused,
    }
}

/// Returns the ticket of the last tick that was taken. Tickets count the taken ticks from 1.
/// Returns 0 before the first tick, and to threads that do not own the producer.
/// [owner's thread] [callback-safe]
///
/// # Safety
/// `producer` must be a valid handle.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn zepto_last_ticket(producer: *mut zepto_producer) -> u64 {
    // SAFETY: guaranteed by the caller.
    let producer = unsafe { producer.as_ref() };
    producer.and_then(|it| it.acquire().ok()).map_or(0, |producer| producer.last_ticket())
}

/// Returns the outcome of a tick, as of the last call that read acknowledgements, such as
/// `zepto_poll`: `ZEPTO_OK` when it is acknowledged, `ZEPTO_E_BUSY` while the outcome is unknown,
/// `ZEPTO_E_REFUSED` when it is not stored (`reason`, which may be NULL, receives the reason),
/// `ZEPTO_E_NOT_FOUND` when the ticket is too old or tickets are not kept.
/// [owner's thread] [callback-safe]
///
/// # Safety
/// `producer` must be a valid handle, `reason` NULL or writable.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn zepto_outcome(
    producer: *mut zepto_producer,
    ticket: u64,
    reason: *mut u32,
) -> zepto_status {
    let mut why = 0;
    let body = |producer: &mut TickProducer| match producer.outcome(ticket) {
        Outcome::Acknowledged => Ok(()),
        Outcome::Waiting => Err(Failure::new(ZEPTO_E_BUSY, "outcome not known yet")),
        Outcome::Refused(refusal) => {
            why = refusal.code().into();
            Err(Failure::new(ZEPTO_E_REFUSED, refusal))
        }
        Outcome::Forgotten => Err(Failure::new(ZEPTO_E_NOT_FOUND, "ticket not kept")),
    };
    // SAFETY: guaranteed by the caller.
    let status = unsafe { with_producer(producer, core::ptr::null_mut(), body) };
    if !reason.is_null() {
        // SAFETY: guaranteed by the caller.
        unsafe { reason.write(why) };
    }
    status
}

/// Removes and returns the tick that was refused first, as of the last call that read
/// acknowledgements; `ZEPTO_E_NOT_FOUND` if there is none. Its `sequence` is its ticket if tickets
/// are kept. `reason`, which may be NULL, is for `zepto_refusal_text`. While 1,048,576 ticks wait
/// to be fetched, further ones are only counted in the account. Returns `ZEPTO_E_UNSUPPORTED`
/// without `ZEPTO_PRODUCER_KEEP_REFUSED`. Since 1.8. [owner's thread] [callback-safe]
///
/// # Safety
/// `producer` must be a valid handle, `tick` writable, `reason` NULL or writable.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn zepto_refused_next(
    producer: *mut zepto_producer,
    tick: *mut zepto_tick,
    reason: *mut u32,
) -> zepto_status {
    // A program may call it after every poll, so it makes no texts for errors.
    // SAFETY: guaranteed by the caller.
    let Some(producer) = (unsafe { producer.as_ref() }) else { return ZEPTO_E_INVALID };
    let next = match producer.acquire() {
        Err(status) => return status,
        Ok(_) if tick.is_null() => return ZEPTO_E_INVALID,
        Ok(producer) if !producer.keeps_refused() => return ZEPTO_E_UNSUPPORTED,
        Ok(producer) => producer.next_refused(),
    };
    let Some(refused) = next else { return ZEPTO_E_NOT_FOUND };
    // SAFETY: guaranteed by the caller.
    unsafe { tick.write(zepto_tick::of(&refused.tick)) };
    if !reason.is_null() {
        // SAFETY: guaranteed by the caller.
        unsafe { reason.write(refused.reason.code().into()) };
    }
    ZEPTO_OK
}

/// Describes a refusal reason in a static text: "unknown" for reasons of later versions.
/// [any thread] [callback-safe]
#[unsafe(no_mangle)]
pub extern "C" fn zepto_refusal_text(reason: u32) -> zepto_str {
    let refusal = u16::try_from(reason).ok().and_then(Refusal::from_code);
    zepto_str::of(refusal.map_or("unknown", Refusal::text))
}

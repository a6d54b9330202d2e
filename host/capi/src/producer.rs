//! The producer. One thread owns it, so a tick needs no lock: the first thread that uses it, until
//! that thread detaches it. Other threads get an error status.

use crate::account::{account_of, zepto_account};
use crate::client::{self, Shared, zepto_client};
use crate::error::{Failure, check_flags, zepto_error};
use crate::handle::{HandleState, Out, call, catch_panic, get, not_in_callback, slice};
use crate::polled;
use crate::sized::{self, extensible};
use crate::status::*;
use crate::text::zepto_str;
use crate::tick::zepto_tick;
use ::zepto_client::producer::{IngestError, Unstored};
use ::zepto_client::{Client, Durability, ProducerOptions, TickProducer};
use core::cell::UnsafeCell;
use core::sync::atomic::{AtomicU64, Ordering};
use core::time::Duration;
use std::os::fd::AsRawFd;
use std::sync::Arc;

/// Acknowledge a tick once the declared number of copies have it. With a journal they have written
/// it, so it survives the death of all processes.
pub const ZEPTO_DURABILITY_REPLICATED: u32 = 0;
/// Acknowledge a tick once its owner has it in memory.
pub const ZEPTO_DURABILITY_MEMORY: u32 = 1;
/// Acknowledge a tick once it is on the disks of all copies, so that it survives a power cut. In a
/// cluster without journal, `zepto_producer_open` fails with `ZEPTO_E_UNSUPPORTED`. Since 1.7.
pub const ZEPTO_DURABILITY_SYNCED: u32 = 2;
/// Keep the outcomes of the last million ticks, for `zepto_outcome`.
pub const ZEPTO_PRODUCER_TICKETS: u32 = 1;
/// Keep refused ticks, for `zepto_refused_next`. Since 1.8.
pub const ZEPTO_PRODUCER_KEEP_REFUSED: u32 = 2;

/// Options of a producer. Zero the struct and set the fields you need.
#[derive(Clone, Copy)]
#[repr(C)]
pub struct zepto_producer_options {
    /// `sizeof` of this struct.
    pub struct_size: u32,
    /// `ZEPTO_DURABILITY_*`.
    pub durability: u32,
    /// `ZEPTO_PRODUCER_*`.
    pub flags: u32,
    /// Maximum ticks in flight to each shard: a power of two, at least 64; 0 is the default, which
    /// is also the largest value.
    pub window: u32,
}
extensible!(zepto_producer_options = 16);

/// A producer. Free it with `zepto_producer_free`.
pub struct zepto_producer {
    pub(crate) state: HandleState,
    /// The thread that owns the producer; 0 is none.
    owner: AtomicU64,
    pub(crate) producer: UnsafeCell<TickProducer>,
    /// Keeps the threads of the client running.
    pub(crate) shared: Arc<Shared>,
}

/// Identifies this thread among all running threads.
#[inline(always)]
fn this_thread() -> u64 {
    #[cfg(target_arch = "x86_64")]
    {
        let pointer: u64;
        // SAFETY: in every x86-64 ABI of Linux the thread control block begins with its own
        // address; the code only reads it.
        unsafe {
            core::arch::asm!("mov {}, fs:0", out(reg) pointer,
                options(nostack, preserves_flags, readonly, pure));
        }
        pointer
    }
    #[cfg(not(target_arch = "x86_64"))]
    {
        thread_local! { static HERE: u8 = const { 0 }; }
        HERE.with(|here| core::ptr::from_ref(here).addr() as u64)
    }
}

impl zepto_producer {
    /// The producer, if this thread owns it or can take ownership.
    pub(crate) fn acquire(&self) -> Result<&mut TickProducer, zepto_status> {
        let status = self.state.status();
        if status != ZEPTO_OK {
            return Err(status);
        }
        if self.owner.load(Ordering::Relaxed) != this_thread() {
            self.claim()?;
        }
        self.if_owned().ok_or(ZEPTO_E_BAD_STATE)
    }

    /// The producer, if this thread already owns it.
    #[inline(always)]
    #[expect(clippy::mut_from_ref, reason = "the owner's thread is the only one that gets here")]
    fn if_owned(&self) -> Option<&mut TickProducer> {
        if !self.state.is_open() || self.owner.load(Ordering::Relaxed) != this_thread() {
            return None;
        }
        // SAFETY: only the owning thread gets here. Its calls do not nest, because the producer
        // calls no callbacks.
        Some(unsafe { &mut *self.producer.get() })
    }

    /// Makes this thread the owner if there is none. It then sees all writes of the previous owner.
    #[cold]
    fn claim(&self) -> Result<(), zepto_status> {
        let taken =
            self.owner.compare_exchange(0, this_thread(), Ordering::Acquire, Ordering::Relaxed);
        taken.map(drop).map_err(|_| ZEPTO_E_BAD_STATE)
    }

    fn acquire_or_explain(&self) -> Result<&mut TickProducer, Failure> {
        self.state.check()?;
        self.acquire().map_err(|status| {
            Failure::new(
                status,
                "another thread owns the producer until it calls zepto_producer_detach",
            )
        })
    }
}

/// Checks the time units of a producer's first tick only. A program with a wrong unit has it in all
/// ticks, and a check of each would take a sixth of the time of `zepto_ingest`.
fn check_first(producer: &TickProducer, tick: &zepto_tick) -> Result<(), zepto_status> {
    let is_wrong = producer.last_ticket() == 0 && tick.has_mixed_units();
    if is_wrong { Err(ZEPTO_E_INVALID) } else { Ok(()) }
}

#[cold]
pub(crate) fn status_of(error: IngestError) -> zepto_status {
    match error {
        IngestError::Busy => ZEPTO_E_BUSY,
        IngestError::Offline | IngestError::Refused(_) => ZEPTO_E_REFUSED,
        IngestError::UnknownSymbol => ZEPTO_E_NOT_FOUND,
        IngestError::Malformed | IngestError::Position => ZEPTO_E_INVALID,
        _ => ZEPTO_E_INTERNAL,
    }
}

pub(crate) fn failure_of(unstored: Unstored) -> Failure {
    Failure::new(if unstored.unknown > 0 { ZEPTO_E_TIMEOUT } else { ZEPTO_E_REFUSED }, unstored)
}

/// Opens a producer; `options` may be NULL. Ticks go to the owner of their partition, over shared
/// memory on the same machine and over the network otherwise. [any thread] [not callback-safe]
///
/// # Safety
/// `client` must be a valid handle, `options` NULL or readable, `out` writable, `error` NULL or
/// writable.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn zepto_producer_open(
    client: *const zepto_client,
    options: *const zepto_producer_options,
    out: *mut *mut zepto_producer,
    error: *mut *mut zepto_error,
) -> zepto_status {
    let unnamed =
        async |client: &Client, level, options| Ok(client.producer_for(level, options).await?);
    // SAFETY: guaranteed by the caller.
    unsafe { open(client, options, out, error, unnamed) }
}

/// # Safety
/// Same as `zepto_producer_open`.
pub(crate) unsafe fn open(
    client: *const zepto_client,
    options: *const zepto_producer_options,
    out: *mut *mut zepto_producer,
    error: *mut *mut zepto_error,
    make: impl AsyncFnOnce(&Client, Durability, ProducerOptions) -> Result<TickProducer, Failure>,
) -> zepto_status {
    let body = |client: &zepto_client| {
        // SAFETY: guaranteed by the caller.
        let out = unsafe { Out::clear(out, "out") }?;
        not_in_callback()?;
        // SAFETY: guaranteed by the caller.
        let given = unsafe { sized::read_or_zero(options) }?;
        let shared = &client.shared;
        let (durability, options) = read_options(given)?;
        let mut producer = shared.block_on(make(&shared.client, durability, options))??;
        if given.flags & ZEPTO_PRODUCER_KEEP_REFUSED != 0 {
            producer.keep_refused();
        }
        let opened = zepto_producer {
            state: HandleState::new(),
            owner: AtomicU64::new(0),
            producer: UnsafeCell::new(producer),
            shared: Arc::clone(shared),
        };
        out.put(opened)
    };
    // SAFETY: guaranteed by the caller.
    unsafe { client::with_client(client, error, body) }
}

fn read_options(options: zepto_producer_options) -> Result<(Durability, ProducerOptions), Failure> {
    let default = ProducerOptions::default();
    let durability = match options.durability {
        ZEPTO_DURABILITY_REPLICATED => Durability::Replicated,
        ZEPTO_DURABILITY_MEMORY => Durability::Memory,
        ZEPTO_DURABILITY_SYNCED => Durability::Synced,
        other => return Err(Failure::invalid(format!("durability {other} is unknown"))),
    };
    check_flags(options.flags, ZEPTO_PRODUCER_TICKETS | ZEPTO_PRODUCER_KEEP_REFUSED)?;
    let lane_slots = match options.window {
        0 => default.lane_slots,
        window if window.is_power_of_two() && (64..=default.lane_slots).contains(&window) => window,
        window => {
            let most = default.lane_slots;
            let text = format!("window {window} is not a power of two from 64 to {most}");
            return Err(Failure::invalid(text));
        }
    };
    let tickets = options.flags & ZEPTO_PRODUCER_TICKETS != 0;
    Ok((durability, ProducerOptions { lane_slots, tickets, ..default }))
}

/// Returns the id of a symbol name, and issues one if the name is new. Ticks that were taken are
/// sent meanwhile. [owner's thread] [not callback-safe]
///
/// # Safety
/// `producer` must be a valid handle, `name` readable, `out` writable, `error` NULL or writable.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn zepto_symbol(
    producer: *mut zepto_producer,
    name: zepto_str,
    timeout_ns: u64,
    out: *mut u32,
    error: *mut *mut zepto_error,
) -> zepto_status {
    let body = |producer: &mut TickProducer| {
        if out.is_null() {
            return Err(Failure::null("out"));
        }
        // SAFETY: guaranteed by the caller.
        let name = unsafe { name.read("name") }?.to_owned();
        not_in_callback()?;
        let ids = producer.symbols(&[name], Duration::from_nanos(timeout_ns))?;
        let id = ids.first().copied();
        let id = id.ok_or_else(|| Failure::new(ZEPTO_E_INTERNAL, "no id for the symbol"))?;
        // SAFETY: guaranteed by the caller.
        unsafe { out.write(id) };
        Ok(())
    };
    // SAFETY: guaranteed by the caller.
    unsafe { with_producer(producer, error, body) }
}

/// Writes the ids of `count` symbol names to `out`, in their order, and issues those of new names.
/// For many names, this is hundreds of times as fast as `zepto_symbol`. After an error, `out` is
/// unchanged, but some ids may be issued. Ticks that were taken are sent meanwhile.
/// [owner's thread] [not callback-safe]
///
/// # Safety
/// `producer` must be a valid handle, `names` readable and `out` writable for `count` elements,
/// `error` NULL or writable.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn zepto_symbols(
    producer: *mut zepto_producer,
    names: *const zepto_str,
    count: usize,
    timeout_ns: u64,
    out: *mut u32,
    error: *mut *mut zepto_error,
) -> zepto_status {
    let body = |producer: &mut TickProducer| {
        // SAFETY: the caller guarantees `count` elements.
        let names = unsafe { zepto_str::read_all(names, count, "names") }?;
        if count > 0 && out.is_null() {
            return Err(Failure::null("out"));
        }
        not_in_callback()?;
        let ids = producer.symbols(&names, Duration::from_nanos(timeout_ns))?;
        // SAFETY: the caller guarantees room for `count` ids, and there is one for each name.
        unsafe { out.copy_from_nonoverlapping(ids.as_ptr(), ids.len()) };
        Ok(())
    };
    // SAFETY: guaranteed by the caller.
    unsafe { with_producer(producer, error, body) }
}

/// Takes a tick and returns at once. Any status but `ZEPTO_OK` means that the tick was not taken:
/// `ZEPTO_E_BUSY` if too many ticks wait, `ZEPTO_E_REFUSED` if a named producer has ended,
/// `ZEPTO_E_NOT_FOUND` if the symbol id is 0 or was never issued, `ZEPTO_E_INVALID` if the
/// kind is 255. The first tick is also invalid if its event time and its receive time are one
/// moment in different units, such as microseconds and nanoseconds. Ticks may stay in this process
/// until the next `zepto_poll`, so call it often, and always while there are no ticks to send.
///
/// It allocates nothing, unless it is repeated after `ZEPTO_E_BUSY` without a `zepto_poll`: then it
/// polls itself. Only an id that this client has not heard of makes it wait: another client may
/// have been given it, so it asks the cluster, for at most 50 ms. Without an answer the tick is
/// taken, and is refused later if the id was never issued.
/// [owner's thread] [callback-safe]
///
/// # Safety
/// `producer` must be a valid handle, `tick` readable.
#[must_use]
#[unsafe(no_mangle)]
pub unsafe extern "C" fn zepto_ingest(
    producer: *mut zepto_producer,
    tick: *const zepto_tick,
) -> zepto_status {
    // SAFETY: guaranteed by the caller.
    let Some(producer) = (unsafe { producer.as_ref() }) else { return ZEPTO_E_INVALID };
    // SAFETY: guaranteed by the caller.
    let Some(tick) = (unsafe { tick.as_ref() }) else { return ZEPTO_E_INVALID };
    // The fast path is inlined and needs no stack frame; everything else is in another function.
    let taken = catch_panic(Some(&producer.state), || {
        producer.if_owned().is_some_and(|it| it.ingest_now(tick.slot()))
    });
    if let Ok(true) = taken { ZEPTO_OK } else { ingest_slow(producer, tick) }
}

#[cold]
#[inline(never)]
fn ingest_slow(producer: &zepto_producer, tick: &zepto_tick) -> zepto_status {
    let taken = catch_panic(Some(&producer.state), || {
        let it = producer.acquire()?;
        check_first(it, tick)?;
        it.ingest(tick.slot()).map_err(status_of)
    });
    taken.map_or(ZEPTO_E_PANIC, |taken| taken.map_or_else(|status| status, |()| ZEPTO_OK))
}

/// Takes a tick, and waits up to `timeout_ns` while the window is full; then `ZEPTO_E_BUSY`. It
/// waits as long for the answer about an id that this client has not heard of.
/// [owner's thread] [not callback-safe]
///
/// # Safety
/// Same as `zepto_ingest`.
#[must_use]
#[unsafe(no_mangle)]
pub unsafe extern "C" fn zepto_ingest_wait(
    producer: *mut zepto_producer,
    tick: *const zepto_tick,
    timeout_ns: u64,
) -> zepto_status {
    // SAFETY: guaranteed by the caller.
    let Some(producer) = (unsafe { producer.as_ref() }) else { return ZEPTO_E_INVALID };
    // SAFETY: guaranteed by the caller.
    let Some(tick) = (unsafe { tick.as_ref() }) else { return ZEPTO_E_INVALID };
    if let Err(failure) = not_in_callback() {
        return failure.status;
    }
    let within = Duration::from_nanos(timeout_ns);
    let taken = catch_panic(Some(&producer.state), || {
        let it = producer.acquire()?;
        check_first(it, tick)?;
        match it.ingest_wait(tick.slot(), Duration::ZERO) {
            Err(IngestError::Busy) => {
                polled::if_long(within, |time| it.ingest_wait(tick.slot(), time))
            }
            taken => taken,
        }
        .map_err(status_of)
    });
    taken.map_or(ZEPTO_E_PANIC, |taken| taken.map_or_else(|status| status, |()| ZEPTO_OK))
}

/// Takes up to `count` ticks in order, and sends them. `taken` receives the number of ticks taken.
/// The status is `ZEPTO_OK` if all were, and otherwise the reason for the first that was not.
/// [owner's thread] [callback-safe]
///
/// # Safety
/// `producer` must be a valid handle, `ticks` readable for `count` ticks, `taken` NULL or writable.
#[must_use]
#[unsafe(no_mangle)]
pub unsafe extern "C" fn zepto_ingest_batch(
    producer: *mut zepto_producer,
    ticks: *const zepto_tick,
    count: usize,
    taken: *mut usize,
) -> zepto_status {
    let mut done = 0;
    // SAFETY: guaranteed by the caller.
    let handle = unsafe { producer.as_ref() };
    let ended = match handle {
        Some(handle) if count == 0 || !ticks.is_null() => {
            let taking = catch_panic(Some(&handle.state), || {
                let producer = match handle.acquire() {
                    Ok(producer) => producer,
                    Err(status) => return status,
                };
                // SAFETY: the caller guarantees `count` elements.
                let ticks = unsafe { slice(ticks, count) };
                if let Some(Err(status)) = ticks.first().map(|tick| check_first(producer, tick)) {
                    return status;
                }
                let mut ended = ZEPTO_OK;
                for tick in ticks {
                    if let Err(error) = producer.ingest(tick.slot()) {
                        ended = status_of(error);
                        break;
                    }
                    done += 1;
                }
                producer.publish();
                ended
            });
            taking.unwrap_or(ZEPTO_E_PANIC)
        }
        _ => ZEPTO_E_INVALID,
    };
    if !taken.is_null() {
        // SAFETY: guaranteed by the caller.
        unsafe { taken.write(done) };
    }
    ended
}

/// Sends the ticks that were taken and reads acknowledgements, without blocking. Call it while
/// there are no ticks to send. [owner's thread] [callback-safe]
///
/// # Safety
/// `producer` must be a valid handle.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn zepto_poll(producer: *mut zepto_producer) -> zepto_status {
    // SAFETY: guaranteed by the caller.
    let Some(producer) = (unsafe { producer.as_ref() }) else { return ZEPTO_E_INVALID };
    let polled = catch_panic(Some(&producer.state), || producer.acquire().map(TickProducer::poll));
    polled.map_or(ZEPTO_E_PANIC, |polled| polled.map_or_else(|status| status, |_| ZEPTO_OK))
}

/// Sends the ticks that were taken, and waits until each is acknowledged or refused. Returns
/// `ZEPTO_E_TIMEOUT` if some are still open at the deadline, and otherwise `ZEPTO_E_REFUSED` if
/// some were refused since the flush before. `account`, which may be NULL, has the counts in both
/// cases. [owner's thread] [not callback-safe]
///
/// # Safety
/// `producer` must be a valid handle, `account` NULL or writable with `struct_size` set.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn zepto_flush(
    producer: *mut zepto_producer,
    timeout_ns: u64,
    account: *mut zepto_account,
) -> zepto_status {
    let body = |producer: &mut TickProducer| {
        not_in_callback()?;
        let reported = producer.account().refused_total() - producer.refused_since_flush();
        let done = polled::if_long(Duration::from_nanos(timeout_ns), |time| producer.flush(time));
        let mut refused = done.refused_total() - reported;
        if !account.is_null() {
            // SAFETY: guaranteed by the caller.
            unsafe { sized::write(account, &account_of(&done, refused)) }?;
            // SAFETY: it was just written.
            let seen = unsafe { sized::read(account) }?;
            // An account without this field is of a header that reports refusals by its counts.
            refused = seen.newly_refused;
        }
        match (Unstored { refused, unknown: done.in_flight + done.parked }) {
            Unstored { refused: 0, unknown: 0 } => Ok(()),
            unstored => Err(failure_of(unstored)),
        }
    };
    // SAFETY: guaranteed by the caller.
    unsafe { with_producer(producer, core::ptr::null_mut(), body) }
}

/// Sends the ticks that were taken, and sleeps until any tick is acknowledged or refused. Returns
/// `ZEPTO_E_TIMEOUT` if none was within `timeout_ns`, also if none is in flight. Since 1.6.
/// [owner's thread] [not callback-safe]
///
/// # Safety
/// `producer` must be a valid handle.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn zepto_producer_wait(
    producer: *mut zepto_producer,
    timeout_ns: u64,
) -> zepto_status {
    // SAFETY: guaranteed by the caller.
    let Some(producer) = (unsafe { producer.as_ref() }) else { return ZEPTO_E_INVALID };
    if let Err(failure) = not_in_callback() {
        return failure.status;
    }
    let waited = catch_panic(Some(&producer.state), || {
        producer
            .acquire()
            .map(|it| polled::if_long(Duration::from_nanos(timeout_ns), |time| it.wait(time)))
    });
    match waited {
        Ok(Ok(0)) => ZEPTO_E_TIMEOUT,
        Ok(Ok(_)) => ZEPTO_OK,
        Ok(Err(status)) => status,
        Err(_) => ZEPTO_E_PANIC,
    }
}

/// Returns a descriptor for `epoll` or `poll`, which becomes readable when `zepto_poll` has
/// something to do. Call that function then, and after the last `zepto_ingest` before each sleep.
/// The descriptor belongs to the producer until that is freed: never read or close it. Since 1.6.
/// [owner's thread] [callback-safe]
///
/// # Safety
/// `producer` must be a valid handle, `out` writable, `error` NULL or writable.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn zepto_producer_descriptor(
    producer: *mut zepto_producer,
    out: *mut i32,
    error: *mut *mut zepto_error,
) -> zepto_status {
    let body = |producer: &mut TickProducer| {
        // SAFETY: guaranteed by the caller.
        let out = unsafe { out.as_mut() }.ok_or_else(|| Failure::null("out"))?;
        let descriptor = producer.descriptor().map_err(|error| {
            Failure::new(ZEPTO_E_IO, format!("cannot create a descriptor: {error}"))
        })?;
        *out = descriptor.as_raw_fd();
        Ok(())
    };
    // SAFETY: guaranteed by the caller.
    unsafe { with_producer(producer, error, body) }
}

/// Gives up ownership: the next thread that uses the producer owns it.
/// [owner's thread] [callback-safe]
///
/// # Safety
/// `producer` must be a valid handle.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn zepto_producer_detach(producer: *mut zepto_producer) -> zepto_status {
    // SAFETY: guaranteed by the caller.
    let Some(producer) = (unsafe { producer.as_ref() }) else { return ZEPTO_E_INVALID };
    if let Err(status) = producer.acquire() {
        return status;
    }
    producer.owner.store(0, Ordering::Release);
    ZEPTO_OK
}

/// Runs the body of a function that takes a producer.
///
/// # Safety
/// `producer` must be NULL or a valid handle, `error` NULL or writable.
pub(crate) unsafe fn with_producer(
    producer: *mut zepto_producer,
    error: *mut *mut zepto_error,
    body: impl FnOnce(&mut TickProducer) -> Result<(), Failure>,
) -> zepto_status {
    // SAFETY: guaranteed by the caller.
    match unsafe { get(producer.cast_const(), "producer") } {
        Ok(handle) => {
            // SAFETY: guaranteed by the caller.
            unsafe { call(Some(&handle.state), error, || body(handle.acquire_or_explain()?)) }
        }
        // SAFETY: guaranteed by the caller.
        Err(failure) => unsafe { failure.hand_out(error) },
    }
}

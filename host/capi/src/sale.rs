//! The venue and the sale conditions of a trade.

use crate::error::{Failure, zepto_error};
use crate::handle::{call, get};
use crate::market::venue_of;
use crate::sized::{self, extensible};
use crate::status::*;
use crate::text::zepto_str;
use crate::tick::{ZEPTO_KIND_TRADE, zepto_tick};
use ::zepto_client::market::word::{conditions_of, set_sale};
use ::zepto_client::market::{Conditions, Digits, Venue, sale_of_text};
use ::zepto_client::query::Eligibility;
use core::ffi::c_char;
use zepto_core::slot;

/// The venue and the sale conditions of a tick, and what it counts for. Since 1.17.
#[derive(Clone, Copy)]
#[repr(C)]
pub struct zepto_sale {
    /// `sizeof` of this struct.
    pub struct_size: u32,
    /// 1 if its source has given it conditions. Those of a regular trade may be empty.
    pub has_conditions: u8,
    /// 1 if it may be the open, the close or the last price.
    pub sets_last: u8,
    /// 1 if it may be the high or the low.
    pub sets_high_low: u8,
    /// 1 if it counts for volume and vwap.
    pub adds_volume: u8,
    /// Its venue, such as "N" or "39", ended by a zero; empty if it has none.
    pub venue: [c_char; 8],
    /// Its conditions, such as "F I" or "14,37", ended by a zero.
    pub conditions: [c_char; 16],
}
extensible!(zepto_sale = 32);

/// As much of a text as leaves room for a zero.
fn terminated<const N: usize>(text: Option<impl ToString>) -> [c_char; N] {
    let mut characters = [0; N];
    let text = text.map(|text| text.to_string()).unwrap_or_default();
    characters[..N - 1].iter_mut().zip(text.bytes()).for_each(|(to, byte)| *to = byte as c_char);
    characters
}

/// Returns the venue and the sale conditions of a tick. Since 1.17. [any thread] [callback-safe]
///
/// # Safety
/// `tick` must be readable, `out` writable with `struct_size` set.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn zepto_tick_sale(
    tick: *const zepto_tick,
    out: *mut zepto_sale,
) -> zepto_status {
    let body = || {
        // SAFETY: guaranteed by the caller.
        let tick = slot::tick_of(unsafe { get(tick, "tick") }?.slot());
        let Eligibility { last, range, volume } = Eligibility::of(&tick);
        let sale = zepto_sale {
            struct_size: size_of::<zepto_sale>() as u32,
            has_conditions: conditions_of(&tick).is_some().into(),
            sets_last: last.into(),
            sets_high_low: range.into(),
            adds_volume: volume.into(),
            venue: terminated(Venue::of(&tick)),
            conditions: terminated(conditions_of(&tick)),
        };
        // SAFETY: guaranteed by the caller.
        unsafe { sized::write(out, &sale) }
    };
    // SAFETY: `error` may be NULL.
    unsafe { call(None, core::ptr::null_mut(), body) }
}

/// Gives a trade its venue and up to four sale conditions of the US tapes, such as "@F I", or
/// Massive's "14,37" if the venue is a number. Either may be empty. They take its first user word,
/// and the bits 2, 4, 16 and 64 of its flags. Set its second user word before.
/// Since 1.17. [any thread] [callback-safe]
///
/// # Safety
/// `trade` must be writable, `venue` and `conditions` valid texts, `error` NULL or writable.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn zepto_tick_set_sale(
    trade: *mut zepto_tick,
    venue: zepto_str,
    conditions: zepto_str,
    error: *mut *mut zepto_error,
) -> zepto_status {
    let body = || {
        // SAFETY: guaranteed by the caller.
        let trade = unsafe { trade.as_mut() }.ok_or_else(|| Failure::null("trade"))?;
        // SAFETY: guaranteed by the caller.
        let conditions = unsafe { conditions.read("conditions") }?;
        // SAFETY: guaranteed by the caller.
        let venue = unsafe { venue_of(venue) }?;
        let is_numbered = venue.is_some_and(|it| it.to_string().parse::<u16>().is_ok());
        let digits = if is_numbered { Digits::Numbers } else { Digits::Unknown };
        let sale = sale_of_text(conditions.as_bytes(), digits);
        if trade.kind != ZEPTO_KIND_TRADE {
            return Err(Failure::invalid("only a trade has sale conditions; set its kind first"));
        }
        if sale.has_more {
            let most = Conditions::CODES_MAX;
            let why =
                format!("the conditions {conditions:?} are not up to {most} codes or numbers");
            return Err(Failure::invalid(why));
        }
        let mut tick = slot::tick_of(trade.slot());
        set_sale(&mut tick, venue, sale);
        *trade = zepto_tick::of(&tick);
        Ok(())
    };
    // SAFETY: guaranteed by the caller.
    unsafe { call(None, error, body) }
}

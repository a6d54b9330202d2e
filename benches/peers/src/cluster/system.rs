//! The systems under measurement, and the ticks that all of them get.

use super::engine::{Flow, Load, Pace};
use super::ours::Shape;
use crate::failure::{Result, fail};
use crate::percentiles::Percentiles;
use std::time::Duration;
use zepto_abi::{Kind, Tick};
use zepto_core::slot::slot_of;

/// Number of symbols, each with equally many ticks. A power of two.
pub const SYMBOLS: u32 = 1024;

/// A system that can be started and measured.
pub trait System {
    /// The name in the table.
    fn name(&self) -> String;

    /// The role in the ratios.
    fn role(&self) -> Role;

    /// A setting to tune: its name, and the values to try. zepto has none.
    fn knob(&self) -> Option<(&'static str, &'static [usize])>;

    /// Starts the system without any ticks.
    fn start(&self, knob: usize) -> Result<Box<dyn Running>>;
}

/// A system that runs. Dropping it stops it.
pub trait Running {
    /// Measures the maximum throughput.
    fn flat_out(&mut self, producers: usize, load: Load) -> Result<Flow>;

    /// Measures the latency of one producer at a fixed rate.
    fn paced(&mut self, pace: Pace) -> Result<Percentiles>;

    /// Measures the latency of queries for the last tick, one after another.
    fn last(&mut self, _lasts: Duration, _is_confirmed: bool) -> Result<Percentiles> {
        fail("it is not asked for the last tick")
    }
}

/// Which kind of system it is.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Role {
    /// A zepto cluster.
    Ours {
        /// Its nodes and copies.
        shape: Shape,
        /// The number of its program, if there are several.
        build: Option<usize>,
    },
    /// Another product, or the disk.
    Peer,
}

/// A trade, different for each number.
#[inline]
pub fn tick(symbol: u32, number: u64) -> Tick {
    Tick {
        event_time_ns: number,
        receive_time_ns: number,
        symbol,
        kind: Kind::TRADE,
        price: 1_000_000_000 + (number & 0xFFF) as i64,
        size: 1_000_000_000,
        user: [number, 0],
        ..Tick::default()
    }
}

/// The number in a [`payload`].
pub fn number_in(payload: &[u8]) -> Option<u64> {
    let word = payload.get(core::mem::offset_of!(Tick, user)..)?.first_chunk()?;
    Some(u64::from_le_bytes(*word))
}

/// The same tick as bytes, for the peers.
#[inline]
pub fn payload(number: u64) -> [u8; 64] {
    let mut bytes = [0; 64];
    let words = slot_of(&tick((number % u64::from(SYMBOLS)) as u32, number));
    for (place, word) in bytes.as_chunks_mut::<8>().0.iter_mut().zip(words) {
        place.copy_from_slice(&word.to_le_bytes());
    }
    bytes
}

//! Decodes files of Nasdaq TotalView-ITCH 5.0, in which each message follows its length in two
//! bytes. The README says which ticks a message gives.
//!
//! Invariant: a message that is refused gives no tick and changes no state.
#![deny(unsafe_code)]

mod day;
mod fault;
mod message;

use day::Day;
use fault::Fault;
use message::Message;
use serde::Deserialize;
use std::collections::BTreeSet;
use zepto_sdk::{About, Error, Host, Input, Open, Plugin, TicksWriter};

/// The zone of the exchange's clock.
const ZONE: &str = "America/New_York";

#[derive(Default, Deserialize)]
#[serde(default, deny_unknown_fields)]
struct Config {
    /// Only these symbols give ticks.
    symbols: Option<BTreeSet<String>>,
    /// Whether the input may end before the day does.
    partial: bool,
}

/// The decoder of one input.
pub struct Itch {
    day: Day,
    is_partial: bool,
}

impl Itch {
    /// A decoder with a configuration in JSON, which may be empty.
    ///
    /// # Errors
    /// The configuration is invalid.
    pub fn new(json: &str) -> Result<Self, Error> {
        let config =
            if json.is_empty() { Ok(Config::default()) } else { serde_json::from_str(json) };
        let Config { symbols, partial } =
            config.map_err(|error| Error::invalid(error.to_string()))?;
        if symbols.as_ref().is_some_and(BTreeSet::is_empty) {
            return Err(Error::invalid("symbols is empty; name some, or leave it out for all"));
        }
        Ok(Self { day: Day::new(symbols), is_partial: partial })
    }

    /// Decodes the whole messages at the start of the input, up to the first that is refused.
    pub fn read(&mut self, input: &Input<'_>, out: &mut TicksWriter) {
        out.set_zone(ZONE);
        if let Err(Refused { fault, bytes }) = self.read_messages(input, out) {
            out.refuse(fault.to_string(), bytes);
        }
    }

    fn read_messages(&mut self, input: &Input<'_>, out: &mut TicksWriter) -> Result<(), Refused> {
        let for_good = |fault| Refused { fault, bytes: 0 };
        let mut rest = input.data;
        while let Some((length, behind)) = rest.split_first_chunk() {
            let length = usize::from(u16::from_be_bytes(*length));
            let bytes = size_of::<u16>() + length;
            // A length of zero marks the end of a session.
            if length > 0 || !self.day.has_ended {
                let Some(&kind) = behind.first() else { break };
                message::check_length(kind, length).map_err(for_good)?;
                let Some(message) = behind.get(..length) else { break };
                if self.day.has_ended {
                    return Err(for_good(Fault::AfterEnd));
                }
                let taken = Message::read(message).and_then(|message| self.day.take(&message, out));
                taken.map_err(|fault| Refused { fault, bytes })?;
            }
            out.consume(bytes);
            rest = &rest[bytes..];
        }
        if input.is_end && input.data.is_empty() && !self.day.has_ended && !self.is_partial {
            return Err(for_good(Fault::NoEnd));
        }
        Ok(())
    }
}

/// A message that is refused, and its bytes if the next one can be found.
struct Refused {
    fault: Fault,
    bytes: usize,
}

impl Plugin for Itch {
    const ABOUT: About = About::decoder("itch", env!("CARGO_PKG_VERSION"), "zepto");

    fn open(_: &Host, open: &Open<'_>) -> Result<Self, Error> {
        Self::new(open.config)
    }

    fn start(&mut self, _: &Host) -> Result<(), Error> {
        Ok(())
    }

    fn decode(&mut self, _: &Host, input: &Input<'_>, out: &mut TicksWriter) -> Result<(), Error> {
        self.read(input, out);
        Ok(())
    }
}

zepto_sdk::export!(Itch);

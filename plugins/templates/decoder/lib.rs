//! A decoder: records of a fixed width become trades and best prices. The README has the format.

use serde_json::Value;
use zepto_sdk::{About, Error, Host, Input, Open, Plugin, Side, Tick, TickKind, TicksWriter};

const RECORD_BYTES: usize = 37;

struct Decoder {
    zone: String,
}

/// The number that some digits spell.
fn number(digits: &[u8]) -> Result<u64, &'static str> {
    digits.iter().try_fold(0, |number, digit| match digit {
        b'0'..=b'9' => Ok(number * 10 + u64::from(digit - b'0')),
        _ => Err("a number has other characters than digits"),
    })
}

/// Adds the tick of a record, or says why it is malformed.
fn decode_record(record: &[u8], out: &mut TicksWriter) -> Result<(), &'static str> {
    let kind = match record[0] {
        b'T' => TickKind::Trade,
        b'Q' => TickKind::Best,
        b'H' => {
            out.note("heartbeat, no tick");
            return Ok(());
        }
        _ => return Err("the type is none of T, Q, H"),
    };
    let symbol = record[9..17].trim_ascii_end();
    let mut tick = Tick::new(kind, symbol, number(&record[1..9])? * 1_000_000);
    tick.side = Some(match record[17] {
        b'B' => Side::Buy,
        b'S' => Side::Sell,
        _ => return Err("the side is neither B nor S"),
    });
    // Prices and sizes are in units of 1e-9.
    tick.price = Some(number(&record[18..28])?.cast_signed() * 100_000);
    tick.size = number(&record[28..36])? * 1_000_000_000;
    out.push(&tick);
    Ok(())
}

impl Plugin for Decoder {
    const ABOUT: About = About::decoder(env!("CARGO_PKG_NAME"), env!("CARGO_PKG_VERSION"), "me");

    fn open(_: &Host, open: &Open<'_>) -> Result<Self, Error> {
        let config = if open.config.is_empty() { "{}" } else { open.config };
        let config: Value =
            serde_json::from_str(config).map_err(|error| Error::invalid(error.to_string()))?;
        let zone = config.get("zone").map_or(Some("UTC"), Value::as_str);
        Ok(Self { zone: zone.ok_or_else(|| Error::invalid("zone must be a text"))?.into() })
    }

    fn start(&mut self, _: &Host) -> Result<(), Error> {
        Ok(())
    }

    /// Decodes the whole records. The bytes that it does not consume come again.
    fn decode(&mut self, _: &Host, input: &Input<'_>, out: &mut TicksWriter) -> Result<(), Error> {
        out.set_zone(&self.zone);
        for record in input.data.as_chunks::<RECORD_BYTES>().0 {
            if record[RECORD_BYTES - 1] != b'\n' {
                // The next record cannot be found, so this one has no length to skip.
                out.refuse("a record does not have 37 bytes", 0);
                break;
            }
            if let Err(why) = decode_record(record, out) {
                out.refuse(why, RECORD_BYTES);
                break;
            }
            out.consume(RECORD_BYTES);
        }
        Ok(())
    }
}

zepto_sdk::export!(Decoder);

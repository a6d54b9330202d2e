//! Numbers and times as text, without allocation.
//!
//! Eight digits are made at once in one word, and stored at once. So a store may reach beyond the
//! end of the text, where the next one overwrites it.

use jiff::Timestamp;

/// Units of a price or size in 1, and nanoseconds of a second.
const UNITS: u64 = 1_000_000_000;
/// The first number with more than eight digits.
const EIGHT: u64 = 100_000_000;
/// ORing this into a word of eight digit values turns them into ASCII.
const ZEROS: u64 = u64::from_le_bytes(*b"00000000");
const DAY_S: u64 = 86_400;
/// Room for the longest line, and for a store beyond its end.
pub(crate) const LINE_BYTES: usize = 512;

/// The eight digits of a number below [`EIGHT`], one in each byte, the first in the lowest. Each
/// step splits all parts of the word in two; the multiplications divide by 100 and by 10.
#[inline(always)]
fn eight_digits(number: u64) -> u64 {
    let fours = (number / 10_000) | ((number % 10_000) << 32);
    let high = ((fours * 10_486) >> 20) & 0x0000_007f_0000_007f;
    let twos = high | ((fours - high * 100) << 16);
    let high = ((twos * 103) >> 10) & 0x000f_000f_000f_000f;
    high | ((twos - high * 10) << 8)
}

/// Caches the text of the last second written, which consecutive ticks usually share.
#[derive(Debug)]
pub(crate) struct Clock {
    second: u64,
    text: [u8; 20],
}

impl Default for Clock {
    fn default() -> Self {
        Self { second: 0, text: *b"1970-01-01T00:00:00." }
    }
}

impl Clock {
    fn set(&mut self, second: u64) {
        let pairs = |number: u64| (eight_digits(number) | ZEROS).to_le_bytes();
        if second / DAY_S != self.second / DAY_S {
            // Nanoseconds in 64 bits end in 2554, long before the calendar does.
            let time = Timestamp::from_second(second as i64).unwrap_or(Timestamp::MAX);
            let date = jiff::tz::Offset::UTC.to_datetime(time).date();
            let month = date.year() as u64 * 100 + date.month() as u64;
            let [a, b, c, d, e, f, g, h] = pairs(month * 100 + date.day() as u64);
            self.text[..10].copy_from_slice(&[a, b, c, d, b'-', e, f, b'-', g, h]);
        }
        let hour = second % DAY_S / 3600;
        let minute = second % 3600 / 60;
        let [_, _, a, b, c, d, e, f] = pairs(hour * 10_000 + minute * 100 + second % 60);
        self.text[11..19].copy_from_slice(&[a, b, b':', c, d, b':', e, f]);
        self.second = second;
    }
}

/// A line that is being written.
pub(crate) struct Line<'a> {
    pub(crate) room: &'a mut [u8; LINE_BYTES],
    pub(crate) len: usize,
}

impl Line<'_> {
    #[inline(always)]
    pub(crate) fn text(&mut self, text: &[u8]) {
        self.room[self.len..self.len + text.len()].copy_from_slice(text);
        self.len += text.len();
    }

    /// The first `len` bytes of a word.
    #[inline(always)]
    pub(crate) fn word(&mut self, word: u64, len: usize) {
        self.room[self.len..self.len + 8].copy_from_slice(&word.to_le_bytes());
        self.len += len;
    }

    /// A number below [`EIGHT`], without leading zeros.
    #[inline(always)]
    fn short(&mut self, number: u64) {
        let digits = eight_digits(number);
        let zeros = (digits | 1 << 56).trailing_zeros() / 8;
        self.word((digits | ZEROS) >> (8 * zeros), 8 - zeros as usize);
    }

    #[inline(always)]
    pub(crate) fn integer(&mut self, number: u64) {
        if number < 10 {
            return self.text(&[b'0' + number as u8]);
        }
        if number < EIGHT {
            return self.short(number);
        }
        let high = number / EIGHT;
        if high < EIGHT {
            self.short(high);
        } else {
            self.short(high / EIGHT);
            self.word(eight_digits(high % EIGHT) | ZEROS, 8);
        }
        self.word(eight_digits(number % EIGHT) | ZEROS, 8);
    }

    /// Units of 1e-9 as the shortest exact decimal.
    #[inline(always)]
    pub(crate) fn decimal(&mut self, units: u64) {
        self.integer(units / UNITS);
        let part = units % UNITS;
        if part != 0 {
            self.text(&[b'.', b'0' + (part / EIGHT) as u8]);
            let digits = eight_digits(part % EIGHT);
            self.word(digits | ZEROS, 8 - digits.leading_zeros() as usize / 8);
        }
    }

    /// RFC 3339 in UTC, with nine decimals.
    #[inline(always)]
    pub(crate) fn time(&mut self, time_ns: u64, clock: &mut Clock) {
        let second = time_ns / UNITS;
        let part = time_ns % UNITS;
        if second != clock.second {
            clock.set(second);
        }
        self.text(&clock.text);
        self.text(&[b'0' + (part / EIGHT) as u8]);
        self.word(eight_digits(part % EIGHT) | ZEROS, 8);
        self.text(b"Z");
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;
    use zepto_feed::decimal::Units;

    fn written(write: impl FnOnce(&mut Line<'_>)) -> String {
        let mut line = Line { room: &mut [0; LINE_BYTES], len: 0 };
        write(&mut line);
        String::from_utf8(line.room[..line.len].to_vec()).unwrap()
    }

    /// Numbers of every length, also next to round ones.
    fn number() -> impl Strategy<Value = u64> {
        (any::<u64>(), 0..64u32, 0..20u32, 0..2u64).prop_map(|(bits, shift, zeros, less)| {
            ((bits >> shift) / 10u64.pow(zeros) * 10u64.pow(zeros)).wrapping_sub(less)
        })
    }

    proptest! {
        #[test]
        fn text_equals_that_of_ordinary_formatting(numbers in prop::collection::vec(number(), 20)) {
            let mut clock = Clock::default();
            for number in numbers {
                prop_assert_eq!(written(|line| line.integer(number)), number.to_string());
                let decimal = Units(number.into()).to_string();
                prop_assert_eq!(written(|line| line.decimal(number)), decimal);
                let time = format!("{:.9}", Timestamp::from_nanosecond(number.into()).unwrap());
                prop_assert_eq!(written(|line| line.time(number, &mut clock)), time);
            }
        }
    }
}

//! A column whose values take turns, as the fields in the ticks of wide rows do.
//!
//! With a *period* of n, every n-th value goes to one of n plain columns. Each of these has the
//! small steps and the common divisor of a single field.

use crate::column::{Codec, skip_plain};
use zepto_core::limits::CHUNK_TICKS_MAX;

/// Its first bytes, before that of the period. No plain column begins with so large a varint, so
/// earlier releases refuse it.
const MARK: [u8; 3] = [0xff, 0xff, 0x7f];

/// Takes the beginning of an interleaved column from some bytes, and returns its period.
#[inline]
pub(crate) fn take_period(bytes: &mut &[u8]) -> Option<usize> {
    let (period, rest) = bytes.strip_prefix(&MARK)?.split_first()?;
    *bytes = rest;
    Some((*period).into())
}

/// The lengths of the plain columns; `None` unless there are several, and each has a value.
fn lengths(values: usize, period: usize) -> Option<impl Iterator<Item = usize>> {
    let lengths = (0..period).map(move |first| (values - first).div_ceil(period));
    (2..=values).contains(&period).then_some(lengths)
}

/// Appends a column of `period` to [`CHUNK_TICKS_MAX`] values.
pub(crate) fn encode(
    codec: &mut Codec,
    values: &[u64],
    period: u8,
    out: &mut Vec<u8>,
) -> Option<()> {
    let mut room = [0; CHUNK_TICKS_MAX / 2];
    out.extend(MARK.into_iter().chain([period]));
    for (first, length) in lengths(values.len(), period.into())?.enumerate() {
        let own = values[first..].iter().step_by(period.into());
        room.iter_mut().zip(own).for_each(|(place, value)| *place = *value);
        codec.encode::<true>(&room[..length], out)?;
    }
    Some(())
}

/// As [`Codec::decode`], after the period.
#[inline(never)]
pub(crate) fn decode(
    codec: &mut Codec,
    bytes: &mut &[u8],
    period: usize,
    values: &mut [u64],
) -> Option<()> {
    let mut room = [0; CHUNK_TICKS_MAX / 2];
    for (first, length) in lengths(values.len(), period)?.enumerate() {
        codec.decode_plain(bytes, &mut room[..length])?;
        let own = values[first..].iter_mut().step_by(period);
        own.zip(&room).for_each(|(place, value)| *place = *value);
    }
    Some(())
}

/// As [`skip`](crate::column::skip), after the period.
pub(crate) fn skip(bytes: &mut &[u8], period: usize, values: usize) -> Option<bool> {
    let is_zero = |all: bool, length| Some(skip_plain(bytes, length)? && all);
    lengths(values, period)?.try_fold(true, is_zero)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::column::skip;
    use proptest::collection::vec;
    use proptest::prelude::*;

    proptest! {
        #[test]
        fn any_values_come_back_and_no_plain_reader_takes_them(
            values in vec(prop_oneof![0..3u64, any::<u64>()], 2..=CHUNK_TICKS_MAX),
            period in 2..=64u8,
        ) {
            let period = usize::from(period).min(values.len()) as u8;
            let (mut codec, mut bytes) = (Codec::default(), Vec::new());
            encode(&mut codec, &values, period, &mut bytes).unwrap();
            let (mut decoded, mut skipped) = (&bytes[..], &bytes[..]);
            let mut back = vec![7; values.len()];
            codec.decode(&mut decoded, &mut back).unwrap();
            prop_assert_eq!(&back, &values);
            let is_zero = values.iter().all(|value| *value == 0);
            prop_assert_eq!(skip(&mut skipped, values.len()), Some(is_zero));
            prop_assert!(decoded.is_empty() && skipped.is_empty());
            prop_assert_eq!(codec.decode(&mut &bytes[..bytes.len() - 1], &mut back), None);
            prop_assert_eq!(codec.decode_plain(&mut &bytes[..], &mut back), None);
            prop_assert_eq!(skip_plain(&mut &bytes[..], values.len()), None);
        }
    }

    #[test]
    fn period_that_no_encoder_writes_is_refused() {
        for period in [0, 1, 5] {
            let bytes = [&MARK[..], &[period], &[0; 40]].concat();
            assert_eq!(Codec::default().decode(&mut &bytes[..], &mut [0; 4]), None);
            assert_eq!(skip(&mut &bytes[..], 4), None);
        }
    }
}

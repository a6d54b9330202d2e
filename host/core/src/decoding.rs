//! Reads postcard, the encoding of stored records and of the control log, with errors in plain
//! words. The library's own errors print as the names of its variants, such as `Pop`.

use core::convert::Infallible;
use postcard::{DecodeError, DeserializerError, UnexpectedEnd};
use serde::Deserialize;

/// Why bytes are not the encoding of a value.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum Malformed {
    /// The bytes end before the value does.
    #[error("it is cut short")]
    CutShort,
    /// A number, a text or another field is not valid for its type.
    #[error("a field has an invalid value")]
    InvalidField,
}

impl From<DeserializerError<UnexpectedEnd, Infallible>> for Malformed {
    fn from(error: DeserializerError<UnexpectedEnd, Infallible>) -> Self {
        match error {
            DeserializerError::Decode(DecodeError::Pop(_)) => Self::CutShort,
            _ => Self::InvalidField,
        }
    }
}

/// Decodes the value at the start of some bytes, and returns it with the bytes that follow.
///
/// # Errors
/// The bytes do not start with a value of this type.
pub fn take<'a, T: Deserialize<'a>>(bytes: &'a [u8]) -> Result<(T, &'a [u8]), Malformed> {
    Ok(postcard::take_from_bytes(bytes)?)
}

/// Like [`take`], but ignores the bytes that follow.
///
/// # Errors
/// As for [`take`].
pub fn first<'a, T: Deserialize<'a>>(bytes: &'a [u8]) -> Result<T, Malformed> {
    take(bytes).map(|(value, _)| value)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn short_bytes_are_told_from_wrong_bytes() {
        assert_eq!(take::<&str>(b"\x02abc"), Ok(("ab", &b"c"[..])));
        assert_eq!(first::<&str>(b"\x04abc"), Err(Malformed::CutShort));
        assert_eq!(first::<&str>(b"\x01\xff"), Err(Malformed::InvalidField));
    }
}

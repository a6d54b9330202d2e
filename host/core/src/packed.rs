//! For `#[serde(with)]`: a field of a message as one string of postcard, without names.
//!
//! Names would multiply the bytes and the time of a list with thousands of small records. The price
//! is that a packed type cannot take a new field within one protocol; add one beside it.

use crate::decoding;
use serde::{Deserialize, Deserializer, Serialize, Serializer, de, ser};

/// Packs a value.
///
/// # Errors
/// Those of the serializer.
pub fn serialize<T: Serialize, S: Serializer>(value: &T, to: S) -> Result<S::Ok, S::Error> {
    to.serialize_bytes(&postcard::to_vec(value).map_err(ser::Error::custom)?)
}

/// Unpacks a value.
///
/// # Errors
/// The bytes are not exactly one value.
pub fn deserialize<'de, T: Deserialize<'de>, D: Deserializer<'de>>(from: D) -> Result<T, D::Error> {
    match decoding::take(<&[u8]>::deserialize(from)?).map_err(de::Error::custom)? {
        (value, []) => Ok(value),
        _ => Err(de::Error::custom("bytes follow a packed value")),
    }
}

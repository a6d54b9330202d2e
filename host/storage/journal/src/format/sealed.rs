//! The bytes of the root and of manifests. They are small and all other files depend on them, so a
//! file stores its content twice, and one flipped bit costs nothing.
//!
//! A copy is: `zeptojnl`, the format (4 bytes), the length of the value (8), its xxh3 seeded with
//! the format (8), and the value in postcard. Numbers are little-endian.

use crate::error::{JournalError, Result};
use serde::Serialize;
use serde::de::DeserializeOwned;
use xxhash_rust::xxh3::xxh3_64_with_seed;
use zepto_core::decoding::{self, Malformed};

const MAGIC: &[u8; 8] = b"zeptojnl";
/// The format of the root, of logs, of files with ticks, and of a manifest without history.
pub const FORMAT: u32 = 2;
/// The format of a manifest with history, whose catalog is a log, and of the files of that log.
/// No format is newer.
pub(crate) const WITH_CATALOG_LOG: u32 = 4;

/// A value from a file.
pub(crate) struct Unsealed<T> {
    pub value: T,
    /// What is wrong with the file, if one of its copies is damaged.
    pub flaw: Option<String>,
}

pub(crate) fn seal(name: &str, format: u32, value: &impl Serialize) -> Result<Vec<u8>> {
    let body = postcard::to_vec(value).map_err(|error| JournalError::damaged(name, error))?;
    let sum = xxh3_64_with_seed(&body, format.into()).to_le_bytes();
    let length = (body.len() as u64).to_le_bytes();
    Ok([&MAGIC[..], &format.to_le_bytes(), &length, &sum, &body].concat().repeat(2))
}

pub(crate) fn unseal<T: DeserializeOwned>(name: &str, bytes: &[u8]) -> Result<Unsealed<T>> {
    unseal_with(name, bytes, |_, body| decoding::first(body))
}

/// For a value whose fields depend on the format.
pub(crate) fn unseal_with<T>(
    name: &str,
    bytes: &[u8],
    parse: impl FnOnce(u32, &[u8]) -> core::result::Result<T, Malformed>,
) -> Result<Unsealed<T>> {
    let (first, second) = bytes.split_at(bytes.len() / 2);
    let Some((format, body)) = copy(bytes).or_else(|| copy(second)) else {
        return Err(JournalError::damaged(name, "its checksum is wrong"));
    };
    if !(1..=WITH_CATALOG_LOG).contains(&format) {
        return Err(JournalError::Format(format));
    }
    let value = parse(format, body).map_err(|error| JournalError::damaged(name, error))?;
    Ok(Unsealed { value, flaw: (first != second).then(|| flaw_of(name)) })
}

/// The report about a file with one damaged copy.
pub(crate) fn flaw_of(name: &str) -> String {
    format!("{name} was damaged, and its second copy is used")
}

/// Whether both copies are intact.
pub(crate) fn is_intact(bytes: &[u8]) -> bool {
    unseal_with("", bytes, |_, _| Ok(())).is_ok_and(|read| read.flaw.is_none())
}

/// The format and the value of the copy at the start of some bytes, if it is intact.
fn copy(bytes: &[u8]) -> Option<(u32, &[u8])> {
    let (format, rest) = bytes.strip_prefix(MAGIC)?.split_first_chunk()?;
    let (length, rest) = rest.split_first_chunk()?;
    let (sum, rest) = rest.split_first_chunk()?;
    let body = rest.get(..usize::try_from(u64::from_le_bytes(*length)).ok()?)?;
    let format = u32::from_le_bytes(*format);
    (xxh3_64_with_seed(body, format.into()) == u64::from_le_bytes(*sum)).then_some((format, body))
}

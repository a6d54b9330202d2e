//! The bytes of a log entry: a version byte, then the command in postcard encoding.
//!
//! The first byte is the cluster version that can read the entry. An older program stops there
//! instead of misreading the rest, so an entry is proposed only once the cluster has its version.
//!
//! The same bytes are written to disk, sent to other nodes and hashed into the topology. They are
//! never encoded again on the way. The format is stable: a test fixes the bytes of every command.

use zepto_cluster::topology::Command;
use zepto_core::decoding;
use zepto_core::hash;
use zepto_core::limits::LOG_ENTRY_BYTES_MAX;
use zepto_core::version::Version;

/// The first byte of entries that every release reads. Entries of cluster version 2 have the next
/// byte, and so on.
pub const OLDEST: u8 = 2;

pub(crate) fn byte_of(version: Version) -> u8 {
    OLDEST + (version.0 - Version::FIRST.0) as u8
}

/// Why a command cannot be encoded. It was not proposed; do not retry.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum EncodeError {
    /// Larger than an entry may be.
    #[error("an entry has up to {LOG_ENTRY_BYTES_MAX} bytes, this one has {0}")]
    TooLarge(usize),
    /// The encoder refused it.
    #[error("the command cannot be encoded: {0}")]
    Encoding(String),
}

/// Why bytes are not a valid entry. Nothing was applied. In the log or from the leader, they are
/// damaged or of another version, and the node stops. A proposal with such bytes is refused.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum DecodeError {
    /// No bytes at all.
    #[error("the entry is empty")]
    Empty,
    /// Larger than an entry may be.
    #[error("an entry has up to {LOG_ENTRY_BYTES_MAX} bytes, this one has {0}")]
    TooLarge(usize),
    /// Written by another version of zepto.
    #[error("the entry has version {0}, this program knows versions {OLDEST} to {1}")]
    Version(u8, u8),
    /// The cluster has a version that this program does not know.
    #[error(
        "the cluster has version {0}, which this program does not know; install the release that \
         the other nodes have"
    )]
    Upgraded(Version),
    /// Not a valid command of this version.
    #[error("the entry is not a valid command: {0}")]
    Malformed(String),
    /// Bytes follow the command.
    #[error("{0} bytes follow the command")]
    Trailing(usize),
}

/// Encodes a command.
///
/// # Errors
/// The command is larger than an entry may be.
pub fn encode(command: &Command) -> Result<Vec<u8>, EncodeError> {
    let bytes = postcard::serialize_with_flavor(command, vec![byte_of(command.since())]);
    let bytes = bytes.map_err(|error| EncodeError::Encoding(error.to_string()))?;
    if bytes.len() > LOG_ENTRY_BYTES_MAX {
        return Err(EncodeError::TooLarge(bytes.len()));
    }
    Ok(bytes)
}

/// Decodes a complete entry.
///
/// # Errors
/// The bytes are not an entry that this program knows.
pub fn decode(bytes: &[u8]) -> Result<Command, DecodeError> {
    decode_as(Version::NEWEST, bytes)
}

/// Decodes an entry like a program that knows no newer version than `newest`.
///
/// # Errors
/// As [`decode`].
pub fn decode_as(newest: Version, bytes: &[u8]) -> Result<Command, DecodeError> {
    if bytes.len() > LOG_ENTRY_BYTES_MAX {
        return Err(DecodeError::TooLarge(bytes.len()));
    }
    let (version, command) = bytes.split_first().ok_or(DecodeError::Empty)?;
    if !(OLDEST..=byte_of(newest)).contains(version) {
        return Err(DecodeError::Version(*version, byte_of(newest)));
    }
    let (command, rest) = decoding::take::<Command>(command)
        .map_err(|error| DecodeError::Malformed(error.to_string()))?;
    match command {
        _ if !rest.is_empty() => Err(DecodeError::Trailing(rest.len())),
        _ if byte_of(command.since()) != *version => {
            Err(DecodeError::Malformed(format!("it does not belong to version {version}")))
        }
        Command::Upgrade { version } if !command.is_known_to(newest) => {
            Err(DecodeError::Upgraded(version))
        }
        command => Ok(command),
    }
}

/// The hash of an entry, which becomes part of the topology hash.
pub fn digest(bytes: &[u8]) -> u64 {
    hash::digest(bytes)
}

#[cfg(test)]
mod tests;

//! The encryption of single records: by Noise, or by TLS.
//!
//! ```text
//! Noise: | length u16, little-endian | 17 to 65,535 encrypted bytes, the last 16 of them the tag |
//! TLS:   | type | version u16 | length u16, big-endian | encrypted bytes |
//! ```

use std::io::{Read as _, Write as _};

use rustls::Connection;
use snow::TransportState;
use zepto_core::limits::{HELLO_BYTES_MAX, RECORD_BYTES_MAX};

use super::SecureError;
use crate::frame::HEADER_BYTES;

pub(super) const LENGTH_BYTES: usize = 2;
pub(super) const TAG_BYTES: usize = 16;
/// An empty record of Noise would carry nothing, so it is invalid.
pub(super) const RECORD_BYTES_MIN: usize = TAG_BYTES + 1;
/// Its longest first record; until then, the peer is not authenticated.
pub(super) const FIRST_RECORD_BYTES_MAX: usize =
    HEADER_BYTES + HELLO_BYTES_MAX as usize + TAG_BYTES;
/// The sizes of RFC 8446, section 5.
const TLS_HEAD_BYTES: usize = 5;
const TLS_PLAIN_BYTES: usize = 1 << 14;
const TLS_RECORD_BYTES: usize = TLS_PLAIN_BYTES + 256;

/// Whether a connection that begins with this byte is one of TLS: with a handshake, or an alert.
pub(crate) fn begins_tls(byte: u8) -> bool {
    matches!(byte, 21 | 22)
}

/// The keys of a session.
pub(crate) enum Cipher {
    Noise(TransportState),
    Tls(Box<Connection>),
}

impl Cipher {
    /// The bytes from which the length of a record follows.
    pub(super) fn head_bytes(&self) -> usize {
        match self {
            Self::Noise(_) => LENGTH_BYTES,
            Self::Tls(_) => TLS_HEAD_BYTES,
        }
    }

    /// Plain bytes of a full record.
    pub(super) fn plain_bytes(&self) -> usize {
        match self {
            Self::Noise(_) => RECORD_BYTES_MAX - TAG_BYTES,
            Self::Tls(_) => TLS_PLAIN_BYTES,
        }
    }

    /// The length of the next record, with its head.
    pub(super) fn length(&self, head: &[u8]) -> Result<usize, SecureError> {
        let (declared, min, max) = match self {
            Self::Noise(state) => {
                let is_first = state.receiving_nonce() == 0;
                let max = if is_first { FIRST_RECORD_BYTES_MAX } else { RECORD_BYTES_MAX };
                (u16::from_le_bytes([head[0], head[1]]), RECORD_BYTES_MIN, max)
            }
            Self::Tls(_) => (u16::from_be_bytes([head[3], head[4]]), 1, TLS_RECORD_BYTES),
        };
        match usize::from(declared) {
            declared if (min..=max).contains(&declared) => Ok(self.head_bytes() + declared),
            declared => Err(SecureError::RecordLength { declared, max }),
        }
    }

    /// Decrypts a record with its head. One of TLS may have no plain bytes.
    pub(super) fn open(
        &mut self,
        mut record: &[u8],
        plain: &mut Vec<u8>,
    ) -> Result<(), SecureError> {
        match self {
            Self::Noise(state) => {
                // With room for the tag, the cipher works in place.
                plain.resize(record.len() - LENGTH_BYTES, 0);
                let bytes = state.read_message(&record[LENGTH_BYTES..], plain);
                plain.truncate(bytes.map_err(|_| SecureError::Record)?);
            }
            Self::Tls(tls) => {
                while !record.is_empty() {
                    // It takes nothing after the peer has closed the session.
                    if !matches!(tls.read_tls(&mut record), Ok(1..)) {
                        return Err(SecureError::Record);
                    }
                }
                plain.resize(tls.process_new_packets()?.plaintext_bytes_to_read(), 0);
                tls.reader().read_exact(plain).map_err(internal)?;
            }
        }
        Ok(())
    }

    /// Appends the record of some plain bytes.
    pub(super) fn seal(&mut self, plain: &[u8], sealed: &mut Vec<u8>) -> Result<(), SecureError> {
        match self {
            Self::Noise(state) => {
                let start = sealed.len() + LENGTH_BYTES;
                let length = plain.len() + TAG_BYTES;
                sealed.extend_from_slice(&(length as u16).to_le_bytes());
                sealed.resize(start + length, 0);
                state.write_message(plain, &mut sealed[start..]).map(drop).map_err(internal)
            }
            Self::Tls(tls) => {
                tls.writer().write_all(plain).map_err(internal)?;
                self.take_pending(sealed)
            }
        }
    }

    /// Appends the records that TLS has made.
    pub(crate) fn take_pending(&mut self, sealed: &mut Vec<u8>) -> Result<(), SecureError> {
        while let Self::Tls(tls) = self
            && tls.wants_write()
        {
            tls.write_tls(sealed).map_err(internal)?;
        }
        Ok(())
    }
}

fn internal(error: impl ToString) -> SecureError {
    SecureError::Internal(error.to_string())
}

//! Records: encrypted and numbered blocks that carry the bytes of a session.
//!
//! The number of a record is not sent: both sides count, and a record is valid only at its own
//! position. So no record can be changed, repeated, reordered, dropped or taken from another
//! session. Records are independent of frames: a record ends where a write ends or when it is full,
//! and a long frame needs several. This module does no I/O. Traffic volume and timing stay visible.

use std::collections::VecDeque;

use zepto_core::limits::RECORD_BYTES_MAX;

use super::SecureError;
use super::cipher::{Cipher, LENGTH_BYTES, TAG_BYTES};

/// Plain bytes encrypted for one write; the rest of a large payload is encrypted later.
const SEALED_AT_ONCE: usize = 4 * (RECORD_BYTES_MAX - TAG_BYTES);
/// Capacity that is kept when nothing waits to be written.
const SEALED_BYTES_KEPT: usize = LENGTH_BYTES + RECORD_BYTES_MAX;

/// One end of a session.
pub(crate) struct Records {
    pub cipher: Cipher,
    /// The beginning of an incomplete record.
    incoming: Vec<u8>,
    /// Encrypted records, and how many of their bytes are written.
    sealed: Vec<u8>,
    written: usize,
    unwritten: VecDeque<SealedRecord>,
    /// The plain bytes of the record that is being made.
    plain: Vec<u8>,
}

/// An encrypted record that the kernel does not have in full.
struct SealedRecord {
    /// The offset in `sealed` at which the record ends.
    end: usize,
    plain_bytes: usize,
}

impl Records {
    pub(crate) fn new(cipher: Cipher) -> Records {
        Records {
            cipher,
            incoming: Vec::new(),
            sealed: Vec::new(),
            written: 0,
            unwritten: VecDeque::new(),
            plain: Vec::new(),
        }
    }

    /// True when a part of a record has arrived.
    pub(crate) fn has_partial(&self) -> bool {
        !self.incoming.is_empty()
    }

    /// Takes one record from the front of `input` and decrypts it into `plain`. If the record is
    /// incomplete, takes all of `input` and returns false.
    pub(crate) fn open(
        &mut self,
        input: &mut &[u8],
        plain: &mut Vec<u8>,
    ) -> Result<bool, SecureError> {
        let head_bytes = self.cipher.head_bytes();
        if self.incoming.is_empty()
            && let Some(head) = input.get(..head_bytes)
            && let Some((record, rest)) = input.split_at_checked(self.cipher.length(head)?)
        {
            // The usual case: the whole record is there and needs no copy.
            *input = rest;
            self.cipher.open(record, plain)?;
        } else {
            if !self.fill(head_bytes, input)
                || !self.fill(self.cipher.length(&self.incoming)?, input)
            {
                return Ok(false);
            }
            self.cipher.open(&self.incoming, plain)?;
            self.incoming.clear();
        }
        Ok(true)
    }

    /// Moves bytes from `input` until `incoming` has `bytes`. Returns false if there are too few.
    fn fill(&mut self, bytes: usize, input: &mut &[u8]) -> bool {
        let missing = bytes.saturating_sub(self.incoming.len()).min(input.len());
        let (part, rest) = input.split_at(missing);
        self.incoming.extend_from_slice(part);
        *input = rest;
        self.incoming.len() >= bytes
    }

    /// Encrypts the parts from the front, up to about `SEALED_AT_ONCE` bytes.
    pub(crate) fn seal<'a>(
        &mut self,
        parts: impl IntoIterator<Item = &'a [u8]>,
    ) -> Result<(), SecureError> {
        self.plain.clear();
        let full = self.cipher.plain_bytes();
        let mut done = 0;
        'parts: for mut part in parts {
            while !part.is_empty() {
                let count = part.len().min(full - self.plain.len());
                let (now, later) = part.split_at(count);
                self.plain.extend_from_slice(now);
                part = later;
                if self.plain.len() == full {
                    self.seal_one()?;
                    done += full;
                    if done >= SEALED_AT_ONCE {
                        break 'parts;
                    }
                }
            }
        }
        if self.plain.is_empty() { Ok(()) } else { self.seal_one() }
    }

    fn seal_one(&mut self) -> Result<(), SecureError> {
        self.cipher.seal(&self.plain, &mut self.sealed)?;
        self.unwritten
            .push_back(SealedRecord { end: self.sealed.len(), plain_bytes: self.plain.len() });
        self.plain.clear();
        Ok(())
    }

    /// Encrypted bytes that are not written yet.
    pub(crate) fn sealed(&self) -> &[u8] {
        &self.sealed[self.written..]
    }

    /// The kernel accepted `bytes`. Returns the plain bytes of the records that are now complete;
    /// the peer cannot decrypt a partial record.
    pub(crate) fn wrote(&mut self, bytes: usize) -> usize {
        self.written += bytes;
        let mut plain_bytes = 0;
        while let Some(record) = self.unwritten.front()
            && record.end <= self.written
        {
            plain_bytes += record.plain_bytes;
            self.unwritten.pop_front();
        }
        if self.written == self.sealed.len() {
            self.sealed.clear();
            self.sealed.shrink_to(SEALED_BYTES_KEPT);
            self.plain.shrink_to(SEALED_BYTES_KEPT);
            self.written = 0;
        }
        plain_bytes
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::secure::cipher::FIRST_RECORD_BYTES_MAX;
    use crate::secure::noise::tests::session;

    const PLAIN_BYTES_MAX: usize = RECORD_BYTES_MAX - TAG_BYTES;

    fn sealed(from: &mut Records, bytes: &[u8]) -> Vec<u8> {
        let mut all = Vec::new();
        let mut left = bytes;
        while !left.is_empty() {
            from.seal([left]).expect("seals");
            let sealed = from.sealed().to_vec();
            left = &left[from.wrote(sealed.len())..];
            all.extend(sealed);
        }
        all
    }

    fn opened(by: &mut Records, mut input: &[u8]) -> Result<Vec<u8>, SecureError> {
        let mut all = Vec::new();
        let mut plain = Vec::new();
        while by.open(&mut input, &mut plain)? {
            all.extend_from_slice(&plain);
        }
        assert!(input.is_empty(), "all was taken");
        Ok(all)
    }

    #[test]
    fn bytes_round_trip_in_any_pieces() {
        let (mut here, mut there) = session();
        assert_eq!(opened(&mut there, &sealed(&mut here, b"hello")), Ok(b"hello".to_vec()));
        let long: Vec<u8> = (0..1_000_000u32).map(|i| (i % 251) as u8).collect();
        for step in [1, 2, 3, 1000, 65_537, 300_000] {
            let bytes = sealed(&mut here, &long);
            let mut out = Vec::new();
            for piece in bytes.chunks(step) {
                out.extend(opened(&mut there, piece).expect("in order"));
            }
            assert!(out == long, "in steps of {step}");
            assert!(!there.has_partial());
        }
        assert_eq!(opened(&mut here, &sealed(&mut there, b"and back")), Ok(b"and back".to_vec()));
    }

    #[test]
    fn partly_written_record_is_unsent() {
        let (mut here, _) = session();
        let parts: [&[u8]; 3] = [&[1; 10], &[], &[2; PLAIN_BYTES_MAX]];
        here.seal(parts).expect("seals");
        let total = here.sealed().len();
        assert_eq!(total, 10 + PLAIN_BYTES_MAX + 2 * (LENGTH_BYTES + TAG_BYTES));
        let first = LENGTH_BYTES + RECORD_BYTES_MAX;
        assert_eq!(here.wrote(first - 1), 0);
        assert_eq!(here.wrote(1), PLAIN_BYTES_MAX);
        assert_eq!(here.wrote(total - first - 1), 0);
        assert_eq!(here.wrote(1), 10);
        assert!(here.sealed().is_empty());
    }

    #[test]
    fn large_payload_is_encrypted_in_parts() {
        let (mut here, _) = session();
        here.seal([vec![0; 64 << 20].as_slice()]).expect("seals");
        assert_eq!(here.sealed().len(), 4 * (LENGTH_BYTES + RECORD_BYTES_MAX));
    }

    #[test]
    fn tampered_record_is_rejected() {
        let fresh = || {
            let (mut here, mut there) = session();
            opened(&mut there, &sealed(&mut here, b"first")).expect("unchanged");
            let one = sealed(&mut here, b"one");
            let two = sealed(&mut here, b"two");
            (there, one, two)
        };
        let (_, one, _) = fresh();
        for bit in LENGTH_BYTES * 8..one.len() * 8 {
            let (mut there, mut one, _) = fresh();
            one[bit / 8] ^= 1 << (bit % 8);
            assert_eq!(opened(&mut there, &one), Err(SecureError::Record), "bit {bit}");
        }
        let (mut there, one, two) = fresh();
        assert_eq!(opened(&mut there, &[two, one].concat()), Err(SecureError::Record), "swapped");
        let (mut there, _, two) = fresh();
        assert_eq!(opened(&mut there, &two), Err(SecureError::Record), "left out");
        let (mut there, one, _) = fresh();
        assert_eq!(opened(&mut there, &one), Ok(b"one".to_vec()));
        assert_eq!(opened(&mut there, &one), Err(SecureError::Record), "repeated");
        let (_, one, _) = fresh();
        let (mut other, _, _) = fresh();
        assert_eq!(opened(&mut other, &one), Err(SecureError::Record), "of another session");
    }

    #[test]
    fn invalid_record_length_allocates_nothing() {
        let refused = |there: &mut Records, declared: usize, max: usize| {
            let length = (declared as u16).to_le_bytes();
            let expected = Err(SecureError::RecordLength { declared, max });
            assert_eq!(opened(there, &length), expected);
            assert!(there.incoming.capacity() < 64, "{}", there.incoming.capacity());
        };
        for declared in [0, 1, 16, FIRST_RECORD_BYTES_MAX + 1, 65_535] {
            let (_, mut there) = session();
            refused(&mut there, declared, FIRST_RECORD_BYTES_MAX);
        }
        let (mut here, mut there) = session();
        opened(&mut there, &sealed(&mut here, b"x")).expect("unchanged");
        refused(&mut there, 16, RECORD_BYTES_MAX);
    }
}

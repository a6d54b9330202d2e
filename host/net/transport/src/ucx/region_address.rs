//! The address of a region: where it is, and which worker serves it.
//!
//! The writer's address reaches the reader over TCP, and the reader's address comes back in a
//! grant. UCX trusts every byte of a worker's address and may end the process if it is wrong, so
//! a region address has a checksum. This detects damage, not forgery: peers that may open lanes are
//! trusted.

use super::context::MemoryDomain;
use crate::transport::TransportError;
use zepto_core::hash::digest;
use zepto_core::limits::UCX_ADDRESS_BYTES_MAX;

const MAGIC: u64 = u64::from_le_bytes(*b"zeptUCX2");
/// Words before the worker's address: magic, checksum, number, place (2), lines, segment, length.
const WORDS: usize = 8;
/// Words that the checksum does not cover: the magic and the checksum itself.
const UNCHECKED: usize = 2;

/// The address of a region. The writer's has no segment: it asks the reader for memory.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct RegionAddress {
    /// Number of the region in the process that serves it.
    pub number: u64,
    /// Identifies the processes that can share memory with that process.
    pub place: MemoryDomain,
    /// Lines of the region.
    pub lines: u64,
    /// Number of the region's System V segment, if it is one.
    pub segment: Option<i32>,
    /// Address of the worker that serves the region.
    pub worker: Vec<u8>,
}

impl RegionAddress {
    /// Encodes the address in at most [`UCX_ADDRESS_BYTES_MAX`] bytes.
    ///
    /// # Errors
    /// The worker's address is too long, because there are too many devices.
    pub fn encode(&self) -> Result<Vec<u8>, TransportError> {
        let segment = self.segment.map_or(u64::MAX, |segment| u64::from(segment.cast_unsigned()));
        let place = self.place;
        let length = self.worker.len() as u64;
        let head: [u64; WORDS] =
            [MAGIC, 0, self.number, place[0], place[1], self.lines, segment, length];
        let mut bytes: Vec<u8> = head.into_iter().flat_map(u64::to_le_bytes).collect();
        bytes.extend(&self.worker);
        let sum = digest(&bytes[UNCHECKED * 8..]);
        bytes[8..16].copy_from_slice(&sum.to_le_bytes());
        if bytes.len() > UCX_ADDRESS_BYTES_MAX {
            let reason = format!(
                "the address has {} bytes, too many: allow fewer devices in UCX_NET_DEVICES",
                bytes.len()
            );
            return Err(TransportError::Ucx { call: "ucp_worker_get_address", reason });
        }
        Ok(bytes)
    }

    /// Decodes an address. More bytes may follow it.
    ///
    /// # Errors
    /// The bytes are not a valid region address.
    pub fn decode(bytes: &[u8]) -> Result<Self, TransportError> {
        Self::read(bytes).ok_or(TransportError::NoAddress)
    }

    fn read(bytes: &[u8]) -> Option<Self> {
        let word = |index: usize| {
            let bytes = bytes.get(index * 8..index * 8 + 8)?;
            Some(u64::from_le_bytes(bytes.try_into().ok()?))
        };
        if word(0)? != MAGIC {
            return None;
        }
        let end = (WORDS * 8).checked_add(usize::try_from(word(7)?).ok()?)?;
        let covered = bytes.get(UNCHECKED * 8..end)?;
        // UCX parses a worker's address without checking its length.
        if end == WORDS * 8 || end > UCX_ADDRESS_BYTES_MAX || digest(covered) != word(1)? {
            return None;
        }
        let segment = match word(6)? {
            u64::MAX => None,
            id => Some(u32::try_from(id).ok()?.cast_signed()),
        };
        Some(Self {
            number: word(2)?,
            place: [word(3)?, word(4)?],
            lines: word(5)?,
            segment,
            worker: bytes.get(WORDS * 8..end)?.to_vec(),
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn region_address() -> RegionAddress {
        RegionAddress { number: 1, place: [2, 3], lines: 5, segment: Some(6), worker: vec![7; 100] }
    }

    #[test]
    fn address_survives_encoding() {
        for segment in [None, Some(0), Some(i32::MAX)] {
            let region_address = RegionAddress { segment, ..region_address() };
            let mut bytes = region_address.encode().unwrap();
            bytes.extend([0; 100]);
            assert_eq!(RegionAddress::decode(&bytes).unwrap(), region_address);
        }
    }

    #[test]
    fn damaged_address_is_refused() {
        let bytes = region_address().encode().unwrap();
        for index in 0..bytes.len() {
            let mut wrong = bytes.clone();
            wrong[index] ^= 1 << (index % 8);
            assert!(RegionAddress::decode(&wrong).is_err(), "byte {index}");
            assert!(RegionAddress::decode(&bytes[..index]).is_err(), "cut at {index}");
        }
    }

    #[test]
    fn address_without_worker_is_refused() {
        let region_address = RegionAddress { worker: Vec::new(), ..region_address() };
        assert!(RegionAddress::decode(&region_address.encode().unwrap()).is_err());
    }

    #[test]
    fn oversized_address_is_refused() {
        let region_address =
            RegionAddress { worker: vec![0; UCX_ADDRESS_BYTES_MAX], ..region_address() };
        assert!(region_address.encode().unwrap_err().to_string().contains("UCX_NET_DEVICES"));
    }
}

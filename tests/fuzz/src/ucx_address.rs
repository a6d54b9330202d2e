//! Addresses and grants of UCX regions, which any RPC peer may send.
//!
//! An address with a wrong checksum is refused at once. So each input is tried twice: unchanged,
//! and with a valid magic and checksum.

use zepto_core::hash::digest;
use zepto_core::limits::UCX_ADDRESS_BYTES_MAX;
use zepto_transport::ucx::decoders::{Grant, Key, RegionAddress};

use crate::Target;

/// The target. An address is decoded and encoded twice.
pub const TARGET: Target =
    Target { name: "ucx_address", run, seeds, bytes_fixed: 64 << 10, bytes_per_byte: 32 };

/// Words before the address of the worker, and the index of its length among them.
const WORDS: usize = 8;
const LENGTH: usize = 7;

/// Decodes any bytes as an address.
pub fn run(input: &[u8]) {
    round_trip(input);
    if let Some(right) = with_valid_checksum(input) {
        round_trip(&right);
    }
    let rest = input.get(8..).unwrap_or_default();
    for bytes in [input, &[&digest(rest).to_le_bytes(), rest].concat()] {
        if let Some(grant) = Grant::decode(bytes) {
            assert!(Grant::decode(&grant.encode().expect("its address fits")) == Some(grant));
        }
    }
}

/// Checks that a decoded address can be encoded and decoded again.
fn round_trip(input: &[u8]) {
    let Ok(address) = RegionAddress::decode(input) else { return };
    let bytes = address.encode().expect("a decoded address fits");
    assert!(bytes.len() <= UCX_ADDRESS_BYTES_MAX);
    assert_eq!(RegionAddress::decode(&bytes).ok(), Some(address));
}

/// The input with a valid magic and checksum, unless it is shorter than it declares.
fn with_valid_checksum(input: &[u8]) -> Option<Vec<u8>> {
    let word = |index: usize| {
        let bytes = input.get(index * 8..index * 8 + 8)?;
        usize::try_from(u64::from_le_bytes(bytes.try_into().ok()?)).ok()
    };
    let end = (WORDS * 8).checked_add(word(LENGTH)?)?;
    let sum = digest(input.get(16..end)?);
    let mut right = input.to_vec();
    right.get_mut(..8)?.copy_from_slice(b"zeptUCX2");
    right.get_mut(8..16)?.copy_from_slice(&sum.to_le_bytes());
    Some(right)
}

fn seeds() -> Vec<Vec<u8>> {
    let worker = vec![7; 100];
    let writer = RegionAddress { number: 1, place: [2, 3], lines: 68, segment: None, worker };
    let reader = RegionAddress { segment: Some(6), ..writer.clone() };
    let key = Some(Key { address: 4096, packed: vec![9; 18] });
    let grant = Grant { region: 1, reader: writer.clone(), key };
    [writer.encode(), reader.encode(), grant.encode()].into_iter().flatten().collect()
}

//! The records of a block in format 2.
//!
//! Each word is stored as its XOR with the same word of the record before, without the zero bytes
//! at its upper end. A record begins with four bytes that have the eight lengths, the first one in
//! the lowest four bits. Before the first record of a block, all words are zero.

use zepto_core::slot::Slot;
use zepto_store::with_modern_cpu;

/// The most bytes of a record.
pub(crate) const RECORD_BYTES_MAX: usize = 4 + size_of::<Slot>();

type Window = [u8; RECORD_BYTES_MAX];

/// Writes records to a buffer with [`RECORD_BYTES_MAX`] for each, and returns the bytes used.
pub(crate) fn encode(records: &[Slot], bytes: &mut [u8]) -> usize {
    with_modern_cpu(
        #[inline(always)]
        || encode_each(records, bytes),
    )
}

#[inline(always)]
fn encode_each(records: &[Slot], bytes: &mut [u8]) -> usize {
    let Some(&first) = records.first() else { return 0 };
    let mut next = first;
    let mut used = 0;
    for (at, record) in records.iter().enumerate() {
        // Many machines let no load pass a store whose address is still unknown, so loads go first.
        let changes = next;
        let after = records.get(at + 1).unwrap_or(record);
        next = core::array::from_fn(|word| record[word] ^ after[word]);
        let window = &mut bytes[used..][..RECORD_BYTES_MAX];
        let mut end = 4;
        let mut lengths = 0;
        for (word, change) in changes.into_iter().enumerate() {
            let length = (u64::BITS + 7 - change.leading_zeros()) / 8;
            window[end..end + 8].copy_from_slice(&change.to_le_bytes());
            end += length as usize;
            lengths |= length << (4 * word);
        }
        window[..4].copy_from_slice(&u32::to_le_bytes(lengths));
        used += end;
    }
    used
}

/// Adds the records in some bytes to a list; `None` if they are malformed.
pub(crate) fn decode(mut bytes: &[u8], records: &mut Vec<Slot>) -> Option<()> {
    let mut record: Slot = [0; _];
    let mut padded: Window = [0; _];
    while !bytes.is_empty() {
        let window = bytes.first_chunk().unwrap_or_else(|| {
            padded[..bytes.len()].copy_from_slice(bytes);
            &padded
        });
        let mut lengths = u32::from_le_bytes(*window.first_chunk()?);
        let mut end = 4;
        for word in &mut record {
            let mask = u64::MAX.unbounded_shr(u64::BITS.checked_sub(lengths % 16 * 8)?);
            *word ^= u64::from_le_bytes(*window[end..].first_chunk()?) & mask;
            end += lengths as usize % 16;
            lengths /= 16;
        }
        bytes = bytes.get(end..)?;
        records.push(record);
    }
    Some(())
}

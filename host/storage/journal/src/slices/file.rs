//! A file `*.ticks`: its slices, their directory, and the length of that.
//!
//! A node finds slices by its manifest. The directory is for a file that no manifest names.

use super::slice::Slice;
use crate::copies::CopyState;
use crate::error::{JournalError, Result};
use crate::format::sealed::{FORMAT, seal, unseal};
use serde::{Deserialize, Serialize};
use zepto_core::PartitionId;

/// The first bytes, for tools that guess the type of a file.
const MAGIC: &[u8; 8] = b"zeptotck";

#[derive(Default, Serialize, Deserialize)]
pub(crate) struct Directory {
    pub cluster: u128,
    /// The cluster has 2^bits partitions.
    pub bits: u8,
    /// Each with the state that its copy had.
    pub slices: Vec<(PartitionId, CopyState, Slice)>,
}

impl Directory {
    /// Empties a buffer for a file.
    pub fn begin(file: &mut Vec<u8>) {
        MAGIC[..].clone_into(file);
    }

    /// Ends a file.
    pub fn append(&self, file: &mut Vec<u8>) -> Result<()> {
        let sealed = seal("a directory", FORMAT, self)?;
        file.extend(sealed.iter().chain(&(sealed.len() as u64).to_le_bytes()));
        Ok(())
    }

    pub fn read(name: &str, file: &[u8]) -> Result<Self> {
        let sealed = file.split_last_chunk().and_then(|(rest, length)| {
            rest.get(rest.len().checked_sub(u64::from_le_bytes(*length) as usize)?..)
        });
        let sealed = sealed.ok_or_else(|| JournalError::damaged(name, "its end is missing"))?;
        Ok(unseal(name, sealed)?.value)
    }
}

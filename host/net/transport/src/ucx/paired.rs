//! Regions whose ends have an authenticated connection beside UCX, which carries their keys.

use super::memory::Key;
use super::region_address::RegionAddress;
use super::{Ucx, UcxAddress, UcxRegion, UcxRemote};
use crate::transport::{Transport, TransportError};
use std::collections::BTreeMap;
use std::sync::{Arc, Mutex};
use zepto_core::hash::digest;
use zepto_core::lock::Lock;

/// The transport to one peer. Each [`connect`](Transport::connect) issues a grant, which the caller
/// takes to that peer. Clones are the same.
#[derive(Clone)]
pub struct Paired {
    ucx: Ucx,
    grants: Arc<Grants>,
}

impl Paired {
    /// A transport over this worker.
    pub fn new(ucx: Ucx) -> Self {
        Self { ucx, grants: Arc::default() }
    }

    /// A grant that the peer still needs.
    pub fn take_grant(&self) -> Option<Vec<u8>> {
        self.grants.0.locked().issued.pop()
    }

    /// Takes a grant of the peer. Its region opens when it is next used.
    ///
    /// # Errors
    /// The bytes are no grant.
    pub fn give_grant(&self, bytes: &[u8]) -> Result<(), TransportError> {
        let grant = Grant::decode(bytes).ok_or(TransportError::NoAddress)?;
        self.grants.0.locked().given.insert(grant.region, grant);
        Ok(())
    }
}

impl Transport for Paired {
    type Region = UcxRegion;
    type Remote = UcxRemote;
    type Address = UcxAddress;

    fn register(&self, lines: usize) -> Result<(UcxRegion, UcxAddress), TransportError> {
        self.ucx.worker.context.check_path()?;
        UcxRegion::new(&self.ucx.worker, lines, Arc::clone(&self.grants))
    }

    fn connect(&self, address: UcxAddress, lines: usize) -> Result<UcxRemote, TransportError> {
        self.ucx.worker.context.check_path()?;
        UcxRemote::new(&self.ucx.worker, &address, lines, &self.grants)
    }

    fn progress(&self) -> usize {
        self.ucx.progress()
    }
}

/// Grants on their way.
#[derive(Default)]
pub struct Grants(Mutex<Underway>);

#[derive(Default)]
struct Underway {
    regions: u64,
    issued: Vec<Vec<u8>>,
    given: BTreeMap<u64, Grant>,
}

impl Grants {
    pub fn next_number(&self) -> u64 {
        let mut underway = self.0.locked();
        underway.regions += 1;
        underway.regions
    }

    pub fn issue(&self, grant: &Grant) -> Result<(), TransportError> {
        grant.encode().map(|bytes| self.0.locked().issued.push(bytes))
    }

    pub fn take(&self, region: u64) -> Option<Grant> {
        self.0.locked().given.remove(&region)
    }
}

/// Lets the writer of a region into its reader's memory.
#[derive(Clone, PartialEq, Eq)]
pub struct Grant {
    /// Number of the region at its writer.
    pub region: u64,
    /// Where the memory is.
    pub reader: RegionAddress,
    /// Its key, if it takes puts.
    pub key: Option<Key>,
}

impl Grant {
    /// A checksum of the rest, the region, address and length of the key, the key, the reader.
    ///
    /// # Errors
    /// As for [`RegionAddress::encode`].
    pub fn encode(&self) -> Result<Vec<u8>, TransportError> {
        let (address, key) = self.key.as_ref().map_or((0, &[][..]), |it| (it.address, &it.packed));
        let head = [self.region, address, key.len() as u64].map(u64::to_le_bytes);
        let rest = [head.as_flattened(), key, &self.reader.encode()?].concat();
        Ok([&digest(&rest).to_le_bytes()[..], &rest].concat())
    }

    /// The grant in these bytes, if they are intact.
    pub fn decode(bytes: &[u8]) -> Option<Self> {
        let head: &[[u8; 8]; 4] = bytes.as_chunks().0.first_chunk()?;
        let [sum, region, address, length] = head.map(u64::from_le_bytes);
        let (key, reader) = bytes[size_of_val(head)..].split_at_checked(length.try_into().ok()?)?;
        let key = (!key.is_empty()).then(|| Key { address, packed: key.to_vec() });
        let reader = RegionAddress::decode(reader).ok()?;
        (digest(&bytes[size_of_val(&sum)..]) == sum).then_some(Self { region, reader, key })
    }
}

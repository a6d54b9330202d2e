//! The last known addresses of other nodes. They are stored, so that a restarted node finds the
//! cluster even if its seeds are gone.

use core::net::SocketAddr;

/// Maximum number of addresses.
const ADDRESSES_MAX: usize = 64;
/// Minimum time between two writes, ns.
const WRITE_AFTER: u64 = 10_000_000_000;

/// The known addresses, and those that are stored.
#[derive(Debug, Default)]
pub struct KnownAddresses {
    addresses: Vec<SocketAddr>,
    stored: Vec<SocketAddr>,
    written: Option<u64>,
}

impl KnownAddresses {
    /// Reads stored addresses. Bytes of another version give an empty list.
    pub fn read(bytes: &[u8]) -> Self {
        let mut addresses: Vec<SocketAddr> = postcard1::from_bytes(bytes).unwrap_or_default();
        addresses.truncate(ADDRESSES_MAX);
        Self { stored: addresses.clone(), addresses, written: None }
    }

    /// The known addresses.
    pub fn all(&self) -> &[SocketAddr] {
        &self.addresses
    }

    /// Replaces the addresses by those of the present members. If there are none, the old addresses
    /// stay.
    pub fn update(&mut self, present: impl Iterator<Item = SocketAddr>) {
        let mut present: Vec<SocketAddr> = present.collect();
        // Sorted, so that the same addresses are chosen every time.
        present.sort_unstable();
        present.truncate(ADDRESSES_MAX);
        if !present.is_empty() {
            self.addresses = present;
        }
    }

    /// Returns the bytes to store now: if the addresses have changed, and the last write is old
    /// enough.
    pub fn take_write(&mut self, now: u64) -> Option<Vec<u8>> {
        let is_soon = self.written.is_some_and(|at| now.saturating_sub(at) < WRITE_AFTER);
        if is_soon || self.addresses == self.stored {
            return None;
        }
        self.written = Some(now);
        self.stored.clone_from(&self.addresses);
        postcard1::to_allocvec(&self.stored).ok()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn address(port: u16) -> SocketAddr {
        SocketAddr::from(([10, 0, 0, 1], port))
    }

    #[test]
    fn changes_are_written_rarely() {
        let mut known = KnownAddresses::default();
        assert_eq!(known.take_write(0), None);
        known.update([address(2), address(1)].into_iter());
        let first = known.take_write(5).unwrap();
        assert_eq!(KnownAddresses::read(&first).all(), [address(1), address(2)]);
        assert_eq!(known.take_write(6), None);
        known.update([address(3)].into_iter());
        assert_eq!(known.take_write(WRITE_AFTER), None);
        let second = known.take_write(WRITE_AFTER + 5).unwrap();
        assert_eq!(KnownAddresses::read(&second).all(), [address(3)]);
    }

    #[test]
    fn last_addresses_stay() {
        let mut known = KnownAddresses::default();
        known.update((1..=100).map(address));
        assert_eq!(known.all().len(), ADDRESSES_MAX);
        known.update(core::iter::empty());
        assert_eq!(known.all().len(), ADDRESSES_MAX);
        let bytes = known.take_write(0).unwrap();
        assert!(bytes.len() <= 1024, "{}", bytes.len());
        assert!(KnownAddresses::read(&bytes[..7]).all().is_empty());
        assert!(KnownAddresses::read(b"").all().is_empty());
    }
}
